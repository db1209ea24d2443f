//! The starts and ends of alarms, for the timeline.
//!
//! An alarm also vanishes with the last report of a dead gateway, which resolves nothing. So an alarm ends
//! only when no current report has it, and a gateway that once had it reports without it. These two
//! moments may be far apart: the others may drop a halt while the last report of a dead gateway still
//! counts as current.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::GatewayId;

use super::{
    events::Event,
    fabric::{Fabric, Gateway},
};
use crate::drawing::{LOST, Mark};

/// The most alarms that are followed. Further ones get no events until others have ended.
const ALARMS_MAX: usize = 10_000;

/// The alarms that have not ended, each with the gateways that have reported it.
#[derive(Debug, Default)]
pub(super) struct OpenAlarms(BTreeMap<String, BTreeSet<GatewayId>>);

impl OpenAlarms {
    /// Takes the next state of the fabric. Returns the alarms that have begun or ended.
    pub(super) fn take(&mut self, fabric: &Fabric) -> Vec<Event> {
        let gateways: BTreeMap<&GatewayId, Option<&BTreeSet<String>>> =
            fabric.gateways().map(|(_, it)| (&it.name, current_alarms(it))).collect();
        let mut events = Vec::new();
        let mut add = |mark, text| events.push(Event { at: fabric.at, mark, text });
        let mut raised = BTreeSet::new();
        for (gateway, alarms) in &gateways {
            for text in alarms.iter().copied().flatten() {
                raised.insert(text);
                if !self.0.contains_key(text) {
                    if self.0.len() >= ALARMS_MAX {
                        continue;
                    }
                    add(fabric.alarms.get(text).copied().unwrap_or(Mark::Warning), text.clone());
                }
                self.0.entry(text.clone()).or_default().insert((*gateway).clone());
            }
        }
        self.0.retain(|text, raisers| {
            raisers.retain(|gateway| gateways.contains_key(gateway));
            let is_resolved = !raised.contains(text)
                && raisers.iter().any(|it| gateways.get(it).is_some_and(Option::is_some));
            if is_resolved {
                add(Mark::Good, format!("resolved: {text}"));
            }
            !is_resolved && !raisers.is_empty()
        });
        events
    }
}

/// Returns the alarms of a gateway, or `None` if the console has no report of it, or only an old one.
fn current_alarms(gateway: &Gateway) -> Option<&BTreeSet<String>> {
    if gateway.silent.is_some() || gateway.state == LOST { None } else { gateway.alarms.as_ref() }
}
