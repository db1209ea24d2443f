//! The connection to the region's broker: our place in its queue groups, the questions about its
//! services, and the messages that wait to be published or confirmed.

pub(crate) mod fair_queue;
pub(crate) mod fates;
mod headers;
pub(crate) mod queue_groups;
mod refusals;
pub(crate) mod services;
mod subscriptions;

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use antiphon_wire::Collective;
use bytes::Bytes;

use self::{
    fair_queue::{FairQueue, WaitingFrame},
    queue_groups::QueueGroups,
    refusals::Refusals,
    services::Services,
    subscriptions::reply_subjects,
};
use crate::{
    Action, BarrierId, BrokerInfo, BrokerView, Config, Creator, DropReason, IdentityHash, Now,
    STARTUP_SUBJECT, SubscriptionId, UnitId, gateway::task::Task, model::hash,
};

/// Bytes that NATS headers add to a payload, without the mark's value: version line, name, line
/// ends.
const MARK_BYTES: usize = "NATS/1.0\r\n".len() + crate::MARK.len() + ": \r\n\r\n".len();

/// The broker connection as the core sees it.
///
/// Limits: unconfirmed messages and bytes by [`crate::Limits`], which the messages of one frame may
/// exceed; waiting frames by the credit that their senders hold and, for frames of this gateway, by
/// the queue limit.
#[derive(Debug, Default)]
pub(crate) struct Broker {
    info: Option<BrokerInfo>,
    /// When the connection came up or was lost.
    since: Duration,
    /// Frames that wait to be published here.
    waiting: FairQueue,
    /// Published messages that the broker has not confirmed, in order.
    unconfirmed: VecDeque<Unconfirmed>,
    unconfirmed_messages: u64,
    unconfirmed_bytes: u64,
    refusals: Refusals,
    /// The open barrier, and how many entries of `unconfirmed` it covers.
    barrier: Option<(BarrierId, usize)>,
    last_barrier: u64,
    last_subscription: u64,
    /// The subscription for beacons.
    beacons: Option<SubscriptionId>,
    /// The subscription for startup events.
    startups: Option<SubscriptionId>,
    /// The last creator and its mark. Thousands of messages in a row may have the same one.
    marked: Option<(Creator, Arc<str>)>,
    queue_groups: QueueGroups,
    /// The task that joins or leaves the queue groups. Depends on the broker, exchanged adverts,
    /// routes, beacons, and whether this gateway drains.
    joining: Task,
    /// The readiness that was last reported.
    ready: bool,
    services: Services,
    /// The subjects on which our nodes answer requests from other regions.
    reply_subjects: BTreeSet<String>,
    /// When those of them end that only an earlier configuration had; `None`: there are none.
    former_replies_until: Option<Duration>,
}

/// Published messages of one creator on one subject, with consecutive units: a single message, or
/// replies to one request.
#[derive(Debug)]
struct Unconfirmed {
    creator: Creator,
    /// The first unit.
    unit: UnitId,
    /// The number of messages, at least 1.
    count: u64,
    bytes: u64,
    /// Hash of the subject, which finds the message if the broker refuses it.
    subject: u64,
    /// The node of a directed request. The receipt reports whether our region lists it.
    node: Option<(Collective, IdentityHash)>,
}

/// A message that is handed to the broker.
#[derive(Debug)]
pub(crate) struct Publication<'a> {
    pub(crate) creator: &'a Creator,
    pub(crate) unit: UnitId,
    pub(crate) subject: &'a str,
    /// The size of subject and payload.
    pub(crate) bytes: u64,
    /// The node, if the message is a directed request.
    pub(crate) node: Option<(Collective, IdentityHash)>,
}

impl Broker {
    pub(crate) fn new(config: &Config) -> Self {
        Self { reply_subjects: reply_subjects(config), ..Self::default() }
    }

    pub(crate) fn is_up(&self) -> bool {
        self.info.is_some()
    }

    /// Returns true for the subscription to startup events, which only hints need.
    pub(crate) fn is_for_hints(&self, subscription: Option<SubscriptionId>) -> bool {
        subscription.is_some() && subscription == self.startups
    }

