//! Brokers, their nodes and clients.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use antiphon_core::{
    BarrierId, Beacon, BrokerInfo, DropReason, Event, IdentityHash, InterestAnswer, MARK,
    QuestionId, RegionId, SubscriptionId,
};
use antiphon_wire::{
    Collective, Identity,
    reach::{Answer, Scope},
};
use bytes::Bytes;

use super::{QueuedEvent, Slot, World, deliveries::Message};
use crate::{
    broker::{Broker, ConnectionId, Side},
    message,
    process::Generation,
    scenario::node_name,
    trust::Client,
    watch::{Invariant, Question},
};

/// The minimum and the maximum pause between two attempts to connect to a broker without real timers.
const RECONNECT: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(2));
/// The time in which a gateway notices that its broker has closed the connection.
const NOTICE: Duration = Duration::from_millis(1);

/// A command from a gateway to its broker.
#[derive(Debug)]
pub(crate) enum BrokerCommand {
    Subscribe { subscription: SubscriptionId, subject: String, group: Option<String> },
    Unsubscribe { subscription: SubscriptionId },
    Publish { subject: String, mark: Arc<str>, payload: Bytes },
    Barrier { barrier: BarrierId },
    Beacon { subject: String, beacon: Box<Beacon> },
    ReadInterest { collectives: BTreeSet<Collective>, names: BTreeSet<IdentityHash> },
    AskInterest { question: QuestionId, subject: String },
    CheckAttendance { check: QuestionId, scope: Scope },
    AnswerClient { request: u64, answer: Box<Answer> },
}

/// The response time of a region's nodes, and the size of their answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeResponses {
    /// The minimum and the maximum response time.
    pub within: (Duration, Duration),
    /// The size of each answer's body, in bytes.
    pub bytes: usize,
}

impl World {
    /// Adds a region. Its nodes are named `n1.<region>.example.net` and so on.
    ///
    /// # Panics
    /// Does not panic, because each region name makes a valid identity.
    pub fn add_region(&mut self, region: &RegionId, nodes: usize, responses: NodeResponses) {
        let name = |n| node_name(n, region.as_str());
        let identity = |n| Identity::try_from(name(n)).expect("a region is a plain token");
        let mut broker = Broker::new((1..=nodes).map(identity).collect());
        broker.answer = responses.within;
        broker.answer_bytes = responses.bytes;
        self.watch.add_region(region, broker.nodes.iter());
        self.brokers.insert(region.clone(), broker);
    }

    /// Returns the longest time that a node of this region needs to answer.
    pub(crate) fn response_time(&self, region: &RegionId) -> Duration {
        self.brokers.get(region).map(|broker| broker.answer.1).unwrap_or_default()
    }

    /// Stops the broker of a region. Its gateways, clients and nodes can no longer communicate.
    pub fn stop_broker(&mut self, region: &RegionId) {
        let Some(broker) = self.brokers.get_mut(region) else { return };
        broker.up = false;
        for slot in broker.connected() {
            self.lose_broker(slot);
        }
        if self.broker_ping.is_some() {
            self.disconnect_all_nodes(region);
        }
        self.watch.broker_runs(region, Duration::MAX);
        self.interrupt_searches(region);
    }

    /// Starts the broker of a region again.
    pub fn start_broker(&mut self, region: &RegionId) {
        if let Some(broker) = self.brokers.get_mut(region) {
            if !std::mem::replace(&mut broker.up, true) {
                broker.monitors.started = self.now;
            }
            self.watch.broker_runs(region, self.now);
        }
    }

    /// Disconnects a gateway from its broker, as brokers do with slow consumers.
    pub fn lose_broker(&mut self, slot: Slot) {
        let region = self.region_of(slot);
        if let Some(broker) = self.brokers.get_mut(&region) {
            broker.disconnect(slot);
        }
        if self.process_mut(slot).connection.take().is_some() {
            // Frames that are on their way to this gateway go on to a sibling.
            self.watch.routes.change(self.now);
            self.schedule(slot, NOTICE, Event::BrokerDown);
            self.retry_broker(slot);
        }
    }

    /// Joins the brokers of two regions directly through NATS, or separates them.
    pub fn join_brokers(&mut self, a: &RegionId, b: &RegionId, joined: bool) {
        for (region, other) in [(a, b), (b, a)] {
            let Some(broker) = self.brokers.get_mut(region) else { continue };
            if joined {
                broker.joined.insert(other.clone());
            } else {
                broker.joined.remove(other);
            }
        }
        self.watch.joined(self.now, a, b, joined);
    }

