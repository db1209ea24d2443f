//! Detects dead connections that the broker still keeps in the queue groups.
//!
//! A broker keeps the connection of a dead gateway until its own pings fail, which takes minutes.
//! Meanwhile, a share of all replies disappears into it. So if `us-2` falls silent, `us-1` pings it
//! through the broker, with one of three results:
//!
//! - `us-2` answers, so it is alive.
//! - The broker reports that the ping has no subscriber, so the connection is gone.
//! - Nothing happens, because a dead connection has swallowed the ping. `us-2` is then *lost*.
//!
//! After it has connected, a gateway looks for its own earlier connection in the same way.
//!
//! Where pings work, a sibling that may be taking replies counts as a member until the broker or a
//! beacon shows otherwise. A closed link or a goodbye is not enough, because neither says what the
//! broker holds. A count would otherwise look complete without that sibling's share.
//!
//! While beacons arrive and links work, only [`super::discoveries`] sends pings regularly.

use std::{collections::BTreeSet, time::Duration};

use super::{
    Siblings,
    discoveries::UnprovenDiscoveries,
    watch::{ConnectionState, HELD_MAX, WatchedConnection},
};
use crate::{
    Action, BrokerPing, BrokerTroubles, Config, GatewayId, Incarnation, gateway::task::Task,
};

/// The interval between pings to a gateway that has not answered.
pub(super) const PING_INTERVAL: Duration = Duration::from_millis(250);
/// The time without an answer after which a gateway is lost.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The state of the pings through the broker.
#[derive(Debug, Default)]
pub(super) struct SiblingPinging {
    /// The siblings that count as members of the queue groups if they answer a ping. Limit:
    /// [`crate::Limits::gateways_max`].
    unproven: BTreeSet<GatewayId>,
    /// True once the driver has subscribed to pings on the current connection.
    pub(super) can_ping: bool,
    /// See [`crate::NodeSummary::has_unread_server`].
    has_unread_server: bool,
    /// The task that reviews the connections. Depends on these fields, beacons, pings, links and adverts.
    pub(super) task: Task,
}

/// The state of a sibling according to its link and its adverts, rather than the broker.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SiblingLinkAndAdvert {
    /// When it was last heard on its link; `None` without a working link.
    pub(crate) link_heard: Option<Duration>,
    /// True if it advertises a broker, and does not drain.
    pub(crate) has_broker: bool,
    /// True if it only observes, so that it is in no queue group.
    pub(crate) observes: bool,
    /// True if it drains, or has left.
    pub(crate) leaves: bool,
}

/// The result of [`Siblings::review_watches`].
#[derive(Debug, Default)]
pub(crate) struct ConnectionReviewResult {
    /// The gateways to ping now.
    pub(crate) pings: Vec<GatewayId>,
    pub(crate) troubles: BrokerTroubles,
    /// True if a connection in the queue groups has just ended uncleanly, so that replies may be
    /// lost.
    pub(crate) has_broken: bool,
    /// True if a split of the cluster may have separated us from a sibling since the last review.
    pub(crate) may_be_split: bool,
    /// The gateways that may be in the queue groups, each with the incarnation in its last beacon.
    pub(crate) members: Vec<(GatewayId, Option<Incarnation>)>,
    /// Those of them that have announced that they are in the queue groups.
    pub(crate) announced_members: BTreeSet<GatewayId>,
}

impl Siblings {
    /// Begins to watch a sibling, unless it is watched already.
    pub(super) fn start_watching_connection(
        &mut self,
        gateway: &GatewayId,
        config: &Config,
        now: Duration,
    ) {
        if !self.watches_connection_of(gateway)
            && self.records.connections_mut().count() < config.limits.gateways_max
        {
            self.records.enter(gateway).connection = Some(WatchedConnection::new(now));
        }
    }

    pub(super) fn on_beacon_of_sibling(
        &mut self,
        beacon: &crate::Beacon,
        config: &Config,
        now: Duration,
    ) {
        self.start_watching_connection(&beacon.gateway, config, now);
        self.update_watched_connection(&beacon.gateway, |watched| watched.on_beacon(beacon, now));
    }

    /// Notes a sibling that may be in the queue groups. Returns true if a ping has to show that it runs.
    pub(super) fn await_ping_as_proof_of_membership(
        &mut self,
        gateway: &GatewayId,
        config: &Config,
    ) -> bool {
        let is_needed = self.pings.can_ping
            && self.pings.unproven.len() < config.limits.gateways_max
            && !self
                .records
                .connection(gateway)
                .is_some_and(WatchedConnection::is_queue_group_member);
        if is_needed {
            self.pings.unproven.insert(gateway.clone());
        }
        is_needed
    }

