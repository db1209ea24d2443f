//! The work that a playbook has for nodes, as export rules and stored jobs need it. Pure.

use antiphon_playbook::{Request, Steps};
use serde_json::{Value, json};

use crate::request::ddl::changes_nothing;
use crate::run::playbook::{Playbook, Work};
use crate::run::tasks::AGENT;

/// Returns the requests to nodes. A playbook in which they differ is another job.
pub(super) fn requests_to_nodes(playbook: &Playbook) -> Vec<Value> {
    let steps = playbook.all_steps();
    let requests = steps.iter().filter_map(|step| match &step.work {
        Work::Request(request) if request.is_for_nodes() => Some(json!(request)),
        Work::Request(_) | Work::Steps { .. } | Work::Wait(_) => None,
    });
    requests.collect()
}

/// Returns the agent and the action that the nodes of a set get first. Nodes that cannot get them could
/// only fail. Returns `None` if that depends on a condition.
pub(super) fn first_action(playbook: &Playbook, set: &str) -> Option<(String, String)> {
    let first = first_request(&playbook.steps, None, set).filter(|first| !first.is_conditional)?;
    match first.request {
        Request::Action { agent, action, .. } => Some((agent.clone(), action.clone())),
        Request::Task { .. } => Some((AGENT.to_owned(), "run_no_wait".to_owned())),
        Request::Command { .. } | Request::Webhook { .. } => None,
    }
}

/// Returns true if these steps may change the nodes of a set. `outer` is the set of the enclosing step.
pub(super) fn may_change(steps: &Steps, outer: Option<&str>, set: &str) -> bool {
    steps.iter().any(|step| {
        let on = step.on.as_deref().or(outer);
        let is_change = |request: &Request| match request {
            Request::Action { agent, action, .. } => !changes_nothing(agent, action),
            Request::Task { noop, .. } => !noop,
            // A program on this host can change the nodes of its batch, for example through ssh.
            Request::Command { .. } | Request::Webhook { .. } => true,
        };
        (on == Some(set) && step.requests().any(is_change))
            || matches!(&step.work, Work::Steps { steps, .. } if may_change(steps, on, set))
    })
}

struct First<'a> {
    request: &'a Request,
    is_conditional: bool,
}

/// Returns the first request to the nodes of a set. `outer` is the set of the enclosing step.
fn first_request<'a>(steps: &'a Steps, outer: Option<&str>, set: &str) -> Option<First<'a>> {
    steps.iter().find_map(|step| {
        let on = step.on.as_deref().or(outer);
        let mut first = match &step.work {
            Work::Request(request) if request.is_for_nodes() && on == Some(set) => {
                First { request, is_conditional: false }
            }
            Work::Steps { steps, .. } => first_request(steps, on, set)?,
            Work::Request(_) | Work::Wait(_) => return None,
        };
        first.is_conditional |= !step.when.is_empty();
        Some(first)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests_with(setting: &str) -> Vec<Value> {
        let step = format!("{{name: update, on: all, task: package, {setting}}}");
        let text =
            format!("playbook: 1\nname: up\nnodes: {{all: {{agents: [puppet]}}}}\nsteps: [{step}]");
        requests_to_nodes(&Playbook::parse(&text).unwrap())
    }

    #[test]
    fn task_with_other_settings_is_another_job() {
        let plain = requests_with("noop: false");
        for setting in ["noop: true", "run_as: alice", "environment: staging"] {
            assert_ne!(requests_with(setting), plain, "{setting}");
        }
        assert_eq!(requests_with("timeout: 5m"), plain);
    }
}
