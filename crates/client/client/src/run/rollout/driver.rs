//! Sends the requests that a [`Window`] asks for, and passes it the replies.

mod denials;
mod rate;
mod refusal;
mod requests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_playbook::Mask;
use antiphon_reach::RequestKind;
use antiphon_wire::{Collective, Identity};
use tokio::time::Instant;

use self::denials::DeniedPolls;
use self::refusal::is_refusal;
use self::requests::{OpenRequest, Purpose};
use super::result::ResultKind;
use super::window::{Change, EarlierStart, Window};
use crate::connection::client::{Client, ExchangeError, Sent};
use crate::gateways::{RateWatch, RouteWatch};
use crate::job::now_ms;
use crate::text::error_line::one_line;

/// The time for which one step collects replies. Nodes that become due within it share a request, and so a
/// signature, and their results share a write to the job's file.
const STEP: Duration = Duration::from_millis(100);
/// The time for which an interrupted command still waits for nodes to accept their request. Without that
/// reply, no later command can fetch the node's result.
const ACCEPTANCE_WAIT: Duration = Duration::from_secs(5);
/// The reason for not starting a node whose name exists in several regions.
const NAMESAKE: &str = "several regions have a node with this name; choose one with --federations";

/// The addresses of a rollout's requests.
#[derive(Clone, Copy)]
pub(crate) struct Requests<'a> {
    pub(crate) agent: &'a str,
    pub(crate) action: &'a str,
    /// The default collective.
    pub(crate) collective: &'a Collective,
    /// The nodes that are in another collective.
    pub(crate) collectives: &'a BTreeMap<Identity, Collective>,
}

/// The connection between a window and the broker.
pub(crate) struct Driver<'a> {
    pub(crate) window: Window,
    requests: Requests<'a>,
    /// `None` if requests are sent to a region even while there is no route to it.
    routes: Option<RouteWatch<'a>>,
    rate: RateWatch,
    /// The secrets that a node may repeat in the message of a reply.
    mask: Mask,
    /// The time since 1970 at which the driver was created, and that moment on the monotonic clock.
    clock: (Duration, Instant),
    /// The requests that wait for replies. Limit: one start for each node, and the pings and polls of one timeout.
    open: BTreeMap<SubscriptionId, OpenRequest>,
    /// The last time at which the connection to the broker may have lost messages.
    disturbed_at: Duration,
    /// The nodes that the next step may start.
    starting: Vec<Identity>,
    /// True if further nodes wait only for the gateways to let the earlier ones pass.
    has_deferred_starts: bool,
    /// False until the first nodes have started, for which the discovery has just shown the routes.
    has_started: bool,
    /// The latest poll that some nodes have not replied to.
    lost_poll: Option<OpenRequest>,
    /// The same for pings.
    lost_ping: Option<OpenRequest>,
    denied_polls: DeniedPolls,
    /// The nodes whose start a gateway has dropped.
    denied: BTreeSet<Identity>,
    /// The end of the wait for acceptances, once the user has interrupted the command, or a signing service
    /// has refused a request.
    interrupted_until: Option<Duration>,
    warnings: Vec<String>,
    /// The first error, or a later refusal. It ends the starts. Except after a refusal, the nodes at work are
    /// still followed.
    error: Option<ExchangeError>,
    /// True after a second error, which ends the rollout at once.
    is_broken: bool,
}

/// The events of one step.
pub(crate) struct Step {
    pub(crate) changes: Vec<(Identity, Change)>,
    pub(crate) warnings: Vec<String>,
    /// The only nodes that the next step may start.
    pub(crate) starting: Vec<Identity>,
}

/// The end of a rollout.
pub(crate) struct End<'a> {
    pub(crate) window: Window,
    /// The latest request that has left nodes without a result. The gateways may know why.
    pub(crate) unanswered: Option<Unanswered<'a>>,
    /// The error that has ended it early.
    pub(crate) error: Option<ExchangeError>,
}

/// A request that some nodes have not replied to.
pub(crate) struct Unanswered<'a> {
    pub(crate) action: &'a str,
    pub(crate) sent: Sent,
    pub(crate) nodes: BTreeSet<Identity>,
}