    /// Denies the gateways of a region the permission to publish on a subject pattern, or restores
    /// it.
    pub fn deny(&mut self, region: &RegionId, pattern: &str, denied: bool) {
        let Some(broker) = self.brokers.get_mut(region) else { return };
        if denied {
            broker.denied.insert(pattern.to_owned());
        } else {
            broker.denied.remove(pattern);
        }
    }

    /// Gives a region its own CA. Its nodes then accept only callers with certificates from this
    /// CA. Its gateways vouch for callers of the regions in `vouches`.
    pub fn set_own_ca(&mut self, region: &RegionId, vouches: &BTreeSet<RegionId>) {
        self.watch.trust.set_own_ca(region, vouches);
    }

    /// Sends a request from a client of this region, and returns its number.
    pub fn ask(&mut self, region: &RegionId, question: &Question) -> u64 {
        self.ask_certified(region, region, question)
    }

    /// Sends a request from a client with a certificate from another region's CA. This is possible
    /// for an attacker who has stolen that CA.
    pub fn ask_certified(&mut self, region: &RegionId, ca: &RegionId, question: &Question) -> u64 {
        self.next_request += 1;
        let number = self.next_request;
        let unix = self.now().unix;
        let certificate = self.watch.trust.certificate(ca);
        let (subjects, payload) = message::question(number, question, &certificate, unix);
        self.watch.asked(self.now, number, Client { region, ca }, question);
        for subject in subjects {
            self.publish(region, &subject, &payload);
        }
        number
    }

    /// Publishes an event of a node of this region. It has at least this size, in bytes.
    pub fn announce(&mut self, region: &RegionId, bytes: usize) {
        let subject = self.watch.event_sent(self.now, region);
        let mut payload = b"{}".to_vec();
        payload.resize(bytes.max(payload.len()), b' ');
        self.publish(region, &subject, &Bytes::from(payload));
    }

    /// Publishes a message that does not come from a gateway.
    pub fn publish(&mut self, region: &RegionId, subject: &str, payload: &Bytes) {
        self.route(region, Message { side: Side::Main, subject, mark: None, payload });
    }

    pub(super) fn connect(&mut self, slot: Slot, generation: Generation) {
        let process = self.process(slot);
        if process.generation != generation || process.connection.is_some() {
            return;
        }
        let (region, now) = (self.region_of(slot), self.now);
        let full = self.process(slot).full;
        let Some(broker) = self.brokers.get_mut(&region).filter(|broker| broker.up && !full) else {
            self.process_mut(slot).failed_connects += 1;
            return self.retry_broker(slot);
        };
        let connection = broker.connect(slot);
        let server = server_info(broker.server_name(slot, region.as_str()), broker.max_payload);
        let process = self.process_mut(slot);
        process.connection = Some(connection);
        process.failed_connects = 0;
        (process.to_broker, process.from_broker) = (now, now);
        let event = Box::new(Event::BrokerUp(server));
        // The TCP handshake and the greeting of the server need four trips.
        let at = self.broker_arrival(slot, 4);
        self.queue.add(at, QueuedEvent::FromBroker { slot, connection, event });
        self.subscribe_to_pings(slot);
    }

    /// Sets the minimum and the maximum one-way delay between the gateways of a region and its
    /// broker.
    pub fn set_broker_path(&mut self, region: &RegionId, path: (Duration, Duration)) {
        if let Some(broker) = self.brokers.get_mut(region) {
            broker.path = path;
        }
    }

    /// Returns the time at which a message from the broker arrives at a gateway, after this many
    /// trips.
    pub(super) fn broker_arrival(&mut self, slot: Slot, trips: u32) -> Duration {
        let delay = self.broker_delay(slot) * trips;
        let now = self.now;
        let latest = &mut self.process_mut(slot).from_broker;
        *latest = (*latest).max(now + delay);
        *latest
    }

    fn broker_delay(&mut self, slot: Slot) -> Duration {
        let broker = self.brokers.get(&self.region_of(slot));
        let (min, max) = broker.map(|broker| broker.path).unwrap_or_default();
        self.chance.brokers.between(min, max)
    }

