//! Finds out whether nodes that ignore both a request and a ping are offline.
//!
//! A region's list cannot prove that, because it lags: the node may have returned just in time for the
//! request. So the client searches for all nodes, after the request. If that search ends early, the brokers
//! have confirmed that every connected node has answered it, and any other node is offline. Without that
//! proof, the lists only add to a warning, and the client keeps waiting.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_output::human;
use antiphon_reach::Absence;
use antiphon_wire::reach::{Intent, Unasked};
use antiphon_wire::{Collective, Filter, Transport};
use tokio::time::{Instant, timeout_at};

use super::search::{self, CheckEvent};
use super::{Finding, Judgement, Search, SearchEvent, Thoroughness, about_routes};
use crate::client::{Client, Exchange, deadline};
use crate::connection::ConnectionEvent;
use crate::discovery::{ANSWERS_MAX, Continue, Pong};
use crate::text::some_nodes;

/// The maximum number of nodes to name in each half of the warning.
const NAMED: usize = 10;
/// The time that the search may take beyond its timeout. It can prove nothing by then, so waiting for a late
/// region would only delay the warning.
const OVERTIME_MAX: Duration = Duration::from_millis(500);
/// The state of an offline node that has announced no stop, or that no region knows.
const NOT_CONNECTED: &str = "not connected";

/// The nodes that have answered nothing, each with its state for people if that is known.
#[derive(Debug, Default)]
pub(super) struct Absent {
    /// Those that are proven to be offline.
    pub(super) offline: BTreeMap<String, Option<&'static str>>,
    pub(super) unproven: BTreeMap<String, Option<&'static str>>,
}

impl Absent {
    fn of(nodes: BTreeSet<String>, search: &Judgement) -> Self {
        // A node that no reached region knows may be in one that the search has skipped.
        let has_skipped_region = search.has_obstacle()
            || !search.excluded_regions().is_empty()
            || search.unasked_regions().values().any(|reason| *reason == Unasked::Stopped);
        let (missed, is_proven) = (search.missed(), search.has_heard_all_nodes());
        let mut absent = Self::default();
        for node in nodes {
            let state = match missed.values().filter_map(|region| region.named.get(&node)).min() {
                Some(Absence::Stopped) => Some("stopped"),
                Some(Absence::Disconnected) => Some(NOT_CONNECTED),
                Some(Absence::Silent) => None,
                None => (is_proven && !has_skipped_region).then_some(NOT_CONNECTED),
            };
            let is_offline = is_proven && state.is_some();
            if is_offline { &mut absent.offline } else { &mut absent.unproven }.insert(node, state);
        }
        absent
    }

    /// Returns the warning about these nodes, if there are any. `left` is the time until the timeout.
    pub(super) fn warning(&self, left: Duration) -> Option<String> {
        let offline =
            names(&self.offline).map(|nodes| format!("not waiting for offline nodes: {nodes}"));
        let unproven = names(&self.unproven).map(|nodes| {
            let left = human::span(Duration::from_secs(left.as_secs().max(1)));
            format!("waiting up to {left} for nodes that do not reply to a ping either: {nodes}")
        });
        [offline, unproven].into_iter().flatten().reduce(|first, second| first + "; " + &second)
    }
}

/// Checks which of the `suspects` are offline, at most until the request's timeout. Leaves out those that
/// answer anything meanwhile. Replies to the request wait in the exchange.
pub(super) async fn check(
    exchange: &mut Exchange<'_>,
    collective: &Collective,
    action: (&str, &str),
    mut suspects: BTreeSet<String>,
    until: Instant,
) -> Absent {
    if suspects.is_empty() {
        return Absent::default();
    }
    let (client, deferred) = exchange.lend_client();
    let mut heard = |event| {
        let (sender, other) = match event {
            CheckEvent::Own(SearchEvent::Pong(Pong::Answer { sender, .. })) => (Some(sender), None),
            CheckEvent::Own(SearchEvent::Pong(Pong::Trouble(trouble))) => {
                (None, Some(ConnectionEvent::Trouble(trouble)))
            }
            CheckEvent::Own(SearchEvent::Notice(_)) => (None, None),
            CheckEvent::Other(event) => (sender_of(&event), Some(event)),
        };
        if let Some(sender) = sender {
            suspects.remove(&sender);
        }
        if deferred.len() < ANSWERS_MAX {
            deferred.extend(other);
        }
        if suspects.is_empty() { Continue::No } else { Continue::Yes }
    };
    // The command reports on its own request and nodes afterwards, not on this search.
    let (last_sent, regions) = (client.last_sent.take(), std::mem::take(&mut client.regions));
    let patience = client.config.discovery_timeout.saturating_add(OVERTIME_MAX);
    let limit = until.min(deadline(Instant::now(), patience));
    let searched = timeout_at(limit, search_all(client, collective, action, &mut heard)).await;
    (client.last_sent, client.regions) = (last_sent, regions);
    if client.stop.is_cancelled() || Instant::now() >= until {
        return Absent::default();
    }
    Absent::of(suspects, &searched.unwrap_or_default())
}

/// Searches for all nodes. The judgement is empty if that fails, or if no gateway could judge the search.
async fn search_all(
    client: &mut Client,
    collective: &Collective,
    (agent, action): (&str, &str),
    heard: &mut (dyn FnMut(CheckEvent) -> Continue + Send),
) -> Box<Judgement> {
    let caller = client.signer().caller().to_string();
    let intent = Intent { caller, agent: agent.to_owned(), action: Some(action.to_owned()) };
    let mut pass_on = |event| _ = heard(CheckEvent::Other(event));
    let routes = about_routes(client, intent.clone(), collective, &mut pass_on).await;
    if !matches!(routes, Ok(Finding::Judged(_))) {
        return Box::default();
    }
    let search = Search {
        collective,
        filter: &Filter::default(),
        listed: None,
        intent,
        timeout: client.config.discovery_timeout,
        window: false,
        thoroughness: Thoroughness::Names,
    };
    match search::check(client, &search, heard).await {
        Ok(Finding::Judged(judgement)) => judgement,
        Ok(Finding::Unanswered(_) | Finding::Unneeded) | Err(_) => Box::default(),
    }
}

fn sender_of(event: &ConnectionEvent) -> Option<String> {
    let ConnectionEvent::Message { payload, .. } = event else { return None };
    Transport::decode(payload.clone()).ok()?.sender().map(str::to_owned)
}

fn names(nodes: &BTreeMap<String, Option<&str>>) -> Option<String> {
    let describe = |(node, state): (&String, &Option<&str>)| {
        state.map_or_else(|| node.clone(), |state| format!("{node} ({state})"))
    };
    let nodes: Vec<_> = nodes.iter().map(describe).collect();
    (!nodes.is_empty()).then(|| some_nodes(nodes.iter().map(String::as_str), NAMED))
}