    /// Returns true if events may be published: no request or reply waits, and the broker has
    /// confirmed nearly everything.
    pub(crate) fn takes_events(&self, limits: &crate::Limits) -> bool {
        self.is_up()
            && self.waiting.is_empty()
            && self.unconfirmed_messages < limits.publish_messages_max / 8
            && self.unconfirmed_bytes < limits.publish_bytes_max / 8
    }

    /// Returns the URL that Choria's `seen-by` shows; empty without a connection.
    pub(crate) fn url(&self) -> &str {
        self.info.as_ref().map_or("", |info| &info.url)
    }

    /// Returns true if no frame waits and all messages are confirmed.
    pub(crate) fn is_quiet(&self) -> bool {
        self.waiting.is_empty() && self.unconfirmed.is_empty()
    }

    pub(crate) fn new_subscription(&mut self) -> SubscriptionId {
        self.last_subscription += 1;
        SubscriptionId(self.last_subscription)
    }

    /// Returns the value of the mark: the region and the gateway where the message entered the
    /// fabric.
    pub(crate) fn mark(&mut self, creator: &Creator) -> Arc<str> {
        if let Some((of, mark)) = &self.marked
            && of == creator
        {
            return Arc::clone(mark);
        }
        let mark: Arc<str> = format!("{}.{}", creator.region, creator.gateway).into();
        self.marked = Some((creator.clone(), Arc::clone(&mark)));
        mark
    }

    /// Notes that a message is handed to the broker now. Its unit is in doubt until the broker
    /// confirms it.
    pub(crate) fn await_confirmation(&mut self, publication: Publication<'_>) {
        let Publication { creator, unit, subject, bytes, node } = publication;
        self.unconfirmed_messages += 1;
        self.unconfirmed_bytes += bytes;
        let subject = hash::quick(subject.as_bytes());
        let covered = self.barrier.map_or(0, |(_, covered)| covered);
        let last =
            if self.unconfirmed.len() > covered { self.unconfirmed.back_mut() } else { None };
        if let Some(last) = last.filter(|last| last.goes_on(creator, unit, subject)) {
            last.count += 1;
            last.bytes += bytes;
            return;
        }
        let creator = creator.clone();
        self.unconfirmed.push_back(Unconfirmed { creator, unit, count: 1, bytes, subject, node });
    }

    pub(crate) fn has_room(&self, limits: &crate::Limits) -> bool {
        self.unconfirmed_messages < limits.publish_messages_max
            && self.unconfirmed_bytes < limits.publish_bytes_max
    }

    /// Removes and returns the messages that a passed barrier confirms.
    fn take_confirmed(&mut self, barrier: BarrierId) -> Vec<Unconfirmed> {
        let Some((_, covered)) = self.barrier.take_if(|(open, _)| *open == barrier) else {
            return Vec::new();
        };
        let covered = covered.min(self.unconfirmed.len());
        let confirmed: Vec<_> = self.unconfirmed.drain(..covered).collect();
        self.unconfirmed_messages -= confirmed.iter().map(|message| message.count).sum::<u64>();
        self.unconfirmed_bytes -= confirmed.iter().map(|message| message.bytes).sum::<u64>();
        confirmed
    }

    /// Returns when the connection came up or was lost.
    pub(crate) fn since(&self) -> Duration {
        self.since
    }

    /// Handles a new connection. Returns the subscriptions that need no queue group.
    pub(crate) fn on_up(
        &mut self,
        info: BrokerInfo,
        config: &Config,
        now: Duration,
    ) -> Vec<Action> {
        self.info = Some(info);
        self.since = now;
        self.beacons = Some(self.new_subscription());
        self.startups = config.hints.lifecycle.then(|| self.new_subscription());
        let subjects =
            [format!("antiphon.beacon.{}.*.*", config.fabric), STARTUP_SUBJECT.to_owned()];
        let all = self.beacons.into_iter().chain(self.startups).zip(subjects);
        all.map(|(subscription, subject)| Action::Subscribe { subscription, subject, group: None })
            .collect()
    }

    /// Handles the move to another server of the cluster, which loses nothing.
    pub(crate) fn on_moved(&mut self, info: BrokerInfo) {
        self.info = Some(info);
    }