    /// Forgets which process of a sibling is connected, if a beacon names a later one. Counts would
    /// otherwise wait for the earlier one.
    pub(super) fn forget_earlier_incarnation(&mut self, beacon: &crate::Beacon) {
        if let Some(watched) = self.records.connection_mut(&beacon.gateway)
            && watched.incarnation.take_if(|known| *known < beacon.incarnation).is_some()
        {
            self.pings.task.wake();
        }
    }

    /// Counts a sibling as a member of the queue groups, unless it is one already.
    pub(super) fn count_as_queue_group_member(
        &mut self,
        gateway: &GatewayId,
        config: &Config,
        now: Duration,
    ) {
        self.start_watching_connection(gateway, config, now);
        if let Some(watched) =
            self.records.connection_mut(gateway).filter(|watched| !watched.is_queue_group_member())
        {
            *watched = WatchedConnection::new(now);
            watched.joined = Some(true);
            self.pings.task.wake();
        }
    }

    /// Pings a sibling that is late on its link, without waiting for its next beacon.
    pub(crate) fn on_sibling_late_on_link(&mut self, gateway: &GatewayId, now: Duration) {
        self.update_watched_connection(gateway, WatchedConnection::begin_pings);
        // The callers run after the review of connections, and no further event may follow. So set
        // a deadline, which makes the driver call again.
        if self.records.connection(gateway).is_some() {
            self.pings.task.due = Some(now);
        }
    }

    pub(crate) fn on_link_silent(&mut self, gateway: &GatewayId, now: Duration) {
        self.update_watched_connection(gateway, |watched| watched.silent_since = Some(now));
        self.on_sibling_late_on_link(gateway, now);
    }

    /// Handles a link that the other host has closed, as it does when a process ends.
    pub(crate) fn on_link_closed(&mut self, gateway: &GatewayId, now: Duration) {
        self.update_watched_connection(gateway, |watched| {
            watched.silent_since = None;
            watched.is_closed_by_host = true;
            watched.next_ping = now;
            watched.begin_pings();
            if let ConnectionState::Lost { until } = &mut watched.state {
                // The next ping extends this if the broker still has the connection.
                *until = now + ANSWER_TIMEOUT;
            }
        });
    }

    pub(crate) fn on_nodes_listed(&mut self, has_unread_server: bool) {
        if self.pings.has_unread_server != has_unread_server {
            self.pings.has_unread_server = has_unread_server;
            self.pings.task.wake();
        }
    }

    pub(crate) fn watches_connection_of(&self, gateway: &GatewayId) -> bool {
        self.records.connection(gateway).is_some()
    }

    /// Returns true if the broker has given a ping to a connection of a gateway that has not answered.
    pub(crate) fn swallows_pings(&self, gateway: &GatewayId) -> bool {
        let state = self.records.connection(gateway).map(|watched| watched.state);
        matches!(
            state,
            Some(ConnectionState::Pinged { handled: Some(_) } | ConnectionState::Lost { .. })
        )
    }

    /// Looks for a dead connection of this gateway, as after a reconnect.
    pub(crate) fn on_reader_lost(&mut self, me: &GatewayId, now: Duration) {
        self.records.enter(me).connection.get_or_insert_with(|| WatchedConnection::new(now));
        self.update_watched_connection(me, WatchedConnection::begin_pings);
    }

    /// Ends the watch of a sibling that shuts down, unless it may leave a connection in the queue groups.
    ///
    /// A goodbye comes over a link, and so proves nothing about the broker. That may still hold a dead
    /// connection from before the sibling's last restart, or one that the sibling could no longer close. In
    /// both cases no beacon has shown it outside the groups, so it stays a member until a ping finds no
    /// subscriber.
    pub(super) fn on_sibling_shutting_down(&mut self, gateway: &GatewayId, now: Duration) {
        let is_queue_group_member =
            self.records.connection(gateway).is_some_and(WatchedConnection::is_queue_group_member);
        let may_leave_one =
            (self.pings.can_ping && is_queue_group_member) || self.swallows_pings(gateway);
        if !may_leave_one {
            return self.end_watch(gateway);
        }
        self.update_watched_connection(gateway, |watched| {
            watched.begin_pings();
            // The process needs a moment to exit, and its answer would postpone the next ping by seconds.
            watched.next_ping = now + PING_INTERVAL;
            // A split may hide the connection before the pings have shown that it is dead.
            watched.may_return_until = Some(now + HELD_MAX);
        });
    }

    fn end_watch(&mut self, gateway: &GatewayId) {
        self.update_watched_connection(gateway, |watched| watched.state = ConnectionState::Gone);
    }

    /// Starts all watches again, because this gateway has heard nothing while it had no broker.
    pub(super) fn restart_watches(&mut self, now: Duration) {
        self.pings.can_ping = false;
        for watched in self.records.connections_mut() {
            watched.on_heard(now);
            watched.joined = None;
            watched.incarnation = None;
            watched.discoveries = UnprovenDiscoveries::default();
        }
        self.pings.task.wake();
    }

