//! Keeps a rollout within the rate limits of gateways. [`RateWatch`](crate::gateways::RateWatch) explains how.

use std::collections::VecDeque;
use std::time::Duration;

use antiphon_wire::Identity;

use super::Driver;
use super::requests::{OpenRequest, Purpose};
use crate::connection::client::{Client, ExchangeError};

/// The time after which the driver asks whether a limit has refused an unanswered start or ping.
const CHECKED_AFTER: Duration = Duration::from_millis(500);
/// The reason for a playbook's node that is not started. Without a job, it cannot stay open.
const LIMITED: &str = "a gateway's rate limit has let no request pass";

impl Driver<'_> {
    /// Chooses the nodes that the next step may start.
    pub(super) fn choose_starts(&mut self, client: &Client) {
        let mut startable = self.window.startable();
        let starts = self.open.values().filter(|request| request.purpose == Purpose::Start);
        let unconfirmed = starts.map(|request| unchecked_nodes(request, client).len()).sum();
        self.starting = self.rate.take_starts(&mut startable, unconfirmed, client);
        self.has_deferred_starts = !startable.is_empty();
    }

    /// Asks the gateways about unanswered starts and pings, and measures a limit that has refused some.
    pub(super) async fn watch_rate(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let now = self.now();
        let is_due = |request: &OpenRequest| match request.purpose {
            Purpose::Start if self.has_deferred_starts => true,
            Purpose::Start | Purpose::Ping => request.published_at + CHECKED_AFTER <= now,
            // Their silence is examined at their timeout.
            Purpose::Poll(_) => false,
        };
        let mut unanswered = Vec::new();
        for request in self.open.values_mut().filter(|request| is_due(request)) {
            let silent = unchecked_nodes(request, client);
            request.is_rate_checked = true;
            let sent = request.sent.as_ref().filter(|_| !silent.is_empty());
            unanswered.extend(sent.map(|sent| (sent.clone(), request.purpose.clone(), silent)));
        }
        let mut deferred = VecDeque::new();
        for (sent, purpose, silent) in unanswered {
            if purpose == Purpose::Start {
                let start = (sent, self.intent(&purpose, client));
                let checked = self.rate.check_start(start, &silent, client, &mut deferred).await;
                deferred.drain(..).for_each(|event| self.on_event(event, client));
                checked?;
            } else {
                self.ask_gateways(sent, &purpose, &silent, client).await?;
            }
        }
        if self.rate.is_probe_due() {
            let (nodes, collective) = (self.window.names(), self.requests.collective);
            let probed = self.rate.probe(nodes, collective, client, &mut deferred).await;
            deferred.into_iter().for_each(|event| self.on_event(event, client));
            probed?;
        }
        if self.rate.is_closed() {
            self.give_up_on_other_regions(client);
        }
        Ok(())
    }

    fn give_up_on_other_regions(&mut self, client: &Client) {
        let is_remote = |node: &Identity| !client.is_local(node.as_str());
        if self.routes.is_some() {
            return self.window.withdraw(is_remote);
        }
        let nodes: Vec<_> = self.window.waiting().filter(|it| is_remote(it)).cloned().collect();
        nodes.iter().for_each(|node| self.window.skip(node, LIMITED, self.now()));
    }
}

/// Returns the nodes from which a limit may have kept a request, unless the gateways were asked about it.
fn unchecked_nodes(request: &OpenRequest, client: &Client) -> Vec<Identity> {
    let awaited = request.awaited.iter().take_while(|_| !request.is_rate_checked);
    awaited.filter(|node| !client.is_local(node.as_str())).cloned().collect()
}
