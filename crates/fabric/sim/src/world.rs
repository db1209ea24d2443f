//! The simulated world. It processes all events in the order of their times.

mod bad_node;
mod broker_timers;
mod brokers;
mod bytes;
mod certificates;
mod dead_connections;
mod deliveries;
mod dials;
mod folded_pings;
mod gossip;
mod links;
mod list;
mod names;
mod node_lists;
mod nodes;
mod processes;
mod rolling;
mod searches;
mod server_moves;
mod small_filters;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{
    Action, Config, Connection, Event, Gateway, LinkFact, LinkId, LinkOrder, Now, RegionId,
    Sequenced, Snapshot,
};

use crate::{
    broker::{Broker, ConnectionId},
    chance::{Chance, Concern},
    event_queue::EventQueue,
    link::{LinkMessage, Links},
    machine::Make,
    network::{Network, Path},
    process::{BEGIN, Generation, Process},
    trace::Trace,
    watch::{Invariant, Watch},
};

use self::{
    broker_timers::NodeDial,
    brokers::BrokerCommand,
    deliveries::NodeAnswer,
    dials::{SetupId, Setups},
    links::Sent,
    node_lists::ListRounds,
    rolling::Rolling,
    searches::{ClientQuestion, Searches},
    server_moves::MoveStep,
};

pub use self::{brokers::NodeResponses, list::OPERATOR, nodes::Startup, processes::Ending};
pub(crate) use self::{folded_pings::FoldedPing, gossip::Gossip, node_lists::KeptList};

/// The number of wake-ups at the same time after which a machine counts as stuck in a loop.
const TICKS_MAX: u32 = 1000;

/// The index of a host for a gateway, in the order of [`World::add_gateway`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot(pub usize);

/// Gateways, brokers, nodes, clients and the network between them, under one virtual clock.
#[derive(Debug)]
pub struct World {
    now: Duration,
    seed: u64,
    replaced: certificates::Replaced,
    make: Make,
    queue: EventQueue<QueuedEvent>,
    processes: Vec<Process>,
    brokers: BTreeMap<RegionId, Broker>,
    /// The `ping_interval` of the brokers, if they have the timers of real ones.
    broker_ping: Option<Duration>,
    network: Network,
    links: Links,
    setups: Setups,
    chance: Chances,
    /// Host names that resolve to other hosts.
    aliases: BTreeMap<String, Vec<String>>,
    /// The regions whose gateways keep lists of nodes.
    listed_regions: BTreeSet<RegionId>,
    rolling: Rolling,
    searches: Searches,
    /// The numbers of the pings that only nodes with the searched agent answer.
    agent_searches: BTreeSet<u64>,
    watch: Watch,
    trace: Trace,
    next_request: u64,
    handled: u64,
    /// True if gateways advertise filters of a single byte.
    has_small_filters: bool,
    folding: bool,
    folded: u64,
}

#[derive(Debug)]
struct Chances {
    links: Chance,
    brokers: Chance,
    gossip: Chance,
    nodes: Chance,
    processes: Chance,
}

