//! Joins and leaves the queue groups.

use crate::{Gateway, GatewayState, gateway::view};

impl Gateway {
    /// Joins or leaves the queue groups if that is due, and reports whether this gateway is ready.
    pub(crate) fn update_queue_groups(&mut self) {
        if !self.broker.begin_review(self.now.mono) {
            return;
        }
        let inside = self.broker.queue_groups().is_wanted();
        let wanted = self.profile().join_conditions(self.now).should_be_in(inside);
        if !wanted && inside {
            self.actions.extend(self.broker.leave_groups());
        } else if wanted && (inside || self.broker.queue_groups().is_apart()) {
            if !inside {
                let beacon = self.profile().beacon();
                self.actions
                    .push(self.siblings.announce_before_joining_groups(beacon, view!(self)));
            }
            for intake in self.broker.enter_groups(&self.config, &self.rules, &mut self.actions) {
                self.ledger.on_subscribed(&intake, self.now);
            }
        }
        self.actions.extend(self.broker.update_readiness());
        if self.broker.is_ready() && self.state == GatewayState::Starting {
            self.state = GatewayState::Active;
            self.fabric.stale.ours = true;
        }
        self.broker.end_review(self.profile().join_deadline());
        let beacon = self.profile().beacon();
        self.siblings.review_own_beacon(&beacon);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use crate::{
        Action, Advert, AdvertContent, AdvertDraft, BrokerInfo, Event, Gateway, GatewayState,
        Incarnation, LinkFact, LinkId, LinkOrder, Offer, Stamp, Topology,
        testing::{self, at, config, hello},
    };

    /// Returns `eu-1`, which learned of `us` from a sibling and has lost all links since.
    fn cut_off() -> Gateway {
        let mut gateway = Gateway::new(config("eu", "eu-1"), 1, at(0));
        gateway.handle(Event::BrokerUp(BrokerInfo::default()), at(0));
        let link = LinkId(1);
        let peer = hello("eu", "eu-2", 1);
        gateway.handle(Event::LinkUp { link, peer, dialed: None }, at(0));
        let contents = [
            AdvertContent::Topology(Topology { broker: true, ..Topology::default() }.into()),
            AdvertContent::Offer(Offer {
                collectives: ["mcollective".parse().unwrap()].into(),
                ..Offer::default()
            }),
        ];
        let adverts = contents.into_iter().map(theirs).collect();
        let message = crate::Control::Adverts { adverts, answered: true };
        gateway.handle(Event::Link(LinkFact::FromPeer { link, message }), at(0));
        gateway.handle(Event::LinkDown { link, reason: String::new() }, at(0));
        gateway
    }

    fn theirs(content: AdvertContent) -> Advert {
        let draft = AdvertDraft {
            gateway: "us-1".parse().unwrap(),
            region: "us".parse().unwrap(),
            stamp: Stamp { incarnation: Incarnation(1), version: 1 },
            made: Some(at(0).unix),
            content,
        };
        Advert { draft, sealed: Bytes::new() }
    }

    fn connected_sibling(second: u64) -> Event {
        Event::BeaconHeard(testing::beacon("eu", "eu-2", at(second).unix))
    }

    #[test]
    fn a_gateway_that_stays_out_for_a_sibling_does_not_wake_all_the_time() {
        let mut gateway = cut_off();
        for second in 1..30 {
            gateway.handle(connected_sibling(second), at(second));
            gateway.handle(Event::Tick, at(second));
            assert!(!gateway.is_ready(), "{second}");
            let next = gateway.next_deadline();
            assert!(next.is_some_and(|next| next > at(second).mono), "{second}: {next:?}");
        }
    }

    /// Links `eu-2` with `eu-1`. It advertises this state and a link to `us-1`.
    fn linked_sibling(gateway: &mut Gateway, state: GatewayState, second: u64) {
        let link = LinkId(second);
        let peer = hello("eu", "eu-2", 1);
        let out = gateway.handle(Event::LinkUp { link, peer, dialed: None }, at(second));
        let epoch = out.iter().find_map(|action| {
            let Action::Link(LinkOrder::Control { message: crate::Control::Open(open), .. }) =
                action
            else {
                return None;
            };
            Some(open.epoch)
        });
        let accept = crate::Accept { epoch: epoch.unwrap(), next: Some(0), granted: 1 << 20 };
        let adjacencies = [("us-1".parse().unwrap(), 10)].into();
        let topology = Topology { state, broker: true, adjacencies, ..Topology::default() };
        let draft = AdvertDraft {
            gateway: "eu-2".parse().unwrap(),
            region: "eu".parse().unwrap(),
            stamp: Stamp { incarnation: Incarnation(1), version: second },
            made: Some(at(0).unix),
            content: AdvertContent::Topology(topology.into()),
        };
        let adverts = vec![Advert { draft, sealed: Bytes::new() }];
        for message in
            [crate::Control::Accept(accept), crate::Control::Adverts { adverts, answered: true }]
        {
            gateway.handle(Event::Link(LinkFact::FromPeer { link, message }), at(second));
        }
    }

    #[test]
    fn a_draining_sibling_does_not_count_as_connected() {
        let mut gateway = cut_off();
        gateway.handle(connected_sibling(1), at(1));
        assert!(has_connected_sibling(&gateway), "its beacon reports a route");
        linked_sibling(&mut gateway, GatewayState::Active, 2);
        assert!(has_connected_sibling(&gateway), "its adverts show a route");
        linked_sibling(&mut gateway, GatewayState::Draining, 3);
        assert!(!has_connected_sibling(&gateway), "its advert is newer than its beacon");
        let goodbye = crate::Control::Goodbye;
        gateway
            .handle(Event::Link(LinkFact::FromPeer { link: LinkId(3), message: goodbye }), at(4));
        assert!(!has_connected_sibling(&gateway), "it has left");
    }

    #[test]
    fn a_gateway_without_links_stays_out_if_a_sibling_has_routes() {
        let joins = |hears: bool| {
            let mut gateway = Gateway::new(config("eu", "eu-1"), 1, at(0));
            gateway.handle(Event::BrokerUp(BrokerInfo::default()), at(0));
            for second in 1..20 {
                if hears {
                    gateway.handle(connected_sibling(second), at(second));
                }
                for action in gateway.handle(Event::Tick, at(second)) {
                    if let Action::Barrier { barrier, .. } = action {
                        gateway.handle(Event::BarrierPassed { barrier }, at(second));
                    }
                }
            }
            gateway.is_ready()
        };
        assert!(joins(false), "without a sibling it joins after its wait");
        assert!(!joins(true), "its messages would have no route");
    }

    fn has_connected_sibling(gateway: &Gateway) -> bool {
        gateway.siblings.sibling_is_connected(gateway.adverts.database(), &gateway.peers)
    }
}
