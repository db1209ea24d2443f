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

use super::{Siblings, discoveries::UnprovenDiscoveries};
use crate::{
    Action, BrokerPing, BrokerTroubles, Config, GatewayId, Incarnation, gateway::task::Task,
};

/// The interval between pings to a gateway that has not answered.
pub(super) const PING_INTERVAL: Duration = Duration::from_millis(250);
/// The time without an answer after which a gateway is lost.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The time that a cluster may need to spread the subscriptions of a new connection. If a running
/// sibling has no subscription for longer, the cluster counts as split.
const SPLIT_AFTER: Duration = Duration::from_secs(2);
/// The longest time for which a broker with default settings holds a dead connection.
const HELD_MAX: Duration = Duration::from_secs(8 * 60);
/// The longest wait for the list of nodes to notice that a server has left the cluster.
const LIST_LAG_MAX: Duration = Duration::from_secs(30);

/// The state of the pings through the broker.
#[derive(Debug, Default)]
pub(super) struct BrokerPings {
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
pub(crate) struct SiblingStatus {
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
pub(crate) struct ConnectionReview {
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
}

/// The state of one gateway's broker connection, as far as beacons and pings show it.
#[derive(Debug)]
pub(super) struct WatchedConnection {
    state: ConnectionState,
    /// When it was last heard through the broker, or when the watch began.
    heard: Duration,
    /// True if one of its connections may be in the queue groups; `None` before its first beacon.
    joined: Option<bool>,
    /// The time until which the broker may hold a dead connection beside one that has not joined yet.
    earlier_held_until: Option<Duration>,
    /// The incarnation in its last beacon.
    incarnation: Option<Incarnation>,
    /// When its link fell silent, unless its host has closed it since.
    silent_since: Option<Duration>,
    /// True if its host has closed its link, which shows that the machine has power.
    is_closed_by_host: bool,
    /// When the broker dropped its connection, if the gateway was in the state [`ConnectionState::Lost`]
    /// until then.
    dropped_at: Option<Duration>,
    /// The time until which a server that was split off may bring back its dead connection.
    may_return_until: Option<Duration>,
    /// True if the broker has found no subscriber for the ping that it is handling.
    is_ping_refused: bool,
    next_ping: Duration,
    /// True if the broker did not have its connection at the last review.
    was_absent: bool,
    pub(super) discoveries: UnprovenDiscoveries,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionState {
    Alive,
    /// It is being pinged. `handled` is when the broker handled the first ping.
    Pinged {
        handled: Option<Duration>,
    },
    /// The broker holds its dead connection, or may do so until this time.
    Lost {
        until: Duration,
    },
    /// The broker has just reported that it has no such connection.
    Dropped {
        was_lost: bool,
    },
    /// The broker does not have its connection. `since` is the time from which the gateway has
    /// still advertised a broker over a working link, which suggests a split cluster.
    Absent {
        since: Option<Duration>,
    },
    /// It has shut down cleanly, or is presumed gone because it is silent and pings have no result.
    Gone,
}

impl Siblings {
    /// Begins to watch a sibling, unless it is watched already.
    pub(super) fn watch(&mut self, gateway: &GatewayId, config: &Config, now: Duration) {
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
        self.watch(&beacon.gateway, config, now);
        self.change_watch(&beacon.gateway, |watched| watched.on_beacon(beacon, now));
    }

