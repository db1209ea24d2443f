//! Publishes the requests of a rollout, and reads their replies.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_wire::{Agent, Collective, Filter, Identity, Transport};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use super::{Driver, has_namesake};
use crate::connection::client::{Client, ExchangeError, Next, Sent, Targets};
use crate::connection::{ConnectionError, ConnectionEvent};
use crate::discovery::{PING, PING_AGENT};
use crate::replies::results::RpcReply;
use crate::request::{Ask, new_request_id};
use crate::run::rollout::watch::Poll;
use crate::text::clean;
use crate::text::error_line::one_line;

/// The reason for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A discovery that is sent to nodes by name. It needs no right to call an agent.
    Ping,
    Start,
    Poll(Poll),
}

/// A request whose subscription is still open.
pub(super) struct OpenRequest {
    pub(super) purpose: Purpose,
    /// The time by which the window knows the request.
    pub(super) sent_at: Duration,
    /// The time from which its timeouts count, because signing for many nodes can take a while.
    pub(super) published_at: Duration,
    /// The nodes that have not replied.
    pub(super) awaited: BTreeSet<Identity>,
    replied: BTreeSet<Identity>,
    pub(super) sent: Option<Sent>,
    /// True once the driver has looked into the silence of the awaited nodes.
    pub(super) is_examined: bool,
    /// True once it has looked for a rate limit, which it does earlier.
    pub(super) is_rate_checked: bool,
}

