//! Replaces the general advice of a check where a tool has written the configuration.

use super::{Advice, Check, Cure, Evidence, Outcome};

/// The checks whose general advice names keys that a tool sets.
const CURES: [(&str, Cure<'static>); 13] = [
    ("IDENT-006", Cure::SamePeers),
    ("IDENT-007", Cure::SamePeers),
    ("MEMB-006", Cure::AddPeer),
    ("MEMB-007", Cure::SamePeers),
    ("MEMB-008", Cure::AddPeer),
    ("MEMB-014", Cure::SamePeers),
    ("LINK-006", Cure::Address),
    ("LINK-007", Cure::SamePeers),
    ("LINK-008", Cure::SamePeers),
    ("BROK-011", Cure::Monitors),
    ("BROK-019", Cure::Monitors),
    ("BROK-022", Cure::Monitors),
    ("POLI-008", Cure::SamePeers),
];

/// Gives the findings without advice of their own that for the setup of the gateway that was asked.
pub(super) fn adapt(check: &Check, mut outcome: Outcome, evidence: &Evidence) -> Outcome {
    for finding in outcome.findings.iter_mut().filter(|finding| finding.next.is_none()) {
        finding.next = advice(check, evidence);
    }
    outcome
}

fn advice(check: &Check, evidence: &Evidence) -> Option<Advice> {
    let (_, cure) = CURES.iter().find(|(code, _)| *code == check.code)?;
    cure.at(&evidence.reports().next()?.daemon.settings)
}
