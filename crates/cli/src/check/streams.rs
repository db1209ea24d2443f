//! Checks of Choria Streams: copies of key-value buckets, and what stays in its region.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{Fault, Report};
use antiphon_core::{
    BUCKETS_AGENT,
    policy::{Effect, Pattern, Rule},
};

use super::{Advice, Check, Evidence, Finding, Outcome, Test, coverage, neighbours::differences};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "STRM-001",
        title: "Copies of buckets are up to date",
        meaning: "A gateway cannot update the copy of a key-value bucket, or cannot read a bucket \
                  that it sends. Nodes keep reading their region's old values.",
        next: Advice::hint("look up the reason in docs/tools/buckets.md"),
        test: Test::Running(current),
    },
    Check {
        code: "STRM-002",
        title: "Copies of buckets match the original",
        meaning: "Some keys in a copy differ from the home bucket, a client wrote to a copy in the \
                  last hour, or [buckets] differs between a region's gateways.",
        next: Advice::hint("look up the reason in docs/tools/buckets.md"),
        test: Test::Running(equal),
    },
    Check {
        code: "STRM-003",
        title: "A bucket in several regions is copied",
        meaning: "Several regions have independent key-value buckets with the same name. A value \
                  that you put in one region does not reach nodes in the others.",
        next: Advice::hint("choose a home region and set [buckets], or rename the buckets"),
        test: Test::Running(buckets),
    },
    Check {
        code: "STRM-004",
        title: "No governor is in several regions",
        meaning: "Several regions have a governor with the same name. Each has its own slots, so \
                  more nodes may run at once than you intended.",
        next: Advice::hint(
            "divide the slots between the regions, and give each governor its own name",
        ),
        test: Test::Running(governors),
    },
    Check {
        code: "STRM-005",
        title: "Copies of buckets have as many replicas as their home",
        meaning: "A copy has fewer replicas than its home bucket. With one replica, nodes cannot \
                  read the bucket while that server is down.",
        next: Advice::hint("raise the replicas of the copy: nats stream edit KV_NAME --replicas 3"),
        test: Test::Running(replicas),
    },
    Check {
        code: "STRM-006",
        title: "Other teams read only the buckets that are meant for them",
        meaning: "Any region can read every bucket in buckets.send, even with separate_teams = \
                  true, unless a policy rule restricts it.",
        next: Advice::hint(
            "add [[export]] rules with agents = [\"buckets\"]: see docs/tools/buckets.md",
        ),
        test: Test::Running(readers),
    },
];

fn current(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::BucketStalled(..)));
    Outcome::of(findings, "no gateway reports a delay")
}

fn equal(evidence: &Evidence) -> Outcome {
    let keys = evidence.findings(|fault| {
        matches!(fault, Fault::BucketDiffers(..) | Fault::BucketWrittenLocally(..))
    });
    let settings = differences(evidence, "[buckets]", |settings| {
        let sent = settings.buckets.send.iter().map(ToString::to_string);
        let received =
            settings.buckets.receive.iter().map(|(name, from)| format!("{name} from {from}"));
        Some(coverage::names(sent.chain(received)).unwrap_or_else(|| "none".to_owned()))
    });
    Outcome::of(keys.chain(settings), "no gateway reports a difference")
}

fn replicas(evidence: &Evidence) -> Outcome {
    let findings = evidence.reports().flat_map(|report| {
        let copies = report.daemon.buckets.iter();
        let fewer =
            copies.filter(|(_, status)| (1..status.home_replicas).contains(&status.replicas));
        fewer.map(|(name, status)| {
            Finding::warning(format!(
                "the copy of bucket {name} in region {} has {}, but its home has {}",
                report.core.region,
                human::count(status.replicas.into(), "replica"),
                status.home_replicas
            ))
        })
    });
    Outcome::of(findings, "no gateway reports fewer")
}

fn readers(evidence: &Evidence) -> Outcome {
    let open = evidence.reports().filter(|report| report.daemon.settings.separate_teams);
    let findings = open.filter(|report| !limits_buckets(report)).filter_map(|report| {
        let sent =
            coverage::names(report.daemon.settings.buckets.send.iter().map(ToString::to_string))?;
        let region = &report.core.region;
        Some(Finding::warning(format!(
            "any region can read the buckets that {region} sends: {sent}"
        )))
    });
    Outcome::of(findings, "no region with separate_teams sends buckets without a rule")
}

/// Returns true if the policy denies buckets to some region, or if a rule names them: then the
/// operator has decided who gets them.
fn limits_buckets(report: &Report) -> bool {
    let export = &report.core.policy.policy.export;
    let concerns = |rule: &&Rule| {
        let fits = |patterns: &[Pattern], text| {
            patterns.is_empty() || patterns.iter().any(|pattern| pattern.matches(text))
        };
        fits(&rule.agents, BUCKETS_AGENT)
            && fits(&rule.collectives, "")
            && rule.actions.is_empty()
            && rule.callers.is_empty()
    };
    let is_limit = |rule: &Rule| {
        rule.effect == Effect::Deny
            || rule.agents.iter().any(|agent| agent.as_str() == BUCKETS_AGENT)
    };
    let decisive =
        export.rules.iter().filter(concerns).find(|rule| is_limit(rule) || rule.to.is_empty());
    decisive.map_or(export.otherwise == Effect::Deny, is_limit)
}

fn buckets(evidence: &Evidence) -> Outcome {
    in_several_regions(evidence, "KV_", "bucket", "each with its own values")
}

fn governors(evidence: &Evidence) -> Outcome {
    in_several_regions(evidence, "GOVERNOR_", "governor", "each with its own slots")
}

/// Finds the streams with this prefix that several regions have. Copies do not count, nor does the
/// bucket for elections that each of Choria's brokers creates.
fn in_several_regions(evidence: &Evidence, prefix: &str, noun: &str, effect: &str) -> Outcome {
    let (mut regions_of, mut unread) = (BTreeMap::<&str, BTreeSet<_>>::new(), Vec::new());
    for (region, reports) in evidence.by_region() {
        let daemons = || reports.iter().map(|report| &report.daemon);
        if daemons().all(|daemon| daemon.streams.is_none()) {
            unread.push(region);
        }
        let is_copy =
            |name: &str| daemons().any(|it| it.settings.buckets.receive.contains_key(name));
        let streams = daemons().flat_map(|daemon| daemon.streams.iter().flatten());
        let streams = streams.filter(|stream| {
            *stream != "KV_CHORIA_LEADER_ELECTION"
                && !stream.strip_prefix("KV_").is_some_and(is_copy)
        });
        for name in streams.filter_map(|stream| stream.strip_prefix(prefix)) {
            regions_of.entry(name).or_default().insert(region);
        }
    }
    let shared = regions_of.iter().filter(|(_, regions)| regions.len() > 1);
    let findings = shared.map(|(name, regions)| {
        let regions = coverage::regions(regions).unwrap_or_default();
        Finding::warning(format!("{noun} {name} exists in {regions}, {effect}"))
    });
    let why = "where no gateway has read the streams from [broker] monitors";
    Outcome::of(findings, human::count(regions_of.len() as u64, noun)).lacking(
        coverage::regions(unread).map(|regions| format!("not checked in {regions}, {why}")),
    )
}
