//! Additional steps for a scenario in a short form, such as `down:eu-us,drain:ap-1@40s`.

use std::time::Duration;

use toml::Spanned;

use super::{Scenario, Span, StepSpec, time::End};

/// The default start time. By then, the gateways have found each other, and clients have sent
/// requests for a while.
const AT: Duration = Duration::from_secs(20);
/// The `ping_interval` of Choria's broker, which is also the default of NATS.
const BROKER_PING: Duration = Duration::from_secs(120);

/// The reason why a step in the short form is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WhatIfError {
    /// The verb is missing, is unknown, or does not apply to this target.
    #[error(
        "{text:?}: expected down:, silent:, flap:, drain:, pause: or broker:, and a suitable name"
    )]
    Verb {
        /// The invalid step.
        text: String,
    },
    /// The name does not exist in the scenario.
    #[error("{text:?}: there is no gateway, region or pair {name:?}; the names are {known}")]
    Name {
        /// The invalid step.
        text: String,
        /// The unknown name.
        name: String,
        /// The existing names.
        known: String,
    },
    /// The time is invalid, or not before the end of the run.
    #[error("{text:?}: {reason}")]
    Time {
        /// The invalid step.
        text: String,
        /// The reason.
        reason: String,
    },
}

/// The target of a step.
enum Target {
    One(String),
    Pair(Vec<String>),
}

impl Scenario {
    /// Adds steps of the form `VERB:NAME`, separated by commas. Each step may have a start time,
    /// `@TIME`, followed by a duration, `+TIME`.
    ///
    /// The name is a region, a gateway, or two of them, such as `eu-us`. `down` kills processes or
    /// cuts links. `silent` does the same without notifying the peers. `flap` cuts and restores
    /// links repeatedly. `drain` and `pause` affect gateways, and `broker` stops the broker of a
    /// region. The brokers get the timers of real ones, because the steps are meant as a prediction.
    ///
    /// Returns [`WhatIfError`] for the first invalid step. In this case, no step is added.
    pub fn what_if(&mut self, text: &str) -> Result<(), WhatIfError> {
        let parse = |part: &str| self.one_what_if(part.trim());
        let steps = text.split(',').map(parse).collect::<Result<Vec<_>, _>>()?;
        self.step.extend(steps.into_iter().map(|step| Spanned::new(0..0, step)));
        self.broker_ping.get_or_insert(Span(BROKER_PING));
        Ok(())
    }

    fn one_what_if(&self, text: &str) -> Result<StepSpec, WhatIfError> {
        let wrong_verb = || WhatIfError::Verb { text: text.to_owned() };
        let (verb, rest) = text.split_once(':').ok_or_else(wrong_verb)?;
        let (name, time) = rest.split_once('@').map_or((rest, None), |(a, b)| (a, Some(b)));
        let mut step = self.when(text, time)?;
        let target = self.target(text, name)?;
        let field = match (verb, &target) {
            ("down", Target::Pair(_)) => &mut step.partition,
            ("down", Target::One(_)) => &mut step.kill,
            ("silent", Target::Pair(_)) => &mut step.black_hole,
            ("silent", Target::One(_)) => &mut step.power_off,
            ("flap", Target::Pair(_)) => &mut step.flap,
            ("drain", Target::One(_)) => &mut step.drain,
            ("pause", Target::One(_)) => &mut step.pause,
            ("broker", Target::One(region)) if self.regions.contains_key(region) => {
                &mut step.broker_down
            }
            (_, Target::One(_) | Target::Pair(_)) => return Err(wrong_verb()),
        };
        *field = Some(match target {
            Target::One(name) => vec![name],
            Target::Pair(names) => names,
        });
        Ok(step)
    }

    /// Returns a step with its times, but without a change.
    fn when(&self, text: &str, time: Option<&str>) -> Result<StepSpec, WhatIfError> {
        let wrong = |reason| WhatIfError::Time { text: text.to_owned(), reason };
        let parse = |time: &str| time.parse::<Span>().map_err(wrong);
        let Some(time) = time else {
            let at = Span(AT.min(self.run_for.0 / 2));
            return Ok(StepSpec { at, ..StepSpec::default() });
        };
        let (at, lasts) = time.split_once('+').map_or((time, None), |(a, b)| (a, Some(b)));
        let (at, lasts) = (parse(at)?, lasts.map(parse).transpose()?);
        End(self.run_for).must_follow(at).map_err(wrong)?;
        Ok(StepSpec { at, lasts, ..StepSpec::default() })
    }

