//! Finds out whether nodes that ignore both a request and a ping are offline.
//!
//! A region's list cannot prove that, because it lags: the node may have returned just in time for the
//! request. So the client searches for all nodes, after the request. If that search ends early, the brokers
//! have confirmed that every connected node has answered it, and any other node is offline. Without that
//! proof, the lists only add to a warning, and the client keeps waiting.
//!
//! An offline node may still reply: it may have lost its connection just after the request arrived, for
//! example because the action restarts the network. So the client gives up only on a node that has announced
//! its stop, or that no region knows.
//!
//! The search goes to the whole fleet, so later batches reuse its result. Their nodes have also ignored a
//! ping that is newer than their request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_output::human;
use antiphon_reach::Absence;
use antiphon_wire::reach::{Intent, Unasked};
use antiphon_wire::{Collective, Filter, Transport};
use tokio::time::{Instant, timeout_at};

use super::search::{self, CheckEvent};
use super::{Finding, Judgement, Search, SearchEvent, Thoroughness, about_routes};
use crate::connection::ConnectionEvent;
use crate::connection::client::{Client, Exchange, deadline};
use crate::discovery::{ANSWERS_MAX, Continue, Pong};
use crate::text::some_nodes;

/// The maximum number of nodes to name in each part of the warning.
const NAMED: usize = 10;
/// The time that the search may take beyond its timeout. It can prove nothing by then, so waiting for a late
/// region would only delay the warning.
const OVERTIME_MAX: Duration = Duration::from_millis(500);
/// The time for which a search stays valid for later batches.
const REUSE_MAX: Duration = Duration::from_secs(60);

/// The result of a search for all nodes.
pub(crate) struct Survey {
    started: Instant,
    /// The judgement, which is empty if the search has failed.
    judgement: Box<Judgement>,
    /// The nodes that have answered anything during the search, at most [`ANSWERS_MAX`].
    alive: BTreeSet<String>,
    /// True if the search has ended without a result, because all suspects had answered.
    is_abandoned: bool,
    /// True if a gateway has reported its routes.
    has_gateway: bool,
}

impl Survey {
    /// Returns true if this search is too old, and a new one is likely to end the wait for a suspect.
    fn is_worth_repeating(&self, suspects: &BTreeSet<String>) -> bool {
        self.started.elapsed() > REUSE_MAX
            && (self.is_abandoned || Absent::of(suspects.clone(), self).unable().next().is_some())
    }
}

/// The nodes that have answered nothing, each with its state for people if that is known.
#[derive(Debug, Default)]
pub(super) struct Absent {
    /// Those that are proven to be offline, and from which no reply can follow.
    pub(super) offline: BTreeMap<String, Option<&'static str>>,
    /// Those that no region knows, and from which no reply can follow either. Their names may be wrong.
    pub(super) unknown: BTreeSet<String>,
    pub(super) unproven: BTreeMap<String, Option<&'static str>>,
    /// True if no gateway has replied, so that there can be no proof.
    pub(super) lacks_gateway: bool,
}

impl Absent {
    fn of(nodes: BTreeSet<String>, survey: &Survey) -> Self {
        let search = &survey.judgement;
        // A node that no reached region knows may be in one that the search has skipped.
        let has_skipped_region = search.has_obstacle()
            || !search.excluded_regions().is_empty()
            || search.unasked_regions().values().any(|reason| *reason == Unasked::Stopped);
        let missed = search.missed();
        let is_proven = search.has_heard_all_nodes() && survey.alive.len() < ANSWERS_MAX;
        let mut absent = Self { lacks_gateway: !survey.has_gateway, ..Self::default() };
        for node in nodes {
            let absence = missed.values().filter_map(|region| region.named.get(&node)).min();
            let state = match absence {
                Some(Absence::Stopped) => Some("stopped"),
                Some(Absence::Disconnected) => Some("not connected"),
                Some(Absence::Silent) => None,
                // A node that is among the living was connected during an earlier batch.
                None if is_proven && !has_skipped_region && !survey.alive.contains(&node) => {
                    absent.unknown.insert(node);
                    continue;
                }
                None => None,
            };
            let is_offline =
                is_proven && state.is_some() && absence != Some(&Absence::Disconnected);
            if is_offline { &mut absent.offline } else { &mut absent.unproven }.insert(node, state);
        }
        absent
    }

