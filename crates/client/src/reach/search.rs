//! A broadcast discovery that also finds out which regions got it.

use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_reach::{Heard, Outcome, Reply, Wanted};
use antiphon_wire::reach::Intent;
use antiphon_wire::{Collective, Filter, Identity};
use tokio::time::Instant;

use super::Finding;
use super::inquiry::{Driver, asker};
use crate::client::{Client, ExchangeError, Next, Targets};
use crate::connection::ConnectionEvent;
use crate::console::Console;
use crate::discovery::{ANSWERS_MAX, Continue, Pong, send_ping};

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
    console: &mut Console,
    heard: &mut dyn FnMut(Pong, &mut Console) -> Continue,
) -> Result<Searched, ExchangeError> {
    let Search { filter, listed, timeout, window, .. } = *search;
    let mut ping = Ping::send(client, search).await?;
    let published = ping.published;
    // Nothing was sent if the user has interrupted the signing.
    let interrupted = Searched { published, finding: Finding::Unneeded };
    let Some(sent) = client.last_sent.clone() else { return Ok(interrupted) };
    let driver = Driver::new(published);
    let wanted = Wanted { filter, listed, timeout, window };
    let asker = asker(client, search.intent.clone());
    let state = antiphon_reach::Search::new(asker, &wanted, driver.sent(sent), driver.now());
    let mut listener = Listener { state, driver };
    loop {
        if let Outcome::Done(finding) = listener.listen(client, ping, console, heard).await? {
            return Ok(Searched { published, finding });
        }
        ping = Ping::send(client, search).await?;
        let Some(sent) = client.last_sent.clone() else { return Ok(interrupted) };
        listener.state.repeat(listener.driver.sent(sent), listener.driver.now());
    }
}

/// A ping that has been published.
#[derive(Clone, Copy)]
struct Ping {
    replies: Option<SubscriptionId>,
    published: Instant,
}

impl Ping {
    async fn send(client: &mut Client, search: &Search<'_>) -> Result<Self, ExchangeError> {
        let (exchange, published) =
            send_ping(client, search.collective, search.filter, Targets::Broadcast).await?;
        Ok(Self { replies: exchange.into_subscription(), published })
    }
}

/// A search with its clock and its subscriptions.
struct Listener {
    state: antiphon_reach::Search,
    driver: Driver,
}

impl Listener {
    async fn listen(
        &mut self,
        client: &mut Client,
        ping: Ping,
        console: &mut Console,
        heard: &mut dyn FnMut(Pong, &mut Console) -> Continue,
    ) -> Result<Outcome, ExchangeError> {
        for _ in 0..ANSWERS_MAX {
            let Some(event) = self.driver.next(self.state.inquiry(), client).await? else { break };
            if let Some(notice) = self.state.take_notice() {
                console.say(&notice);
            }
            if let Some(pong) = self.read(event, ping, client)
                && heard(pong, console) == Continue::No
            {
                self.state.inquiry().set_unneeded();
                break;
            }
        }
        if let Some(replies) = ping.replies {
            client.connection.unsubscribe(replies).await?;
        }
        self.driver.close(self.state.inquiry(), client).await?;
        Ok(self.state.finish())
    }

    /// Passes an event to the search. Returns what it adds to the result.
    fn read(&mut self, event: ConnectionEvent, ping: Ping, client: &mut Client) -> Option<Pong> {
        match event {
            ConnectionEvent::Message { at, subscription, payload, origin }
                if Some(subscription) == ping.replies =>
            {
                let reply =
                    Reply { sender: None, origin: origin.as_ref(), at: self.driver.time(at) };
                match client.read_reply(at, payload, reply.origin) {
                    Next::Answer { transport, .. } => {
                        let sender = transport.sender().unwrap_or_default();
                        let heard = self.state.on_reply(Reply { sender: Some(sender), ..reply });
                        let delay = at.saturating_duration_since(ping.published);
                        (heard == Heard::New)
                            .then(|| Pong::Answer { sender: sender.to_owned(), delay })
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
            ConnectionEvent::Message { .. } | ConnectionEvent::QuestionDenied => None,
        }
    }
}
