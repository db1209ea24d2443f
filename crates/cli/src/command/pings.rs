//! Discovery pings to all nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_client::{
    Targets,
    config::Profile,
    connect,
    discovery::{Continue, Pong, ping, ping_until_quiet},
    one_line,
};
use antiphon_wire::{Filter, Identity};
use tokio_util::sync::CancellationToken;

/// The time without an answer after which a ping of [`answering`] ends, unless the client's
/// discovery timeout is longer.
const PAUSE: Duration = Duration::from_secs(5);
/// The longest time that such a ping lasts.
const LIMIT: Duration = Duration::from_secs(60);
/// The most pings to a node that does not answer.
const PINGS_MAX: usize = 5;

/// The answers to one ping: how often each node answered, and the delay of its first answer.
pub(super) type Heard = BTreeMap<String, (u64, Duration)>;

/// Sends a ping, and waits until all expected nodes have answered or the client's discovery timeout
/// expires.
pub(super) async fn ping_all(
    profile: Profile,
    expected: BTreeSet<String>,
) -> Result<Heard, String> {
    let config = &profile.config;
    let (collective, timeout) = (config.main_collective.clone(), config.discovery_timeout);
    let mut client =
        connect(profile, CancellationToken::new()).await.map_err(|error| one_line(&error))?;
    let mut heard = Heard::new();
    let mut missing = expected.len();
    let mut on_pong = |pong| {
        if let Pong::Answer { sender, delay, .. } = pong {
            let first = heard.entry(sender.clone()).or_insert((0, delay));
            first.0 += 1;
            missing -= usize::from(first.0 == 1 && expected.contains(&sender));
        }
        let complete = missing == 0 && !expected.is_empty();
        if complete { Continue::No } else { Continue::Yes }
    };
    let filter = Filter::default();
    let asked = ping(&mut client, &collective, &filter, (timeout, false), &mut on_pong).await;
    client.close().await;
    asked.map(|_| heard).map_err(|error| one_line(&error))
}

/// Returns which of the expected nodes answer. Pings those that did not answer again, by name, until
/// no further one does. So a busy node is not taken for one that hangs.
pub(super) async fn answering(
    profile: Profile,
    expected: &BTreeSet<String>,
) -> Result<BTreeSet<String>, String> {
    let config = &profile.config;
    let (collective, pause) = (config.main_collective.clone(), config.discovery_timeout.max(PAUSE));
    let mut client =
        connect(profile, CancellationToken::new()).await.map_err(|error| one_line(&error))?;
    let mut answering = BTreeSet::new();
    let mut failed = None;
    let mut unheard: Vec<Identity> = Vec::new();
    for number in 0..PINGS_MAX {
        let before = answering.len();
        let targets = if number == 0 { Targets::Broadcast } else { Targets::Nodes(&unheard) };
        let mut on_pong = |pong| {
            if let Pong::Answer { sender, .. } = pong
                && expected.contains(&sender)
            {
                answering.insert(sender);
            }
            if answering.len() == expected.len() { Continue::No } else { Continue::Yes }
        };
        let timing = (pause, LIMIT);
        let pinged =
            ping_until_quiet(&mut client, &collective, targets, timing, &mut on_pong).await;
        failed = pinged.err().map(|error| one_line(&error));
        let missing = expected.difference(&answering);
        unheard = missing.filter_map(|name| Identity::try_from(name.as_str()).ok()).collect();
        let no_more = number > 0 && answering.len() == before;
        if failed.is_some() || unheard.is_empty() || no_more {
            break;
        }
    }
    client.close().await;
    failed.map_or(Ok(answering), Err)
}