impl<'a> Driver<'a> {
    pub(crate) fn new(
        mut window: Window,
        earlier: Vec<EarlierStart>,
        requests: Requests<'a>,
    ) -> Self {
        let now = Duration::from_millis(now_ms());
        earlier.into_iter().for_each(|start| window.resume(start, now));
        Self {
            window,
            requests,
            routes: None,
            rate: RateWatch::default(),
            mask: Mask::default(),
            clock: (now, Instant::now()),
            open: BTreeMap::new(),
            disturbed_at: Duration::ZERO,
            starting: Vec::new(),
            has_deferred_starts: false,
            has_started: false,
            lost_poll: None,
            lost_ping: None,
            denied_polls: DeniedPolls::default(),
            denied: BTreeSet::new(),
            interrupted_until: None,
            warnings: Vec::new(),
            error: None,
            is_broken: false,
        }
    }

    /// Holds back the nodes of a region that is lost during the rollout. They would otherwise count as
    /// silent, and could never be sent the request again.
    pub(crate) fn watching_routes(self) -> Self {
        let Requests { agent, action, collective, .. } = self.requests;
        Self { routes: Some(RouteWatch::new(collective, agent, action)), ..self }
    }

    /// Masks these secrets in the message of each reply, before a result changes or shortens it.
    pub(crate) fn masking(self, mask: Mask) -> Self {
        Self { mask, ..self }
    }

    /// Returns true if no further step is needed.
    pub(crate) fn is_over(&self) -> bool {
        if self.is_broken {
            return true;
        }
        let Some(until) = self.interrupted_until else { return self.window.is_over() };
        let can_fetch_later = self.window.settings().work.runs_in_background();
        !can_fetch_later || self.window.tally().unacknowledged == 0 || self.now() >= until
    }

    /// Returns the `count` nodes that have been at work longest, each with that time.
    pub(crate) fn longest_at_work(&self, count: usize) -> Vec<(&Identity, Duration)> {
        let mut earliest = BTreeSet::new();
        for node in self.window.at_work() {
            earliest.insert(node);
            if earliest.len() > count {
                earliest.pop_last();
            }
        }
        let now = self.now();
        earliest.into_iter().map(|(sent_at, name)| (name, now.saturating_sub(sent_at))).collect()
    }

    /// Returns true if an error has ended the rollout early.
    pub(crate) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    /// Sends the requests that are due, and collects replies for a moment. The caller must store the changes
    /// before the next step, which may start further nodes because of them.
    pub(crate) async fn step(&mut self, client: &mut Client) -> Step {
        match self.exchange(client).await {
            Ok(()) => {}
            Err(error) if is_refusal(&error) => self.on_refusal(error),
            Err(error) => {
                self.window.close();
                self.is_broken = self.error.is_some();
                self.error.get_or_insert(error);
            }
        }
        self.choose_starts(client);
        self.warnings.extend(self.rate.take_warnings());
        Step {
            changes: self.window.take_changes(),
            warnings: std::mem::take(&mut self.warnings),
            starting: self.starting.clone(),
        }
    }

