//! The loop that drives the gateway's state machine.
//!
//! One task owns the state machine. It passes events to it, and carries out the actions that it
//! returns. The branches of the `select!` only wait; their results are handled afterwards. Carrying
//! out an action never waits, so that one slow peer cannot delay the others.

mod answers;
mod beacons;
mod broker;
mod broker_pings;
mod buckets;
mod clients;
mod copies;
mod drain;
mod expected;
mod expiry;
pub(crate) mod facts;
mod inputs;
mod interest;
mod lag;
mod lifecycle;
mod links;
mod names;
mod one_way;
mod open_links;
mod orders;
mod policy;
mod query;
mod rates;
mod reachability;
mod readers;
mod regions;
mod reload;
mod report;
mod slot;
mod statements;
mod stored;
mod time_share;
mod trust;
mod verifiers;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use antiphon_admin::{FileFacts, PolicyFacts, TrustFacts};
use antiphon_broker::BrokerEvent;
use antiphon_core::{Action, DialTarget, DrainEnd, Endpoint, Event, Gateway, LinkOrder, Member};
use antiphon_identity::vault::Enrolment;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use self::{
    clients::ClientQuestions,
    expiry::Expiry,
    facts::{RecentUnits, Retired, Troubles, TrustReader},
    inputs::Input,
    interest::WantedSubscriptions,
    lifecycle::Lifecycle,
    one_way::OneWayPeers,
    open_links::OpenLinks,
    rates::Rates,
    reachability::Reach,
    report::{ReportCounters, RouteCache},
    time_share::TimeShare,
    trust::Reverification,
};
use crate::{
    audit::AuditLog,
    clock::Clock,
    config::Config,
    credentials::{certificates::OwnCertificates, notary::Notary},
    gossip::{Gossip, GossipEvent},
    link::{LinkCommand, LinkEvent, LinkHandle, Via},
    nodes::Nodes,
    record::Recorder,
};

pub(crate) use answers::{Answers, answers};
use broker::not_permitted;
pub(crate) use broker::{BEACON_PREFIX, BrokerOut};
pub(crate) use buckets::Buckets;
pub(crate) use copies::copy_nodes;
pub(crate) use expected::ExpectedStorage;
pub(crate) use inputs::{Inputs, Timer};
pub(crate) use interest::{InterestOut, interest};
pub(crate) use names::NameFetches;
pub use orders::OrdersFileError;
pub(crate) use orders::{OrderStorage, OrdersFile};
pub(crate) use policy::PolicyOrder;
pub(crate) use query::{EncodedQuestion, Query};
pub use query::{ShellGone, ShellHandle};
pub(crate) use regions::Regions;
pub use regions::RegionsFileError;
pub use reload::Reloads;
pub(crate) use reload::{NewConfig, ReloadOrder, Reloadable};
pub(crate) use slot::TaskSlot;
pub(crate) use trust::TrustUsers;
use verifiers::Job;
pub(crate) use verifiers::{Verdict, VerifierPool, verifier_pool};

/// Time limit for the links, and then for the broker connection, to flush and close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Time limit for writing the list of nodes at the end.
const LAST_SAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Limit for the events of the links, and for those of the broker, that are handled without waiting
/// in between.
const AT_ONCE: usize = 32;

/// The time after which the busy loop lets other tasks run on its thread.
const TIME_SLICE: Duration = Duration::from_millis(2);

/// The reason why the shell failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ShellError {
    /// The task of the broker connection ended unexpectedly.
    #[error("the task of the broker connection exited unexpectedly")]
    BrokerEnded,
    /// The tasks of the links ended unexpectedly.
    #[error("the tasks of the links exited unexpectedly")]
    LinksEnded,
}

/// The loop, and the adapters that it drives.
pub(crate) struct Shell {
    pub(crate) config: Arc<Config>,
    pub(crate) core: Gateway,
    pub(crate) recorder: Option<Recorder>,
    /// The record that gossip publishes for this gateway.
    pub(crate) member: Member,
    pub(crate) clock: Clock,
    pub(crate) notary: Arc<Notary>,
    pub(crate) certificates: OwnCertificates,
    /// The state of certificates from Vault, if Vault issues them.
    pub(crate) enrolment: Option<watch::Receiver<Enrolment>>,
    pub(crate) inputs: Inputs,
    pub(crate) broker: BrokerOut,
    pub(crate) links: LinkHandle,
    pub(crate) gossip: Gossip,
    /// The task that reads subscription lists; `None` without monitoring ports.
    pub(crate) interest: Option<InterestOut>,
    pub(crate) nodes: Arc<Nodes>,
    pub(crate) verifiers: VerifierPool,
    pub(crate) buckets: Buckets,
    pub(crate) answers: Answers,
    pub(crate) names: NameFetches,
    pub(crate) audit: AuditLog,
    pub(crate) orders: OrderStorage,
    pub(crate) expected: ExpectedStorage,
    pub(crate) list: Regions,
    pub(crate) trust_users: TrustUsers,
    pub(crate) reloadable: Reloadable,
    pub(crate) drain_end: watch::Sender<Option<DrainEnd>>,
    pub(crate) state: State,
}

