//! A broadcast discovery that also finds out which regions got it.

use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_reach::{Dialogue as _, Heard, Outcome, Ping, Reply, Thoroughness, Wanted};
use antiphon_wire::reach::Intent;
use antiphon_wire::{Collective, Filter, Identity};
use tokio::time::Instant;

use super::Finding;
use super::inquiry::{Driver, asker};
use crate::connection::ConnectionEvent;
use crate::connection::client::{Client, ExchangeError, Next, Sent, Targets};
use crate::discovery::{ANSWERS_MAX, Continue, Pong, send_check, send_ping};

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
    pub(crate) thoroughness: Thoroughness,
}

/// The result of a search, apart from the nodes.
#[derive(Debug)]
pub(crate) struct Searched {
    /// The time of the first ping.
    pub(crate) published: Instant,
    pub(crate) finding: Finding,
}

/// An event of a search.
#[derive(Debug)]
pub(crate) enum SearchEvent {
    Pong(Pong),
    /// A line for the user about replies that arrive after the timeout.
    Notice(String),
}

/// An event of a search that runs during another request.
#[derive(Debug)]
pub(super) enum CheckEvent {
    Own(SearchEvent),
    /// A message on a subscription that is not the search's.
    Other(ConnectionEvent),
}

/// The use of a search's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    Selection,
    Check,
}

/// Pings nodes, and passes each event to `heard`.
pub(crate) async fn search(
    client: &mut Client,
    search: &Search<'_>,
    heard: &mut dyn FnMut(SearchEvent) -> Continue,
) -> Result<Searched, ExchangeError> {
    let mut own = |event| match event {
        CheckEvent::Own(event) => heard(event),
        CheckEvent::Other(_) => Continue::Yes,
    };
    run(client, search, Use::Selection, &mut own).await
}

/// Runs a search that only shows which nodes are alive. It selects no node for an action, so it needs no
/// filter even if the configuration requires one.
pub(super) async fn check(
    client: &mut Client,
    search: &Search<'_>,
    heard: &mut dyn FnMut(CheckEvent) -> Continue,
) -> Result<Finding, ExchangeError> {
    Ok(run(client, search, Use::Check, heard).await?.finding)
}

async fn run(
    client: &mut Client,
    search: &Search<'_>,
    usage: Use,
    heard: &mut dyn FnMut(CheckEvent) -> Continue,
) -> Result<Searched, ExchangeError> {
    let Search { filter, listed, timeout, window, thoroughness, .. } = *search;
    let Some(first) = Published::send(&Ping::Discovery, search, usage, client).await? else {
        return Ok(Searched { published: Instant::now(), finding: Finding::Unneeded });
    };
    let published = first.sent.at;
    let driver = Driver::new(published);
    let wanted = Wanted { filter, listed, timeout, window, thoroughness };
    let asker = asker(client, search.intent.clone());
    let state =
        antiphon_reach::Search::new(asker, &wanted, driver.sent(first.sent.clone()), driver.now());
    let mut listener = Listener { state, driver, pings: vec![first] };
    loop {
        while let Some(ping) = listener.state.next_ping() {
            let Some(ping) = Published::send(&ping, search, usage, client).await? else {
                return Ok(Searched { published, finding: Finding::Unneeded });
            };
            listener.state.on_sent(listener.driver.sent(ping.sent.clone()), listener.driver.now());
            listener.pings.push(ping);
        }
        if let Outcome::Done(finding) = listener.listen(client, heard).await? {
            return Ok(Searched { published, finding });
        }
    }
}

/// A ping that has been published.
struct Published {
    replies: SubscriptionId,
    sent: Sent,
}

impl Published {
    /// Publishes a ping. Returns `None` if the user has interrupted the signing.
    async fn send(
        ping: &Ping,
        search: &Search<'_>,
        usage: Use,
        client: &mut Client,
    ) -> Result<Option<Self>, ExchangeError> {
        let exchange = match ping {
            Ping::Discovery if usage == Use::Check => {
                send_check(client, search.collective, search.filter, &[]).await?
            }
            Ping::Discovery => {
                send_ping(client, search.collective, search.filter, Targets::Broadcast).await?.0
            }
            Ping::Check { filter, federations } => {
                send_check(client, search.collective, filter, federations).await?
            }
        };
        let replies = exchange.into_subscription();
        Ok(replies.zip(client.last_sent.clone()).map(|(replies, sent)| Self { replies, sent }))
    }
}

/// A search with its clock and its subscriptions.
struct Listener {
    state: antiphon_reach::Search,
    driver: Driver,
    /// The pings of the current round.
    pings: Vec<Published>,
}

impl Listener {
    async fn listen(
        &mut self,
        client: &mut Client,
        heard: &mut dyn FnMut(CheckEvent) -> Continue,
    ) -> Result<Outcome, ExchangeError> {
        for _ in 0..ANSWERS_MAX * self.pings.len() {
            let Some(event) = self.driver.next(&mut self.state, client).await? else { break };
            if let Some(notice) = self.state.take_notice() {
                heard(CheckEvent::Own(SearchEvent::Notice(notice)));
            }
            let event = if self.is_own(&event) {
                self.read(event, client).map(SearchEvent::Pong).map(CheckEvent::Own)
            } else {
                Some(CheckEvent::Other(event))
            };
            if event.is_some_and(|event| heard(event) == Continue::No) {
                self.state.set_unneeded();
                break;
            }
        }
        for ping in self.pings.drain(..) {
            client.connection.unsubscribe(ping.replies).await?;
        }
        self.driver.close(&mut self.state, client).await?;
        Ok(self.state.finish())
    }

    fn is_own(&self, event: &ConnectionEvent) -> bool {
        let ConnectionEvent::Message { subscription, .. } = event else { return true };
        self.pings.iter().any(|ping| ping.replies == *subscription)
    }

    /// Passes an event to the search. Returns what it adds to the result.
    fn read(&mut self, event: ConnectionEvent, client: &mut Client) -> Option<Pong> {
        match event {
            ConnectionEvent::Message { at, subscription, payload, origin } => {
                let ping = &self.pings.iter().find(|ping| ping.replies == subscription)?.sent;
                let reply = Reply {
                    request: &ping.id,
                    sender: None,
                    origin: origin.as_ref(),
                    at: self.driver.time(at),
                };
                match client.read_reply(at, payload, reply.origin) {
                    Next::Answer { transport, .. } => {
                        let sender = transport.sender().unwrap_or_default();
                        let heard = self.state.on_reply(Reply { sender: Some(sender), ..reply });
                        let delay = at.saturating_duration_since(ping.at);
                        if heard != Heard::New {
                            return None;
                        }
                        let region = origin.map(|origin| origin.region);
                        Some(Pong::Answer { sender: sender.to_owned(), region, delay })
                    }
                    Next::Trouble(trouble) => {
                        self.state.on_reply(reply);
                        Some(Pong::Trouble(trouble))
                    }
                    Next::TimedOut | Next::Stopped => None,
                }
            }
            ConnectionEvent::Trouble(trouble) => {
                self.state.on_interruption();
                Some(Pong::Trouble(trouble))
            }
            ConnectionEvent::QuestionDenied => None,
        }
    }
}
