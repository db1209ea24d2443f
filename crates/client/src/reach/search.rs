//! A broadcast discovery that also finds out which regions got it.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_wire::reach::Intent;
use antiphon_wire::{Collective, Filter, Identity};
use tokio::time::Instant;

use super::inquiry::Inquiry;
use super::{Audience, Finding};
use crate::client::{Client, ExchangeError, Next, Targets, deadline};
use crate::connection::ConnectionEvent;
use crate::discovery::{ANSWERS_MAX, Continue, Pong, WINDOW, send_ping};

/// The most pings of one search. A ping changes nothing, so one that has left no trace is repeated.
const ATTEMPTS_MAX: usize = 3;
/// The agents that every node has.
const COMMON_AGENTS: [&str; 2] = ["discovery", "rpcutil"];

/// The nodes to look for.
#[derive(Debug)]
pub(crate) struct Search<'a> {
    pub(crate) collective: &'a Collective,
    pub(crate) filter: &'a Filter,
    /// The only nodes that count, if a list names them.
    pub(crate) listed: Option<&'a [Identity]>,
    pub(crate) intent: Intent,
    pub(crate) timeout: Duration,
    /// True if the search ends early when nodes stop answering.
    pub(crate) window: bool,
}

/// The result of a search, apart from the nodes.
#[derive(Debug)]
pub(crate) struct Searched {
    /// The time of the first ping.
    pub(crate) published: Instant,
    pub(crate) finding: Finding,
}

/// Pings nodes, and passes each answer to `heard`.
pub(crate) async fn search(
    client: &mut Client,
    search: &Search<'_>,
    heard: &mut dyn FnMut(Pong) -> Continue,
) -> Result<Searched, ExchangeError> {
    let Search { collective, filter, .. } = *search;
    let (exchange, published) = send_ping(client, collective, filter, Targets::Broadcast).await?;
    let mut ping = Ping { replies: exchange.into_subscription(), published };
    // Nothing was sent if the user has interrupted the signing.
    let Some(sent) = client.last_sent.clone() else {
        return Ok(Searched { published, finding: Finding::Unneeded });
    };
    let inquiry = Inquiry::new(client, search.intent.clone(), search.audience(), sent);
    let mut listener =
        Listener { search, inquiry, awaited: search.named(), earlier: BTreeSet::new() };
    let mut finding = listener.listen(client, ping, heard).await?;
    for _ in 1..ATTEMPTS_MAX {
        if !matches!(&finding, Finding::Judged(judgement) if judgement.is_worth_repeating()) {
            break;
        }
        let (exchange, published) =
            send_ping(client, collective, filter, Targets::Broadcast).await?;
        ping = Ping { replies: exchange.into_subscription(), published };
        let Some(sent) = client.last_sent.clone() else { break };
        listener.inquiry.repeat(client, sent);
        finding = listener.listen(client, ping, heard).await?;
    }
    Ok(Searched { published, finding })
}

impl<'a> Search<'a> {
    fn audience(&self) -> Audience {
        let mut rest = self.filter.clone();
        rest.agent.retain(|agent| !COMMON_AGENTS.contains(&agent.as_str()));
        if rest.is_empty() { Audience::All } else { Audience::Selected }
    }

    /// Returns the lists of names outside which no node counts.
    fn named(&self) -> Vec<BTreeSet<&'a str>> {
        let identities = &self.filter.identity;
        let is_literal =
            !identities.is_empty() && !identities.iter().any(|name| name.starts_with('/'));
        let of_filter = is_literal.then(|| identities.iter().map(String::as_str).collect());
        let of_list = self.listed.map(|nodes| nodes.iter().map(Identity::as_str).collect());
        of_filter.into_iter().chain(of_list).collect()
    }
}

/// A ping that has been published.
#[derive(Clone, Copy)]
struct Ping {
    replies: Option<SubscriptionId>,
    published: Instant,
}

/// The state of a search, which lasts for all its pings.
struct Listener<'a> {
    search: &'a Search<'a>,
    inquiry: Inquiry,
    /// The named nodes that have not answered. If one list is empty, no region can add a node.
    awaited: Vec<BTreeSet<&'a str>>,
    /// The senders and regions of the answers to earlier pings. They answer again, but are no duplicates.
    earlier: BTreeSet<(String, Option<String>)>,
}

impl Listener<'_> {
    async fn listen(
        &mut self,
        client: &mut Client,
        Ping { replies, published }: Ping,
        heard: &mut dyn FnMut(Pong) -> Continue,
    ) -> Result<Finding, ExchangeError> {
        let end = deadline(published, self.search.timeout);
        self.inquiry.listen_until(end);
        let mut senders = Vec::new();
        for _ in 0..ANSWERS_MAX {
            if self.awaited.iter().any(BTreeSet::is_empty) {
                self.inquiry.set_unneeded();
            }
            let next = match self.inquiry.next(client).await? {
                None => break,
                Some(ConnectionEvent::Message { at, subscription, payload, region })
                    if Some(subscription) == replies =>
                {
                    client.read_reply(at, payload, region)
                }
                Some(ConnectionEvent::Trouble(trouble)) => Next::Trouble(trouble),
                Some(ConnectionEvent::Message { .. } | ConnectionEvent::QuestionDenied) => continue,
            };
            let pong = match next {
                Next::Answer { at, transport } => {
                    if self.search.window {
                        self.inquiry.listen_until(end.min(at + WINDOW));
                    }
                    let sender = transport.sender().unwrap_or_default().to_owned();
                    let origin = (sender.clone(), client.region(&sender).map(str::to_owned));
                    self.inquiry.on_reply(origin.1.clone());
                    if self.earlier.contains(&origin) {
                        continue;
                    }
                    senders.push(origin);
                    for names in &mut self.awaited {
                        names.remove(sender.as_str());
                    }
                    Pong::Answer { sender, delay: at.saturating_duration_since(published) }
                }
                Next::Trouble(trouble) => Pong::Trouble(trouble),
                Next::TimedOut | Next::Stopped => break,
            };
            if heard(pong) == Continue::No {
                self.inquiry.set_unneeded();
                break;
            }
        }
        self.earlier.extend(senders);
        if let Some(replies) = replies {
            client.connection.unsubscribe(replies).await?;
        }
        Ok(self.inquiry.finish(client).await?)
    }
}
