//! The content of a request in a few words: the caller, the action or task, and the nodes.

use antiphon_core::{RequestContent, RequestView, RequestedNodes};
use antiphon_wire::CallerParts;

use super::Merged;
use crate::resource::Total;

/// The action that fetches the files of a task before it runs.
const DOWNLOAD: &str = "download";

/// Returns the caller as users type it, without `choria=`. Returns `None` if no gateway that
/// answered knows it.
pub fn caller(request: &RequestView) -> Option<&str> {
    let caller = request.caller()?;
    let name = caller.strip_prefix(CallerParts::CHORIA).and_then(|rest| rest.strip_prefix('='));
    Some(name.unwrap_or(caller))
}

/// Returns the agent and its action, or the name of the task.
pub fn what(request: &RequestView) -> Option<String> {
    let Some(RequestContent { agent, action, task, .. }) = &request.content else {
        return request.asked.as_ref().map(|asked| asked.agent.clone());
    };
    Some(match (task, action) {
        (Some(task), Some(action)) if action == DOWNLOAD => format!("files of task {task}"),
        (Some(task), _) => format!("task {task}"),
        (None, Some(action)) => format!("{agent} {action}"),
        (None, None) => agent.clone(),
    })
}

/// Returns the nodes: `all`, the name of one, or `32 named nodes`, with the conditions that they
/// must satisfy.
pub fn nodes(request: &RequestView) -> Option<String> {
    let Some(RequestContent { nodes, conditions, .. }) = &request.content else {
        return request.asked.as_ref().map(|asked| asked.target.clone());
    };
    let nodes = match nodes {
        RequestedNodes::All => "all".to_owned(),
        RequestedNodes::Service => "any one".to_owned(),
        RequestedNodes::Named { first, count } => match count.unwrap_or_else(|| named(request)) {
            0 | 1 => first.clone(),
            count => format!("{count} named nodes"),
        },
    };
    Some(match conditions.as_slice() {
        [] => nodes,
        conditions => format!("{nodes} with {}", conditions.join(", ")),
    })
}

/// Returns the [`nodes`] of a request. Their number is only a minimum if it comes from counting
/// messages, and a gateway's records are missing.
pub fn recorded_nodes(Merged { request, is_partial, .. }: &Merged) -> Option<String> {
    let is_counted = request.content.as_ref().is_some_and(|content| {
        matches!(content.nodes, RequestedNodes::Named { count: None, .. }) && named(request) > 1
    });
    let nodes = nodes(request)?;
    Some(if *is_partial && is_counted { format!("at least {nodes}") } else { nodes })
}

/// Returns the number of nodes in a directed request.
pub(super) fn named(request: &RequestView) -> u64 {
    if request.messages > 0 {
        // With `--federations`, one message names many nodes. Its region gets a unit for each.
        let units = request.sent.iter().map(|sent| sent.tally.created);
        return units.fold(request.messages, u64::max);
    }
    // The gateways where the request entered did not answer. Others know the nodes of their region.
    request.published.iter().flat_map(|part| part.dropped.values().chain([&part.count])).total()
}