/// An event in the queue.
#[derive(Debug)]
pub(crate) enum QueuedEvent {
    /// The time at which a machine may have work to do.
    Wake { slot: Slot, at: Duration },
    /// An event for a machine.
    Event { slot: Slot, generation: Generation, event: Box<Event> },
    /// A message that arrives at this end of a link.
    Arrive { link: LinkId, side: usize, what: LinkMessage },
    /// The moment at which this end of a link notices that the link is down.
    LinkEnds { link: LinkId, side: usize, reason: &'static str },
    /// The retransmission timeout of a connection whose messages a black hole has swallowed.
    Repeat { link: LinkId, side: usize, connection: Connection },
    /// The next step in the setup of a link.
    Setup(SetupId),
    /// The moment at which both ends of a link read the counts of TCP.
    Segments(LinkId),
    /// An attempt to connect to the broker.
    Connect { slot: Slot, generation: Generation },
    /// A command from a gateway that arrives at the broker.
    ToBroker { slot: Slot, connection: ConnectionId, order: Box<BrokerCommand> },
    /// An event from the broker that arrives at a gateway.
    FromBroker { slot: Slot, connection: ConnectionId, event: Box<Event> },
    /// The moment at which a broker gives up a dead connection of a host.
    DeadConnectionEnds { slot: Slot, connection: ConnectionId },
    /// The moment at which a broker gives up a gateway, if it has been paused since this time.
    StaleConnection { slot: Slot, since: Duration },
    /// An attempt of a node to connect to its broker.
    NodeDials(Box<NodeDial>),
    /// A step of a gateway's move to another server of its broker's cluster.
    ServerMove { slot: Slot, connection: ConnectionId, step: MoveStep },
    /// A reply from a node.
    NodeAnswers(Box<NodeAnswer>),
    /// The moment at which a process on an overloaded host loses its processor, or gets it back.
    Busy { slot: Slot, stopped: bool },
    /// The start of a gateway that was drained in a rolling restart.
    RollBack { slot: Slot },
    /// The draining of the next gateway in a rolling restart.
    RollOn,
    /// The exchange of gossip between a gateway and its partners.
    Gossip(Slot),
    /// The next round of the lists of nodes in a region.
    ListRound(Box<ListRounds>),
    /// The time at which the search with this ping may have work to do.
    SearchDue(u64),
    /// A client's question that arrives at a gateway.
    ClientAsks(Box<ClientQuestion>),
}

impl World {
    /// Creates an empty world. `path` is the default path between gateways, and `make` creates the
    /// machines.
    pub fn new(seed: u64, path: Path, make: Make) -> Self {
        Self {
            now: Duration::ZERO,
            seed,
            replaced: certificates::Replaced::new(),
            make,
            queue: EventQueue::default(),
            processes: Vec::new(),
            brokers: BTreeMap::new(),
            broker_ping: None,
            network: Network::new(path),
            links: Links::default(),
            setups: Setups::default(),
            chance: Chances {
                links: Chance::new(seed, Concern::Links),
                brokers: Chance::new(seed, Concern::Brokers),
                gossip: Chance::new(seed, Concern::Gossip),
                nodes: Chance::new(seed, Concern::Nodes),
                processes: Chance::new(seed, Concern::Processes),
            },
            aliases: BTreeMap::new(),
            listed_regions: BTreeSet::new(),
            rolling: Rolling::default(),
            searches: Searches::new(),
            agent_searches: BTreeSet::new(),
            watch: Watch::default(),
            trace: Trace::default(),
            next_request: 0,
            handled: 0,
            has_small_filters: false,
            folding: false,
            folded: 0,
        }
    }

    /// Returns the correct time on both clocks.
    pub fn now(&self) -> Now {
        Now { mono: self.now, unix: BEGIN + self.now }
    }

    /// Returns the observations so far.
    pub fn watch(&self) -> &Watch {
        &self.watch
    }

    /// Returns the observations, to add what cannot be observed.
    pub fn watch_mut(&mut self) -> &mut Watch {
        &mut self.watch
    }

    /// Returns the hash of the trace so far.
    pub fn trace_hash(&self) -> u64 {
        self.trace.hash()
    }

    /// Returns the number of events that machines have handled.
    pub fn handled(&self) -> u64 {
        self.handled
    }

    /// Adds a host for a gateway. The gateway is not started.
    pub fn add_gateway(&mut self, name: &str, config: Config) -> Slot {
        let slot = Slot(self.processes.len());
        self.watch.add_place(slot, &config);
        if !config.spokes.is_empty() {
            self.watch.spokes = config.spokes.clone();
            self.watch.hubs.insert(config.region.clone());
        }
        self.processes.push(Process::new(name.to_owned(), config));
        slot
    }

    /// Makes a host name resolve to other hosts, one of them at random for each dial. With an empty
    /// list, the name resolves to its own host again.
    pub fn alias(&mut self, name: &str, to: Vec<String>) {
        if to.is_empty() {
            self.aliases.remove(name);
        } else {
            self.aliases.insert(name.to_owned(), to);
        }
    }

    /// Returns all hosts.
    pub fn slots(&self) -> impl Iterator<Item = Slot> + use<> {
        (0..self.processes.len()).map(Slot)
    }

