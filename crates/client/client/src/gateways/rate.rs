//! Keeps a command within the rate limits of gateways.
//!
//! A node whose start was refused looks like one that has acted without replying, and must never be sent it
//! again: gateways report a limit for the whole region, even if they have refused only some copies. So a command
//! asks its local gateways how much [`Room`] the limits on the way have, and sends no more than that.
//!
//! The reported room can be wrong, because other clients share it, and gateways of 0.11.0 do not announce their limits.
//! So the command also starts at most [`GROUP_MAX`] such nodes at a time, and checks their receipts before it
//! starts more. Nodes with no limit on their way are never held back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_output::human;
use antiphon_reach::Room;
use antiphon_wire::reach::Intent;
use antiphon_wire::{Collective, Identity};
use tokio::time::{Instant, timeout};

use super::inquiry::{about, defer};
use super::{Audience, Finding, about_routes};
use crate::connection::ConnectionEvent;
use crate::connection::client::{Client, ExchangeError, Sent};
use crate::connection::recipients::GROUP_MAX;
use crate::text::{clean_line, some_nodes};

/// The time for which the answer that there is no limit stays valid. An operator may add one meanwhile.
const VALID_FOR: Duration = Duration::from_secs(5);
/// The time limit for the first question, if the nodes fit into one group. They may all be in the client's own
/// region, where a gateway that hangs must not delay them.
const FIRST_QUESTION_TIMEOUT: Duration = Duration::from_millis(250);
/// The time without room for any node after which the command gives up.
const STALL_MAX: Duration = Duration::from_secs(60);
/// The maximum number of regions to name in a warning.
const NAMED: usize = 10;

/// The rate limits on the way of one command's requests.
#[derive(Default)]
pub(crate) struct RateWatch {
    /// True if a region counts as unlimited unless a limit is announced for it.
    ignores_unannounced: bool,
    /// The regions behind a limit. Limit: those that gateways report.
    rooms: BTreeMap<String, Room>,
    /// The other regions to which there is a route.
    open_regions: BTreeSet<String>,
    /// The least room among these. It applies to nodes that have never replied, and so may be in any of them.
    room_anywhere: Option<usize>,
    /// The messages that were let through since the gateways were asked.
    spent: usize,
    asked_at: Option<Instant>,
    /// The time since which nodes have been waiting without any room.
    stalled_since: Option<Instant>,
    /// The time since which limits have been refusing pings, and no node has started.
    pings_refused_since: Option<Instant>,
    /// True if no further node behind a limit will be started.
    is_closed: bool,
    /// The regions for which a limit has refused a request.
    refusing: BTreeSet<String>,
    warnings: Vec<String>,
}

impl RateWatch {
    /// Returns a watch for a request that changes nothing, which need not allow for unannounced limits.
    pub(super) fn for_query() -> Self {
        Self { ignores_unannounced: true, ..Self::default() }
    }

    /// Asks the gateways for the room in their limits, unless they have recently reported that there are none.
    /// `nodes` is the number of nodes that wait. Adds other events to `deferred`.
    pub(crate) async fn refresh(
        &mut self,
        (intent, collective): (Intent, &Collective),
        nodes: usize,
        client: &mut Client,
        deferred: &mut VecDeque<ConnectionEvent>,
    ) -> Result<(), ExchangeError> {
        if !self.has_limit() && self.asked_at.is_some_and(|at| at.elapsed() < VALID_FOR) {
            return Ok(());
        }
        let is_hurried = !self.has_limit() && nodes <= GROUP_MAX;
        let limit = if is_hurried { FIRST_QUESTION_TIMEOUT } else { Duration::MAX };
        let mut keep = |event| defer(event, deferred);
        let finding = timeout(limit, about_routes(client, intent, collective, &mut keep)).await;
        self.asked_at = Some(Instant::now());
        // Without an answer, the earlier room stays as far as it is unspent.
        let Finding::Judged(routes) =
            finding.unwrap_or(Ok(Finding::Unneeded)).or_else(unless_away)?
        else {
            return Ok(());
        };
        client.gateway_region =
            client.gateway_region.take().or(routes.own_region().map(str::to_owned));
        // A federated client sends each message once for each name.
        let copies = client.config.federations.len().max(1);
        self.rooms = routes.rooms();
        if self.ignores_unannounced {
            self.rooms.retain(|_, room| room.messages.is_some());
        }
        for messages in self.rooms.values_mut().filter_map(|room| room.messages.as_mut()) {
            *messages = messages.div_ceil(copies);
        }
        self.open_regions = &routes.open_regions() - &routes.local_regions();
        let open_rooms = self.open_regions.iter().filter_map(|region| self.rooms.get(region));
        self.room_anywhere = open_rooms.map(messages_in).min();
        self.spent = 0;
        Ok(())
    }

    pub(super) fn open_regions(&self) -> &BTreeSet<String> {
        &self.open_regions
    }

    pub(crate) fn has_asked(&self) -> bool {
        self.asked_at.is_some()
    }

    /// Returns true if a limit may lie on the way to some region.
    fn has_limit(&self) -> bool {
        !self.rooms.is_empty()
    }

    /// Returns true if a limit may lie on the way to a node.
    pub(crate) fn is_limited(&self, node: &Identity, client: &Client) -> bool {
        self.room_for(node, client).is_some()
    }

