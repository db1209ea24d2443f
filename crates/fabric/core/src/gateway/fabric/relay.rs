//! Control messages between gateways that have no link with each other. Other gateways relay them.
//!
//! The link verifies the messages of the peer's own region. A message that a third region relays is
//! signed by the region that made it, as frames are: the third region can delay or drop it, but
//! cannot forge or change it.
//!
//! The next gateway trusts this one about messages of our region. So this gateway passes on unsigned
//! messages in the name of our region only for its siblings.
//!
//! Probes are not signed, because every gateway on their path adds to them. A trace shows what each
//! gateway reports.

use crate::{
    Control, Gateway, GatewayId, LinkId, RegionId, Relayed,
    gateway::{fabric::links::send, view},
};

/// The sender of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    /// This region, as the link or a signature has verified.
    Region(RegionId),
    /// Unknown: the message only passes through, or a sibling has checked it.
    Unverified,
}

impl Gateway {
    /// Sends a message of our region towards a gateway. Returns false if there is no route.
    pub(crate) fn send_towards(&mut self, to: &GatewayId, message: Control) -> bool {
        let Some(link) = self.link_between(None, to) else { return false };
        self.actions.push(send(link, self.view().signed_for(link, message)));
        true
    }

    /// Passes on a message for another gateway, if it may cross one more link. Returns true if it
    /// was sent.
    pub(crate) fn relay(
        &mut self,
        to: &GatewayId,
        limit: u8,
        message: impl FnOnce(u8) -> Control,
    ) -> bool {
        let Some(limit) = limit.checked_sub(1) else { return false };
        let message = message(limit);
        let maker = message.addressing().and_then(|addressing| addressing.maker);
        let ours =
            [maker.and_then(|maker| self.view().region_of(maker)), self.view().region_of(to)];
        // A message from or to a sibling may pass through another region, so this gateway signs it:
        // it knows the sender, which gateways beyond that region cannot.
        if ours.contains(&Some(self.region())) {
            return self.send_towards(to, message);
        }
        let from = maker.and_then(|maker| self.view().region_of(maker)).cloned();
        let Some(link) = self.link_between(from.as_ref(), to) else { return false };
        self.actions.push(send(link, message));
        true
    }

    /// Handles a signed message: passes it on unchanged, or accepts it if the right region has
    /// signed it.
    pub(crate) fn on_relayed(&mut self, relayed: Relayed) {
        if relayed.to != self.me.gateway {
            return self.pass_on_relayed(relayed);
        }
        let Some(message) = relayed.message else { return };
        match self.view().proven_origin(&message, relayed.origin) {
            Some(region) => {
                let sender = Sender::Region(region);
                if !self.turns_away(&message, &sender) {
                    self.on_message_from(*message, sender);
                }
            }
            None => self.ledger.drop_control(&message, view!(self), &mut self.actions),
        }
    }

    fn pass_on_relayed(&mut self, relayed: Relayed) {
        let Some(limit) = relayed.limit.checked_sub(1) else { return };
        let from = relayed
            .message
            .as_ref()
            .and_then(|message| self.view().proven_origin(message, relayed.origin));
        let Some(link) = self.link_between(from.as_ref(), &relayed.to) else { return };
        self.actions.push(send(link, Control::Relayed(Relayed { limit, ..relayed })));
    }

    /// Handles a message without a signature. Its sender is verified by the link, or not at all.
    pub(crate) fn on_plain(&mut self, link: LinkId, message: Control) {
        let Some(carrier) = self.peers.speaking(link).map(|peer| peer.hello().clone()) else {
            return;
        };
        let Some(Addressing { to, maker, said_by }) = message.addressing() else { return };
        let region = match (maker, said_by) {
            (Some(maker), _) if *maker != carrier.gateway => self.view().region_of(maker),
            (None, Some(region)) => Some(region),
            (Some(_) | None, _) => Some(&carrier.region),
        };
        // The sender is checked where the message enters its destination region, not on the way
        // there. But the next gateway trusts this one about messages of our region, so those that
        // name our region are checked here. An unknown gateway may be one of our region.
        let names_other = region.is_some_and(|region| region != self.region());
        let passes = names_other && self.view().region_of(to) != Some(self.region());
        let sender = match region.cloned() {
            // The link verifies the sender, or our sibling has checked it.
            Some(region) if [&region, self.region()].contains(&&carrier.region) => {
                Sender::Region(region)
            }
            _ if passes || carrier.region == self.me.region => Sender::Unverified,
            _ => return self.ledger.drop_control(&message, view!(self), &mut self.actions),
        };
        if self.turns_away(&message, &sender) {
            return;
        }
        if let Control::Receipts(receipts) = message {
            if receipts.to == self.me.gateway {
                self.ledger.on_receipts(receipts, &sender, self.now.mono);
            } else {
                self.ledger.relay_receipts(receipts, &sender, &carrier.region, self.now.mono);
            }
        } else {
            self.on_message_from(message, sender);
        }
    }

