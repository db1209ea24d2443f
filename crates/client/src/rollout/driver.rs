//! Sends the requests that a [`Window`] asks for, and passes it the replies.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_reach::RequestKind;
use antiphon_wire::{Agent, Collective, Filter, Identity};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use super::result::ResultKind;
use super::watch::Poll;
use super::window::{Change, EarlierStart, Window};
use crate::client::{Client, ExchangeError, Next, Sent, Targets};
use crate::connection::{ConnectionError, ConnectionEvent};
use crate::error::one_line;
use crate::job::now_ms;
use crate::reach::RouteWatch;
use crate::request::{Ask, new_request_id};
use crate::results::RpcReply;
use crate::text::clean;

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
    /// The time since 1970 at which the driver was created, and that moment on the monotonic clock.
    clock: (Duration, Instant),
    /// The requests that wait for replies. Limit: one start for each node, and the polls of one timeout.
    open: BTreeMap<SubscriptionId, OpenRequest>,
    /// True during the first step, for whose nodes the discovery has just shown the routes.
    is_first_step: bool,
    /// The latest poll that some nodes have not replied to.
    lost_poll: Option<OpenRequest>,
    /// The end of the wait for acceptances, once the user has interrupted the command.
    interrupted_until: Option<Duration>,
    warnings: Vec<String>,
    /// The first error. It ends the starts, but the nodes at work are still followed.
    error: Option<ExchangeError>,
    /// True after a second error, which ends the rollout at once.
    is_broken: bool,
}

/// A request whose subscription is still open.
struct OpenRequest {
    /// `None` for the request that starts the work.
    poll: Option<Poll>,
    sent_at: Duration,
    /// The nodes that have not replied.
    awaited: BTreeSet<Identity>,
    replied: BTreeSet<Identity>,
    sent: Option<Sent>,
}

/// The events of one step.
pub(crate) struct Step {
    pub(crate) changes: Vec<(Identity, Change)>,
    pub(crate) warnings: Vec<String>,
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
            clock: (now, Instant::now()),
            open: BTreeMap::new(),
            is_first_step: true,
            lost_poll: None,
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

    /// Returns true if no further step is needed.
    pub(crate) fn is_over(&self) -> bool {
        if self.is_broken {
            return true;
        }
        let Some(until) = self.interrupted_until else { return self.window.is_over() };
        let can_fetch_later = self.window.settings().work.runs_in_background();
        !can_fetch_later || self.window.tally().unacknowledged == 0 || self.now() >= until
    }

    /// Returns true if an error has ended the rollout early.
    pub(crate) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    /// Sends the requests that are due, and collects replies for a moment. The caller must store the changes
    /// before the next step, which may start further nodes because of them.
    pub(crate) async fn step(&mut self, client: &mut Client) -> Step {
        if let Err(error) = self.exchange(client).await {
            self.window.close();
            self.is_broken = self.error.is_some();
            self.error.get_or_insert(error);
        }
        self.is_first_step = false;
        Step { changes: self.window.take_changes(), warnings: std::mem::take(&mut self.warnings) }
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
        let starts = self.open.into_values().rev().filter(|request| request.poll.is_none());
        let unanswered = starts.chain(self.lost_poll).find_map(|request| {
            let OpenRequest { poll, awaited: mut nodes, sent, .. } = request;
            nodes.retain(|node| unknown.contains(node));
            let mut sent = sent.filter(|_| !nodes.is_empty())?;
            // A poll changes nothing, so no warning must claim that it may still run.
            if poll.is_some() {
                sent.kind = RequestKind::Discovery;
            }
            Some(Unanswered {
                action: poll.map_or(self.requests.action, |poll| poll.action),
                sent,
                nodes,
            })
        });
        End { window: self.window, unanswered, error: self.error }
    }

    async fn exchange(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        if client.stop.is_cancelled() {
            self.window.close();
            self.interrupted_until.get_or_insert(self.now() + ACCEPTANCE_WAIT);
        } else {
            self.start_nodes(client).await?;
            self.send_polls(client).await?;
        }
        let until = Instant::now() + STEP;
        self.listen(until, client).await?;
        // Replies that have arrived later are still unread, so their timeouts must not be judged yet.
        self.window.advance(self.time_of(until));
        self.end_requests(client).await
    }

