//! The refusals that count as a success in a job that reverses another one.

use antiphon_playbook::{Answer, Request};
use serde_json::Value;

use super::Call;
use crate::replies::results::RpcReply;

/// Returns true if a playbook would accept this refusal in an undo, because the node already has the
/// state that the call would restore.
pub(super) fn is_already_reversed(call: &Call<'_>, reply: &RpcReply) -> bool {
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