    /// Ends all subscriptions.
    pub(crate) async fn close(self, client: &mut Client) -> End<'a> {
        for subscription in self.open.keys() {
            // The connection may have closed already.
            client.connection.unsubscribe(*subscription).await.ok();
        }
        let unknown =
            self.window.results().filter(|(_, result)| result.kind == ResultKind::Unknown);
        let unknown: BTreeSet<_> = unknown.map(|(node, _)| node).collect();
        let missed: BTreeSet<_> = self.window.missed().collect();
        let (starts, others): (Vec<_>, Vec<_>) =
            self.open.into_values().rev().partition(|request| request.purpose == Purpose::Start);
        let pings = others.into_iter().filter(|request| request.purpose == Purpose::Ping);
        let mut requests =
            starts.into_iter().chain(self.lost_poll).chain(pings).chain(self.lost_ping);
        let unanswered = requests.find_map(|request| {
            let OpenRequest { purpose, awaited: mut nodes, sent, .. } = request;
            let open = if purpose == Purpose::Ping { &missed } else { &unknown };
            let is_denied =
                |node: &Identity| purpose == Purpose::Start && self.denied.contains(node);
            nodes.retain(|node| open.contains(node) || is_denied(node));
            let mut sent = sent.filter(|_| !nodes.is_empty())?;
            let action = match purpose {
                Purpose::Start | Purpose::Ping => self.requests.action,
                Purpose::Poll(poll) => {
                    // A poll changes nothing, so no warning must claim that it may still run.
                    sent.kind = RequestKind::Discovery;
                    poll.action
                }
            };
            Some(Unanswered { action, sent, nodes })
        });
        End { window: self.window, unanswered, error: self.error }
    }

    async fn exchange(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        if client.stop.is_cancelled() {
            self.window.close();
            self.interrupted_until.get_or_insert(self.now() + ACCEPTANCE_WAIT);
        } else if !self.error.as_ref().is_some_and(is_refusal) {
            if !self.rate.has_asked() {
                Box::pin(self.refresh_room(client)).await?;
            }
            self.start_nodes(client).await?;
            self.send_pings(client).await?;
            self.send_polls(client).await?;
        }
        let until = Instant::now() + STEP;
        self.listen(until, client).await?;
        // Replies that have arrived later are still unread, so their timeouts must not be judged yet.
        let read_until = self.time_of(until);
        self.window.advance(read_until);
        Box::pin(self.watch_rate(client)).await?;
        self.examine_silence(read_until, client).await?;
        self.end_requests(read_until, client).await
    }

    async fn start_nodes(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let mut nodes = std::mem::take(&mut self.starting);
        if nodes.is_empty() {
            return Ok(());
        }
        for node in nodes.extract_if(.., |node| has_namesake(node, client)) {
            self.window.skip(&node, NAMESAKE, self.now());
        }
        if std::mem::replace(&mut self.has_started, true) {
            nodes = self.routable(nodes, client).await?;
        }
        let startable = BTreeSet::from_iter(self.window.startable());
        nodes.retain(|node| startable.contains(node));
        for (collective, nodes) in self.by_collective(nodes) {
            let sent = self.send(Purpose::Start, collective, &nodes, self.now(), client).await;
            // After an error, the request may have been published to some of the nodes.
            if client.last_sent.is_some() {
                // The timeout begins only now, because signing for many nodes can take a while.
                self.window.on_sent(&nodes, self.now());
            }
            sent?;
        }
        Ok(())
    }

    /// Returns the nodes to whose regions there is a route, and withdraws all nodes of the other regions.
    async fn routable(
        &mut self,
        mut nodes: Vec<Identity>,
        client: &mut Client,
    ) -> Result<Vec<Identity>, ExchangeError> {
        let Some(routes) = &mut self.routes else { return Ok(nodes) };
        let mut deferred = VecDeque::new();
        let unroutable = routes.take_unroutable(&mut nodes, client, &mut deferred).await;
        self.warnings.extend(routes.take_warnings());
        if unroutable.as_ref().is_ok_and(|unroutable| !unroutable.is_empty()) {
            self.window.withdraw(|node| routes.may_be_lost(node, client));
        }
        deferred.into_iter().for_each(|event| self.on_event(event, client));
        unroutable.map(|_| nodes)
    }

    async fn send_pings(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let now = self.now();
        let nodes = self.window.take_pings(now, |node| self.rate.admit(node, client));
        for (collective, nodes) in self.by_collective(nodes) {
            match self.send(Purpose::Ping, collective, &nodes, now, client).await {
                Ok(()) => {}
                // A signing service may refuse the ping, and still allow the action.
                Err(ExchangeError::Request(_)) => {
                    nodes.iter().for_each(|node| self.window.start_without_ping(node));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn send_polls(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let now = self.now();
        let polls = self.window.take_polls(now, |node| self.rate.admit(node, client));
        for (poll, nodes) in polls {
            for (collective, nodes) in self.by_collective(nodes) {
                let purpose = Purpose::Poll(poll.clone());
                let sent = self.send(purpose, collective, &nodes, now, client).await;
                let Err(error) = sent else { continue };
                if is_refusal(&error) {
                    return Err(error);
                }
                // The work continues while the broker or a signing service is away, so that is a lost poll.
                let what_happened = format!("could not be sent: {}", one_line(&error));
                for node in &nodes {
                    self.window.on_lost_poll(node, &what_happened, now, self.now());
                }
            }
        }
        Ok(())
    }

    fn by_collective(&self, nodes: Vec<Identity>) -> BTreeMap<&'a Collective, Vec<Identity>> {
        let Requests { collective, collectives, .. } = self.requests;
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for node in nodes {
            groups.entry(collectives.get(&node).unwrap_or(collective)).or_default().push(node);
        }
        groups
    }

    /// Adds a warning, unless it repeats the last one. A lost broker refuses one message for each node.
    fn warn(&mut self, warning: String) {
        if self.warnings.last() != Some(&warning) {
            self.warnings.push(warning);
        }
    }

    fn now(&self) -> Duration {
        self.time_of(Instant::now())
    }

    fn time_of(&self, instant: Instant) -> Duration {
        let (begun, since) = self.clock;
        begun + instant.saturating_duration_since(since)
    }
}

fn has_namesake(node: &Identity, client: &Client) -> bool {
    client.regions.namesakes(node.as_str()).next().is_some()
}