    fn retry_broker(&mut self, slot: Slot) {
        let generation = self.process(slot).generation;
        let delay = if self.broker_ping.is_some() {
            // The gateway must learn of the lost connection before the next one.
            self.backoff(self.process(slot).failed_connects).max(NOTICE)
        } else {
            self.chance.brokers.between(RECONNECT.0, RECONNECT.1)
        };
        self.after(delay, QueuedEvent::Connect { slot, generation });
    }

    /// Sends a command to the broker, if the gateway is connected.
    pub(super) fn send_to_broker(&mut self, slot: Slot, order: BrokerCommand) {
        let Some(connection) = self.process(slot).connection else { return };
        let at = self.now + self.broker_delay(slot);
        let latest = &mut self.process_mut(slot).to_broker;
        *latest = (*latest).max(at);
        let at = *latest;
        let order = Box::new(order);
        self.queue.add(at, QueuedEvent::ToBroker { slot, connection, order });
    }

    pub(super) fn on_broker_command(
        &mut self,
        slot: Slot,
        connection: ConnectionId,
        order: BrokerCommand,
    ) {
        let region = self.region_of(slot);
        let Some(broker) = self.brokers.get_mut(&region) else { return };
        if !broker.has(slot, connection) {
            return;
        }
        let side = broker.side(slot);
        match order {
            BrokerCommand::Subscribe { subscription, subject, group } => {
                broker.subscribe(slot, subscription, subject, group);
            }
            BrokerCommand::Unsubscribe { subscription } => {
                broker.unsubscribe(slot, subscription);
                self.answer(slot, connection, Event::Unsubscribed { subscription });
            }
            BrokerCommand::Barrier { barrier } => {
                self.answer(slot, connection, Event::BarrierPassed { barrier });
            }
            BrokerCommand::Beacon { subject, beacon } => {
                self.beacon(&region, side, &subject, &beacon)
            }
            BrokerCommand::ReadInterest { collectives, names } => {
                let reading = broker.read_interest(slot, &collectives, &names);
                self.answer(slot, connection, Event::InterestRead(reading));
                self.read_nodes(slot);
            }
            BrokerCommand::AskInterest { question, subject } => {
                let interest = broker.interest_in(slot, &subject, self.now);
                let answer = InterestAnswer { question, interest };
                self.answer(slot, connection, Event::InterestAnswered(answer));
            }
            BrokerCommand::CheckAttendance { check, scope } => {
                let servers = self.confirm_servers(slot, &scope);
                self.answer(slot, connection, Event::AttendanceChecked { check, servers });
            }
            BrokerCommand::AnswerClient { request, answer } => {
                self.on_gateway_answer(request, *answer)
            }
            BrokerCommand::Publish { subject, mark, payload } => {
                let size = payload.len() + MARK.len() + mark.len() + 16;
                if broker.denies(&subject) {
                    let reason = DropReason::PublishDenied;
                    self.answer(slot, connection, Event::PublishRefused { subject, reason });
                } else if size as u64 > broker.max_payload {
                    self.lose_broker(slot); // NATS closes the connection in this case.
                } else {
                    if self.config(slot).observe.is_some() {
                        let what = format!("{} only observes, and published", self.name(slot));
                        self.watch.violated(self.now, Invariant::Policy, what);
                    }
                    self.watch.published(self.now, &region, &subject, &mark, &payload);
                    let mark = Some(&*mark);
                    let message = Message { side, subject: &subject, mark, payload: &payload };
                    self.route(&region, message);
                    self.deliver_again(slot, &region, message);
                }
            }
        }
    }

    pub(super) fn on_broker_event(
        &mut self,
        slot: Slot,
        connection: ConnectionId,
        mut event: Event,
    ) {
        if let Event::FromBroker(message) = &mut event {
            let now = self.now;
            message.more = self.process_mut(slot).on_message(now);
        }
        if self.process(slot).connection == Some(connection) {
            let generation = self.process(slot).generation;
            self.deliver(slot, generation, event);
        }
    }

    pub(super) fn answer(&mut self, slot: Slot, connection: ConnectionId, event: Event) {
        let event = Box::new(event);
        let at = self.broker_arrival(slot, 1);
        self.queue.add(at, QueuedEvent::FromBroker { slot, connection, event });
    }
}

/// Returns the description of a server.
pub(super) fn server_info(name: String, max_payload: u64) -> BrokerInfo {
    BrokerInfo {
        url: format!("nats://{name}:4222"),
        name,
        version: "2.11.0".to_owned(),
        max_payload,
    }
}