    pub(crate) fn on_broker_ping_event(
        &mut self,
        ping: &BrokerPing,
        config: &Config,
        now: Duration,
        actions: &mut Vec<Action>,
    ) {
        actions.extend(self.ping_remembered_siblings(ping, config, now));
        let me = &config.gateway;
        match ping {
            BrokerPing::Subscribed => {
                self.pings.can_ping = true;
                self.records.enter(me).connection = Some(WatchedConnection::new(now));
                self.records.connections_mut().for_each(WatchedConnection::begin_pings);
                self.pings.task.wake();
            }
            // This gateway never answers its own pings, so a second process uses our name. That has
            // an alarm of its own.
            BrokerPing::Answered(gateway) if gateway == me => self.end_watch(me),
            BrokerPing::Answered(gateway) => {
                if self.pings.unproven.remove(gateway) {
                    self.count_as_queue_group_member(gateway, config, now);
                }
                self.update_watched_connection(gateway, |watched| watched.on_ping_answered(now));
            }
            // This gateway never answers its own pings, so a single swallowed one proves a dead connection.
            // That has taken replies until now, even if the broker drops it before the timeout.
            BrokerPing::NoSubscriber(gateway) if gateway == me && self.swallows_pings(me) => {
                self.update_watched_connection(me, |watched| {
                    watched.on_no_subscriber();
                    watched.state = ConnectionState::Dropped { was_lost: true };
                });
            }
            BrokerPing::NoSubscriber(gateway) => {
                self.pings.unproven.remove(gateway);
                self.update_watched_connection(gateway, WatchedConnection::on_no_subscriber);
            }
            BrokerPing::Handled(gateway) => {
                let was_known = self.swallows_pings(me);
                self.update_watched_connection(gateway, |watched| {
                    watched.on_ping_processed_by_broker(now)
                });
                if !was_known && self.swallows_pings(me) {
                    self.hasten_beacon();
                }
            }
        }
    }

    /// Advances the state of each connection, and returns the pings to send and the faults to
    /// report.
    pub(super) fn review_watches(
        &mut self,
        status_of: impl Fn(&GatewayId) -> SiblingLinkAndAdvert,
        config: &Config,
        now: Duration,
    ) -> ConnectionReviewResult {
        let mut review = ConnectionReviewResult::default();
        let mut deadlines = Vec::new();
        self.records.update(|gateway, record| {
            let Some(watched) = &mut record.connection else { return };
            let status = status_of(gateway);
            review.has_broken |= watched.apply_timeouts_and_status(status, config, now);
            review.may_be_split |= watched.note_absence_and_suspect_split()
                && watched.may_take_queue_group_messages(status);
            if !watched.is_queue_group_member()
                || matches!(watched.state, ConnectionState::Lost { .. })
            {
                watched.discoveries.clear();
            }
            if watched.discoveries.take_due_ping(now) {
                review.pings.push(gateway.clone());
            }
            deadlines.extend(watched.discoveries.next_ping_time());
            // If a sibling's machine also ran a server, the cluster drops both at once, but the
            // node list needs some seconds to show that server's nodes as offline. The sibling is
            // reported as lost until then, so that clients keep doubting the region.
            let awaits_list = watched
                .end_of_wait_for_node_list(status, now)
                .filter(|_| self.pings.has_unread_server && *gateway != config.gateway);
            deadlines.extend(awaits_list);
            watched.add_to_troubles_if_faulty(
                gateway,
                status,
                awaits_list.is_some(),
                &mut review.troubles,
            );
            if *gateway != config.gateway
                && watched.may_be_connected()
                && watched.may_take_queue_group_messages(status)
            {
                review.members.push((gateway.clone(), watched.incarnation));
                if watched.has_announced_membership() {
                    review.announced_members.insert(gateway.clone());
                }
            }
            // The watch of our own connection must end, because the readers do not open before then.
            let may_be_hidden_by_split =
                *gateway != config.gateway && watched.may_be_hidden_by_split(now);
            if watched.state == ConnectionState::Alive {
                deadlines.push(watched.time_when_beacon_is_overdue(config));
            } else if watched.needs_pings(status, now) || may_be_hidden_by_split {
                if watched.next_ping <= now {
                    watched.next_ping = now + PING_INTERVAL;
                    if self.pings.can_ping {
                        review.pings.push(gateway.clone());
                    }
                }
                deadlines.push(watched.next_ping);
            } else if !status.has_broker && awaits_list.is_none() {
                // Keep the watch while the gateway's advert names a broker, because that advert
                // would only start a new one.
                record.connection = None;
            }
        });
        self.pings.task.due = deadlines.into_iter().min();
        review
    }

    fn update_watched_connection(
        &mut self,
        gateway: &GatewayId,
        change: impl FnOnce(&mut WatchedConnection),
    ) {
        if let Some(watched) = self.records.connection_mut(gateway) {
            change(watched);
            self.pings.task.wake();
        }
    }
}