/// The state that the loop keeps between two inputs.
#[derive(Default)]
pub(crate) struct State {
    policy: PolicyFacts,
    files: FileFacts,
    /// The content of the policy file when it was last read; `None`: it is invalid or was not read.
    policy_on_disk: Option<antiphon_core::policy::Policy>,
    open_links: OpenLinks,
    beacons: TimeShare,
    clients: ClientQuestions,
    counters: ReportCounters,
    troubles: Troubles,
    retired: Retired,
    one_way: OneWayPeers,
    trust: TrustFacts,
    trust_reader: TrustReader,
    /// The value of [`OwnCertificates::loads`] when `trust` was collected.
    trust_loads: u64,
    /// The incarnation of our adverts. After a wrong clock, it is not that of the process.
    advertised: Option<antiphon_core::Incarnation>,
    expiry: Expiry,
    /// The last value of [`Event::VouchCertificate`].
    vouches_until: Option<Duration>,
    reverification: Reverification,
    rates: Rates,
    recent_units: RecentUnits,
    reach: Reach,
    route_cache: RouteCache,
    lifecycle: Lifecycle,
    pings: broker_pings::BrokerPings,
    readers: readers::ReaderState,
    /// The last value of [`Event::BrokerLag`].
    lag: antiphon_core::Lag,
    stopping: bool,
}

impl Shell {
    /// Runs the state machine until it has drained.
    pub(crate) async fn run(mut self) -> Result<(), ShellError> {
        self.update_trust(&self.notary.credentials());
        self.publish_member();
        self.policy_at_start();
        self.restore_list();
        // The stored roles decide whose lifts count.
        self.restore_regions();
        self.restore_orders();
        self.follow_vouch_certificate();
        self.drive(Event::Tick);
        let mut busy = Duration::ZERO;
        while !self.state.stopping {
            let deadline = self.next_deadline();
            let input = self.inputs.next(deadline).await;
            let begun = Instant::now();
            self.handle(input)?;
            if self.handle_queued(begun + TIME_SLICE) {
                // The loop is about to wait. Yielding first would only wake another thread.
                busy = Duration::ZERO;
            }
            self.follow_readers();
            self.follow_list();
            self.store_regions();
            busy += begun.elapsed();
            // The runtime counts the inputs of a task, not its time. While this task compresses large
            // replies, the runtime might not look at any socket for seconds, not even the broker's.
            if busy >= TIME_SLICE {
                busy = Duration::ZERO;
                tokio::task::yield_now().await;
            }
        }
        self.report_drain_end();
        self.close_links().await;
        self.close_broker().await;
        self.store_last_regions().await;
        // The latest changes may still wait for their turn. A disk that hangs reports itself.
        timeout(LAST_SAVE_TIMEOUT, self.nodes.save()).await.ok();
        Ok(())
    }

    /// Handles the events of links and broker that are already queued, up to [`AT_ONCE`] of each,
    /// and no further ones after `until`. Timers and other inputs are then checked once for all of
    /// them, not once for each. Returns true if no event is left.
    ///
    /// Takes no events while the shell stops, because the code that closes links and broker waits
    /// for the last event of each.
    fn handle_queued(&mut self, until: Instant) -> bool {
        for _ in 0..AT_ONCE {
            let mut idle = true;
            // A request to many nodes needs a verdict for every 100 messages, and the later ones
            // wait for it in a limited queue.
            if !self.state.stopping
                && let Ok(verdict) = self.inputs.verdicts.try_recv()
            {
                self.on_verdict(verdict);
            }
            if !self.state.stopping
                && let Some(event) = self.inputs.links.try_recv()
            {
                self.on_link(event);
                idle = false;
            }
            if !self.state.stopping
                && let Some(event) = self.inputs.broker.try_recv()
            {
                self.on_broker(event);
                idle = false;
            }
            if idle || Instant::now() >= until {
                return idle;
            }
        }
        false
    }

    fn next_deadline(&self) -> Instant {
        let core = self.core.next_deadline();
        let link = self.state.open_links.next_deadline().map(|unix| self.until(unix));
        let sample = self.state.rates.next_deadline();
        self.clock.at([core, link].into_iter().flatten().fold(sample, Duration::min))
    }

    /// Converts a moment of the wall clock to core time.
    fn until(&self, unix: Duration) -> Duration {
        let now = self.clock.now();
        now.mono + unix.saturating_sub(now.unix)
    }