    /// Notes a sibling that may be in the queue groups. Returns true if a ping has to show that it runs.
    pub(super) fn await_proof(&mut self, gateway: &GatewayId, config: &Config) -> bool {
        let is_needed = self.pings.can_ping
            && self.pings.unproven.len() < config.limits.gateways_max
            && !self.records.connection(gateway).is_some_and(WatchedConnection::is_member);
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
    pub(super) fn on_running_member(
        &mut self,
        gateway: &GatewayId,
        config: &Config,
        now: Duration,
    ) {
        self.watch(gateway, config, now);
        if let Some(watched) =
            self.records.connection_mut(gateway).filter(|watched| !watched.is_member())
        {
            *watched = WatchedConnection { joined: Some(true), ..WatchedConnection::new(now) };
            self.pings.task.wake();
        }
    }

    /// Pings a sibling that is late on its link, without waiting for its next beacon.
    pub(crate) fn on_late(&mut self, gateway: &GatewayId, now: Duration) {
        self.change_watch(gateway, WatchedConnection::begin_pings);
        // The callers run after the review of connections, and no further event may follow. So set
        // a deadline, which makes the driver call again.
        if self.records.connection(gateway).is_some() {
            self.pings.task.due = Some(now);
        }
    }

    pub(crate) fn on_link_silent(&mut self, gateway: &GatewayId, now: Duration) {
        self.change_watch(gateway, |watched| watched.silent_since = Some(now));
        self.on_late(gateway, now);
    }

    /// Handles a link that the other host has closed, as it does when a process ends.
    pub(crate) fn on_link_closed(&mut self, gateway: &GatewayId, now: Duration) {
        self.change_watch(gateway, |watched| {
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
        self.change_watch(me, WatchedConnection::begin_pings);
    }

    /// Ends the watch of a sibling that shuts down, unless it may leave a connection in the queue groups.
    ///
    /// A goodbye comes over a link, and so proves nothing about the broker. That may still hold a dead
    /// connection from before the sibling's last restart, or one that the sibling could no longer close. In
    /// both cases no beacon has shown it outside the groups, so it stays a member until a ping finds no
    /// subscriber.
    pub(super) fn on_process_ending(&mut self, gateway: &GatewayId, now: Duration) {
        let is_member = self.records.connection(gateway).is_some_and(WatchedConnection::is_member);
        let may_leave_one = (self.pings.can_ping && is_member) || self.swallows_pings(gateway);
        if !may_leave_one {
            return self.end_watch(gateway);
        }
        self.change_watch(gateway, |watched| {
            watched.begin_pings();
            // The process needs a moment to exit, and its answer would postpone the next ping by seconds.
            watched.next_ping = now + PING_INTERVAL;
            // A split may hide the connection before the pings have shown that it is dead.
            watched.may_return_until = Some(now + HELD_MAX);
        });
    }

    fn end_watch(&mut self, gateway: &GatewayId) {
        self.change_watch(gateway, |watched| watched.state = ConnectionState::Gone);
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

    pub(crate) fn on_ping_report(
        &mut self,
        ping: &BrokerPing,
        config: &Config,
        now: Duration,
        actions: &mut Vec<Action>,
    ) {
        actions.extend(self.check_remembered(ping, config, now));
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
                    self.on_running_member(gateway, config, now);
                }
                self.change_watch(gateway, |watched| watched.on_answer(now));
            }
            // This gateway never answers its own pings, so a single swallowed one proves a dead connection.
            // That has taken replies until now, even if the broker drops it before the timeout.
            BrokerPing::NoSubscriber(gateway) if gateway == me && self.swallows_pings(me) => {
                self.change_watch(me, |watched| {
                    watched.on_no_subscriber();
                    watched.state = ConnectionState::Dropped { was_lost: true };
                });
            }
            BrokerPing::NoSubscriber(gateway) => {
                self.pings.unproven.remove(gateway);
                self.change_watch(gateway, WatchedConnection::on_no_subscriber);
            }
            BrokerPing::Handled(gateway) => {
                let was_known = self.swallows_pings(me);
                self.change_watch(gateway, |watched| watched.on_handled(now));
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
        signs_of: impl Fn(&GatewayId) -> SiblingStatus,
        config: &Config,
        now: Duration,
    ) -> ConnectionReview {
        let mut review = ConnectionReview::default();
        let mut deadlines = Vec::new();
        self.records.update(|gateway, record| {
            let Some(watched) = &mut record.connection else { return };
            let signs = signs_of(gateway);
            review.has_broken |= watched.advance(signs, config, now);
            review.may_be_split |= watched.review_absence() && watched.takes_messages(signs);
            if !watched.is_member() || matches!(watched.state, ConnectionState::Lost { .. }) {
                watched.discoveries.clear();
            }
            if watched.discoveries.take_ping(now) {
                review.pings.push(gateway.clone());
            }
            deadlines.extend(watched.discoveries.next_ping());
            // If a sibling's machine also ran a server, the cluster drops both at once, but the
            // node list needs some seconds to show that server's nodes as offline. The sibling is
            // reported as lost until then, so that clients keep doubting the region.
            let awaits_list = watched
                .end_of_wait_for_list(signs, now)
                .filter(|_| self.pings.has_unread_server && *gateway != config.gateway);
            deadlines.extend(awaits_list);
            watched.report(gateway, signs, awaits_list.is_some(), &mut review.troubles);
            if *gateway != config.gateway
                && watched.may_be_connected()
                && watched.takes_messages(signs)
            {
                review.members.push((gateway.clone(), watched.incarnation));
            }
            // The watch of our own connection must end, because the readers do not open before then.
            let may_be_hidden = *gateway != config.gateway && watched.may_be_hidden(now);
            if watched.state == ConnectionState::Alive {
                deadlines.push(watched.beacon_deadline(config));
            } else if watched.needs_pings(signs, now) || may_be_hidden {
                if watched.next_ping <= now {
                    watched.next_ping = now + PING_INTERVAL;
                    if self.pings.can_ping {
                        review.pings.push(gateway.clone());
                    }
                }
                deadlines.push(watched.next_ping);
            } else if !signs.has_broker && awaits_list.is_none() {
                // Keep the watch while the gateway's advert names a broker, because that advert
                // would only start a new one.
                record.connection = None;
            }
        });
        self.pings.task.due = deadlines.into_iter().min();
        review
    }

    fn change_watch(&mut self, gateway: &GatewayId, change: impl FnOnce(&mut WatchedConnection)) {
        if let Some(watched) = self.records.connection_mut(gateway) {
            change(watched);
            self.pings.task.wake();
        }
    }
}

impl WatchedConnection {
    fn new(now: Duration) -> Self {
        Self {
            state: ConnectionState::Alive,
            heard: now,
            joined: None,
            earlier_held_until: None,
            incarnation: None,
            silent_since: None,
            is_closed_by_host: false,
            dropped_at: None,
            may_return_until: None,
            is_ping_refused: false,
            next_ping: now,
            was_absent: false,
            discoveries: UnprovenDiscoveries::default(),
        }
    }

    fn beacon_deadline(&self, config: &Config) -> Duration {
        self.heard + config.periods.beacon + ANSWER_TIMEOUT
    }

    fn needs_pings(&self, signs: SiblingStatus, now: Duration) -> bool {
        match self.state {
            ConnectionState::Pinged { .. }
            | ConnectionState::Lost { .. }
            | ConnectionState::Absent { since: Some(_) } => true,
            // A server that was split off may rejoin the cluster with the sibling's connection,
            // dead or alive. The connection then takes replies at once, and no beacon announces
            // that. A closed link does not rule this out, because the fault that split the cluster
            // may have reset the link too.
            ConnectionState::Absent { since: None } => {
                (signs.has_broker && self.takes_messages(signs))
                    || self.silent_since.is_some_and(|since| now < since + HELD_MAX)
            }
            ConnectionState::Alive | ConnectionState::Dropped { .. } | ConnectionState::Gone => {
                false
            }
        }
    }

    /// Returns true if a split of the cluster may only be hiding its dead connection.
    ///
    /// A ping finds no subscriber whether the broker has dropped that connection or its server is
    /// split off. The sibling's link and advert do not settle this, because they may belong to a
    /// later process that has shut down cleanly.
    fn may_be_hidden(&self, now: Duration) -> bool {
        matches!(self.state, ConnectionState::Absent { .. })
            && self.may_return_until.is_some_and(|until| now < until)
    }

    fn may_be_connected(&self) -> bool {
        matches!(
            self.state,
            ConnectionState::Alive | ConnectionState::Pinged { .. } | ConnectionState::Lost { .. }
        )
    }

    fn is_member(&self) -> bool {
        self.joined == Some(true) && self.may_be_connected()
    }

    /// Returns true unless the broker or a beacon has shown that it is outside the queue groups.
    pub(super) fn may_take_replies(&self) -> bool {
        self.joined != Some(false) && self.may_be_connected()
    }

    fn takes_messages(&self, signs: SiblingStatus) -> bool {
        self.joined != Some(false) && !signs.observes
    }

    fn on_beacon(&mut self, beacon: &crate::Beacon, now: Duration) {
        let may_be_another_connection = self.incarnation != Some(beacon.incarnation)
            || matches!(self.state, ConnectionState::Lost { .. });
        if beacon.joined || !self.is_member() {
            self.earlier_held_until = None;
        } else if may_be_another_connection {
            // The beacon shows nothing about the earlier connection. The sibling looks for that itself,
            // but may die again before it finds it, so it must stay a member whose count is needed.
            self.earlier_held_until.get_or_insert(now + HELD_MAX);
        }
        let may_be_held = self.earlier_held_until.is_some_and(|until| now < until);
        self.joined = Some(beacon.joined || may_be_held);
        self.incarnation = Some(beacon.incarnation);
        self.on_heard(now);
    }

    fn on_heard(&mut self, now: Duration) {
        self.state = ConnectionState::Alive;
        self.heard = now;
        self.discoveries.on_heard(now);
    }

    fn on_answer(&mut self, now: Duration) {
        self.discoveries.on_answer();
        self.on_heard(now);
    }

    fn begin_pings(&mut self) {
        if self.state == ConnectionState::Alive {
            self.state = ConnectionState::Pinged { handled: None };
        }
    }

    fn on_no_subscriber(&mut self) {
        self.is_ping_refused = true;
        if self.discoveries.since().is_some() {
            self.begin_pings();
        }
        self.discoveries.on_no_subscriber();
        match self.state {
            ConnectionState::Pinged { .. } => {
                self.state = ConnectionState::Dropped { was_lost: false }
            }
            ConnectionState::Lost { .. } => {
                self.state = ConnectionState::Dropped { was_lost: true }
            }
            ConnectionState::Alive
            | ConnectionState::Dropped { .. }
            | ConnectionState::Absent { .. }
            | ConnectionState::Gone => {}
        }
    }

    /// Handles the broker's confirmation that it has processed a ping.
    ///
    /// The timeout is measured between two such confirmations. A timer would also expire while the
    /// answer waits behind other messages, or while this process is paused.
    fn on_handled(&mut self, now: Duration) {
        let is_refused = std::mem::take(&mut self.is_ping_refused);
        match self.state {
            // The ping has found a subscriber, so the connection is back.
            ConnectionState::Absent { .. } if !is_refused => {
                self.state = ConnectionState::Pinged { handled: Some(now) }
            }
            ConnectionState::Pinged { handled: None } => {
                self.state = ConnectionState::Pinged { handled: Some(now) }
            }
            ConnectionState::Pinged { handled: Some(first) } if now < first + ANSWER_TIMEOUT => {}
            ConnectionState::Pinged { .. } | ConnectionState::Lost { .. } => {
                self.state = ConnectionState::Lost { until: now + HELD_MAX };
            }
            ConnectionState::Alive
            | ConnectionState::Dropped { .. }
            | ConnectionState::Absent { .. }
            | ConnectionState::Gone => {}
        }
    }

    /// Applies timeouts, and changes of the link or adverts. Returns true if the connection has
    /// just ended uncleanly.
    fn advance(&mut self, signs: SiblingStatus, config: &Config, now: Duration) -> bool {
        let is_linked = signs.link_heard.is_some();
        let claims_broker = is_linked && signs.has_broker;
        self.silent_since = self.silent_since.filter(|_| !is_linked);
        self.is_closed_by_host &= !is_linked;
        match self.state {
            ConnectionState::Alive if self.beacon_deadline(config) <= now => self.begin_pings(),
            // Pings have no result here, so only the link shows what has happened.
            ConnectionState::Pinged { handled: None }
                if self.heard + config.periods.beacon_expiry <= now =>
            {
                if is_linked {
                    self.on_heard(now);
                } else if self.silent_since.is_some() && self.joined.is_some() {
                    self.state = ConnectionState::Lost { until: self.heard + HELD_MAX };
                } else {
                    self.state = ConnectionState::Gone;
                }
            }
            ConnectionState::Lost { until } if until <= now => {
                self.state = ConnectionState::Gone;
                return self.takes_messages(signs);
            }
            ConnectionState::Dropped { was_lost } => {
                self.state = ConnectionState::Absent { since: claims_broker.then_some(now) };
                self.dropped_at = was_lost.then_some(now);
                if was_lost {
                    self.may_return_until = Some(now + HELD_MAX);
                }
                // A sibling that still runs reports the end of its connection itself.
                let has_died = self.joined.is_some() && !is_linked && !signs.leaves;
                return (was_lost || has_died) && self.takes_messages(signs);
            }
            ConnectionState::Absent { since } => {
                self.state =
                    ConnectionState::Absent { since: claims_broker.then(|| since.unwrap_or(now)) };
            }
            // Without beacons and pings, only its link shows that it has returned.
            ConnectionState::Gone
                if claims_broker && self.heard + config.periods.beacon_expiry <= now =>
            {
                self.on_heard(now);
            }
            ConnectionState::Alive
            | ConnectionState::Pinged { .. }
            | ConnectionState::Lost { .. }
            | ConnectionState::Gone => {}
        }
        false
    }

    /// Returns true if the cluster may be split, or may have been until now: the sibling advertises
    /// a broker although ours lacks its connection, or that connection has just reappeared.
    fn review_absence(&mut self) -> bool {
        let has_returned = self.was_absent && self.may_be_connected();
        self.was_absent = matches!(self.state, ConnectionState::Absent { .. });
        has_returned || matches!(self.state, ConnectionState::Absent { since: Some(_) })
    }

    /// Returns the time until which to wait for the node list, if the broker has just dropped a
    /// lost sibling whose whole machine may be down.
    fn end_of_wait_for_list(&self, signs: SiblingStatus, now: Duration) -> Option<Duration> {
        let end = self.dropped_at? + LIST_LAG_MAX;
        let may_be_down = matches!(self.state, ConnectionState::Absent { .. })
            && signs.link_heard.is_none()
            && !self.is_closed_by_host;
        (may_be_down && now < end).then_some(end)
    }

    fn report(
        &self,
        gateway: &GatewayId,
        signs: SiblingStatus,
        awaits_list: bool,
        troubles: &mut BrokerTroubles,
    ) {
        let names = match self.state {
            ConnectionState::Lost { .. } if self.takes_messages(signs) => {
                &mut troubles.lost_gateways
            }
            ConnectionState::Absent { .. } if awaits_list && self.takes_messages(signs) => {
                &mut troubles.lost_gateways
            }
            // Only a sibling that is still heard on its link shows a split. The link of a frozen
            // process also counts as working until it times out, but nothing arrives on it.
            ConnectionState::Absent { since: Some(since) }
                if signs.link_heard > Some(since + SPLIT_AFTER) =>
            {
                &mut troubles.split_gateways
            }
            ConnectionState::Alive
            | ConnectionState::Pinged { .. }
            | ConnectionState::Lost { .. }
            | ConnectionState::Dropped { .. }
            | ConnectionState::Absent { .. }
            | ConnectionState::Gone => return,
        };
        if names.len() < BrokerTroubles::NAMES_MAX {
            names.insert(gateway.clone());
        }
    }
}