    /// Returns the host name.
    pub fn name(&self, slot: Slot) -> &str {
        &self.process(slot).name
    }

    /// Returns the configuration with which the host starts its gateway.
    pub fn config(&self, slot: Slot) -> &Config {
        &self.process(slot).config
    }

    /// Returns the state that the gateway reports, or `None` if no gateway is running.
    pub fn snapshot(&self, slot: Slot) -> Option<Snapshot> {
        let process = self.process(slot);
        process.machine.as_ref().map(|machine| machine.snapshot(process.clocks(self.now)))
    }

    /// Returns the running gateway and the time on its clocks, or `None` if no gateway is running.
    pub fn gateway(&self, slot: Slot) -> Option<(&Gateway, Now)> {
        let process = self.process(slot);
        let gateway = process.machine.as_ref()?.gateway()?;
        Some((gateway, process.clocks(self.now)))
    }

    /// Returns true if a process is running on the host, even if it is paused.
    pub fn is_alive(&self, slot: Slot) -> bool {
        self.process(slot).is_alive()
    }

    /// Returns true if the process of a host is paused, and not merely busy.
    pub(crate) fn is_paused(&self, slot: Slot) -> bool {
        let process = self.process(slot);
        process.paused.is_some() && process.busy.is_none()
    }

    /// Returns true if the process of a host is running, and nothing impairs it.
    pub(crate) fn is_healthy(&self, slot: Slot) -> bool {
        let process = self.process(slot);
        process.answers() && process.busy.is_none() && !process.expired && !process.full
    }

    /// Returns the network.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Processes all events until this time.
    pub fn run_until(&mut self, end: Duration) {
        while self.queue.next_at().is_some_and(|at| at <= end) {
            let Some((at, event)) = self.queue.pop() else { break };
            self.now = self.now.max(at);
            self.process_event(event);
        }
        self.now = self.now.max(end);
    }

    fn process_event(&mut self, event: QueuedEvent) {
        match event {
            QueuedEvent::Wake { slot, at } => self.wake(slot, at),
            QueuedEvent::Event { slot, generation, event } => {
                self.deliver(slot, generation, *event)
            }
            QueuedEvent::Arrive { link, side, what } => self.arrive(link, side, what),
            QueuedEvent::LinkEnds { link, side, reason } => self.link_ends(link, side, reason),
            QueuedEvent::Repeat { link, side, connection } => self.repeat(link, side, connection),
            QueuedEvent::Segments(link) => self.report_segments(link),
            QueuedEvent::Setup(setup) => self.continue_setup(setup),
            QueuedEvent::Connect { slot, generation } => self.connect(slot, generation),
            QueuedEvent::ToBroker { slot, connection, order } => {
                self.on_broker_command(slot, connection, *order);
            }
            QueuedEvent::FromBroker { slot, connection, event } => {
                self.on_broker_event(slot, connection, *event);
            }
            QueuedEvent::ServerMove { slot, connection, step } => {
                self.move_to_server(slot, connection, step);
            }
            QueuedEvent::DeadConnectionEnds { slot, connection } => {
                self.end_dead_connection(slot, connection);
            }
            QueuedEvent::StaleConnection { slot, since } => {
                self.close_stale_connection(slot, since)
            }
            QueuedEvent::NodeDials(dial) => self.dial_broker(dial),
            QueuedEvent::NodeAnswers(answer) => self.node_answers(&answer),
            QueuedEvent::Busy { slot, stopped } => self.busy(slot, stopped),
            QueuedEvent::RollBack { slot } => self.start(slot),
            QueuedEvent::ListRound(rounds) => self.run_list_round(rounds),
            QueuedEvent::RollOn => self.roll_on(),
            QueuedEvent::Gossip(slot) => self.gossip(slot),
            QueuedEvent::SearchDue(request) => self.continue_search(request),
            QueuedEvent::ClientAsks(asked) => self.on_client_question(asked),
        }
    }

    /// Passes an event to a process, unless the process has ended or was restarted in the meantime.
    fn deliver(&mut self, slot: Slot, generation: Generation, event: Event) {
        let process = self.process_mut(slot);
        if process.generation != generation {
            return;
        }
        match &mut process.paused {
            Some(waiting) => waiting.push_back(event),
            None => self.handle(slot, event),
        }
    }

