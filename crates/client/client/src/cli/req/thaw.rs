//! Keeps a thaw from lifting a lock that a colleague has set since the freeze.

use std::collections::BTreeMap;

use antiphon_wire::Identity;
use serde_json::{Map, Value};

use super::ReqArgs;
use super::run::Plan;
use crate::cli::progress::call_with_bar;
use crate::cli::session::Session;
use crate::cli::{CommandError, job};
use crate::job::Job;
use crate::run::rpc::Call;
use crate::text::{cut_middle, message_line, some_nodes};

/// The maximum number of nodes to name in a line, and of different locks to show.
const NAMED: usize = 10;
/// The maximum number of nodes in the command that thaws them unchecked.
const LISTED: usize = 100;
/// The characters that a lock's message keeps from its start, and again from its end.
const HALF_MESSAGE: usize = 100;

impl ReqArgs {
    /// Asks the nodes of a thaw for their locks, and removes those that must not be enabled. Returns those among
    /// them that have reported no status, and so stay missed.
    pub(super) async fn take_unchecked(
        &self,
        plan: &Plan,
        nodes: &mut Vec<Identity>,
        job: &mut Job,
        session: &mut Session<'_>,
    ) -> Result<Vec<Identity>, CommandError> {
        let locks = &job.progress().locks;
        let frozen: Vec<_> =
            nodes.iter().filter(|node| locks.of(node).is_some()).cloned().collect();
        if frozen.is_empty() || !job.is_thaw() || job::from_job(session.client).is_none() {
            return Ok(Vec::new());
        }
        let call = self.call(plan, Some(&frozen), session.client);
        let call =
            Call { action: "status", data: Map::new(), batches: None, is_auxiliary: true, ..call };
        let results = call_with_bar(session.client, &call, false, session.console).await?;
        if session.client.stop.is_cancelled() {
            return Err(CommandError::Interrupted);
        }
        let replies = results.replies.iter().filter(|reply| reply.status.is_ok());
        let statuses: BTreeMap<_, _> = replies.map(|it| (it.sender.as_str(), &it.data)).collect();

        let (mut unchecked, mut by_lock) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        nodes.retain(|node| {
            if job.progress().locks.of(node).is_none() {
                return true;
            }
            let status = statuses.get(node.as_str());
            let message = status.and_then(|it| it.get("disable_message")?.as_str());
            match (status.and_then(|it| it.get("enabled")).and_then(Value::as_bool), message) {
                (Some(true), _) => return true,
                (Some(false), Some(message)) if job.is_own_lock(node, message) => return true,
                (Some(false), Some(message)) => {
                    by_lock.entry(message).or_default().push(node.clone())
                }
                (None, _) | (Some(false), None) => unchecked.push(node.clone()),
            }
            false
        });
        warn_of_other_locks(&by_lock, session);
        if !by_lock.is_empty() {
            job.spare_other_locks(by_lock.into_values().flatten().collect())?;
        }
        warn_of_unchecked(&unchecked, job, session);
        Ok(unchecked)
    }
}

fn warn_of_other_locks(by_lock: &BTreeMap<&str, Vec<Identity>>, session: &mut Session<'_>) {
    for (message, nodes) in by_lock.iter().take(NAMED) {
        session.console.warn(&format!(
            "Puppet stays disabled on {}, because its lock is not the freeze's: {:?}",
            some_nodes(nodes.iter().map(Identity::as_str), NAMED),
            cut_middle(&message_line(message), HALF_MESSAGE, HALF_MESSAGE)
        ));
    }
    if by_lock.len() > NAMED {
        session.console.say("  To see the other locks: antiphon req puppet status --group");
    }
}

fn warn_of_unchecked(nodes: &[Identity], job: &Job, session: &mut Session<'_>) {
    if nodes.is_empty() {
        return;
    }
    let names: Vec<_> = nodes.iter().map(Identity::as_str).collect();
    session.console.warn(&format!(
        "Puppet stays disabled on {}, which did not report a lock; if a policy denies that, let it allow the action status of the agent puppet",
        some_nodes(names.iter().copied(), NAMED)
    ));
    let listed = Vec::from_iter(names.into_iter().take(LISTED));
    let settings = session.client.job_settings.as_ref();
    if let Some(command) = settings.and_then(|it| job::command_for_list(&listed, job, it)) {
        session.console.say("  To enable it there, even if a colleague has set the lock:");
        session.console.say(&format!("  {command}"));
    }
}