    /// Returns the nodes from which no reply can follow.
    pub(super) fn unable(&self) -> impl Iterator<Item = &String> {
        self.offline.keys().chain(&self.unknown)
    }

    /// Returns the unproven nodes whose silence no region can explain: their region lists them as offline,
    /// or there is no gateway. Others may only be behind a slow link, or a policy that drops pings.
    pub(super) fn likely_offline(&self) -> BTreeSet<String> {
        let likely =
            self.unproven.iter().filter(|(_, state)| state.is_some() || self.lacks_gateway);
        likely.map(|(node, _)| node.clone()).collect()
    }

    /// Returns the warning about these nodes, if there are any. `left` is the time until the timeout.
    pub(super) fn warning(&self, left: Duration) -> Option<String> {
        let offline =
            names(&self.offline).map(|nodes| format!("not waiting for offline nodes: {nodes}"));
        let unproven = names(&self.unproven).map(|nodes| {
            let left = human::span(Duration::from_secs(left.as_secs().max(1)));
            format!("waiting up to {left} for nodes that do not reply to a ping either: {nodes}")
        });
        let mut unknown = None;
        if !self.unknown.is_empty() {
            let names = some_nodes(self.unknown.iter().map(String::as_str), NAMED);
            unknown = Some(format!(
                "not waiting for names that no region knows in this collective: {names}; check their spelling and their domain"
            ));
        }
        [offline, unknown, unproven]
            .into_iter()
            .flatten()
            .reduce(|first, second| first + "; " + &second)
    }
}

/// Checks which of the `suspects` are offline, at most until the request's timeout. Leaves out those that
/// answer anything meanwhile. Replies to the request wait in the exchange. `survey` is the command's latest
/// search.
pub(super) async fn check(
    exchange: &mut Exchange<'_>,
    collective: &Collective,
    action: (&str, &str),
    mut suspects: BTreeSet<String>,
    survey: &mut Option<Survey>,
    until: Instant,
) -> Absent {
    if suspects.is_empty() {
        return Absent::default();
    }
    if let Some(earlier) = survey.as_ref().filter(|it| !it.is_worth_repeating(&suspects)) {
        return Absent::of(suspects, earlier);
    }
    let started = Instant::now();
    let mut alive = BTreeSet::new();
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
            if alive.len() < ANSWERS_MAX {
                alive.insert(sender);
            }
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
    let mut has_gateway = false;
    let search = search_all(client, collective, action, &mut has_gateway, &mut heard);
    let searched = timeout_at(limit, search).await;
    (client.last_sent, client.regions) = (last_sent, regions);
    let absent = if let Some(judgement) = searched.unwrap_or_else(|_| Some(Box::default())) {
        let is_abandoned = suspects.is_empty();
        let latest = Survey { started, judgement, alive, is_abandoned, has_gateway };
        Absent::of(suspects, survey.insert(latest))
    } else {
        let unproven = suspects.into_iter().map(|node| (node, None)).collect();
        Absent { unproven, lacks_gateway: !has_gateway, ..Absent::default() }
    };
    if client.stop.is_cancelled() || Instant::now() >= until { Absent::default() } else { absent }
}

/// Searches for all nodes. The judgement is empty if that fails. Sends nothing and returns `None` if the search
/// could prove nothing, because no gateway answers, or a region is lost or halted. Sets `has_gateway` as
/// soon as one has replied, because the caller may cancel the search.
async fn search_all(
    client: &mut Client,
    collective: &Collective,
    (agent, action): (&str, &str),
    has_gateway: &mut bool,
    heard: &mut (dyn FnMut(CheckEvent) -> Continue + Send),
) -> Option<Box<Judgement>> {
    let caller = client.signer().caller().to_string();
    let intent = Intent { caller, agent: agent.to_owned(), action: Some(action.to_owned()) };
    let mut pass_on = |event| _ = heard(CheckEvent::Other(event));
    let routes = about_routes(client, intent.clone(), collective, &mut pass_on).await;
    *has_gateway = matches!(routes, Ok(Finding::Judged(_)));
    if !matches!(&routes, Ok(Finding::Judged(routes)) if !routes.has_blocked_region()) {
        return None;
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
        Ok(Finding::Judged(judgement)) => Some(judgement),
        Ok(Finding::Unanswered(_) | Finding::Unneeded) | Err(_) => Some(Box::default()),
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
