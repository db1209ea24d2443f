//! Decides which nodes of a batch get their request now: those with a route, as far as rate limits allow.
//!
//! Without a limit on the way, a batch is one *group*, and is sent at once. Otherwise it is sent in several.
//! A group is not a batch: the next one waits for its receipts, but not for its nodes' replies.

use std::time::Duration;

use antiphon_wire::reach::Intent;
use antiphon_wire::{Collective, Identity};
use tokio::time::Instant;

use super::{RateWatch, RouteWatch};
use crate::connection::client::{Exchange, ExchangeError};
use crate::request::ddl::changes_nothing;

/// The shortest time between two groups of a batch.
const PAUSE: Duration = Duration::from_millis(50);

/// The way in which a request treats rate limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pacing {
    /// It ignores them, because the user can simply repeat it.
    None,
    /// It changes nothing, but its command depends on it. So it stays within the limits that gateways announce.
    Announced,
    /// It may change nodes, so it also allows for limits that are not announced.
    Cautious,
}

/// The nodes of one request that are still to be sent it.
pub(crate) struct Dispatcher<'a> {
    collective: &'a Collective,
    intent: Intent,
    pacing: Pacing,
    /// `None` if the request is sent to a region even while there is no route to it.
    routes: Option<RouteWatch<'a>>,
    rate: RateWatch,
    /// Limit: the nodes of the request, as for the next two lists.
    waiting: Vec<Identity>,
    /// The nodes that will not get the request, because their region is lost, or a limit has no room.
    withheld: Vec<Identity>,
    /// The nodes of the latest group that a limit may have refused.
    unconfirmed: Vec<Identity>,
    /// The time at which the latest group was chosen.
    chosen_at: Option<Instant>,
    /// True if that group has left nodes waiting.
    is_cut_short: bool,
}

impl<'a> Dispatcher<'a> {
    /// `is_auxiliary` is true if the command's work depends on the replies, even if the action changes nothing.
    pub(crate) fn new(
        collective: &'a Collective,
        (agent, action): (&'a str, &'a str),
        is_auxiliary: bool,
        exchange: &mut Exchange<'_>,
    ) -> Self {
        let pacing = if !changes_nothing(agent, action) {
            Pacing::Cautious
        } else if is_auxiliary {
            Pacing::Announced
        } else {
            Pacing::None
        };
        let watches_routes = exchange.is_acting() || pacing == Pacing::Cautious;
        let caller = exchange.lend_client().0.signer().caller().to_string();
        Self {
            collective,
            intent: Intent { caller, agent: agent.to_owned(), action: Some(action.to_owned()) },
            pacing,
            routes: if watches_routes {
                Some(RouteWatch::new(collective, agent, action))
            } else {
                None
            },
            rate: if pacing == Pacing::Announced {
                RateWatch::for_query()
            } else {
                RateWatch::default()
            },
            waiting: Vec::new(),
            withheld: Vec::new(),
            unconfirmed: Vec::new(),
            chosen_at: None,
            is_cut_short: false,
        }
    }

    pub(crate) fn add(&mut self, nodes: &[Identity]) {
        self.waiting.extend_from_slice(nodes);
    }

    pub(crate) fn has_waiting_nodes(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns the nodes to send the request to now, which may be none. The caller must send it before the next
    /// call. Replies that arrive meanwhile wait in the exchange.
    pub(crate) async fn next_group(
        &mut self,
        exchange: &mut Exchange<'_>,
    ) -> Result<Vec<Identity>, ExchangeError> {
        self.confirm_last_group(exchange).await?;
        if self.is_cut_short
            && let Some(chosen_at) = self.chosen_at
        {
            exchange.pause(PAUSE.saturating_sub(chosen_at.elapsed())).await;
        }
        let (client, deferred) = exchange.lend_client();
        // The discovery has just shown the routes for the first group.
        if let Some(routes) = &mut self.routes
            && self.chosen_at.is_some()
        {
            self.withheld
                .extend(routes.take_unroutable(&mut self.waiting, client, deferred).await?);
        }
        let passes_gateway = self.waiting.iter().any(|node| !client.is_local(node.as_str()));
        if self.pacing != Pacing::None && passes_gateway {
            let request = (self.intent.clone(), self.collective);
            self.rate.refresh(request, self.waiting.len(), client, deferred).await?;
            self.routes.iter_mut().for_each(|routes| routes.note_open(self.rate.open_regions()));
        }
        if client.stop.is_cancelled() {
            self.waiting.clear();
        }
        let group = self.rate.take_starts(&mut self.waiting, 0, client);
        if self.rate.is_closed() {
            self.withheld.append(&mut self.waiting);
        }
        let limited = group.iter().filter(|node| self.rate.is_limited(node, client));
        self.unconfirmed = limited.cloned().collect();
        self.chosen_at = Some(Instant::now());
        self.is_cut_short = self.has_waiting_nodes();
        Ok(group)
    }

    /// Notes a reply, which proves that no limit has refused the request to its node.
    pub(crate) fn on_reply(&mut self, sender: &str) {
        self.unconfirmed.retain(|node| node.as_str() != sender);
    }

    /// Removes and returns the nodes that will not get the request.
    pub(crate) fn take_withheld(&mut self) -> Vec<Identity> {
        std::mem::take(&mut self.withheld)
    }

    /// Sends the request to no further node, and returns those that were waiting.
    pub(crate) fn cancel(&mut self) -> Vec<Identity> {
        std::mem::take(&mut self.waiting)
    }

    pub(crate) fn take_warnings(&mut self) -> Vec<String> {
        let of_routes = self.routes.iter_mut().flat_map(RouteWatch::take_warnings);
        of_routes.chain(self.rate.take_warnings()).collect()
    }

    /// Waits for the receipts of the latest group, which show whether a limit has refused a part of it.
    async fn confirm_last_group(
        &mut self,
        exchange: &mut Exchange<'_>,
    ) -> Result<(), ExchangeError> {
        let silent = std::mem::take(&mut self.unconfirmed);
        let (client, deferred) = exchange.lend_client();
        match client.last_sent.clone() {
            Some(sent) if !silent.is_empty() => {
                self.rate.check_start((sent, self.intent.clone()), &silent, client, deferred).await
            }
            Some(_) | None => Ok(()),
        }
    }
}
