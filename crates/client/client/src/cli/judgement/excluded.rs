//! Leaves out the nodes to which the client's own region would not export an action.
//!
//! Such nodes may still answer a discovery. The command would then wait for replies that cannot come.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_output::human;
use antiphon_wire::Identity;

use super::{Purpose, Reach};
use crate::cli::session::Session;
use crate::connection::client::{Client, ExchangeError};
use crate::gateways::{Finding, about_routes};
use crate::text::some_nodes;

/// The maximum number of regions to name.
const NAMED: usize = 20;

impl Reach {
    /// Removes the nodes that have answered from an excluded region, and prints a note.
    pub(in crate::cli) async fn leave_out_excluded(
        &mut self,
        nodes: &mut Vec<Identity>,
        purpose: Purpose<'_>,
        session: &mut Session<'_>,
    ) -> Result<(), ExchangeError> {
        let Some((agent, action)) = purpose.action else { return Ok(()) };
        if nodes.iter().all(|node| session.client.region(node.as_str()).is_none()) {
            return Ok(());
        }
        let excluded = match &self.excluded {
            Some(excluded) => excluded,
            None => self.excluded.insert(excluded_regions(purpose, session.client).await?),
        };
        let mut counts = BTreeMap::<&String, u64>::new();
        nodes.retain(|node| {
            let region =
                session.client.region(node.as_str()).and_then(|region| excluded.get(region));
            let Some(region) = region else { return true };
            *counts.entry(region).or_default() += 1;
            self.unexported.insert(node.to_string());
            false
        });
        if counts.is_empty() {
            return Ok(());
        }
        self.shortfall.missed.excluded_regions.extend(counts.keys().copied().cloned());
        let describe = |(region, count)| format!("{} of {region}", human::count(count, "node"));
        let parts: Vec<_> = counts.into_iter().map(describe).collect();
        session.console.say(&format!(
            "note: left out {}, because your region's policy does not export {agent} {action} there",
            some_nodes(parts.iter().map(String::as_str), NAMED)
        ));
        Ok(())
    }
}

async fn excluded_regions(
    purpose: Purpose<'_>,
    client: &mut Client,
) -> Result<BTreeSet<String>, ExchangeError> {
    let intent = purpose.intent(client);
    Ok(match about_routes(client, intent, purpose.collective, &mut drop).await? {
        Finding::Judged(routes) => routes.excluded_regions(),
        Finding::Unanswered(_) | Finding::Unneeded => BTreeSet::new(),
    })
}
