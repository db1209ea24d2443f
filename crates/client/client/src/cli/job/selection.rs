//! Describes the nodes for which a command is meant, so that a later one can be compared with it.

use std::collections::BTreeSet;

use antiphon_output::{human, quoted};
use antiphon_wire::Filter;
use data_encoding::HEXLOWER;
use ring::digest::{Context, SHA256};

use crate::cli::discovery::DiscoveryMethod;
use crate::cli::{BatchArgs, CommandError};
use crate::connection::client::Client;
use crate::connection::known_brokers::marks_of_fabric;
use crate::discovery::{Source, Wanted};
use crate::job::Selection;

/// The number of bytes of a digest that are kept.
const DIGEST_BYTES: usize = 6;

/// Returns the selection of a filter alone.
pub(in crate::cli) fn selection(wanted: &Wanted, client: &Client) -> Selection {
    let Filter { fact, class, agent, identity, compound } = &wanted.written;
    let option = |name: &str, value: &str| format!("{name} {}", quoted(value));
    let mut conditions = BTreeSet::new();
    for condition in fact {
        let operator = if condition.operator == "==" { "=" } else { &condition.operator };
        conditions
            .insert(option("-F", &format!("{}{operator}{}", condition.fact, condition.value)));
    }
    conditions.extend(class.iter().map(|class| option("-C", class)));
    let further_agents = agent.iter().filter(|agent| **agent != wanted.agent);
    conditions.extend(further_agents.map(|agent| option("-A", agent)));
    conditions.extend(compound.iter().flatten().map(|expression| option("-S", expression)));
    Selection {
        fabric: marks_of_fabric(&client.config),
        collective: wanted.collective.to_string(),
        federations: client.config.federations.iter().map(ToString::to_string).collect(),
        identities: identity.iter().cloned().collect(),
        conditions,
        list: None,
        limit: None,
    }
}

/// Returns the selection of `req` or `tasks run`.
pub(in crate::cli) async fn selection_of_command(
    wanted: &Wanted,
    method: &DiscoveryMethod,
    batch: &BatchArgs,
    client: &Client,
) -> Result<Selection, CommandError> {
    let mut selection = Selection { limit: batch.limit.clone(), ..selection(wanted, client) };
    match &method.source {
        // These look for the filter's nodes in the whole fleet.
        None | Some(Source::PuppetDb { query: None, .. }) => {}
        Some(Source::PuppetDb { query: Some(query), .. }) => {
            selection.conditions.insert(format!("--query {}", quoted(query)));
        }
        Some(Source::Inventory { file, .. }) => {
            let file = std::path::absolute(file)?;
            selection.conditions.insert(format!("--do file={}", quoted(&file.to_string_lossy())));
        }
        Some(Source::External { command, options, .. }) => {
            // Options may contain credentials.
            let options = options.iter().flat_map(|(name, value)| [name, value]);
            let digest = digest(command.iter().chain(options).map(String::as_str));
            selection.conditions.insert(format!("--dm {} ({digest})", method.name));
        }
        // The names do not count, because that job may gain nodes, or be forgotten.
        Some(Source::Job { name, .. }) => selection.list = Some(Selection::list_of_job(name)),
        // The names count, because a list may come from a pipe, in any order.
        Some(list @ Source::List { .. }) => {
            let mut nodes = list.find(wanted).await?.nodes;
            nodes.sort();
            let count = human::count(nodes.len() as u64, "node");
            let digest = digest(nodes.iter().map(|node| node.as_str()));
            selection.list = Some(format!("a list of {count} ({digest})"));
        }
    }
    Ok(selection)
}

fn digest<'a>(words: impl Iterator<Item = &'a str>) -> String {
    let mut context = Context::new(&SHA256);
    for word in words {
        context.update(word.as_bytes());
        context.update(b"\0");
    }
    HEXLOWER.encode(context.finish().as_ref().get(..DIGEST_BYTES).unwrap_or_default())
}