    fn wake(&mut self, slot: Slot, due: Duration) {
        let now = self.now;
        let process = self.process_mut(slot);
        if process.due != Some(due) {
            return; // An earlier wake-up was scheduled in the meantime.
        }
        process.due = None;
        if process.paused.is_some() {
            return;
        }
        let wanted = process.machine.as_ref().and_then(|machine| machine.next_deadline());
        match wanted.map(|mono| process.started + mono) {
            Some(at) if at <= now => self.tick(slot),
            Some(_) | None => self.reschedule(slot),
        }
    }

    fn tick(&mut self, slot: Slot) {
        let now = self.now;
        let process = self.process_mut(slot);
        let (at, count) = process.ticks;
        process.ticks = if at == now { (at, count + 1) } else { (now, 1) };
        if process.ticks.1 < TICKS_MAX {
            return self.handle(slot, Event::Tick);
        }
        let what = format!("{} requests a wake-up at the same time again and again", process.name);
        self.watch.violated(now, Invariant::Progress, what);
        self.kill(slot, processes::Ending::Silent);
    }

    /// Passes an event to a machine, and executes the actions that the machine returns.
    fn handle(&mut self, slot: Slot, mut event: Event) {
        self.filter_by_list(slot, &mut event);
        self.verify_orders(&mut event);
        self.catch_up(slot);
        self.trace.event(self.now, slot, &event);
        self.handled += 1;
        let now = self.now;
        if let Event::PolicyApplied { policy } = &event {
            self.watch.policy_applied(now, slot, (**policy).clone());
            self.watch.halts.note_policy(slot, policy);
            self.watch.routes.change(now);
        }
        if let Event::Ordered { order } = &event {
            self.expect_order(slot, order);
        }
        let claims = self.note_incoming(slot, &event);
        let process = self.process_mut(slot);
        let clocks = process.clocks(now);
        let generation = process.generation;
        let Some(machine) = &mut process.machine else { return };
        let reviews = machine.gateway().map(Gateway::order_reviews);
        let actions = machine.handle(event, clocks);
        if machine.gateway().map(Gateway::order_reviews) != reviews {
            self.renew_signatures(slot);
        }
        if let Some(claims) = claims {
            self.note_accepted_claims(slot, claims);
        }
        self.note_unsure_spoke(slot);
        for action in actions {
            self.trace.action(&action);
            if self.process(slot).generation != generation {
                return;
            }
            self.inspect_action(slot, &action);
            self.inspect_halts_in(slot, &action);
            self.note_reports_in(slot, &action);
            self.perform(slot, action);
        }
        self.reschedule(slot);
    }

    /// Schedules a wake-up at the machine's next deadline, unless an earlier one is scheduled.
    fn reschedule(&mut self, slot: Slot) {
        let process = self.process_mut(slot);
        let Some(machine) = &process.machine else { return };
        let Some(mono) = machine.next_deadline() else { return };
        let at = process.started + mono;
        if process.due.is_none_or(|due| at < due) {
            process.due = Some(at);
            self.queue.add(at.max(self.now), QueuedEvent::Wake { slot, at });
        }
    }

