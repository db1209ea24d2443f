//! Asks nodes for the facts by which rollouts divide regions.

use antiphon_playbook::Playbook;
use serde_json::{Map, Value};

use super::nodes::Found;
use crate::cli::session::Session;
use crate::cli::{CommandError, progress::call_with_bar};
use crate::connection::client::ExchangeError;
use crate::run::playbook::by_collective;
use crate::run::rpc::Call;
use crate::run::rpcutil::Rpcutil;

/// The number of times that a node is asked for a fact. One message may be lost.
const ATTEMPTS: usize = 2;

/// Adds the facts by which the rollouts of a playbook divide regions.
pub(super) async fn add_facts(
    playbook: &Playbook,
    found: &mut Found,
    session: &mut Session<'_>,
) -> Result<(), CommandError> {
    let rpcutil = Rpcutil::new()?;
    let main = session.client.config.main_collective.clone();
    let groups = by_collective(found.fleet.regions.keys(), &found.collectives, &main);
    let groups = groups.map_err(ExchangeError::from)?;
    for fact in playbook.rollout_facts().into_keys() {
        let data = Map::from_iter([("fact".to_owned(), Value::from(&*fact))]);
        for (collective, nodes) in &groups {
            let mut open = nodes.clone();
            for _ in 0..ATTEMPTS {
                if open.is_empty() || session.client.stop.is_cancelled() {
                    break;
                }
                let ping = rpcutil.ping(session.client, collective, &open);
                let request = Call { action: "get_fact", data: data.clone(), ..ping };
                let results =
                    call_with_bar(session.client, &request, false, session.console).await?;
                for reply in &results.replies {
                    let value = reply.data.get("value").unwrap_or(&Value::Null);
                    found.fleet.add_fact(&fact, &reply.sender, value);
                }
                open.retain(|node| results.stats.no_responses.contains(node.as_str()));
            }
        }
    }
    Ok(())
}