    fn handle(&mut self, input: Input) -> Result<(), ShellError> {
        match input {
            Input::Deadline => {
                self.state.troubles.check_clock(self.clock.now());
                self.replace_expiring_links();
                self.try_one_way_peers();
                self.warn_of_expiry();
                self.follow_vouch_certificate();
                self.reverify_adverts();
                self.sample_links();
                self.retry_listening_to_clients();
                self.drive(Event::Tick);
            }
            Input::Broker(event) => self.on_broker(event.ok_or(ShellError::BrokerEnded)?),
            Input::Link(event) => self.on_link(event.ok_or(ShellError::LinksEnded)?),
            Input::Gossip(event) => self.on_gossip(event),
            Input::Event(event) => self.drive(event),
            Input::Verdict(verdict) => self.on_verdict(verdict),
            Input::Query(query) => self.on_query(query),
            Input::Renewed(credentials) => self.on_renewed(credentials),
        }
        Ok(())
    }

    fn on_verdict(&mut self, Verdict { event, vouched, revoked_request }: Verdict) {
        if let Some(request) = revoked_request {
            self.state.troubles.note_revoked(request);
        }
        match vouched {
            Some((region, Ok(()))) => self.state.counters.vouched(region),
            Some((_, Err(error))) => self.refused("caller", error.kind, &error.detail),
            None => {}
        }
        self.drive(event);
    }

    /// Passes an event to the state machine, carries out the actions, and handles the events that
    /// these cause.
    fn drive(&mut self, event: Event) {
        let actions = self.turn(event);
        self.perform_all(actions);
    }

    /// Carries out actions, and handles the events that these cause.
    fn perform_all(&mut self, mut actions: Vec<Action>) {
        let mut following = VecDeque::new();
        loop {
            following.extend(actions.into_iter().filter_map(|action| self.perform(action)));
            let Some(event) = following.pop_front() else { break };
            actions = self.turn(event);
        }
        self.state.reach.update(&self.core);
        self.orders.follow(&self.core);
    }

    /// Passes one event to the state machine, and records it if a recording is wanted.
    fn turn(&mut self, event: Event) -> Vec<Action> {
        let now = self.clock.now();
        let Some(recorder) = &mut self.recorder else { return self.core.handle(event, now) };
        let copy = recorder.wants().then(|| event.clone());
        let actions = self.core.handle(event, now);
        if let Some(event) = copy {
            recorder.turn(now, event, &actions);
        }
        actions
    }

    /// Carries out an action without waiting. Returns the result as an event if it is known at
    /// once.
    fn perform(&mut self, action: Action) -> Option<Event> {
        match action {
            Action::Subscribe { subscription, subject, group } => {
                // A refusal of an earlier subscription no longer applies.
                self.state.counters.allow(&not_permitted(subject.clone()));
                if let Some(group) = group.as_ref().filter(|_| self.core.is_reply_subject(&subject))
                {
                    self.broker.share(subscription, &subject, group);
                }
                return self.broker.subscribe(subscription, subject, group);
            }
            Action::Unsubscribe { subscription } => return self.broker.unsubscribe(subscription),
            Action::Publish { subject, mark, payload } => {
                self.open_readers_first();
                return self.broker.publish(subject, &mark, payload);
            }
            Action::Barrier { barrier, covers_readers } => {
                self.interest.iter().for_each(InterestOut::on_published);
                if covers_readers {
                    return self.broker.ask_barrier_of_all(barrier);
                }
                return self.broker.ask_barrier(barrier);
            }
            Action::AnswerClient { reply_to, question, answer } => {
                self.broker.publish_unmarked(reply_to, answer.encode_for(&question).into());
            }
            Action::PingOnBroker { gateway } => self.ping_on_broker(&gateway),
            Action::ReadInterest { collectives, names } => {
                if let Some(interest) = &self.interest {
                    let poll = self.config.hints.poll;
                    interest.read(WantedSubscriptions { collectives, names, poll });
                }
            }
            Action::AskInterest { question, subject } => {
                if let Some(interest) = &self.interest {
                    interest.ask(question, subject);
                }
            }
            Action::CheckAttendance { check, scope } => {
                if !self.interest.as_ref().is_some_and(|it| it.check_attendance(check, scope)) {
                    return Some(Event::AttendanceChecked { check, servers: None });
                }
            }
            Action::PublishBeacon { subject, beacon } => self.publish_beacon(subject, beacon),
            Action::Originate { draft } => return self.originate(draft),
            Action::SignOrder { entry } => return Some(self.sign_order(entry)),
            Action::Verify { ticket, payload, vouch_for } => {
                let now = self.clock.now().unix;
                return self.verifiers.verify(Job { ticket, payload, vouch_for, now });
            }
            Action::Dial { target } => {
                let (endpoint, via) = (self.endpoint_of(&target), self.via(&target));
                self.links.submit(LinkCommand::Dial { target, endpoint, via });
            }
            Action::AbandonDial { target } => self.links.submit(LinkCommand::Abandon { target }),
            Action::GossipWith { partners } => self.gossip.set_partners(&partners),
            Action::MemberLost { gateway } => self.state.troubles.gone(&gateway),
            Action::Suspect { gateway, suspect } => self.on_suspect(&gateway, suspect),
            Action::Link(order) => self.links.submit(LinkCommand::Order(order)),
            Action::Dropped(dropped) => report::log_dropped(&dropped),
            Action::StaysLocal(request) => report::log_local(&request),
            Action::Alarm { alarm, raised } => report::log_alarm(&alarm, raised),
            Action::Audit(entry) => self.audit.request(entry),
            Action::AuditOrder(view) => self.audit.followed(*view),
            Action::ListChanged { regions } => self.on_list_changed(&regions),
            Action::EntryRefused { from, refusal } => self.on_entry_refused(&from, &refusal),
            Action::Ready { ready } => {
                tracing::info!(ready, "readiness changed");
                self.audit.listens(ready);
            }
            Action::Answer { asked, topic, body } => return self.answer(asked, &topic, &body),
            Action::Traced { asked, trace } => return Some(answers::traced(asked, &trace)),
            Action::Answered { ticket, answer } => self.answers.end(ticket, answer),
            Action::AboutBucket { from, message } => self.buckets.deliver(from, message),
            Action::Stop => self.state.stopping = true,
        }
        None
    }

