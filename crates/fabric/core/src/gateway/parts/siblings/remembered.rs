//! The siblings that were in the queue groups before this gateway restarted.
//!
//! A gateway learns of its siblings from their beacons and adverts. A dead sibling sends no beacon, and
//! cannot renew an advert that is too old to be relayed. But the broker may hold its connection for minutes,
//! and give it a share of the replies. A gateway that started in that time would report a count without any
//! gap. So it stores the names of its siblings, and pings each of them before it joins the queue groups.
//!
//! A gateway that has lost its files learns these names from gossip instead. A record from gossip only
//! leads to a ping, and the broker then shows whether that sibling still has a connection.

use std::{collections::BTreeSet, time::Duration};

use super::{Siblings, watch::HELD_MAX};
use crate::{Action, BrokerPing, Config, GatewayId, Member};

impl Siblings {
    /// Returns the siblings that the next start has to ping.
    pub(crate) fn to_remember(&self, me: &GatewayId) -> BTreeSet<GatewayId> {
        let members = self.records.gateways_with(|watched| {
            watched.may_take_replies() || watched.is_absent_but_may_return()
        });
        members.chain(&self.remembered).filter(|gateway| *gateway != me).cloned().collect()
    }

    pub(crate) fn restore(&mut self, gateways: BTreeSet<GatewayId>, config: &Config) {
        let room = config.limits.gateways_max.saturating_sub(self.remembered.len());
        let siblings = gateways.into_iter().filter(|gateway| *gateway != config.gateway);
        self.remembered.extend(siblings.take(room));
    }

    /// Handles a record from gossip. Returns a ping if it names a sibling that has not been heard.
    pub(crate) fn on_gossip_record(&mut self, member: &Member, config: &Config) -> Option<Action> {
        let Member { gateway, region, state, .. } = member;
        let is_unheard = *region == config.region
            && *gateway != config.gateway
            && state.takes_frames()
            && !self.watches_connection_of(gateway);
        let is_new = is_unheard
            && self.remembered.len() < config.limits.gateways_max
            && self.remembered.insert(gateway.clone());
        // Without a broker, the ping follows as soon as this gateway has connected.
        (is_new && self.pings.can_ping).then(|| Action::PingOnBroker { gateway: gateway.clone() })
    }

    /// Pings the remembered siblings, and begins to watch each when its first ping has a result. Until
    /// then it does not count as a member, because one without a connection must not delay any count.
    pub(super) fn ping_remembered_siblings(
        &mut self,
        ping: &BrokerPing,
        config: &Config,
        now: Duration,
    ) -> Vec<Action> {
        match ping {
            BrokerPing::Subscribed => {
                let remembered = self.remembered.iter().cloned();
                return remembered.map(|gateway| Action::PingOnBroker { gateway }).collect();
            }
            // The sibling runs, so its beacons will make it known.
            BrokerPing::Answered(gateway) => {
                self.remembered.remove(gateway);
            }
            // Even a ping without a subscriber does not settle it, because the connection may be on
            // a server that is split off for the moment.
            BrokerPing::NoSubscriber(gateway) | BrokerPing::Handled(gateway) => {
                if self.remembered.remove(gateway) {
                    self.start_watching_connection(gateway, config, now);
                    self.on_sibling_late_on_link(gateway, now);
                    if let Some(watched) = self.records.connection_mut(gateway) {
                        watched.may_return_until = Some(now + HELD_MAX);
                    }
                }
            }
        }
        Vec::new()
    }
}
