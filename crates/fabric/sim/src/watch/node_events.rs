//! The events that nodes publish, and the regions in which they arrive.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{RegionId, UnitKind};

use super::{Invariant, Watch};

/// An event that a node has published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentEvent {
    /// The time of the event.
    pub at: Duration,
    /// The region of the node.
    pub region: RegionId,
    /// The number of times that gateways published it, by region.
    pub arrived: BTreeMap<RegionId, u32>,
}

impl Watch {
    /// Returns all events with a number, in order.
    pub fn events(&self) -> &[SentEvent] {
        &self.events
    }

    /// Records that a node is about to publish an event. Returns the subject, which contains the
    /// number of the event.
    pub(crate) fn event_sent(&mut self, at: Duration, region: &RegionId) -> String {
        let region = region.clone();
        self.events.push(SentEvent { at, region, arrived: BTreeMap::new() });
        format!("choria.lifecycle.event.alive.{}", self.events.len())
    }

    /// Checks an event that a gateway publishes on its broker. `creator` is the region from which it
    /// comes according to its mark.
    pub(super) fn event_published(
        &mut self,
        at: Duration,
        region: &RegionId,
        subject: &str,
        creator: &str,
    ) {
        if self.malicious.iter().any(|liar| liar.as_str() == creator) {
            return;
        }
        *self.published.entry((region.clone(), UnitKind::Event)).or_default() += 1;
        let number = subject.rsplit('.').next().and_then(|number| number.parse::<usize>().ok());
        let event = number.and_then(|number| self.events.get_mut(number.checked_sub(1)?));
        let Some(event) = event else { return };
        let count = event.arrived.entry(region.clone()).or_default();
        *count += 1;
        if *count > 1 {
            let what = format!("{subject} was published {count} times in {region}");
            self.violated(at, Invariant::AtMostOnce, what);
        } else if event.region.as_str() != creator && self.native.is_empty() {
            let from = event.region.clone();
            let what = format!("{subject} of {from} was published in {region} as from {creator}");
            self.violated(at, Invariant::Truthful, what);
        }
    }
}