    /// Returns the target. Names may contain hyphens, so every hyphen is tried as the separator of
    /// a pair.
    fn target(&self, text: &str, name: &str) -> Result<Target, WhatIfError> {
        let known = self.names();
        let is_known = |name: &str| known.iter().any(|entry| entry == name);
        if is_known(name) {
            return Ok(Target::One(name.to_owned()));
        }
        let divided = name.match_indices('-').filter_map(|(at, _)| {
            let (first, other) = (name.get(..at)?, name.get(at + 1..)?);
            (is_known(first) && is_known(other)).then(|| vec![first.to_owned(), other.to_owned()])
        });
        let mut divided = divided;
        divided.next().map(Target::Pair).ok_or_else(|| WhatIfError::Name {
            text: text.to_owned(),
            name: name.to_owned(),
            known: known.join(", "),
        })
    }

    /// Returns all names: first the regions, then the gateways.
    fn names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.regions.keys().cloned().collect();
        for (region, spec) in &self.regions {
            let count = spec.get_ref().gateways.unwrap_or(2);
            names.extend((1..=count).map(|number| format!("{region}-{number}")));
        }
        names.extend(self.places.keys().cloned());
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scenario() -> Scenario {
        let text = "about = \"\"\nseeds = [1]\nrun_for = \"90s\"\n\
                    regions = { eu = {}, us-east = {}, ap = { gateways = 1 } }\n";
        Scenario::parse("test", text).unwrap()
    }

    fn steps(text: &str) -> Vec<StepSpec> {
        let mut scenario = scenario();
        scenario.what_if(text).unwrap();
        assert!(scenario.plan("test", "").is_ok(), "{text}");
        scenario.step.into_iter().map(Spanned::into_inner).collect()
    }

    fn at(seconds: u64) -> StepSpec {
        StepSpec { at: Span(Duration::from_secs(seconds)), ..StepSpec::default() }
    }

    fn names(names: &[&str]) -> Option<Vec<String>> {
        Some(names.iter().map(|&name| name.to_owned()).collect())
    }

    #[test]
    fn links_gateways_and_regions_can_be_down() {
        let expected = [
            StepSpec { partition: names(&["eu", "us-east"]), ..at(20) },
            StepSpec { kill: names(&["ap-1"]), ..at(20) },
            StepSpec { black_hole: names(&["us-east-2", "eu"]), ..at(20) },
            StepSpec { power_off: names(&["us-east"]), ..at(20) },
        ];
        let text = "down:eu-us-east, down:ap-1,silent:us-east-2-eu,silent:us-east";
        assert_eq!(steps(text), expected);
    }

    #[test]
    fn a_fault_has_a_time_and_a_duration() {
        let lasts = Some(Span(Duration::from_secs(5)));
        let expected = [
            StepSpec { broker_down: names(&["eu"]), lasts, ..at(40) },
            StepSpec { drain: names(&["eu-1"]), ..at(50) },
        ];
        assert_eq!(steps("broker:eu@40s+5s,drain:eu-1@50s"), expected);
    }

    #[test]
    fn invalid_faults_are_reported() {
        for (text, wanted) in [
            ("eu-us", "expected down:"),
            ("up:eu", "expected down:"),
            ("broker:eu-1", "expected down:"),
            ("down:mars", "the names are ap, eu, us-east, ap-1, eu-1"),
            ("down:eu@soon", "not a duration"),
            ("down:eu-us-east@90s", "1m30s is not before the end of the run (run_for = 1m30s)"),
            ("drain:eu-1@2m+5s", "2m is not before the end of the run (run_for = 1m30s)"),
        ] {
            let error = scenario().what_if(text).unwrap_err().to_string();
            assert!(error.contains(wanted) && error.contains(text), "{error}");
        }
    }
}
