//! Keeps a gateway's rate limit from refusing more than one group of starts.
//!
//! A node whose start was refused looks like one that has acted without replying, and must never be sent it
//! again: gateways report a limit for the whole region, even if they have refused only some copies. So a command
//! starts at most [`GROUP_MAX`] nodes of other regions, and asks the gateways about them before it starts more.
//! After a refusal, it sends only at a measured [`Pace`].
//!
//! All other regions share that pace, because the report does not show whether the limit is the region's or the
//! caller's. The nodes of the client's own region need no gateway, and are never held back.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_output::human;
use antiphon_wire::reach::Intent;
use antiphon_wire::{Collective, Filter, Identity};
use tokio::time::{Instant, sleep_until};

use super::inquiry::about;
use super::pace::{HOLD_MAX, Pace};
use super::{Audience, Finding};
use crate::connection::client::{Client, ExchangeError, Next, Sent, Targets};
use crate::connection::recipients::GROUP_MAX;
use crate::connection::{ConnectionError, ConnectionEvent};
use crate::discovery::{ANSWERS_MAX, send_ping};
use crate::text::{clean_line, some_nodes};

/// The time for which a probe waits for replies.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of regions to name in a warning.
const NAMED: usize = 10;

/// The rate limits that one command has met.
#[derive(Default)]
pub(crate) struct RateWatch {
    pace: Pace,
    /// The regions with a limit. Limit: those that gateways report.
    regions: BTreeSet<String>,
    probes: usize,
    warnings: Vec<String>,
}

impl RateWatch {
    /// Returns true if a node may be sent a ping or a poll now, and counts that message.
    pub(crate) fn admit(&mut self, node: &Identity, client: &Client) -> bool {
        client.is_local(node.as_str()) || self.pace.take(Instant::now())
    }

    /// Removes the nodes that may be started now from `waiting`, and returns them. `unconfirmed` is the number of
    /// earlier starts that a limit may have refused.
    pub(crate) fn take_starts(
        &mut self,
        waiting: &mut Vec<Identity>,
        unconfirmed: usize,
        client: &Client,
    ) -> Vec<Identity> {
        let mut room = if self.is_closed() { 0 } else { GROUP_MAX.saturating_sub(unconfirmed) };
        let now = Instant::now();
        let may_start = |node: &mut Identity| {
            if client.is_local(node.as_str()) {
                return true;
            }
            let has_room = room > 0 && self.pace.take(now);
            room -= usize::from(has_room);
            has_room
        };
        waiting.extract_if(.., may_start).collect()
    }

    /// Returns true if a gateway has reported a limit.
    pub(crate) fn is_limited(&self) -> bool {
        self.pace != Pace::Unlimited
    }

    /// Returns true if no further node of another region will be started.
    pub(crate) fn is_closed(&self) -> bool {
        self.pace == Pace::Closed
    }

    pub(crate) fn is_probe_due(&self) -> bool {
        self.pace.is_probe_due(Instant::now())
    }