    fn perform(&mut self, slot: Slot, action: Action) {
        match action {
            Action::Subscribe { subscription, subject, group } => {
                self.send_to_broker(
                    slot,
                    BrokerCommand::Subscribe { subscription, subject, group },
                );
            }
            Action::Unsubscribe { subscription } => {
                self.send_to_broker(slot, BrokerCommand::Unsubscribe { subscription });
            }
            Action::Publish { subject, mark, payload } => {
                self.send_to_broker(slot, BrokerCommand::Publish { subject, mark, payload });
            }
            Action::Barrier { barrier, .. } => {
                self.send_to_broker(slot, BrokerCommand::Barrier { barrier })
            }
            Action::ReadInterest { collectives, names } => {
                self.send_to_broker(slot, BrokerCommand::ReadInterest { collectives, names });
            }
            Action::AskInterest { question, subject } => {
                self.send_to_broker(slot, BrokerCommand::AskInterest { question, subject });
            }
            Action::CheckAttendance { check, scope } => {
                self.send_to_broker(slot, BrokerCommand::CheckAttendance { check, scope });
            }
            Action::AnswerClient { reply_to, answer, .. } => {
                let answer = Box::new(antiphon_wire::reach::Answer::Reach(*answer));
                let request = reply_to.parse().expect("a client's subject is its request's number");
                self.send_to_broker(slot, BrokerCommand::AnswerClient { request, answer });
            }
            Action::Answer { asked, topic, body } if topic == names::TOPIC => {
                self.answer_names(slot, asked, &body)
            }
            Action::Answered { ticket, answer } if ticket & names::TICKET != 0 => {
                self.on_names(slot, ticket, answer)
            }
            Action::PingOnBroker { gateway } => self.ping_on_broker(slot, gateway),
            Action::PublishBeacon { subject, beacon } => {
                self.send_to_broker(
                    slot,
                    BrokerCommand::Beacon { subject, beacon: Box::new(beacon) },
                );
            }
            Action::Dial { target } => self.dial(slot, target),
            Action::AbandonDial { target } => self.abandon_dial(slot, target),
            Action::Link(LinkOrder::CloseLink { link, .. }) => self.close_link(slot, link),
            Action::Link(LinkOrder::Ping { link, connection, nonce }) => {
                if !self.fold(slot, link, connection, nonce) {
                    self.put(slot, link, connection, LinkMessage::Ping(connection, nonce));
                }
            }
            Action::Link(LinkOrder::Pong { link, connection, nonce }) => {
                self.put(slot, link, connection, LinkMessage::Pong(connection, nonce));
            }
            Action::Link(LinkOrder::Control { link, message }) => {
                let event = Box::new(Event::Link(LinkFact::FromPeer { link, message }));
                self.put(slot, link, Connection::Control, LinkMessage::Event(event));
            }
            Action::Link(LinkOrder::Send {
                link,
                sequenced: Sequenced { epoch, number, weight, frame },
            }) => {
                self.send(slot, link, Sent { epoch, number, weight, frame });
            }
            Action::GossipWith { partners } => {
                self.set_partners(slot, partners.into_keys().collect())
            }
            Action::Originate { draft } => self.sign(slot, draft),
            Action::SignOrder { entry } => self.sign_order(slot, entry),
            Action::Verify { ticket, payload, vouch_for } => {
                self.verify(slot, ticket, &payload, vouch_for.as_ref());
            }
            Action::Alarm { alarm, raised } => {
                self.watch.alarm(self.now, slot, alarm, raised);
            }
            Action::Dropped(dropped) => self.watch.dropped(self.now, &dropped),
            Action::StaysLocal(request) => self.watch.stays_local(self.now, &request),
            Action::AboutBucket { .. } => self.watch.about_bucket(self.region_of(slot)),
            Action::Ready { ready } => self.rolled(slot, ready),
            Action::ListChanged { regions } => self.on_list_changed(slot, &regions),
            // The simulation sends no other questions, and keeps no logs.
            Action::Answer { .. }
            | Action::Answered { .. }
            | Action::Traced { .. }
            | Action::Suspect { .. }
            | Action::MemberLost { .. }
            | Action::AuditOrder(_)
            | Action::EntryRefused { .. }
            | Action::Audit(_) => {}
            Action::Stop => self.on_drained(slot),
        }
    }

    fn process(&self, slot: Slot) -> &Process {
        self.processes.get(slot.0).expect("a slot is the index of a process, and none is removed")
    }

    fn process_mut(&mut self, slot: Slot) -> &mut Process {
        self.processes.get_mut(slot.0).expect("a slot is the index of a process")
    }

    fn region_of(&self, slot: Slot) -> RegionId {
        self.process(slot).config.region.clone()
    }

    fn after(&mut self, delay: Duration, event: QueuedEvent) {
        self.queue.add(self.now + delay, event);
    }

    fn schedule(&mut self, slot: Slot, delay: Duration, event: Event) {
        let generation = self.process(slot).generation;
        let event = Box::new(event);
        self.after(delay, QueuedEvent::Event { slot, generation, event });
    }
}
