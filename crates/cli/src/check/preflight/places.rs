//! Checks of the addresses that the gateway listens on, dials and advertises.

use antiphon_gateway::preflight::Preflight;

use super::{PreflightEvidence, when_good};
use crate::{
    check::{
        Advice, Check, Finding, Outcome, Test, coverage,
        dial_advice::{FailedDial, Trust},
    },
    output::human,
};

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "PRE-007",
        title: "The port for links is free",
        meaning: "The gateway cannot listen on [link] listen, because another process uses the \
                  port, or this host does not have that address.",
        next: Advice::hint(
            "ss -ltnp shows which process listens; stop it, or change [link] listen",
        ),
        test: Test::Preflight(|evidence| place(evidence, "link.listen")),
    },
    Check {
        code: "PRE-008",
        title: "The port for metrics and health is free",
        meaning: "The gateway cannot listen on [http] listen, because another process uses the \
                  port, or this host does not have that address.",
        next: Advice::hint(
            "ss -ltnp shows which process listens; stop it, or change [http] listen",
        ),
        test: Test::Preflight(|evidence| place(evidence, "http.listen")),
    },
    Check {
        code: "PRE-009",
        title: "The admin socket can be created",
        meaning: "The gateway cannot create the socket in [admin] listen. Its directory is missing \
                  or not writable, or another gateway or file already uses that name.",
        next: Advice::hint(
            "stop the gateway that uses it; create its directory, owned by the user that runs the \
             gateway; or change [admin] listen",
        ),
        test: Test::Preflight(|evidence| place(evidence, "admin.listen")),
    },
    Check {
        code: "PRE-010",
        title: "There are seeds",
        meaning: "[link] seeds is empty, so the gateway has to wait for other gateways to connect \
                  to it.",
        next: Advice::hint("add a gateway of another region: [link] seeds = [\"host:port\"]"),
        test: Test::Preflight(some_seeds),
    },
    Check {
        code: "PRE-011",
        title: "Seed host names can be resolved",
        meaning: "A seed's host name cannot be resolved.",
        next: Advice::hint("correct [link] seeds; getent hosts NAME looks up a name"),
        test: Test::Preflight(resolved),
    },
    Check {
        code: "PRE-012",
        title: "Each seed is a gateway of this fabric",
        meaning: "A seed does not respond or is not a gateway of this fabric, or one side rejects \
                  the other's certificate. One working seed is enough. It is normal that none \
                  responds for a fabric's first gateway: it starts anyway, and the others find it.",
        next: Advice::hint(
            "start the gateway at that address; compare [link] tls.ca, [identity] cas and names of \
             both",
        ),
        test: Test::Preflight(answered),
    },
    Check {
        code: "PRE-013",
        title: "The advertised address can be reached",
        meaning: "Other gateways connect to this one at [link] advertise (only its siblings, with \
                  [link] reach = \"siblings\"). That address cannot be resolved here, is a \
                  loopback address, or is IPv6 while [link] listen accepts only IPv4.",
        next: Advice::hint("set [link] advertise to a name or an address that other regions reach"),
        test: Test::Preflight(advertised),
    },
];

fn place(evidence: &PreflightEvidence, setting: &str) -> Outcome {
    when_good(evidence, |tried| {
        let Some(place) = tried.addresses.iter().find(|address| address.setting == setting) else {
            return Outcome::inapplicable("not configured");
        };
        if let (Some(_), true, Some(names)) = (&place.error, evidence.running, &tried.names) {
            // The gateway itself may use the address.
            let text = format!("{} is running: antiphon check tests it", names.gateway);
            return Outcome::unknown(text);
        }
        let error = place.error.as_ref();
        let finding =
            error.map(|why| Finding::problem(format!("cannot listen at {}: {why}", place.address)));
        Outcome::of(finding, place.address.as_str())
    })
}

fn seeds(tried: &Preflight) -> String {
    human::count(tried.seeds.len() as u64, "seed")
}

fn some_seeds(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        if tried.has_list {
            return Outcome::inapplicable("the list of regions has the addresses");
        }
        if tried.settings.is_only_region {
            return Outcome::inapplicable("no other region is joined");
        }
        let finding = tried.seeds.is_empty().then(|| Finding::warning("[link] seeds is empty"));
        Outcome::of(finding, seeds(tried))
    })
}

fn resolved(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        let findings = tried.seeds.iter().filter_map(|seed| {
            let why = seed.unresolved.as_ref()?;
            Some(Finding::problem(format!("cannot resolve the seed {}: {why}", seed.address)))
        });
        Outcome::of(findings, seeds(tried))
    })
}

fn answered(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        let answers = || tried.seeds.iter().filter_map(|seed| Some((seed, seed.answer.as_ref()?)));
        let somebody = answers().any(|(_, answer)| answer.is_ok());
        let first = answers().all(|(seed, _)| seed.silent);
        let findings = answers().filter_map(|(seed, answer)| {
            let why = answer.as_ref().err()?;
            let text = format!("cannot link with the seed {}: {why}", seed.address);
            let finding = match (somebody, first) {
                (false, true) => Finding::warning(text)
                    .next("nothing, if this is the fabric's first gateway; else start that one"),
                (true, _) => Finding::warning(text),
                (false, false) => Finding::problem(text),
            };
            if seed.proxy_failed {
                return Some(finding.next(
                    "let the proxy connect to that port, and compare [link] proxy and proxy_user; if \
                     the proxy gets no answer, start the gateway at that address",
                ));
            }
            let Some((ca, names)) = seed.own_ca.as_ref().zip(tried.names.as_ref()) else {
                return Some(finding);
            };
            let failed = FailedDial {
                from: names.gateway.as_str(),
                ca,
                trust: if tried.has_list { Trust::Listed } else { Trust::Configured },
                endpoint: &seed.address,
                reason: why,
            };
            Some(finding.next_if_known(failed.advice_at(&names.region, &tried.settings)))
        });
        let good = answers().filter_map(|(_, answer)| answer.as_ref().ok());
        if tried.seeds.is_empty() {
            return Outcome::inapplicable("there are no seeds");
        }
        let untried = tried.seeds.iter().filter(|seed| seed.answer.is_none());
        let untried = coverage::names(untried.map(|seed| &seed.address));
        Outcome::of(findings, coverage::names(good).unwrap_or_default()).lacking(
            untried.map(|seeds| format!("not checked at {seeds}, which cannot be resolved")),
        )
    })
}

fn advertised(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        let advertise = &tried.advertise;
        let place = &advertise.address;
        let finding = if let Some(why) = &advertise.unresolved {
            Some(Finding::warning(format!("cannot resolve the advertised address {place}: {why}")))
        } else if advertise.ipv6_only {
            let text = format!("{place} is an IPv6 address, but the gateway listens for IPv4 only");
            Some(Finding::problem(text).next("set [link] listen = \"[::]:PORT\""))
        } else if advertise.loopback {
            Some(Finding::warning(format!(
                "only this host can reach the advertised address {place}"
            )))
        } else {
            None
        };
        Outcome::of(finding, place.as_str())
    })
}