    /// Handles a message whose sender is known, as far as that is possible.
    #[expect(clippy::wildcard_enum_match_arm, reason = "`addressing` lists all that is relayed")]
    fn on_message_from(&mut self, message: Control, sender: Sender) {
        match message {
            Control::Receipts(receipts) => {
                self.ledger.on_receipts(receipts, &sender, self.now.mono)
            }
            Control::Question(question) => self.on_question(question, &sender),
            Control::Answer(answer) => self.on_answer(answer),
            Control::Count(message) => self.on_count(*message),
            Control::NodeQuery(call) => self.on_node_query(call),
            Control::NodeQueryAnswer(answer) => self.on_node_query_answer(answer),
            _ => {}
        }
    }

    /// Returns the link over which a message for this gateway goes, or `None` without a route. A
    /// suspect link with the gateway itself is used only if no route avoids it. `from` is the region of
    /// a message that is not ours, because each region has its own carriers.
    pub(crate) fn link_between(
        &mut self,
        from: Option<&RegionId>,
        gateway: &GatewayId,
    ) -> Option<LinkId> {
        let direct = self.peers.get(gateway).and_then(|peer| peer.link_id());
        if direct.is_some() && !self.is_suspect(gateway) {
            return direct;
        }
        let from = from.filter(|_| self.fabric.routes.graph().has_carriers());
        let table = self
            .fabric
            .routes
            .get_or_compute_table(&self.me.gateway, from.unwrap_or(&self.me.region));
        let Some(route) = table.route_to_gateway(gateway) else { return direct };
        let link_of = |peer: &GatewayId| self.peers.get(peer).and_then(|peer| peer.open_link());
        let backup = route.backup.iter().map(|backup| &backup.next_hop);
        route.next_hops.iter().chain(backup).find_map(link_of).or(direct)
    }
}

/// The sender and the recipient of a message that other gateways may relay.
pub(crate) struct Addressing<'a> {
    /// The gateway that the message is for.
    pub(crate) to: &'a GatewayId,
    /// The gateway that made the message; `None` for receipts.
    pub(crate) maker: Option<&'a GatewayId>,
    /// The region that made the message, for receipts.
    pub(crate) said_by: Option<&'a RegionId>,
}

impl Control {
    /// Names this region as the one that reports, if these are receipts that name none.
    pub(crate) fn name_reporter(&mut self, region: &RegionId) {
        if let Self::Receipts(receipts) = self {
            receipts.said_by.get_or_insert_with(|| region.clone());
        }
    }

    /// Returns the sender and the recipient, or `None` for messages that only two peers exchange.
    pub(crate) fn addressing(&self) -> Option<Addressing<'_>> {
        let (to, maker) = match self {
            Self::Receipts(receipts) => {
                let said_by = receipts.said_by.as_ref();
                return Some(Addressing { to: &receipts.to, maker: None, said_by });
            }
            Self::Question(question) => (&question.to, &question.asked.from),
            Self::Answer(answer) => (&answer.asked.from, &answer.from),
            Self::Count(message) => (&message.to, &message.from),
            Self::NodeQuery(call) | Self::NodeQueryAnswer(call) => (&call.to, &call.from),
            // Two peers exchange these directly, so other gateways never relay them.
            Self::Open(_)
            | Self::Accept(_)
            | Self::Ack(_)
            | Self::Digest(_)
            | Self::Adverts { .. }
            | Self::Checksum(_)
            | Self::Renew(_)
            | Self::Pace(_)
            | Self::Probe(_)
            | Self::DrainRequest
            | Self::LastFrame { .. }
            | Self::Undrain
            | Self::Goodbye
            | Self::Registered(_)
            | Self::Arrived(_)
            | Self::ArrivedAck
            | Self::List(_)
            | Self::Orders(_)
            | Self::Spokes(_)
            | Self::Unheard(_)
            | Self::Expected(_)
            | Self::Relayed(_) => return None,
        };
        Some(Addressing { to, maker: Some(maker), said_by: None })
    }
}
