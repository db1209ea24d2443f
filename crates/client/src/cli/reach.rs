//! Finds out which regions a command did not reach, and whether the user accepts that.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_wire::Collective;
use tokio::task::JoinSet;

use super::{CommandError, Verdict};
use crate::client::Client;
use crate::console::Console;
use crate::fabric::{Missing, MissingRegion, ReachQuery, away_line};

/// The name that accepts every missing region, and a gateway that does not answer.
const ALL: &str = "all";

/// The request whose way to other regions is examined.
#[derive(Clone, Copy, Debug)]
pub(super) struct Purpose<'a> {
    pub(super) collective: &'a Collective,
    /// The agent and its action. `None` for a discovery ping.
    pub(super) action: Option<(&'a str, &'a str)>,
    pub(super) timeout: Duration,
}

/// A question to the gateway, which runs while the nodes are asked. Dropping it cancels the question.
pub(super) struct Inquiry {
    answer: JoinSet<Result<Vec<MissingRegion>, String>>,
    allowed: Vec<String>,
}

/// The regions that a command did not reach.
#[derive(Debug, Default)]
pub(super) struct Reach {
    pub(super) missing: Missing,
    allowed: Vec<String>,
    /// True if sites that are away count as missing, because a node that the user named may be in one.
    pub(super) needs_away: bool,
}

impl Inquiry {
    /// Starts to ask the gateway, if the client has one.
    pub(super) fn begin(client: &Client, purpose: Purpose<'_>) -> Self {
        let mut answer = JoinSet::new();
        // A client of Choria Federation names the regions itself.
        if let Some(fabric) =
            client.fabric.as_ref().filter(|_| client.config.federations.is_empty())
        {
            let (agent, action) = purpose.action.unzip();
            answer.spawn(fabric.unreached(ReachQuery {
                region: client.own_region.clone(),
                caller: client.signer().caller().to_string(),
                collective: purpose.collective.clone(),
                agent: agent.unwrap_or("discovery").to_owned(),
                action: action.map(str::to_owned),
                timeout: purpose.timeout,
            }));
        }
        Self { answer, allowed: client.allow_missing_regions.clone() }
    }

    /// Waits for the gateway's answer, and prints a warning for each missing region. `answered`
    /// contains the nodes that answered the request.
    pub(super) async fn finish<'a>(
        mut self,
        answered: impl Iterator<Item = &'a str>,
        client: &Client,
        console: &mut Console,
    ) -> Reach {
        let heard: BTreeSet<_> = answered.filter_map(|node| client.region(node)).collect();
        let answer = tokio::select! {
            answer = self.answer.join_next() => answer,
            () = client.stop.cancelled() => None,
        };
        let mut missing = Missing::default();
        match answer.map(|joined| joined.unwrap_or_else(|error| Err(error.to_string()))) {
            None => {}
            Some(Ok(regions)) => missing.regions = regions,
            Some(Err(why)) => {
                missing.sources.push(format!("cannot find out whether regions are missing: {why}"));
            }
        }
        missing.regions.retain(|lost| !(lost.is_in_doubt && heard.contains(lost.region.as_str())));
        if let Some(fabric) = &client.fabric {
            missing.away =
                missing.regions.extract_if(.., |it| fabric.is_away(&it.region)).collect();
            let known = fabric.regions();
            let is_unknown = |pattern: &&String| {
                known.as_ref().is_some_and(|known| !known.iter().any(|it| matches(pattern, it)))
            };
            for pattern in self.allowed.iter().filter(is_unknown) {
                console.warn(&format!("allow_missing_regions: {pattern:?} matches no region"));
            }
        }
        if let Some(line) = away_line(missing.away.iter().map(|site| &site.region)) {
            console.say(&line);
        }
        for MissingRegion { region, reason, .. } in &missing.regions {
            console.warn(&format!("region {region} was not reached: {reason}"));
        }
        missing.sources.iter().for_each(|source| console.warn(source));
        Reach { missing, allowed: self.allowed, needs_away: false }
    }
}

impl Reach {
    /// Returns true if the user accepts that this region is missing.
    pub(super) fn allows(&self, region: &str) -> bool {
        self.allowed.iter().any(|name| matches(name, region))
    }

    /// Returns true if something is missing that the user does not accept.
    pub(super) fn is_partial(&self) -> bool {
        let away = self.missing.away.iter().filter(|_| self.needs_away);
        self.missing.regions.iter().chain(away).any(|missing| !self.allows(&missing.region))
            || !(self.missing.sources.is_empty() || self.allowed.iter().any(|name| name == ALL))
    }

    /// Returns the value of the option that accepts what is missing.
    pub(super) fn to_allow(&self) -> String {
        if self.missing.sources.is_empty() { self.missing.region_names(",") } else { ALL.into() }
    }

    /// Returns the verdict of a command. "No node answered" is a partial result too, because nodes
    /// of a missing region may have answered.
    pub(super) fn verdict(&self, verdict: Verdict) -> Verdict {
        match verdict {
            Verdict::Good | Verdict::Nobody if self.is_partial() => Verdict::Partial,
            Verdict::Good | Verdict::Partial | Verdict::Nobody | Verdict::Usage => verdict,
        }
    }

    /// Returns the error of a command that found nothing, with the [verdict](Self::verdict) of a
    /// partial result if it is one.
    pub(super) fn nothing(&self, error: CommandError) -> CommandError {
        if self.is_partial() { CommandError::Incomplete(Box::new(error)) } else { error }
    }
}

/// Returns true if a name or a pattern accepts a region, in any case. `*` matches any characters.
fn matches(pattern: &str, region: &str) -> bool {
    let (pattern, region) = (pattern.to_ascii_lowercase(), region.to_ascii_lowercase());
    let mut parts = pattern.split('*');
    let rest = region.strip_prefix(parts.next().unwrap_or_default());
    let Some(last) = parts.next_back() else { return pattern == ALL || rest == Some("") };
    let rest = parts.fold(rest, |rest, part| Some(rest?.split_once(part)?.1));
    rest.is_some_and(|rest| rest.ends_with(last))
}
