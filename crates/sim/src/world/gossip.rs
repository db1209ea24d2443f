//! Gossip, reduced to its effect: each gateway learns of each change after a random delay.

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::{Endpoint, Event, GatewayState, Hello, Member};

use super::{QueuedEvent, Slot, World};

/// The minimum and the maximum time until an observer learns of a change.
const NEWS: (Duration, Duration) = (Duration::from_millis(300), Duration::from_secs(3));
/// The minimum and the maximum time until an observer gives up a silent gateway.
const LOSS: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(20));

impl World {
    /// Spreads the news that a gateway has started or changed, and sends this gateway the news
    /// about all others.
    pub(super) fn spread_news(&mut self, about: Slot) {
        for other in self.observers(about) {
            let delay = self.chance.gossip.between(NEWS.0, NEWS.1);
            self.after(delay, QueuedEvent::Gossip { observer: other, about });
            let delay = self.chance.gossip.between(NEWS.0, NEWS.1);
            self.after(delay, QueuedEvent::Gossip { observer: about, about: other });
        }
    }

    /// Makes all other gateways notice, after some time, that a gateway is silent.
    pub(super) fn spread_loss(&mut self, about: Slot) {
        for observer in self.observers(about) {
            self.suspect(observer, about);
        }
    }

    /// Returns the hosts that may learn of a gateway.
    fn observers(&self, about: Slot) -> Vec<Slot> {
        self.slots().filter(|slot| *slot != about && !self.are_apart(*slot, about)).collect()
    }

    /// Returns true if two hosts are in different spokes. Hubs pass on nothing between these.
    pub(crate) fn are_apart(&self, a: Slot, b: Slot) -> bool {
        self.watch.spokes.separates(&self.config(a).region, &self.config(b).region)
    }

    /// Makes an observer check a gateway again after some time.
    pub(super) fn suspect(&mut self, observer: Slot, about: Slot) {
        let delay = self.chance.gossip.between(LOSS.0, LOSS.1);
        self.after(delay, QueuedEvent::Gossip { observer, about });
    }

    pub(super) fn gossip(&mut self, observer: Slot, about: Slot) {
        if !self.process(observer).is_alive() || self.are_apart(observer, about) {
            return;
        }
        let generation = self.process(observer).generation;
        let before =
            self.gossiped.get(&(observer, about)).filter(|(to, _)| *to == generation).copied();
        let alive = self.process(about).answers();
        let heard = alive && self.is_connected(observer, about);
        match (self.member(about), before) {
            (Some(member), _) if heard => {
                self.gossiped.insert((observer, about), (generation, member.incarnation));
                self.schedule(observer, Duration::ZERO, Event::MemberSeen(member));
            }
            (Some(_), None) if alive => self.suspect(observer, about),
            (Some(member), Some(_)) => {
                self.gossiped.remove(&(observer, about));
                let gateway = member.gateway;
                self.schedule(observer, Duration::ZERO, Event::MemberGone { gateway });
                if alive {
                    self.suspect(observer, about);
                }
            }
            (Some(_), None) | (None, _) => {}
        }
    }

    /// Reports a gateway that does not exist.
    pub fn forge(&mut self, slot: Slot, member: &Member) {
        self.schedule(slot, Duration::ZERO, Event::MemberSeen(member.clone()));
    }

    /// Returns true if data can travel between two hosts, directly or through other running
    /// gateways.
    fn is_connected(&self, from: Slot, to: Slot) -> bool {
        if self.network.passes(from, to) {
            return true;
        }
        let mut reached = BTreeSet::from([from]);
        let mut frontier = vec![from];
        while let Some(at) = frontier.pop() {
            for next in self.slots() {
                let fresh = !reached.contains(&next) && self.process(next).answers();
                if fresh && self.network.passes(at, next) {
                    reached.insert(next);
                    frontier.push(next);
                }
            }
        }
        reached.contains(&to)
    }

    fn member(&self, slot: Slot) -> Option<Member> {
        let hello = self.hello(slot)?;
        Some(Member {
            gateway: hello.gateway,
            region: hello.region,
            incarnation: hello.incarnation,
            endpoint: hello.endpoint,
            reach: self.process(slot).config.reach,
            state: GatewayState::Active,
            version: hello.version,
        })
    }

    pub(super) fn hello(&self, slot: Slot) -> Option<Hello> {
        let process = self.process(slot);
        let endpoint: Endpoint = format!("{}:7440", process.name).parse().ok()?;
        Some(Hello {
            region: process.config.region.clone(),
            gateway: process.config.gateway.clone(),
            incarnation: process.config.incarnation,
            version: process.config.release().version().to_owned(),
            endpoint,
        })
    }
}
