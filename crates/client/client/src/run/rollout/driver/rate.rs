//! Keeps a rollout within the rate limits of gateways. [`RateWatch`](crate::gateways::RateWatch) explains how.

use std::collections::VecDeque;
use std::time::Duration;

use antiphon_wire::Identity;

use super::Driver;
use super::requests::{OpenRequest, Purpose};
use crate::connection::client::{Client, ExchangeError};

/// The time after which the driver asks whether a limit has refused an unanswered start.
const CHECKED_AFTER: Duration = Duration::from_millis(500);
/// The reason for a playbook's node that is not started. Without a job, it cannot stay open.
const LIMITED: &str = "a gateway's rate limit has let no request pass";

impl Driver<'_> {
    /// Chooses the nodes that the next step may start.
    pub(super) fn choose_starts(&mut self, client: &Client) {
        let mut startable = self.window.startable();
        let starts = self.open.values().filter(|request| request.purpose == Purpose::Start);
        let unchecked = starts.flat_map(|request| unchecked_nodes(request, client));
        let unconfirmed = unchecked.filter(|node| self.rate.is_limited(node, client)).count();
        self.starting = self.rate.take_starts(&mut startable, unconfirmed, client);
        self.has_deferred_starts = !startable.is_empty();
    }

    /// Asks the gateways about unanswered starts, and for the room in their limits.
    pub(super) async fn watch_rate(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let now = self.now();
        let is_due = |request: &OpenRequest| {
            request.purpose == Purpose::Start
                && (self.has_deferred_starts || request.published_at + CHECKED_AFTER <= now)
        };
        let mut unanswered = Vec::new();
        for request in self.open.values_mut().filter(|request| is_due(request)) {
            let silent: Vec<_> = unchecked_nodes(request, client).cloned().collect();
            request.is_rate_checked = true;
            if !silent.is_empty() {
                unanswered.extend(request.sent.clone().map(|sent| (sent, silent)));
            }
        }
        let mut deferred = VecDeque::new();
        for (sent, silent) in unanswered {
            let start = (sent, self.intent(&Purpose::Start, client));
            let checked = self.rate.check_start(start, &silent, client, &mut deferred).await;
            deferred.drain(..).for_each(|event| self.on_event(event, client));
            checked?;
        }
        self.refresh_room(client).await?;
        if self.rate.is_closed() {
            self.give_up_on_limited_nodes(client);
        }
        Ok(())
    }

    /// Asks the gateways for the room in their limits, unless all nodes are in the client's own region.
    pub(super) async fn refresh_room(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        if self.window.names().all(|node| client.is_local(node.as_str())) {
            return Ok(());
        }
        let request = (self.intent(&Purpose::Start, client), self.requests.collective);
        let mut deferred = VecDeque::new();
        let refreshed =
            self.rate.refresh(request, self.window.tally().waiting, client, &mut deferred).await;
        deferred.into_iter().for_each(|event| self.on_event(event, client));
        refreshed
    }

    fn give_up_on_limited_nodes(&mut self, client: &Client) {
        let is_limited = |node: &Identity| self.rate.is_limited(node, client);
        if self.routes.is_some() {
            return self.window.withdraw(is_limited);
        }
        let nodes: Vec<_> = self.window.waiting().filter(|it| is_limited(it)).cloned().collect();
        nodes.iter().for_each(|node| self.window.skip(node, LIMITED, self.now()));
    }
}

/// Returns the nodes from which a limit may have kept a request, unless the gateways were asked about it.
fn unchecked_nodes<'r>(
    request: &'r OpenRequest,
    client: &Client,
) -> impl Iterator<Item = &'r Identity> {
    let awaited = request.awaited.iter().take_while(|_| !request.is_rate_checked);
    awaited.filter(|node| !client.is_local(node.as_str()))
}