impl Driver<'_> {
    /// Sends a request. Each has an id of its own, because a node or a gateway may refuse one that it has
    /// seen before.
    pub(super) async fn send(
        &mut self,
        purpose: Purpose,
        collective: &Collective,
        nodes: &[Identity],
        sent_at: Duration,
        client: &mut Client,
    ) -> Result<(), ExchangeError> {
        client.last_sent = None;
        let (agent, filter, message) = &self.content_of(&purpose)?;
        let ask = Ask { collective, agent, filter, message, ttl: client.config.ttl };
        let id = new_request_id(client.signer().version())?;
        let mut at_once = 0;
        if purpose == Purpose::Start {
            client.job.expect_start(&id);
            // The replies of many nodes are spread over several connections to the broker. The connection can
            // do that for only one subscription at a time. The replies to pings are small, and polls go to few nodes.
            if self.open.values().all(|request| request.purpose != Purpose::Start) {
                at_once = nodes.len();
            }
        }
        let main = client.config.main_collective.clone();
        let mut exchange = client.open_for(id, &main, at_once).await?;
        let sent = exchange.send(&ask, Targets::Nodes(nodes)).await;
        if let Some(subscription) = exchange.into_subscription() {
            let was_sent = client.last_sent.is_some();
            let request = OpenRequest {
                purpose,
                sent_at,
                published_at: self.now(),
                awaited: nodes.iter().filter(|_| was_sent).cloned().collect(),
                replied: BTreeSet::new(),
                sent: client.last_sent.clone(),
                is_examined: false,
                is_rate_checked: false,
            };
            self.open.insert(subscription, request);
        }
        sent.map(drop)
    }

    /// Returns the agent, the filter and the message of a request.
    fn content_of(&self, purpose: &Purpose) -> Result<(Agent, Filter, Vec<u8>), ExchangeError> {
        let (action, inputs) = match purpose {
            Purpose::Ping => {
                return Ok((Agent::try_from(PING_AGENT)?, Filter::default(), PING.to_vec()));
            }
            Purpose::Start => {
                (self.requests.action, Value::Object(self.window.settings().inputs.clone()))
            }
            Purpose::Poll(poll) => (poll.action, poll.inputs.clone()),
        };
        let agent = Agent::try_from(self.requests.agent)?;
        let message = json!({"agent": agent, "action": action, "data": inputs}).to_string();
        let filter = Filter { agent: vec![agent.to_string()], ..Filter::default() };
        Ok((agent, filter, message.into_bytes()))
    }

    /// Handles the messages that arrive until a moment.
    pub(super) async fn listen(
        &mut self,
        until: Instant,
        client: &mut Client,
    ) -> Result<(), ExchangeError> {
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
                Err(error @ ConnectionError::Refused { .. }) => self.on_trouble(one_line(&error)),
                Err(error) => return Err(error.into()),
            }
        }
    }

    pub(super) fn on_event(&mut self, event: ConnectionEvent, client: &mut Client) {
        match event {
            ConnectionEvent::Message { at, subscription, payload, origin } => {
                // The reply to a request that has ended must not even be decoded.
                if self.open.contains_key(&subscription) {
                    match client.read_reply(at, payload, origin.as_ref()) {
                        Next::Answer { transport, .. } => {
                            self.on_reply(subscription, &transport, client)
                        }
                        Next::Trouble(trouble) => self.warn(trouble),
                        Next::TimedOut | Next::Stopped => {}
                    }
                }
            }
            ConnectionEvent::Trouble(trouble) => self.on_trouble(trouble),
            ConnectionEvent::QuestionDenied => {}
        }
    }

    fn on_trouble(&mut self, trouble: String) {
        self.disturbed_at = self.now();
        self.warn(trouble);
    }

    fn on_reply(&mut self, subscription: SubscriptionId, transport: &Transport, client: &Client) {
        let now = self.now();
        let Some(request) = self.open.get_mut(&subscription) else { return };
        if request.purpose == Purpose::Ping {
            if let Some(node) = transport.sender().and_then(|sender| request.awaited.take(sender)) {
                self.window.on_pong(&node, now);
            }
            return;
        }
        let mut reply = match transport.reply() {
            Ok(reply) => RpcReply::read(&reply),
            Err(error) => {
                let sender = clean(transport.sender().unwrap_or("an unnamed node"));
                return self.warn(format!("invalid reply from {sender}: {error}"));
            }
        };
        reply.message = self.mask.text(&reply.message);
        let is_start = request.purpose == Purpose::Start;
        if let Some(node) = request.replied.get(reply.sender.as_str()).filter(|_| is_start) {
            return self.window.on_repeated_reply(node, &reply);
        }
        // Names in replies are not verified, so only the nodes that were asked count.
        let Some(node) = request.awaited.take(reply.sender.as_str()) else { return };
        request.replied.insert(node.clone());
        if is_start {
            self.window.on_start_reply(&node, &reply, now);
        } else if has_namesake(&node, client) {
            let what_happened = "got replies from nodes of the same name in several regions";
            self.window.on_poll_failure(&node, what_happened, request.sent_at, now);
        } else {
            self.window.on_poll_reply(&node, &reply, request.sent_at, now);
        }
    }

    /// Ends the subscriptions that can bring nothing new. That of a start outlasts its timeout, because a
    /// late reply still lets the work be followed.
    pub(super) async fn end_requests(
        &mut self,
        read_until: Duration,
        client: &mut Client,
    ) -> Result<(), ExchangeError> {
        let reply_timeout = self.window.settings().reply_timeout;
        let has_ended = |request: &OpenRequest| {
            let has_expired = request.published_at.saturating_add(reply_timeout) < read_until;
            request.awaited.is_empty()
                || (request.purpose != Purpose::Start && request.is_examined && has_expired)
        };
        let ended: Vec<_> = self.open.extract_if(.., |_, request| has_ended(request)).collect();
        for (subscription, request) in ended {
            match request.purpose {
                Purpose::Ping if !request.awaited.is_empty() => self.lost_ping = Some(request),
                Purpose::Poll(_) if !request.awaited.is_empty() => self.lost_poll = Some(request),
                Purpose::Ping | Purpose::Start | Purpose::Poll(_) => {}
            }
            client.connection.unsubscribe(subscription).await?;
        }
        Ok(())
    }
}
