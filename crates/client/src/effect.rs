//! What the client knows about the effect of Choria's standard actions. Their DDLs do not describe it.

use antiphon_playbook::{Answer, Request};
use serde_json::Value;

use crate::results::RpcReply;
use crate::rpc::Call;

/// Returns true if an action is known to change nothing on a node.
pub(crate) fn only_reads(agent: &str, action: &str) -> bool {
    matches!(
        (agent, action),
        ("rpcutil", _)
            | ("bolt_tasks", "task_status")
            | ("choria_util", "info" | "machine_state" | "machine_states")
            | ("package", "status" | "search" | "count" | "md5")
            | ("package", "checkupdates" | "apt_checkupdates" | "yum_checkupdates")
            | ("puppet", "status" | "last_run_summary")
            | ("service", "status")
            | ("shell", "list" | "status" | "statuses")
    )
}

/// Returns true if a playbook would accept this refusal in an undo, because the node already has the
/// state that the call would restore.
pub(crate) fn is_already_reversed(call: &Call<'_>, reply: &RpcReply) -> bool {
    let request = Request::Action {
        agent: call.ddl.metadata.name.clone(),
        action: call.action.to_owned(),
        inputs: call.data.clone(),
        follow: false,
    };
    let answer = Answer {
        status: reply.status.0,
        message: reply.message.clone(),
        data: Value::Object(reply.data.clone()),
        ..Answer::default()
    };
    answer.leaves_nothing_to_undo(&request)
}
