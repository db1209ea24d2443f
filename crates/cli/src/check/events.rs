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
        title: "A region's gateways exchange the same events",
        meaning: "[events] differs between a region's gateways. A node's event is lost if it \
                  passes through a gateway that is not configured to send or receive it.",
        next: Advice::hint(
            "use the same [events] on all of the region's gateways, and reload them",
        ),
        test: Test::Running(exchanged),
    },
    Check {
        code: "POLI-024",
        title: "[events.receive] lists only known regions",
        meaning: "[events.receive] lists a region that no gateway knows, so no events arrive from \
                  it.",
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