    async fn start_nodes(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let mut nodes = self.window.startable();
        for node in nodes.extract_if(.., |node| has_namesake(node, client)) {
            self.window.skip(&node, NAMESAKE, self.now());
        }
        if !self.is_first_step && !nodes.is_empty() {
            nodes = self.routable(nodes, client).await?;
        }
        let startable = BTreeSet::from_iter(self.window.startable());
        nodes.retain(|node| startable.contains(node));
        for (collective, nodes) in self.by_collective(nodes) {
            let sent = self.send(None, collective, &nodes, self.now(), client).await;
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
        nodes: Vec<Identity>,
        client: &mut Client,
    ) -> Result<Vec<Identity>, ExchangeError> {
        let Some(routes) = &mut self.routes else { return Ok(nodes) };
        let mut deferred = VecDeque::new();
        let routable = routes.routable(&nodes, client, &mut deferred).await;
        self.warnings.extend(routes.take_warnings());
        deferred.into_iter().for_each(|event| self.on_event(event, client));
        let routable = routable?;
        if routable.len() < nodes.len() {
            let region = |node: &Identity| client.region(node.as_str());
            let open: BTreeSet<_> = routable.iter().map(region).collect();
            let lost: BTreeSet<_> =
                nodes.iter().map(region).filter(|it| !open.contains(it)).collect();
            self.window.withdraw(|node| lost.contains(&region(node)));
        }
        Ok(routable)
    }

    async fn send_polls(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let now = self.now();
        for (poll, nodes) in self.window.take_polls(now) {
            for (collective, nodes) in self.by_collective(nodes) {
                let sent = self.send(Some(poll.clone()), collective, &nodes, now, client).await;
                // Runs continue while the broker or a signing service is away, so that is a lost poll.
                let Err(error) = sent else { continue };
                let what_happened = format!("could not be sent: {}", one_line(&error));
                for node in &nodes {
                    self.window.on_poll_failure(node, &what_happened, now, self.now());
                }
            }
        }
        Ok(())
    }

    /// Sends a poll, or else the request that starts the work. Each request has an id of its own, because a
    /// node or a gateway may refuse one that it has seen before.
    async fn send(
        &mut self,
        poll: Option<Poll>,
        collective: &Collective,
        nodes: &[Identity],
        sent_at: Duration,
        client: &mut Client,
    ) -> Result<(), ExchangeError> {
        client.last_sent = None;
        let agent = &Agent::try_from(self.requests.agent)?;
        let (action, inputs) = match &poll {
            Some(poll) => (poll.action, poll.inputs.clone()),
            None => (self.requests.action, Value::Object(self.window.settings().inputs.clone())),
        };
        let message = json!({"agent": agent, "action": action, "data": inputs}).to_string();
        let filter = &Filter { agent: vec![agent.to_string()], ..Filter::default() };
        let ask =
            Ask { collective, agent, filter, message: message.as_bytes(), ttl: client.config.ttl };
        let id = new_request_id(client.signer().version())?;
        if poll.is_none() {
            client.job.expect_start(&id);
        }
        // The replies of many nodes are spread over several connections to the broker. The connection can
        // do that for only one subscription at a time, so a request gets it only if no other is open.
        let at_once = if self.open.is_empty() { nodes.len() } else { 0 };
        let main = client.config.main_collective.clone();
        let mut exchange = client.open_for(id, &main, at_once).await?;
        let sent = exchange.send(&ask, Targets::Nodes(nodes)).await;
        if let Some(subscription) = exchange.into_subscription() {
            let was_sent = client.last_sent.is_some();
            let awaited = nodes.iter().filter(|_| was_sent).cloned().collect();
            let request = OpenRequest {
                poll,
                sent_at,
                awaited,
                replied: BTreeSet::new(),
                sent: client.last_sent.clone(),
            };
            self.open.insert(subscription, request);
        }
        sent.map(drop)
    }

    /// Handles the messages that arrive until a moment.
    async fn listen(&mut self, until: Instant, client: &mut Client) -> Result<(), ExchangeError> {
        loop {
            let event = tokio::select! {
                biased;
                event = client.connection.next() => event,
                () = sleep_until(until) => return Ok(()),
            };
            match event {
                Ok(event) => {
                    // Without this, a flood of messages would keep the step from ending.
                    let is_late =
                        matches!(event, ConnectionEvent::Message { at, .. } if at > until);
                    self.on_event(event, client);
                    if is_late {
                        return Ok(());
                    }
                }
                // The broker is away. The request times out, and the adapter reconnects.
                Err(error @ ConnectionError::Refused { .. }) => self.warn(one_line(&error)),
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn on_event(&mut self, event: ConnectionEvent, client: &mut Client) {
        match event {
            ConnectionEvent::Message { at, subscription, payload, origin } => {
                // The reply to a request that has ended must not even be decoded.
                if self.open.contains_key(&subscription) {
                    let next = client.read_reply(at, payload, origin.as_ref());
                    self.on_reply(subscription, next, client);
                }
            }
            ConnectionEvent::Trouble(trouble) => self.warn(trouble),
            ConnectionEvent::QuestionDenied => {}
        }
    }

    fn on_reply(&mut self, subscription: SubscriptionId, next: Next, client: &Client) {
        let reply = match next {
            Next::Answer { transport, .. } => match transport.reply() {
                Ok(reply) => RpcReply::read(&reply),
                Err(error) => {
                    let sender = clean(transport.sender().unwrap_or("an unnamed node"));
                    return self.warn(format!("invalid reply from {sender}: {error}"));
                }
            },
            Next::Trouble(trouble) => return self.warn(trouble),
            Next::TimedOut | Next::Stopped => return,
        };
        let now = self.now();
        let Some(request) = self.open.get_mut(&subscription) else { return };
        if let Some(node) =
            request.replied.get(reply.sender.as_str()).filter(|_| request.poll.is_none())
        {
            return self.window.on_repeated_reply(node, &reply, request.sent_at);
        }
        // Names in replies are not verified, so only the nodes that were asked count.
        let Some(node) = request.awaited.take(reply.sender.as_str()) else { return };
        request.replied.insert(node.clone());
        match request.poll {
            None => self.window.on_start_reply(&node, &reply, now),
            Some(_) if has_namesake(&node, client) => {
                let what_happened = "got replies from nodes of the same name in several regions";
                self.window.on_poll_failure(&node, what_happened, request.sent_at, now);
            }
            Some(_) => self.window.on_poll_reply(&node, &reply, request.sent_at, now),
        }
    }

    /// Ends the subscriptions that can bring nothing new. That of a start outlasts its timeout, because a
    /// late reply still lets the run be followed.
    async fn end_requests(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let expired = self.now().saturating_sub(self.window.settings().reply_timeout + STEP);
        let has_ended = |request: &OpenRequest| {
            request.awaited.is_empty() || (request.poll.is_some() && request.sent_at < expired)
        };
        let ended: Vec<_> = self.open.extract_if(.., |_, request| has_ended(request)).collect();
        for (subscription, request) in ended {
            if !request.awaited.is_empty() {
                self.lost_poll = Some(request);
            }
            client.connection.unsubscribe(subscription).await?;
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
