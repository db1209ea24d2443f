//! The state machine for the broker connection of one gateway. [`super::connections`] explains why
//! it is needed, feeds it with beacons and the results of pings, and sends the pings that it asks for.

use std::time::Duration;

use super::{
    connections::{ANSWER_TIMEOUT, SiblingLinkAndAdvert},
    discoveries::UnprovenDiscoveries,
};
use crate::{BrokerTroubles, Config, GatewayId, Incarnation};

/// The time that a cluster may need to spread the subscriptions of a new connection. If a running
/// sibling has no subscription for longer, the cluster counts as split.
const SPLIT_AFTER: Duration = Duration::from_secs(2);
/// The longest time for which a broker with default settings holds a dead connection.
pub(super) const HELD_MAX: Duration = Duration::from_secs(8 * 60);
/// The longest wait for the list of nodes to notice that a server has left the cluster.
const LIST_LAG_MAX: Duration = Duration::from_secs(30);

/// The state of one gateway's broker connection, as far as beacons and pings show it.
#[derive(Debug)]
pub(super) struct WatchedConnection {
    pub(super) state: ConnectionState,
    /// When it was last heard through the broker, or when the watch began.
    heard: Duration,
    /// True if one of its connections may be in the queue groups; `None` if that is unknown,
    /// as it is before its first beacon.
    pub(super) joined: Option<bool>,
    /// The time until which the broker may hold a dead connection beside one that has not joined yet.
    earlier_held_until: Option<Duration>,
    /// The incarnation in its last beacon.
    pub(super) incarnation: Option<Incarnation>,
    /// When its link fell silent, unless its host has closed it since.
    pub(super) silent_since: Option<Duration>,
    /// True if its host has closed its link, which shows that the machine has power.
    pub(super) is_closed_by_host: bool,
    /// When the broker dropped its connection, if the gateway was in the state [`ConnectionState::Lost`]
    /// until then.
    dropped_at: Option<Duration>,
    /// The time until which a server that was split off may bring back its dead connection.
    pub(super) may_return_until: Option<Duration>,
    /// True if the broker has found no subscriber for the ping that it is handling.
    is_ping_refused: bool,
    pub(super) next_ping: Duration,
    /// True if the broker did not have its connection at the last review.
    was_absent: bool,
    pub(super) discoveries: UnprovenDiscoveries,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionState {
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

impl WatchedConnection {
    pub(super) fn new(now: Duration) -> Self {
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

    pub(super) fn time_when_beacon_is_overdue(&self, config: &Config) -> Duration {
        self.heard + config.periods.beacon + ANSWER_TIMEOUT
    }

    pub(super) fn needs_pings(&self, status: SiblingLinkAndAdvert, now: Duration) -> bool {
        match self.state {
            ConnectionState::Pinged { .. }
            | ConnectionState::Lost { .. }
            | ConnectionState::Absent { since: Some(_) } => true,
            // A server that was split off may rejoin the cluster with the sibling's connection,
            // dead or alive. The connection then takes replies at once, and no beacon announces
            // that. A closed link does not rule this out, because the fault that split the cluster
            // may have reset the link too.
            ConnectionState::Absent { since: None } => {
                (status.has_broker && self.may_take_queue_group_messages(status))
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
    pub(super) fn may_be_hidden_by_split(&self, now: Duration) -> bool {
        self.is_absent_but_may_return() && self.may_return_until > Some(now)
    }

    /// Returns true if the broker lacks a connection that was, or may have been, dead.
    pub(super) fn is_absent_but_may_return(&self) -> bool {
        matches!(self.state, ConnectionState::Absent { .. }) && self.may_return_until.is_some()
    }

    pub(super) fn may_be_connected(&self) -> bool {
        matches!(
            self.state,
            ConnectionState::Alive | ConnectionState::Pinged { .. } | ConnectionState::Lost { .. }
        )
    }

    pub(super) fn is_queue_group_member(&self) -> bool {
        self.joined == Some(true) && self.may_be_connected()
    }

    /// Returns true if the current process has announced that it is in the queue groups. It is not
    /// enough that the broker may still hold an earlier connection there.
    pub(super) fn has_announced_membership(&self) -> bool {
        self.joined == Some(true) && self.earlier_held_until.is_none()
    }

    /// Returns true unless the broker or a beacon has shown that the gateway is outside the queue
    /// groups.
    pub(super) fn may_take_replies(&self) -> bool {
        self.joined != Some(false) && self.may_be_connected()
    }

    pub(super) fn may_take_queue_group_messages(&self, status: SiblingLinkAndAdvert) -> bool {
        self.joined != Some(false) && !status.observes
    }

    pub(super) fn on_beacon(&mut self, beacon: &crate::Beacon, now: Duration) {
        let may_be_another_connection = self.incarnation != Some(beacon.incarnation)
            || matches!(self.state, ConnectionState::Lost { .. });
        if beacon.joined || !self.is_queue_group_member() {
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

    pub(super) fn on_heard(&mut self, now: Duration) {
        self.state = ConnectionState::Alive;
        self.heard = now;
        self.discoveries.on_heard(now);
    }

    pub(super) fn on_ping_answered(&mut self, now: Duration) {
        self.discoveries.on_ping_answered();
        self.on_heard(now);
    }

    pub(super) fn begin_pings(&mut self) {
        if self.state == ConnectionState::Alive {
            self.state = ConnectionState::Pinged { handled: None };
        }
    }

    pub(super) fn on_no_subscriber(&mut self) {
        self.is_ping_refused = true;
        if self.discoveries.time_of_first_unproven().is_some() {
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
    pub(super) fn on_ping_processed_by_broker(&mut self, now: Duration) {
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
    pub(super) fn apply_timeouts_and_status(
        &mut self,
        status: SiblingLinkAndAdvert,
        config: &Config,
        now: Duration,
    ) -> bool {
        let is_linked = status.link_heard.is_some();
        let claims_broker = is_linked && status.has_broker;
        self.silent_since = self.silent_since.filter(|_| !is_linked);
        self.is_closed_by_host &= !is_linked;
        match self.state {
            ConnectionState::Alive if self.time_when_beacon_is_overdue(config) <= now => {
                self.begin_pings()
            }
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
                return self.may_take_queue_group_messages(status);
            }
            ConnectionState::Dropped { was_lost } => {
                self.state = ConnectionState::Absent { since: claims_broker.then_some(now) };
                self.dropped_at = was_lost.then_some(now);
                if was_lost {
                    self.may_return_until = Some(now + HELD_MAX);
                }
                // A sibling that still runs reports the end of its connection itself.
                let has_died = self.joined.is_some() && !is_linked && !status.leaves;
                let has_broken =
                    (was_lost || has_died) && self.may_take_queue_group_messages(status);
                // If a split hides the sibling, it can join the queue groups without being heard.
                self.joined.take_if(|joined| !*joined);
                return has_broken;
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
    pub(super) fn note_absence_and_suspect_split(&mut self) -> bool {
        let has_returned = self.was_absent && self.may_be_connected();
        self.was_absent = matches!(self.state, ConnectionState::Absent { .. });
        has_returned || matches!(self.state, ConnectionState::Absent { since: Some(_) })
    }

    /// Returns the time until which to wait for the node list, if the broker has just dropped a
    /// lost sibling whose whole machine may be down.
    pub(super) fn end_of_wait_for_node_list(
        &self,
        status: SiblingLinkAndAdvert,
        now: Duration,
    ) -> Option<Duration> {
        let end = self.dropped_at? + LIST_LAG_MAX;
        let may_be_down = matches!(self.state, ConnectionState::Absent { .. })
            && status.link_heard.is_none()
            && !self.is_closed_by_host;
        (may_be_down && now < end).then_some(end)
    }

    pub(super) fn add_to_troubles_if_faulty(
        &self,
        gateway: &GatewayId,
        status: SiblingLinkAndAdvert,
        awaits_list: bool,
        troubles: &mut BrokerTroubles,
    ) {
        let names = match self.state {
            ConnectionState::Lost { .. } if self.may_take_queue_group_messages(status) => {
                &mut troubles.lost_gateways
            }
            ConnectionState::Absent { .. }
                if awaits_list && self.may_take_queue_group_messages(status) =>
            {
                &mut troubles.lost_gateways
            }
            // Only a sibling that is still heard on its link shows a split. The link of a frozen
            // process also counts as working until it times out, but nothing arrives on it.
            ConnectionState::Absent { since: Some(since) }
                if status.link_heard > Some(since + SPLIT_AFTER) =>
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