    /// Handles the loss of the connection. Returns the subscriptions that must not be restored, and
    /// the messages that were not confirmed.
    fn on_down(&mut self, now: Duration) -> (Vec<SubscriptionId>, Vec<Unconfirmed>) {
        self.info = None;
        self.since = now;
        self.barrier = None;
        self.unconfirmed_messages = 0;
        self.unconfirmed_bytes = 0;
        let ended = self.beacons.take().into_iter().chain(self.startups.take()).collect();
        (ended, std::mem::take(&mut self.unconfirmed).into())
    }

    /// Opens a barrier if none is open, and a message, a subscription or the caller needs one.
    pub(crate) fn open_barrier(&mut self, is_wanted: bool) -> Option<BarrierId> {
        let is_wanted = is_wanted || self.queue_groups.wants_barrier();
        if self.barrier.is_some() || (self.unconfirmed.is_empty() && !is_wanted) {
            return None;
        }
        self.last_barrier += 1;
        let barrier = BarrierId(self.last_barrier);
        self.barrier = Some((barrier, self.unconfirmed.len()));
        self.queue_groups.on_barrier_asked(barrier);
        Some(barrier)
    }

    /// Checks that a payload, with its NATS headers, is not too large for our broker.
    pub(crate) fn check_size(&self, payload: Bytes, mark: &str) -> Result<Bytes, DropReason> {
        let max = self.info.as_ref().map_or(0, |info| info.max_payload);
        let size = payload.len() + MARK_BYTES + mark.len();
        if size as u64 > max { Err(DropReason::PayloadTooLarge) } else { Ok(payload) }
    }

    pub(crate) fn view(&self, now: Now) -> BrokerView {
        let info = self.info.clone().unwrap_or_default();
        BrokerView {
            up: self.is_up(),
            since: now.mono.saturating_sub(self.since),
            url: info.url,
            name: info.name,
            version: info.version,
            max_payload: info.max_payload,
            unconfirmed: self.unconfirmed_messages,
        }
    }

    pub(crate) fn has_waiting_frames(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Removes and returns the next waiting frame, if the broker can take it.
    pub(crate) fn next_frame(&mut self, limits: &crate::Limits) -> Option<WaitingFrame> {
        if self.is_up() && self.has_room(limits) { self.waiting.pop() } else { None }
    }

    pub(crate) fn queue_frame(&mut self, waiting: WaitingFrame) {
        self.waiting.push(waiting);
    }

    /// Removes and returns all frames, region by region.
    pub(crate) fn take_waiting_frames(&mut self) -> impl Iterator<Item = WaitingFrame> + use<> {
        self.waiting.take_all()
    }
}

impl Unconfirmed {
    /// Returns true if this unit continues the range.
    fn goes_on(&self, creator: &Creator, unit: UnitId, subject: u64) -> bool {
        let next = self.unit.0.checked_add(self.count);
        self.subject == subject && next == Some(unit.0) && self.creator == *creator
    }

    /// Removes the first message, and returns its unit and its size. The size is the average,
    /// because single sizes are not kept.
    fn take_first(&mut self) -> (UnitId, u64) {
        let (unit, bytes) = (self.unit, self.bytes / self.count.max(1));
        self.unit.0 = self.unit.0.saturating_add(1);
        self.count -= 1;
        self.bytes -= bytes;
        (unit, bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::reply_frame;

    #[test]
    fn barrier_confirms_only_earlier_messages() {
        let creator = &reply_frame("us", "eu", 0).end.creator;
        let publication =
            |unit| Publication { creator, unit: UnitId(unit), subject: "a", bytes: 10, node: None };
        let mut broker = Broker::default();
        assert_eq!(broker.open_barrier(false), None);
        broker.await_confirmation(publication(1));
        let barrier = broker.open_barrier(false).unwrap();
        broker.await_confirmation(publication(2));
        assert_eq!(broker.open_barrier(true), None, "one at a time");

        let units =
            |runs: Vec<Unconfirmed>| Vec::from_iter(runs.iter().map(|it| (it.unit.0, it.count)));
        assert_eq!(units(broker.take_confirmed(barrier)), [(1, 1)]);
        assert_eq!(units(broker.on_down(Duration::ZERO).1), [(2, 1)]);
    }
}