    /// Returns the address to dial. A configured address takes precedence over an advertised one.
    fn endpoint_of(&self, target: &DialTarget) -> Endpoint {
        match target {
            DialTarget::Seed { endpoint } => endpoint.clone(),
            DialTarget::Member { gateway, endpoint } => {
                self.config.link.dial.get(gateway).unwrap_or(endpoint).clone()
            }
        }
    }

    /// Returns the way on which to dial a target. The gateways of our region are on our side of the
    /// proxy.
    fn via(&self, target: &DialTarget) -> Via {
        match target {
            DialTarget::Member { gateway, .. } if self.core.is_sibling(gateway) => Via::Direct,
            DialTarget::Member { .. } | DialTarget::Seed { .. } => Via::Proxy,
        }
    }

    fn on_gossip(&mut self, event: GossipEvent) {
        match event {
            GossipEvent::MemberSeen(member) => self.drive(Event::MemberSeen(member)),
            GossipEvent::MemberGone(gateway) => self.drive(Event::MemberGone { gateway }),
            GossipEvent::Refused { kind, detail } => self.refused("gossip", kind, &detail),
            GossipEvent::Restarted { reason } => {
                tracing::warn!(reason, "gossip was restarted");
            }
        }
    }

    fn on_query(&mut self, query: Query) {
        match query {
            Query::Report(answer) => {
                let report = self.report();
                if answer.send(report).is_err() {
                    tracing::debug!("the caller left before the report was ready");
                }
            }
            Query::Call(function) => function(self),
            Query::Order(order, answer) => self.on_order(order, answer),
            Query::Drain { grace, answer } => {
                // The drain continues if the caller has left.
                answer.send(self.drain(grace)).ok();
            }
            Query::Ask { question, answer } => {
                let ask = self.answers.begin(question, answer);
                self.drive(ask);
            }
            Query::Packed { asked, answer } => self.drive(Event::Answer { asked, answer }),
        }
    }

    /// Closes the remaining links, and waits until each has written its last message. A peer needs
    /// the goodbye to know that no frame is in doubt.
    async fn close_links(&mut self) {
        for link in self.state.open_links.links() {
            let reason = "the gateway is leaving the fabric".to_owned();
            self.links.submit(LinkCommand::Order(LinkOrder::CloseLink { link, reason }));
        }
        let closed = async {
            while !self.state.open_links.is_empty() {
                match self.inputs.links.recv().await {
                    Some(LinkEvent::Down { link, .. }) => drop(self.state.open_links.remove(link)),
                    Some(_) => {}
                    None => return,
                }
            }
        };
        if timeout(CLOSE_TIMEOUT, closed).await.is_err() {
            tracing::warn!(timeout = ?CLOSE_TIMEOUT, "not every link closed in time");
        }
    }

    /// Flushes published messages and closes the broker connection. Further messages are ignored.
    async fn close_broker(&mut self) {
        self.broker.close();
        let closed = async {
            while let Some(event) = self.inputs.broker.recv().await {
                if matches!(event, BrokerEvent::Closed) {
                    return;
                }
            }
        };
        if timeout(CLOSE_TIMEOUT, closed).await.is_err() {
            tracing::warn!(timeout = ?CLOSE_TIMEOUT, "the broker connection did not close in time");
        }
    }
}
