//! Checks of `[events]`: the events of nodes that regions exchange.

use std::collections::BTreeSet;

use antiphon_core::NodeEventsConfig;
use antiphon_wire::EventKind;

use super::{
    Advice, Check, Evidence, Outcome, Test,
    neighbours::{differences, unreported},
    policy::unknown_regions,
};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "POLI-023",
        title: "Gateways of one region exchange the same events",
        meaning: "Gateways of one region have different [events]. An event of a node is lost if \
                  the gateway that takes it does not send such events, or if the gateway that it \
                  arrives at does not receive them.",
        next: Advice::hint("use the same [events] at every gateway of the region, and reload them"),
        test: Test::Running(exchanged),
    },
    Check {
        code: "POLI-024",
        title: "[events.receive] names regions that exist",
        meaning: "[events.receive] names a region that no gateway knows. No events come from it.",
        next: Advice::hint("correct the name, or remove it"),
        test: Test::Running(regions),
    },
];

fn exchanged(evidence: &Evidence) -> Outcome {
    let findings = differences(evidence, "[events]", |settings| {
        let NodeEventsConfig { send, receive, .. } = settings.events.as_ref()?;
        let from = if receive.from.is_empty() {
            String::new()
        } else {
            format!(" from {}", human::list(&receive.from))
        };
        Some(format!("send {} and receive {}{from}", kinds(send), kinds(&receive.kinds)))
    });
    Outcome::of(findings, "all do")
        .lacking(unreported(evidence, |settings| settings.events.is_none()))
}

fn kinds(kinds: &BTreeSet<EventKind>) -> String {
    if kinds.is_empty() {
        return "nothing".to_owned();
    }
    human::list(kinds.iter().map(|kind| kind.label()))
}

fn regions(evidence: &Evidence) -> Outcome {
    unknown_regions(evidence, "[events.receive]", |settings| {
        settings.events.iter().flat_map(|events| &events.receive.from).collect()
    })
}
