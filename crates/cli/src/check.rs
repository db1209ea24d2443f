//! The checks of `antiphon check`: how each finds a fault in a fabric, and what it advises.
//!
//! A [`Check`] is a pure function of [`Evidence`]: reports of gateways, documents of brokers and
//! answers to pings, which the command gathers. Because of this, a test can break a healthy fabric
//! in one place and expect exactly this check to fail, and the same code checks an archive. A fault
//! is reported once, by the check that finds its cause. `docs/checks.md` is generated from the same
//! values.

mod accepted;
mod addresses;
mod authorities;
mod backups;
mod broker;
mod callers;
mod collectives;
mod consent;
pub(crate) mod coverage;
mod dial_advice;
mod dialling;
pub mod docs;
pub mod document;
mod early_end;
mod end_to_end;
mod events;
pub mod evidence;
pub mod facts;
mod files;
mod guards;
pub mod halts;
mod host;
mod identity;
mod joined;
pub mod junit;
mod links;
mod list;
mod losses;
mod membership;
mod monitors;
mod neighbours;
mod never_linked;
mod observing;
mod order;
mod outcome;
mod policy;
pub mod preflight;
mod quorum;
pub(crate) mod refused;
mod renewals;
mod revocation;
pub(crate) mod room;
mod routing;
mod runtime;
mod selectors;
mod services;
mod shared_roots;
pub mod show;
mod streams;
mod teams;
mod transit;
pub(crate) mod uris;
mod versions;
mod wording;

use std::collections::BTreeSet;

use antiphon_admin::Severity;

use self::preflight::PreflightEvidence;
pub use self::{
    evidence::Evidence,
    outcome::{Outcome, State},
};
pub use crate::resource::finding::{Advice, Finding};
use crate::{
    Exit,
    resource::finding::{self, Cure},
};

/// One check: what is expected of a fabric or a configuration, and how to test it.
#[derive(Debug)]
pub struct Check {
    /// Stable code, such as `LINK-003`. Codes are never reused.
    pub code: &'static str,
    /// The expected state, in one line.
    pub title: &'static str,
    /// The meaning of a failure and why it matters, for the documentation.
    pub meaning: &'static str,
    /// The command or setting that fixes it, unless a finding names a more exact one.
    pub next: Advice,
    /// The function that runs the check.
    pub test: Test,
}

/// The function of a check, by the kind of input that it needs.
#[derive(Clone, Copy, Debug)]
pub enum Test {
    /// A check of a running fabric.
    Running(fn(&Evidence) -> Outcome),
    /// A check of a configuration, before the first start.
    Preflight(fn(&PreflightEvidence) -> Outcome),
}

/// The result of one check.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The check.
    pub check: &'static Check,
    /// Its result.
    pub outcome: Outcome,
}

impl Answer {
    /// Creates the result of a check. `accepted` are the codes whose warnings do not count.
    fn new(check: &'static Check, mut outcome: Outcome, accepted: &BTreeSet<String>) -> Self {
        if accepted.contains(check.code) {
            let is_warning = |finding: &mut Finding| finding.severity == Severity::Warning;
            outcome.accepted = outcome.findings.extract_if(.., is_warning).collect();
        }
        Self { check, outcome }
    }
}

/// A group of checks.
#[derive(Debug)]
pub struct Category {
    /// The category's name.
    pub name: &'static str,
    /// The category's checks, ordered by code.
    pub checks: &'static [&'static [Check]],
}

/// All checks, in the order of the documentation.
pub const CATEGORIES: &[Category] = &[
    Category {
        name: "identity",
        checks: &[
            identity::CHECKS,
            revocation::CHECKS,
            shared_roots::CHECKS,
            list::CHECKS,
            uris::CHECKS,
            renewals::CHECKS,
            room::CHECKS,
            guards::CHECKS,
        ],
    },
    Category { name: "membership", checks: &[membership::CHECKS, quorum::CHECKS] },
    Category { name: "links", checks: &[links::CHECKS, addresses::CHECKS] },
    Category { name: "routing", checks: &[routing::CHECKS] },
    Category {
        name: "broker",
        checks: &[broker::CHECKS, monitors::CHECKS, services::CHECKS, early_end::CHECKS],
    },
    Category {
        name: "policy",
        checks: &[
            policy::CHECKS,
            observing::CHECKS,
            selectors::CHECKS,
            neighbours::CHECKS,
            events::CHECKS,
            teams::CHECKS,
        ],
    },
    Category { name: "streams", checks: &[streams::CHECKS] },
    Category {
        name: "runtime",
        checks: &[runtime::CHECKS, files::CHECKS, accepted::CHECKS, host::CHECKS],
    },
    Category { name: "versions", checks: &[versions::CHECKS] },
    Category { name: "end to end", checks: &[end_to_end::CHECKS] },
    Category { name: "before the first start", checks: preflight::CHECKS },
];

impl Category {
    /// Returns the checks of this category.
    pub fn checks(&self) -> impl Iterator<Item = &'static Check> {
        self.checks.iter().flat_map(|checks| checks.iter())
    }
}

impl Check {
    /// Returns the name of the check's category.
    pub fn category(&self) -> &'static str {
        let mine = |category: &&Category| category.checks().any(|check| check.code == self.code);
        CATEGORIES.iter().find(mine).map_or("", |category| category.name)
    }

    /// Returns the link to the check's documentation.
    pub fn anchor(&self) -> String {
        format!("docs/checks.md#{}", self.code.to_lowercase())
    }
}

/// Returns all checks, in the order of the documentation.
pub fn all() -> impl Iterator<Item = &'static Check> {
    CATEGORIES.iter().flat_map(Category::checks)
}

/// Runs all checks for a running fabric. A check is good only if it has seen everything: if a
/// gateway did not answer, those that read its report have no result.
pub fn run(evidence: &Evidence) -> Vec<Answer> {
    // One check reports a revoked gateway. All else that it lacks follows from the revocation.
    let trusted = evidence.without_revoked();
    let silent = coverage::silent_gateways(&trusted);
    let accepted = accepted::codes(evidence);
    let answer = |check: &'static Check| match check.test {
        Test::Running(test) => {
            let outcome = test(if check.code == list::IN_ORDER { evidence } else { &trusted });
            let outcome = wording::adapt(check, outcome, evidence);
            let gap = silent.clone().filter(|_| !outcome.independent);
            Some(Answer::new(check, outcome.lacking(gap), &accepted))
        }
        Test::Preflight(_) => None,
    };
    all().filter_map(answer).collect()
}

/// Runs all checks for a configuration, before the gateway's first start.
pub fn run_preflight(evidence: &PreflightEvidence) -> Vec<Answer> {
    let accepted = &evidence.tried.settings.accepted_warnings;
    let answer = |check: &'static Check| match check.test {
        Test::Preflight(test) => Some(Answer::new(check, test(evidence), accepted)),
        Test::Running(_) => None,
    };
    all().filter_map(answer).collect()
}

/// Returns the exit code for these answers. Warnings count only if `strict` is set.
pub fn exit(answers: &[Answer], strict: bool) -> Exit {
    finding::exit(answers.iter().flat_map(|answer| &answer.outcome.findings), strict)
}
