//! A compromised node, which misuses each request that it gets from another region.

use antiphon_core::RegionId;
use antiphon_wire::{Federation, Identity, Transport};
use bytes::Bytes;

use super::{World, deliveries::Message};
use crate::{broker::Side, message::node_reply};

/// The answers to requests that never existed, for each real request.
const INVENTED_ANSWERS: u64 = 500;

impl World {
    /// Lets a node misbehave from now on. It still answers requests.
    pub fn compromise(&mut self, node: Identity) {
        self.watch.bad_node = Some(node);
    }

    /// Lets the compromised node publish a request again, as a broadcast and as registration data,
    /// and invent answers for the client's region.
    pub(super) fn misuse(&mut self, region: &RegionId, node: &Identity, request: &Bytes) {
        let Ok(transport) = Transport::decode(request.clone()) else { return };
        let (Some(echoed), Ok(head)) = (transport.federation(), transport.request_head()) else {
            return;
        };
        let plain = transport.edit().federation(None).reply_to(Some("dev.null")).finish();
        for agent in [head.agent.as_str(), "registration"] {
            let subject = format!("{}.broadcast.agent.{agent}", head.collective);
            self.publish_for_gateways(region, &subject, &plain);
        }
        let unix = self.now().unix;
        for number in 0..INVENTED_ANSWERS {
            let id = format!("{:016x}{number:016x}", self.now.as_nanos());
            let (stem, _) = echoed.reply_to.rsplit_once('.').unwrap_or_default();
            let invented =
                Federation { reply_to: format!("{stem}.{id}"), request: id, targets: Vec::new() };
            let request = transport.edit().federation(Some(&invented)).finish();
            if let Some((answer, subject)) = node_reply(node.as_str(), &request, unix, |_| 4) {
                self.publish_for_gateways(region, &subject, &answer);
            }
        }
    }

    /// Leaves out the nodes of the same region, because no gateway can protect them.
    fn publish_for_gateways(&mut self, region: &RegionId, subject: &str, payload: &Bytes) {
        let Some(broker) = self.brokers.get(region).filter(|broker| broker.up) else { return };
        let gateways = broker.receivers(Side::Main, subject).choose(&mut self.chance.brokers);
        self.hand_to_gateways(gateways, Message { side: Side::Main, subject, mark: None, payload });
    }
}
