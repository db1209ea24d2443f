//! The order in which faults are shown: causes before their consequences.

use super::{Answer, Check, State};

/// Codes of checks, or the beginnings of codes: causes come before their consequences. For example,
/// a broker that is down explains regions without a gateway, lost messages and missing answers.
/// If several entries match a code, the longest one applies.
const CAUSES_FIRST: &[&str] = &[
    "PRE",
    // A wrong clock or a wrong place in the fabric explains many other findings.
    "RUNT-007",
    "BROK-024",
    "BROK-009",
    "IDENT-008",
    // Name servers explain failed connections, and a disk explains files and logs that are not written.
    "RUNT-050",
    "RUNT-052",
    "RUNT-051",
    // An expired CA, or one address for several gateways, breaks many links at once.
    "IDENT-005",
    "LINK-015",
    // A gateway that the list of regions excludes has no links.
    "IDENT-020",
    // A gateway that is not running, or whose certificate is no longer accepted.
    "MEMB-005",
    "IDENT-002",
    // The connection to the broker.
    "BROK-001",
    "BROK-004",
    "BROK-005",
    // Certificates, then the links that need them.
    "IDENT",
    "LINK-007",
    "LINK-006",
    "LINK",
    "MEMB-007",
    "BROK",
    "MEMB",
    // An empty policy file explains why siblings have different policies.
    "POLI-030",
    "POLI-016",
    "POLI-017",
    "POLI",
    "ROUTE",
    "VERS",
    "E2E",
    "STRM",
    "RUNT",
    // Events that may be over.
    "IDENT-006",
    "IDENT-007",
    "BROK-002",
    "BROK-006",
    "BROK-014",
    "RUNT-008",
    "RUNT-009",
    // Many faults also make discoveries wait.
    "BROK-045",
];

/// Returns the answers with findings: the most severe first, and among equals the causes first.
pub(super) fn faults(answers: &[Answer]) -> Vec<&Answer> {
    let mut faults: Vec<&Answer> =
        answers.iter().filter(|answer| !answer.outcome.findings.is_empty()).collect();
    faults.sort_by_key(|answer| {
        (std::cmp::Reverse::<State>(answer.outcome.state()), rank(answer.check))
    });
    faults
}

fn rank(check: &Check) -> usize {
    let fitting =
        CAUSES_FIRST.iter().enumerate().filter(|(_, start)| check.code.starts_with(**start));
    fitting.max_by_key(|(_, start)| start.len()).map_or(CAUSES_FIRST.len(), |(rank, _)| rank)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_entry_is_the_start_of_a_code_and_every_code_has_an_entry() {
        let codes: Vec<&str> = crate::check::all().map(|check| check.code).collect();
        for start in CAUSES_FIRST {
            assert!(codes.iter().any(|code| code.starts_with(start)), "{start}");
        }
        for check in crate::check::all() {
            assert!(rank(check) < CAUSES_FIRST.len(), "{}", check.code);
        }
    }
}
