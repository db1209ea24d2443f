//! The warnings that the operator accepts: `[check] accept`.

use std::collections::BTreeSet;

use super::{Advice, Check, Evidence, Finding, Outcome, Test};
use crate::{output::human, suggest::did_you_mean};

pub(super) const CHECKS: &[Check] = &[Check {
    code: "RUNT-040",
    title: "[check] accept lists only known checks",
    meaning: "[check] accept on the queried gateway contains a code that this command does not \
                  know.",
    next: Advice::hint("correct the code, and reload the gateway"),
    test: Test::Running(known),
}];

/// Returns the codes that the gateway which the command asked accepts. Other gateways have no say,
/// because another region must not hide warnings.
pub(super) fn codes(evidence: &Evidence) -> BTreeSet<String> {
    let own = evidence.reports().next();
    own.map(|report| report.daemon.settings.accepted_warnings.clone()).unwrap_or_default()
}

fn known(evidence: &Evidence) -> Outcome {
    let codes = codes(evidence);
    let known = || super::all().map(|check| check.code);
    let findings = codes.iter().filter(|code| !known().any(|it| it == *code)).map(|code| {
        let hint = did_you_mean(code, known());
        Finding::warning(format!("[check] accept names {code}, which is not a check{hint}"))
    });
    Outcome::of(findings, human::count(codes.len() as u64, "code"))
}