    /// Returns true if no further node behind a limit will be started.
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns true if a node may be sent a ping or a poll now, and counts that message.
    pub(crate) fn admit(&mut self, node: &Identity, client: &Client) -> bool {
        let Some(room) = self.room_for(node, client) else { return true };
        // A poll that is refused only counts as lost, whereas one that is never sent would be awaited for ever.
        let has_room = self.spent < room || self.is_closed;
        self.spent += usize::from(has_room);
        has_room
    }

    /// Removes the nodes that may be started now from `waiting`, and returns them. `unconfirmed` is the number of
    /// earlier starts that a limit may have refused.
    pub(crate) fn take_starts(
        &mut self,
        waiting: &mut Vec<Identity>,
        unconfirmed: usize,
        client: &Client,
    ) -> Vec<Identity> {
        // Gateways may also send a request to regions that do not have its node, where it takes up room. So
        // nodes without a limit go alone, and a group fits into the room of each of its regions.
        let mut group: Vec<_> =
            waiting.extract_if(.., |node| !self.is_limited(node, client)).collect();
        if !group.is_empty() {
            self.pings_refused_since = None;
            return group;
        }
        if self.is_closed {
            return group;
        }
        let (mut size_max, mut size) = (GROUP_MAX.saturating_sub(unconfirmed), 0);
        group.extend(waiting.extract_if(.., |node| {
            let room = self.room_for(node, client).unwrap_or(0).saturating_sub(self.spent);
            let fits = size < size_max.min(room);
            if fits {
                (size_max, size) = (size_max.min(room), size + 1);
            }
            fits
        }));
        self.spent += size;
        if size > 0 {
            self.pings_refused_since = None;
        }
        if size > 0 || waiting.is_empty() {
            self.stalled_since = None;
        } else if self.stalled_since.get_or_insert_with(Instant::now).elapsed() >= STALL_MAX {
            self.close_as_stalled();
        }
        group
    }

    /// Notes that a limit has refused a ping. Returns false if that has lasted too long to repeat it.
    pub(crate) fn may_repeat_ping(&mut self) -> bool {
        if self.pings_refused_since.get_or_insert_with(Instant::now).elapsed() >= STALL_MAX {
            self.close_as_stalled();
        }
        !self.is_closed
    }

    pub(crate) fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Asks the gateways whether a limit has refused a start to which the `silent` nodes have not replied yet.
    /// Waits for the receipts of their regions, and adds other events to `deferred`.
    pub(crate) async fn check_start(
        &mut self,
        (sent, intent): (Sent, Intent),
        silent: &[Identity],
        client: &mut Client,
        deferred: &mut VecDeque<ConnectionEvent>,
    ) -> Result<(), ExchangeError> {
        let regions = silent.iter().map(|node| client.region(node.as_str()).map(str::to_owned));
        let audience =
            regions.collect::<Option<_>>().map_or(Audience::Selected, Audience::InRegions);
        let finding =
            about(sent, client, intent, audience, &mut |event| defer(event, deferred)).await;
        if let Finding::Judged(judgement) = finding.or_else(unless_away)? {
            self.on_refusal(judgement.limiting_regions(), silent, client);
        }
        Ok(())
    }

    /// Handles the report that limits have kept a start from these regions. The `silent` nodes have not replied
    /// to it.
    fn on_refusal(&mut self, mut regions: BTreeSet<String>, silent: &[Identity], client: &Client) {
        // Gateways may also send a request to regions that have none of its nodes.
        regions.retain(|region| {
            !self.refusing.contains(region)
                && silent.iter().any(|node| may_be_in(node, region, client))
        });
        if regions.is_empty() {
            return;
        }
        let names = some_nodes(regions.iter().map(String::as_str), NAMED);
        self.warnings.push(format!(
            "a gateway's rate limit has refused requests to {}. A refused start is not repeated, and its node counts as silent",
            clean_line(&names)
        ));
        // Nothing would show when that limit has room again.
        if regions.iter().any(|region| self.rooms.get(region).is_some_and(|room| room.is_uncertain))
        {
            self.close("a gateway that is older than 0.12.0 does not announce its rate limit");
        }
        self.refusing.extend(regions);
    }

    fn close_as_stalled(&mut self) {
        let time = human::span(STALL_MAX);
        self.close(&format!("a gateway's rate limit has let no request pass for {time}"));
    }

    fn close(&mut self, reason: &str) {
        if !std::mem::replace(&mut self.is_closed, true) {
            self.warnings.push(format!(
                "{reason}: the request is not sent to the remaining nodes behind it; finish the job later"
            ));
        }
    }

    /// Returns the number of messages that may be sent towards a node, or `None` if there is no limit.
    fn room_for(&self, node: &Identity, client: &Client) -> Option<usize> {
        if !self.has_limit() || client.is_local(node.as_str()) {
            return None;
        }
        match client.region(node.as_str()) {
            Some(region) => self.rooms.get(region).map(messages_in),
            None => self.room_anywhere,
        }
    }
}

/// Returns the number of messages that may be sent before the next question.
fn messages_in(room: &Room) -> usize {
    let messages = room.messages.unwrap_or(usize::MAX);
    if room.is_uncertain { messages.min(GROUP_MAX) } else { messages }
}

/// Ignores that the broker is away, because the request itself then fails or times out.
fn unless_away(error: ExchangeError) -> Result<Finding, ExchangeError> {
    if matches!(error, ExchangeError::Connection(_)) { Ok(Finding::Unneeded) } else { Err(error) }
}

/// Returns true if a node is in a region, or has never replied and may be in any.
pub(crate) fn may_be_in(node: &Identity, region: &str, client: &Client) -> bool {
    let node = node.as_str();
    client.region(node).map_or(!client.is_local(node), |own| own == region)
}
