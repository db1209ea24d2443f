//! Sends a batch within the rate limits of gateways. [`RateWatch`](crate::gateways::RateWatch) explains how.

use std::time::Duration;

use antiphon_wire::Identity;
use antiphon_wire::reach::Intent;
use tokio::time::Instant;

use super::Run;
use crate::connection::client::Targets;
use crate::gateways::defer_until;
use crate::run::rpc::{CallError, Progress};

/// The time between two groups, once a limit has set the pace.
const PAUSE: Duration = Duration::from_millis(100);

impl Run<'_, '_> {
    /// Sends a batch in groups, and adds the nodes of each to `sent`. Their replies wait in the exchange, even
    /// after an error.
    pub(super) async fn send_in_groups(
        &mut self,
        batch: &[Identity],
        sent: &mut Vec<Identity>,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<(), CallError> {
        let mut waiting = batch.to_vec();
        self.check_last_group(progress).await?;
        while !waiting.is_empty() {
            let (client, deferred) = self.exchange.lend_client();
            if self.rate.is_probe_due() {
                let nodes = self.call.nodes.unwrap_or(batch).iter();
                self.rate.probe(nodes, self.call.collective, client, deferred).await?;
                self.rate.take_warnings().iter().for_each(|it| progress(Progress::Trouble(it)));
            }
            let group = self.rate.take_starts(&mut waiting, 0, client);
            if client.stop.is_cancelled() || (group.is_empty() && self.rate.is_closed()) {
                break;
            }
            if !group.is_empty() {
                self.send(Targets::Nodes(&group)).await?;
                sent.extend_from_slice(&group);
                // The usual command has only one group, and must not wait for the gateways.
                let is_whole_batch = group.len() == batch.len();
                self.last_group = group;
                if !is_whole_batch {
                    self.check_last_group(progress).await?;
                }
            }
            if self.rate.is_limited() {
                let (client, deferred) = self.exchange.lend_client();
                defer_until(Instant::now() + PAUSE, client, deferred).await?;
            }
        }
        Ok(())
    }

    /// Asks the gateways whether a limit has refused a part of the latest group.
    async fn check_last_group(
        &mut self,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<(), CallError> {
        let mut silent = std::mem::take(&mut self.last_group);
        let (client, deferred) = self.exchange.lend_client();
        let unanswered = &self.results.stats.no_responses;
        silent.retain(|node| !client.is_local(node.as_str()) && unanswered.contains(node.as_str()));
        // All groups have one request id, so gateways keep reporting the first refusal.
        let is_needed = !silent.is_empty() && !self.rate.is_limited();
        let Some(sent) = client.last_sent.clone().filter(|_| is_needed) else { return Ok(()) };
        let intent = Intent {
            caller: client.signer().caller().to_string(),
            agent: self.agent.to_string(),
            action: Some(self.call.action.to_owned()),
        };
        self.rate.check_start((sent, intent), &silent, client, deferred).await?;
        self.rate.take_warnings().iter().for_each(|warning| progress(Progress::Trouble(warning)));
        Ok(())
    }
}
