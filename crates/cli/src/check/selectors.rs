//! Checks of policy files: that they are in force, and that their names can match a request.

use antiphon_admin::Fault;

use super::{Advice, Check, Evidence, Finding, Outcome, Test};

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "POLI-021",
        title: "Every rule of a policy can match",
        meaning: "A rule of a policy names a caller, an agent or something else that no request has. A \
              rule that denies such a name denies nothing. Gateways accept it if it is in their \
              file at their start.",
        next: Advice::hint("correct the name in the [policy] file, then antiphon policy apply"),
        test: Test::Running(unmatched),
    },
    Check {
        code: "POLI-026",
        title: "The newest policy is in force",
        meaning: "A gateway was given a policy that has mistakes, or whose file cannot be read. The \
              policy before it stays in force until a restart, at which the gateway may fail.",
        next: Advice::run_and("antiphon policy show", " ", "at that gateway lists the mistakes"),
        test: Test::Running(|evidence| {
            let refused = evidence.findings(|fault| matches!(fault, Fault::PolicyRefused(_)));
            Outcome::of(refused, evidence.gateways_asked())
        }),
    },
    Check {
        code: "POLI-030",
        title: "No policy comes from an empty file",
        meaning: "A gateway has started with an empty policy file, as a failed template or a full disk \
              leaves it. None of the rules that the file had is in force.",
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
