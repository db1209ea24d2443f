//! Broadcast discovery, by a ping to all nodes.

use std::time::Duration;

use antiphon_wire::{Agent, Cluster, Collective, Filter, Identity, Subject};
use tokio::time::Instant;

use super::{Discovered, DiscoveryError, WINDOW};
use crate::connection::client::{Client, Exchange, ExchangeError, Next, Targets, deadline};
use crate::request::Ask;

/// The payload of a ping: `ping` in base64. Nodes decode it once more than other payloads.
pub(crate) const PING: &[u8] = b"cGluZw==";
/// The agent that replies to pings.
pub(crate) const PING_AGENT: &str = "discovery";

/// The maximum number of answers to process. No network has as many nodes.
pub(crate) const ANSWERS_MAX: usize = 1_000_000;

/// An answer to a ping, or a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pong {
    /// A node answered.
    Answer {
        /// The name of the node, as the transport states it. It can be any text.
        sender: String,
        /// Its region; `None` if its answer has passed no gateway.
        region: Option<String>,
        /// The time from the publication to the answer.
        delay: Duration,
    },
    /// Answers may be missing.
    Trouble(String),
}

/// The decision whether to process more answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continue {
    /// Process more answers.
    Yes,
    /// Stop.
    No,
}

/// The nodes to ping.
#[derive(Clone, Copy, Debug)]
struct Recipients<'a> {
    collective: &'a Collective,
    filter: &'a Filter,
    targets: Targets<'a>,
}

/// The time for which a ping waits for answers.
#[derive(Clone, Copy, Debug)]
struct Patience {
    /// The time until the first answer.
    first: Duration,
    /// The time between two answers. `None` means no limit.
    between: Option<Duration>,
    /// The time until the last answer.
    total: Duration,
}

/// Pings the nodes that match `filter`, and passes each answer to `heard`.
///
/// `timing` contains the timeout after the publication, and whether to stop 300 ms after the
/// last answer. The ping also stops when `heard` returns [`Continue::No`].
///
/// Returns the time of the publication.
pub async fn ping(
    client: &mut Client,
    collective: &Collective,
    filter: &Filter,
    timing: (Duration, bool),
    heard: &mut dyn FnMut(Pong) -> Continue,
) -> Result<Instant, ExchangeError> {
    let (timeout, window) = timing;
    let patience = Patience { first: timeout, between: window.then_some(WINDOW), total: timeout };
    let to = Recipients { collective, filter, targets: Targets::Broadcast };
    ping_patiently(client, to, patience, heard).await
}

/// Pings nodes of a collective, and waits as long as answers arrive: until there was none for
/// `pause`, for at most `limit`. So busy nodes are heard too.
pub async fn ping_until_quiet(
    client: &mut Client,
    collective: &Collective,
    targets: Targets<'_>,
    (pause, limit): (Duration, Duration),
    heard: &mut dyn FnMut(Pong) -> Continue,
) -> Result<Instant, ExchangeError> {
    let patience = Patience { first: pause, between: Some(pause), total: limit };
    let to = Recipients { collective, filter: &Filter::default(), targets };
    ping_patiently(client, to, patience, heard).await
}

/// Publishes a ping. Returns its exchange, and the time of the publication.
pub(crate) async fn send_ping<'c>(
    client: &'c mut Client,
    collective: &Collective,
    filter: &Filter,
    targets: Targets<'_>,
) -> Result<(Exchange<'c>, Instant), ExchangeError> {
    send_ping_with_reply_to(None, client, collective, filter, targets).await
}

/// Does the same as [`send_ping`]. With `reply_to`, the answers go to that subject.
pub(crate) async fn send_ping_with_reply_to<'c>(
    reply_to: Option<&str>,
    client: &'c mut Client,
    collective: &Collective,
    filter: &Filter,
    targets: Targets<'_>,
) -> Result<(Exchange<'c>, Instant), ExchangeError> {
    let agent = Agent::try_from(PING_AGENT).expect("a valid name");
    let ttl = client.config.ttl;
    let mut exchange = client.open(collective, reply_to).await?;
    let ask = Ask { collective, agent: &agent, filter, message: PING, ttl };
    let published = exchange.send(&ask, targets).await?;
    Ok((exchange, published))
}

/// Publishes a ping that only shows which nodes are alive: see [`antiphon_reach::Ping::Check`]. It selects
/// no node for an action, so the setting that requires a filter does not apply.
pub(crate) async fn send_check<'c>(
    client: &'c mut Client,
    collective: &Collective,
    filter: &Filter,
    federations: &[Cluster],
) -> Result<Exchange<'c>, ExchangeError> {
    let agent = Agent::try_from(PING_AGENT).expect("a valid name");
    let ask = Ask { collective, agent: &agent, filter, message: PING, ttl: client.config.ttl };
    // A broker may deny federated requests to a client that does not otherwise send them.
    let unusual = federations.iter().filter(|name| !client.config.federations.contains(name));
    let subjects =
        unusual.cloned().map(|cluster| Subject::FederationRequest { cluster }.to_string());
    client.connection.set_optional(subjects.collect());
    let federations =
        if federations.is_empty() { &client.config.federations } else { federations }.to_vec();
    let mut exchange = client.open(collective, None).await?;
    exchange.send_to(&federations, &ask, Targets::Broadcast).await?;
    Ok(exchange)
}

async fn ping_patiently(
    client: &mut Client,
    Recipients { collective, filter, targets }: Recipients<'_>,
    patience: Patience,
    heard: &mut dyn FnMut(Pong) -> Continue,
) -> Result<Instant, ExchangeError> {
    let (mut exchange, published) = send_ping(client, collective, filter, targets).await?;
    let end = deadline(published, patience.total);
    let mut until = end.min(deadline(published, patience.first));
    for _ in 0..ANSWERS_MAX {
        let pong = match exchange.next(until).await? {
            Next::Answer { at, transport } => {
                if let Some(between) = patience.between {
                    until = end.min(at + between);
                }
                let delay = at.saturating_duration_since(published);
                let sender = transport.sender().unwrap_or_default().to_owned();
                let region = exchange.lend_client().0.region(&sender).map(str::to_owned);
                Pong::Answer { sender, region, delay }
            }
            Next::Trouble(trouble) => Pong::Trouble(trouble),
            Next::TimedOut | Next::Stopped => break,
        };
        if heard(pong) == Continue::No {
            break;
        }
    }
    exchange.close().await?;
    Ok(published)
}

/// Returns the nodes that answer a ping.
pub(super) async fn discover(
    client: &mut Client,
    collective: &Collective,
    filter: &Filter,
    timeout: Duration,
    window: bool,
) -> Result<Discovered, DiscoveryError> {
    let mut discovered = Discovered::default();
    ping(client, collective, filter, (timeout, window), &mut |pong| {
        discovered.add_pong(pong);
        Continue::Yes
    })
    .await?;
    Ok(discovered)
}

impl Discovered {
    pub(crate) fn add_pong(&mut self, pong: Pong) {
        match pong {
            Pong::Answer { sender, .. } => match Identity::try_from(sender) {
                Ok(node) => self.add(node),
                Err(error) => {
                    self.troubles.push(format!("a node replied with an invalid name: {error}"))
                }
            },
            Pong::Trouble(trouble) => self.troubles.push(trouble),
        }
    }
}
