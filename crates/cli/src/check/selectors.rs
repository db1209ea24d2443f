//! Checks of policy files: that they are in force, and that their names can match a request.

use antiphon_admin::Fault;

use super::{Advice, Check, Evidence, Finding, Outcome, Test};

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "POLI-021",
        title: "Every policy rule can match",
        meaning: "A policy rule has a caller, agent or other value that no request can match, so \
                  it allows or denies nothing. Gateways still accept such a rule from their file \
                  at startup.",
        next: Advice::hint("correct the name in the [policy] file, then run antiphon policy apply"),
        test: Test::Running(unmatched),
    },
    Check {
        code: "POLI-026",
        title: "The newest policy is in force",
        meaning: "A gateway's new policy is invalid or unreadable. The previous policy stays in \
                  force until the gateway restarts, and that restart may fail.",
        next: Advice::run_and("antiphon policy show", " ", "at that gateway lists the mistakes"),
        test: Test::Running(|evidence| {
            let refused = evidence.findings(|fault| matches!(fault, Fault::PolicyRefused(_)));
            Outcome::of(refused, evidence.gateways_asked())
        }),
    },
    Check {
        code: "POLI-030",
        title: "No policy comes from an empty file",
        meaning: "A gateway of 0.11.0 or earlier started with an empty policy file, perhaps because \
                  of a failed template or a full disk. None of its previous rules are in force.",
        next: Advice::run_and(
            "antiphon policy apply",
            " ",
            "at that gateway, once the file is restored",
        ),
        test: Test::Running(|evidence| {
            let empty = evidence.findings(|fault| matches!(fault, Fault::PolicyEmpty(_)));
            Outcome::of(empty, evidence.gateways_asked())
        }),
    },
];

fn unmatched(evidence: &Evidence) -> Outcome {
    let findings = evidence.reports().flat_map(|report| {
        let gateway = &report.core.gateway;
        let problems = report.daemon.policy.unmatched.iter();
        problems.map(move |problem| Finding::warning(format!("{gateway}: {problem}")))
    });
    Outcome::of(findings, evidence.gateways_asked())
}
