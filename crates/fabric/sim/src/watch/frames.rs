//! Checks of the frames between gateways, and of the messages that gateways publish.

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::{Body, Config, Epoch, Frame, GatewayId, RegionId, UnitKind, policy::Direction};
use antiphon_wire::{EventSubject, ReplySubject, RequestHead, Subject, Transport};
use bytes::Bytes;

use super::{Invariant, Watch, policies::Judged};
use crate::{
    message::{CALLER, number_of},
    world::Slot,
};

impl Watch {
    /// Checks a frame that a gateway sends.
    pub(crate) fn sent(&mut self, at: Duration, slot: Slot, sender: &Config, frame: &Frame) {
        // A malicious region may use the name of another region in frames to itself, because this
        // harms no other region.
        if self.malicious.contains(&sender.region) || self.malicious.contains(&frame.end.to) {
            return;
        }
        if sender.observe.is_some() && frame.end.creator.gateway == sender.gateway {
            let what = format!("{} only observes, and sent a message", sender.gateway);
            self.violated(at, Invariant::Policy, what);
        }
        let visited: BTreeSet<&GatewayId> = frame.hop.visited.iter().collect();
        let hops = usize::from(sender.limits.hops);
        if visited.len() < frame.hop.visited.len() || visited.len() > hops + 1 {
            let what = format!("{} sent a frame that has visited {visited:?}", sender.gateway);
            self.violated(at, Invariant::NoLoop, what);
        }
        let ends = [&frame.end.creator.region, &frame.end.to];
        let carries = !ends.contains(&&sender.region);
        if carries && !(sender.transit && self.may_carry(at, slot, frame)) {
            let what = format!("{} must not carry a frame between {:?}", sender.gateway, ends);
            self.violated(at, Invariant::Policy, what);
        }
    }

    /// Returns true if this gateway may carry a request between two other regions.
    fn may_carry(&self, at: Duration, slot: Slot, frame: &Frame) -> bool {
        let Body::Request(request) = &frame.end.body else { return true };
        let Ok(transport) = Transport::decode(request.payload.clone()) else { return true };
        let Ok(head) = transport.request_head() else { return true };
        let asked = number_of(head.id.as_str()).and_then(|number| self.request(number));
        let Some(asked) = asked else { return true };
        let judged = Judged::new(&head, &asked.region, &frame.end.to, asked.at..=at);
        self.policies.may_transit(&judged, slot)
    }

    /// Checks that the policies of both regions allowed a request that is published for the nodes
    /// of another region. Counts the request if its node is not in this region.
    fn may_publish(&mut self, at: Duration, region: &RegionId, subject: &str, head: &RequestHead) {
        let Some(number) = number_of(head.id.as_str()) else { return };
        let Some(asked) = self.request(number) else { return };
        let (from, since) = (asked.region.clone(), asked.at);
        if let Ok(Subject::Node { identity, .. }) = Subject::parse(subject)
            && self.region_of(&identity) != Some(region)
        {
            *self.strays.entry(since).or_default() += 1;
        }
        if from == *region {
            return; // A request returns to its own region only through an alias of the region.
        }
        let mut judged = Judged::new(head, &from, region, since..=at);
        if !self.trust.is_common() {
            // Policies use the caller's name in its own region.
            judged.caller = CALLER;
        }
        let refused = self.policies.refused_by(&judged);
        let exported = self.malicious.contains(&from);
        if let Some(side) = refused.filter(|side| !(exported && *side == Direction::Export)) {
            let what = format!(
                "request {number} from {from} was published in {region}, but the {} rules forbid it",
                side.label()
            );
            self.violated(at, Invariant::Policy, what);
        }
    }

    /// Checks a frame that a gateway receives.
    pub(crate) fn arrived(
        &mut self,
        at: Duration,
        receiver: &GatewayId,
        session: (Slot, Epoch, u64),
        frame: &Frame,
    ) {
        let ends = [&frame.end.creator.region, &frame.end.to];
        if ends.into_iter().any(|end| self.malicious.contains(end))
            || self.is_in_malicious_region(session.0)
        {
            return;
        }
        let key = (receiver.clone(), frame.end.creator.clone(), frame.end.unit);
        let first = *self.frames.entry(key).or_insert(session);
        if first != session {
            let unit = frame.end.unit;
            let creator = &frame.end.creator.gateway;
            let what = format!("{receiver} got unit {unit} of {creator} a second time");
            self.violated(at, Invariant::NoLoop, what);
        }
    }

    /// Counts a message about a bucket that a gateway of this region hands to its driver.
    pub(crate) fn about_bucket(&mut self, region: RegionId) {
        *self.published.entry((region, UnitKind::Event)).or_default() += 1;
    }

    /// Checks a message that a gateway publishes on its broker.
    pub(crate) fn published(
        &mut self,
        at: Duration,
        region: &RegionId,
        subject: &str,
        mark: &str,
        payload: &Bytes,
    ) {
        let creator = mark.split('.').next().unwrap_or_default();
        if self.malicious.contains(region) {
            return;
        }
        if EventSubject::is_legal(subject) {
            return self.event_published(at, region, subject, creator);
        }
        let Ok(transport) = Transport::decode(payload.clone()) else {
            let what = format!("unreadable data was published on {subject} in {region}");
            return self.violated(at, Invariant::Poison, what);
        };
        let kind = match subject.parse::<ReplySubject>() {
            Ok(_) => UnitKind::Reply,
            Err(_) => UnitKind::Request,
        };
        let of_malicious = self.malicious.iter().any(|liar| liar.as_str() == creator);
        if !of_malicious {
            *self.published.entry((region.clone(), kind)).or_default() += 1;
        }
        if kind == UnitKind::Reply {
            return;
        }
        let addressed = matches!(
            Subject::parse(subject),
            Ok(Subject::Broadcast { .. } | Subject::Service { .. } | Subject::Node { .. })
        );
        if !addressed {
            let what = format!("a gateway published a request on {subject} in {region}");
            self.violated(at, Invariant::Policy, what);
        }
        let Ok(head) = transport.request_head() else { return };
        let Some(number) = number_of(head.id.as_str()) else { return };
        self.may_publish(at, region, subject, &head);
        if of_malicious {
            return;
        }
        let from = self.request(number).map(|asked| &asked.region);
        if let Some(from) = from.filter(|from| from.as_str() != creator && self.native.is_empty()) {
            let what = format!(
                "request {number} from {from} was published in {region} as one from {creator}"
            );
            self.violated(at, Invariant::Truthful, what);
        }
        let count = self.requests.entry((region.clone(), number, subject.to_owned())).or_default();
        *count += 1;
        if *count > 1 {
            let what =
                format!("request {number} was published {count} times on {subject} in {region}");
            self.violated(at, Invariant::AtMostOnce, what);
        }
    }
}
