//! Distinguishes a silent node from a request that a gateway has not let through.
//!
//! Both look the same to the client, but call for opposite steps. So the driver asks the gateways once about
//! each request that stays unanswered:
//!
//! | request | the node is silent | a gateway has denied it |
//! |---|---|---|
//! | ping | the node is absent | the node starts without a ping |
//! | start | the result is unknown, and the node keeps its slot | the node has not run |
//! | poll | the command waits for the node | the result is unknown, and the node is polled no more |
//!
//! A ping that a rate limit has refused is repeated, for up to a minute.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_wire::Identity;
use antiphon_wire::reach::Intent;

use super::Driver;
use super::requests::{OpenRequest, Purpose};
use crate::connection::client::{Client, ExchangeError, Sent};
use crate::discovery::PING_AGENT;
use crate::gateways::{Denials, denials, may_be_in};

/// The time after which an unanswered start is examined, unless it has timed out before.
const START_EXAMINED_AFTER: Duration = Duration::from_secs(10);
/// The shortest time between two questions about polls, of which a lost region leaves many unanswered.
const POLL_QUESTION_PAUSE: Duration = Duration::from_secs(10);
/// The reason for a request that a gateway has dropped.
const DENIED: &str = "denied by the policy of a gateway";

/// The knowledge about regions that get no polls.
#[derive(Default)]
pub(super) struct DeniedPolls {
    /// Limit: the regions that gateways report.
    regions: BTreeSet<String>,
    next_question_at: Duration,
}

impl Driver<'_> {
    /// Handles the requests whose replies should have arrived by `read_until`.
    pub(super) async fn examine_silence(
        &mut self,
        read_until: Duration,
        client: &mut Client,
    ) -> Result<(), ExchangeError> {
        let ping_timeout = self.window.settings().ping_timeout;
        let reply_timeout = self.window.settings().reply_timeout;
        let is_due = |request: &OpenRequest| {
            let patience = match request.purpose {
                Purpose::Ping => ping_timeout,
                Purpose::Start => reply_timeout.min(START_EXAMINED_AFTER),
                Purpose::Poll(_) => reply_timeout,
            };
            !request.is_examined && request.published_at.saturating_add(patience) <= read_until
        };
        let due = self.open.iter().filter(|(_, request)| is_due(request));
        for subscription in due.map(|(subscription, _)| *subscription).collect::<Vec<_>>() {
            self.examine(subscription, client).await?;
        }
        Ok(())
    }

    async fn examine(
        &mut self,
        subscription: SubscriptionId,
        client: &mut Client,
    ) -> Result<(), ExchangeError> {
        let Some(request) = self.open.get_mut(&subscription) else { return Ok(()) };
        request.is_examined = true;
        let (purpose, sent_at, sent) =
            (request.purpose.clone(), request.sent_at, request.sent.clone());
        let mut nodes = Vec::from_iter(request.awaited.iter().cloned());
        let mut passes_gateway = nodes.iter().any(|node| !client.is_local(node.as_str()));
        if let Purpose::Poll(_) = purpose {
            nodes.retain(|node| self.window.is_awaited(node));
            passes_gateway &= !nodes.is_empty() && self.denied_polls.next_question_at <= sent_at;
        }
        let mut denials = Denials::default();
        if let Some(sent) = sent.filter(|_| passes_gateway) {
            denials = self.ask_gateways(sent, &purpose, client).await?;
            // Further replies may have arrived meanwhile.
            let awaited = self.open.get(&subscription).map(|request| &request.awaited);
            nodes.retain(|node| awaited.is_some_and(|awaited| awaited.contains(node)));
        }
        let is_in = |regions: &BTreeSet<String>, node: &Identity| {
            client.region(node.as_str()).is_some_and(|region| regions.contains(region))
        };
        match purpose {
            // The client itself has lost its connection, so the silence shows nothing about the nodes.
            Purpose::Ping if self.disturbed_at >= sent_at => {
                nodes.retain(|node| self.window.awaits_pong(node, sent_at));
                nodes.iter().for_each(|node| self.window.ping_again(node));
            }
            Purpose::Ping => self.on_ignored_ping(&nodes, sent_at, &denials, client),
            Purpose::Start => {
                // An export rule proves nothing here, because it may have come while the node was at work.
                for node in nodes.into_iter().filter(|node| is_in(&denials.dropped, node)) {
                    self.window.skip(&node, DENIED, self.now());
                    self.denied.insert(node);
                }
            }
            Purpose::Poll(poll) => {
                if passes_gateway {
                    self.denied_polls.next_question_at = sent_at + POLL_QUESTION_PAUSE;
                    self.denied_polls.regions.extend(denials.denied());
                }
                nodes.retain(|node| is_in(&self.denied_polls.regions, node));
                let message = format!("{} {} was {DENIED}", self.requests.agent, poll.action);
                nodes.iter().for_each(|node| self.window.on_denied_poll(node, &message));
            }
        }
        Ok(())
    }

    fn on_ignored_ping(
        &mut self,
        nodes: &[Identity],
        sent_at: Duration,
        denials: &Denials,
        client: &Client,
    ) {
        let denied = denials.denied();
        for node in nodes {
            if !self.window.awaits_pong(node, sent_at) {
                continue;
            }
            let is_in = |regions: &BTreeSet<String>| {
                regions.iter().any(|region| may_be_in(node, region, client))
            };
            if is_in(&denied) {
                self.window.start_without_ping(node);
            } else if is_in(&denials.limited) && self.rate.may_repeat_ping() {
                self.window.ping_again(node);
            } else {
                self.window.on_ping_timeout(node, self.now());
            }
        }
    }

    /// Returns a request as the policies of gateways see it.
    pub(super) fn intent(&self, purpose: &Purpose, client: &Client) -> Intent {
        let (agent, action) = match purpose {
            Purpose::Ping => (PING_AGENT, None),
            Purpose::Start => (self.requests.agent, Some(self.requests.action)),
            Purpose::Poll(poll) => (self.requests.agent, Some(poll.action)),
        };
        let caller = client.signer().caller().to_string();
        Intent { caller, agent: agent.to_owned(), action: action.map(str::to_owned) }
    }

    /// Returns the denials of a request.
    async fn ask_gateways(
        &mut self,
        sent: Sent,
        purpose: &Purpose,
        client: &mut Client,
    ) -> Result<Denials, ExchangeError> {
        let (request, work) = (self.intent(purpose, client), self.intent(&Purpose::Start, client));
        let mut deferred = VecDeque::new();
        let denials = denials(sent, request, work, client, &mut deferred).await;
        deferred.into_iter().for_each(|event| self.on_event(event, client));
        match denials {
            // The broker is away, which explains the silence.
            Err(ExchangeError::Connection(_)) => {
                self.disturbed_at = self.now();
                Ok(Denials::default())
            }
            result => result,
        }
    }
}
