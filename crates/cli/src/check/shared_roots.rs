//! The check for CAs that prove callers only because they are below a trusted root.

use super::{Advice, Check, Evidence, Finding, Outcome, Test};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[Check {
    code: "IDENT-017",
    title: "Only the listed CAs can verify callers",
    meaning: "[policy.callers] ca contains both a CA and its root, so any other CA under that \
                  root can issue a certificate for any caller. This matters if other teams share \
                  the root. Nodes with such a file have the same weakness: see \"Callers below a \
                  shared root\" in docs/reference/certificates.md.",
    next: Advice::hint(
        "list every CA that issues certificates of callers in that file, and set \
             [policy.callers] other_cas = false",
    ),
    test: Test::Running(open_roots),
}];

fn open_roots(evidence: &Evidence) -> Outcome {
    let verifying = evidence.reports().filter_map(|report| {
        Some((&report.core.gateway, &report.daemon.trust.callers.as_ref()?.open_roots))
    });
    let verifying: Vec<_> = verifying.collect();
    if verifying.is_empty() {
        return Outcome::inapplicable("no region verifies callers");
    }
    let open = verifying.into_iter().filter(|(_, roots)| !roots.is_empty());
    let findings = open.map(|(gateway, roots)| {
        let roots = human::list(roots);
        Finding::warning(format!("{gateway} accepts callers of every CA below {roots}"))
    });
    Outcome::of(findings, "no gateway trusts other CAs below a shared root")
}