    pub(crate) fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Asks the gateways whether a limit has refused a start to which the `silent` nodes have not replied yet.
    /// Waits for the receipts of their regions, and adds other events to `deferred`.
    pub(crate) async fn check_start(
        &mut self,
        (sent, intent): (Sent, Intent),
        silent: &[Identity],
        client: &mut Client,
        deferred: &mut VecDeque<ConnectionEvent>,
    ) -> Result<(), ExchangeError> {
        let regions = silent.iter().map(|node| client.region(node.as_str()).map(str::to_owned));
        let audience =
            regions.collect::<Option<_>>().map_or(Audience::Selected, Audience::InRegions);
        let sent_at = sent.at;
        match about(sent, client, intent, audience, &mut |event| defer(event, deferred)).await {
            Ok(Finding::Judged(judgement)) => {
                self.on_report(&judgement.limiting_regions(), sent_at, silent, client);
                Ok(())
            }
            // The broker is away, and the request times out.
            Ok(Finding::Unanswered(_) | Finding::Unneeded) | Err(ExchangeError::Connection(_)) => {
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Handles the report that limits have kept a request from these regions. The `silent` nodes have not replied
    /// to it.
    pub(crate) fn on_report(
        &mut self,
        limited: &BTreeSet<String>,
        sent_at: Instant,
        silent: &[Identity],
        client: &Client,
    ) {
        // Gateways may also send a request to regions that have none of its nodes.
        let matters = |region: &&String| silent.iter().any(|node| may_be_in(node, region, client));
        let limited: BTreeSet<_> = limited.iter().filter(matters).cloned().collect();
        if limited.is_empty() {
            return;
        }
        self.pace.on_refusal(sent_at, Instant::now());
        let new = some_nodes(limited.difference(&self.regions).map(String::as_str), NAMED);
        if !new.is_empty() {
            self.warnings.push(format!(
                "a gateway's rate limit has refused requests to {}, so the command pauses, and then continues more slowly. A refused start is not repeated, and its node counts as silent",
                clean_line(&new)
            ));
        }
        self.regions.extend(limited);
    }

    /// Pings some of the command's `nodes`, to measure the limit. Adds other events to `deferred`.
    pub(crate) async fn probe<'n>(
        &mut self,
        nodes: impl Iterator<Item = &'n Identity>,
        collective: &Collective,
        client: &mut Client,
        deferred: &mut VecDeque<ConnectionEvent>,
    ) -> Result<(), ExchangeError> {
        let is_limited = |node: &Identity, client: &Client| {
            client.region(node.as_str()).is_some_and(|region| self.regions.contains(region))
        };
        let mut nodes: Vec<_> = nodes.filter(|node| !client.is_local(node.as_str())).collect();
        // The nodes of the previous probe may all be offline.
        let skipped = (self.probes * GROUP_MAX).checked_rem(nodes.len()).unwrap_or(0);
        nodes.rotate_left(skipped);
        nodes.sort_by_key(|node| {
            (!is_limited(node, client), client.region(node.as_str()).is_some())
        });
        let is_placed = nodes.first().is_some_and(|node| is_limited(node, client));
        let nodes: Vec<_> = nodes.into_iter().take(GROUP_MAX).cloned().collect();

        // A job would take the ping for its action, and later questions are about the request before it.
        let (job, last_sent) = (std::mem::take(&mut client.job), client.last_sent.take());
        let replies = ping(&nodes, collective, client, deferred).await;
        (client.job, client.last_sent) = (job, last_sent);

        let replies = match replies {
            // A signing service may refuse the ping.
            Err(ExchangeError::Request(_)) => Vec::new(),
            replies => replies?,
        };
        // Replies from other regions show nothing about the limit of this one.
        let replies = replies.iter().filter(|(node, _)| !is_placed || is_limited(node, client));
        let times: Vec<_> = replies.map(|(_, at)| *at).collect();
        self.probes += 1;
        self.pace.on_probe(&times, Instant::now());
        if self.is_closed() {
            self.warnings.push(format!(
                "no ping has passed the rate limit for {}: the request is not sent to the remaining nodes of other regions; finish the job later",
                human::span(HOLD_MAX)
            ));
        }
        Ok(())
    }
}

/// Returns true if a node is in a region, or has never replied and may be in any.
pub(crate) fn may_be_in(node: &Identity, region: &str, client: &Client) -> bool {
    let node = node.as_str();
    client.region(node).map_or(!client.is_local(node), |own| own == region)
}

/// Returns the nodes that reply to a ping, each with the time of its reply.
async fn ping(
    nodes: &[Identity],
    collective: &Collective,
    client: &mut Client,
    deferred: &mut VecDeque<ConnectionEvent>,
) -> Result<Vec<(Identity, Instant)>, ExchangeError> {
    let (exchange, _) =
        send_ping(client, collective, &Filter::default(), Targets::Nodes(nodes)).await?;
    let own = exchange.into_subscription();
    let until = Instant::now() + PROBE_TIMEOUT;
    let mut awaited: BTreeSet<_> = nodes.iter().cloned().collect();
    let mut replies = Vec::new();
    while !awaited.is_empty()
        && let Some(event) = next_event(until, client).await?
    {
        match event {
            ConnectionEvent::Message { at, subscription, payload, origin }
                if Some(subscription) == own =>
            {
                if let Next::Answer { transport, .. } =
                    client.read_reply(at, payload, origin.as_ref())
                {
                    let node = transport.sender().and_then(|sender| awaited.take(sender));
                    replies.extend(node.map(|node| (node, at)));
                }
            }
            ConnectionEvent::Message { .. }
            | ConnectionEvent::Trouble(_)
            | ConnectionEvent::QuestionDenied => defer(event, deferred),
        }
    }
    if let Some(subscription) = own {
        client.connection.unsubscribe(subscription).await?;
    }
    Ok(replies)
}

/// Waits until a moment, and adds the events that arrive meanwhile to `deferred`.
pub(crate) async fn defer_until(
    until: Instant,
    client: &mut Client,
    deferred: &mut VecDeque<ConnectionEvent>,
) -> Result<(), ConnectionError> {
    while let Some(event) = next_event(until, client).await? {
        defer(event, deferred);
    }
    Ok(())
}

/// Returns the next event. Returns `None` after `until`, and if the user interrupts the command.
async fn next_event(
    until: Instant,
    client: &mut Client,
) -> Result<Option<ConnectionEvent>, ConnectionError> {
    tokio::select! {
        biased;
        () = client.stop.cancelled() => Ok(None),
        () = sleep_until(until) => Ok(None),
        event = client.connection.next() => match event {
            // The broker is away, and the adapter reconnects.
            Err(error @ ConnectionError::Refused { .. }) => {
                Ok(Some(ConnectionEvent::Trouble(crate::text::error_line::one_line(&error))))
            }
            event => event.map(Some),
        },
    }
}

/// Keeps an event for later. Drops those beyond [`ANSWERS_MAX`].
fn defer(event: ConnectionEvent, deferred: &mut VecDeque<ConnectionEvent>) {
    if deferred.len() < ANSWERS_MAX {
        deferred.push_back(event);
    }
}
