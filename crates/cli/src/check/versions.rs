//! Checks that the releases of gateways and brokers work together.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::Fault;
use antiphon_core::Alarm;

use super::{Advice, Check, Evidence, Finding, Outcome, Test, coverage};
use crate::output::{human, version};

/// The oldest nats-server release that gateways are tested with.
const NATS_MIN: (u64, u64) = (2, 9);

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "VERS-001",
        title: "All gateways run the same release",
        meaning: "Gateways run different releases. Each release works with the previous one, so \
                  that you can upgrade one gateway at a time. Finish the upgrade soon.",
        next: Advice::hint("antiphon version shows the releases; upgrade the other gateways"),
        test: Test::Running(one_release),
    },
    Check {
        code: "VERS-002",
        title: "No gateway is more than one release behind",
        meaning: "Gateways are more than one release apart. Only links with the previous \
                  release are guaranteed, so finish each upgrade before you start the next.",
        next: Advice::hint("upgrade the oldest gateways first"),
        test: Test::Running(neighbours),
    },
    Check {
        code: "VERS-003",
        title: "This command matches the gateways' release",
        meaning: "This antiphon command is from a different release than the gateway, and may not \
                  understand everything that the gateway reports.",
        next: Advice::hint("run the antiphon command that the gateway was installed with"),
        test: Test::Running(ours),
    },
    Check {
        code: "VERS-004",
        title: "Brokers are nats-server 2.9 or later",
        meaning: "A broker is older than any release that Antiphon is tested with.",
        next: Advice::hint("upgrade nats-server, or Choria's broker"),
        test: Test::Running(old_brokers),
    },
    Check {
        code: "VERS-005",
        title: "A region's servers run the same release",
        meaning: "The servers in a region's broker cluster run different releases, because an \
                  upgrade is not finished.",
        next: Advice::hint("upgrade the remaining servers of that region"),
        test: Test::Running(mixed_brokers),
    },
    Check {
        code: "VERS-006",
        title: "Messages in transit are signed",
        meaning: "A gateway accepts unsigned messages that a transit region relays. Only archives \
                  from old releases can show this.",
        next: Advice::hint("upgrade the gateways of that region"),
        test: Test::Running(|evidence| {
            let unsigned =
                |fault: &Fault<'_>| matches!(fault, Fault::Alarm(Alarm::OriginUnsigned { .. }));
            Outcome::of(evidence.findings(unsigned), "none arrived unsigned")
        }),
    },
];

/// Returns the release of every gateway, as the gateway reports it, or else as others do.
fn releases(evidence: &Evidence) -> BTreeMap<String, String> {
    let members = evidence.members();
    let heard = members.values().filter(|member| !member.version.is_empty());
    let heard = heard.map(|member| (member.gateway.to_string(), member.version.clone()));
    let reported = evidence.reports();
    let reported =
        reported.map(|report| (report.core.gateway.to_string(), report.daemon.version.clone()));
    heard.chain(reported).collect()
}

/// Parses `major.minor` of a version, which identify a release.
fn release(version: &str) -> Option<(u64, u64)> {
    let mut parts = version.trim_start_matches('v').split(['.', '-', '+']);
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

fn one_release(evidence: &Evidence) -> Outcome {
    let all = releases(evidence);
    let versions = version::sorted(all.values().collect::<BTreeSet<_>>());
    let each = versions.iter().map(|version| {
        let gateways = all.iter().filter(|(_, theirs)| theirs == version);
        format!("{version} at {}", human::list(gateways.map(|(gateway, _)| gateway)))
    });
    let finding = (versions.len() > 1).then(|| {
        Finding::warning(format!(
            "gateways run different releases: {}",
            each.collect::<Vec<_>>().join("; ")
        ))
    });
    Outcome::of(finding, human::list(versions))
}

fn neighbours(evidence: &Evidence) -> Outcome {
    let all = releases(evidence);
    let newest = all.values().filter_map(|version| release(version)).max();
    let Some(newest) = newest else { return Outcome::unknown("no gateway reports its release") };
    let old = all.iter().filter(|(_, version)| {
        release(version)
            .is_some_and(|(major, minor)| major != newest.0 || newest.1.saturating_sub(minor) > 1)
    });
    let findings = old.map(|(gateway, version)| {
        let (major, minor) = newest;
        Finding::problem(format!(
            "{gateway} runs {version}, more than one release before the {major}.{minor} of others"
        ))
        .next(Advice::hint("upgrade ").value(gateway))
    });
    let refused = evidence.findings(|fault| matches!(fault, Fault::Outdated(_)));
    Outcome::of(findings.chain(refused), format!("the newest is {}.{}", newest.0, newest.1))
}

fn ours(evidence: &Evidence) -> Outcome {
    let ours = &evidence.version;
    let asked = evidence.reports().next();
    let other = asked.filter(|report| report.daemon.version != *ours).map(|report| {
        let (gateway, theirs) = (&report.core.gateway, &report.daemon.version);
        Finding::warning(format!("this command is of release {ours}, but {gateway} runs {theirs}"))
    });
    Outcome::of(other, ours.as_str()).independent()
}

/// Returns the versions of every region's servers, as gateways and monitoring ports report them.
fn brokers(evidence: &Evidence) -> BTreeSet<(String, String)> {
    let reported = evidence
        .reports()
        .map(|report| (report.core.region.to_string(), report.core.broker.version.clone()));
    let servers = evidence.servers.iter();
    let seen = servers.map(|server| (server.region.clone(), server.version.clone()));
    reported.chain(seen).filter(|(_, version)| !version.is_empty()).collect()
}

fn old_brokers(evidence: &Evidence) -> Outcome {
    let all = brokers(evidence);
    let old = all
        .iter()
        .filter(|(_, version)| release(version).is_some_and(|version| version < NATS_MIN));
    let findings = old.map(|(region, version)| {
        Finding::warning(format!(
            "region {region} runs nats-server {version}, which is older than 2.9"
        ))
    });
    let versions: BTreeSet<_> = all.iter().map(|(_, version)| version).collect();
    Outcome::of(findings, human::list(version::sorted(versions)))
        .lacking(coverage::without_broker(evidence))
}

fn mixed_brokers(evidence: &Evidence) -> Outcome {
    let mut regions: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (region, version) in brokers(evidence) {
        regions.entry(region).or_default().insert(version);
    }
    let mixed = regions.iter().filter(|(_, versions)| versions.len() > 1);
    let findings = mixed.map(|(region, versions)| {
        Finding::warning(format!(
            "the servers of region {region} run different releases of nats-server: {}",
            human::list(version::sorted(versions))
        ))
    });
    let outcome = Outcome::of(findings, human::count(regions.len() as u64, "region"));
    outcome.lacking(coverage::unread_servers(evidence)).independent()
}
