//! The table of the actions whose status code does not tell the whole story.
//!
//! Usually, a node has succeeded if its reply has status 0. But `shell run` has that status whatever the
//! command's exit code was, `puppet runonce` replies before Puppet starts, and `service start` reports an
//! error if the service is running already. Requests, jobs, pipes, steps and undos all look up such rules
//! here, so that the same reply gets the same verdict everywhere.
//!
//! To add an action, add an entry to [`SPECIAL_ACTIONS`]. If its work continues in the background, also add
//! a variant to [`FollowedKind`]. The compiler then asks for the client's module that polls it.

use std::time::Duration;

use serde_json::{Map, Value};

use crate::{Revision, Rules};

/// The inputs of a request, or the outputs of a reply.
type Data = Map<String, Value>;

/// The special actions, each with its agent and its name.
const SPECIAL_ACTIONS: &[(&str, &str, ActionRules)] = &[
    (
        "package",
        "install",
        ActionRules {
            is_already_so: is_installed,
            already_so_message: Some("Package is already installed"),
            ..PACKAGE_CHANGE
        },
    ),
    ("package", "purge", ActionRules { already_so_message: Some(NO_PACKAGE), ..PACKAGE_CHANGE }),
    (
        "package",
        "uninstall",
        ActionRules {
            is_already_so: is_uninstalled,
            already_so_message: Some(NO_PACKAGE),
            ..PACKAGE_CHANGE
        },
    ),
    (
        "package",
        "update",
        ActionRules { not_applicable_message: Some(NO_PACKAGE), ..PACKAGE_CHANGE },
    ),
    ("puppet", "enable", ActionRules { already_so_message: Some("Already enabled"), ..ORDINARY }),
    ("puppet", "runonce", ActionRules { followed: Some(FollowedKind::PuppetRun), ..ORDINARY }),
    ("service", "restart", SERVICE_START),
    (
        "service",
        "start",
        ActionRules {
            is_already_so: |_, outputs| has_status(outputs, "running"),
            already_so_message: Some("Service is already running"),
            ..SERVICE_START
        },
    ),
    (
        "service",
        "stop",
        ActionRules {
            failure: Some(STOP_FAILURE),
            stops_batches_since: Some(Revision::V0_12),
            is_already_so: |_, outputs| has_status(outputs, "stopped"),
            already_so_message: Some("Service is already stopped"),
            ..ORDINARY
        },
    ),
    (
        "shell",
        "run",
        ActionRules {
            failure: Some(COMMAND_FAILURE),
            answer_output: Some("exitcode"),
            stops_batches_since: Some(Revision::V0_11),
            // Choria's agent sends this instead of output that is not UTF-8.
            lost_result_message: Some("Cannot decode output"),
            followed: Some(FollowedKind::ShellRun),
            script_input: Some("command"),
            reply_time: ReplyTime::AfterTimeoutInput,
            ..ORDINARY
        },
    ),
    (
        "shell",
        "start",
        ActionRules {
            followed: Some(FollowedKind::ShellStart),
            may_start_daemon: true,
            script_input: Some("command"),
            // The agent's DDL declares the three minutes of `run`.
            reply_time: ReplyTime::AtMost(Duration::from_secs(20)),
            ..ORDINARY
        },
    ),
];

/// The beginning of the message with which Choria's agent refuses `puppet runonce` if Puppet is disabled.
pub const PUPPET_DISABLED: &str = "Puppet is disabled";

/// The rules of all other actions.
pub(crate) const ORDINARY: ActionRules = ActionRules {
    failure: None,
    answer_output: None,
    lost_result_message: None,
    followed: None,
    may_start_daemon: false,
    script_input: None,
    reply_time: ReplyTime::Declared,
    is_already_so: |_, _| false,
    already_so_message: None,
    not_applicable_message: None,
    stops_batches_since: None,
};
const PACKAGE_CHANGE: ActionRules =
    ActionRules { stops_batches_since: Some(Revision::V0_12), ..ORDINARY };
const SERVICE_START: ActionRules = ActionRules {
    failure: Some(START_FAILURE),
    stops_batches_since: Some(Revision::V0_11),
    ..ORDINARY
};

const NO_PACKAGE: &str = "Package is not present on the system";

const COMMAND_FAILURE: FailureRule = FailureRule {
    outputs: &["exitcode", "success"],
    find: command_failure,
    since: Revision::V0_10,
};
const START_FAILURE: FailureRule =
    FailureRule { outputs: &["status"], find: start_failure, since: Revision::V0_10 };
const STOP_FAILURE: FailureRule =
    FailureRule { outputs: &["status"], find: stop_failure, since: Revision::V0_12 };

/// The time that an agent needs to end a command after its `timeout`, and to reply.
const ENDING_TIME: Duration = Duration::from_secs(10);

/// The rules by which the replies to an action are judged.
#[derive(Clone, Copy, Debug)]
pub struct ActionRules {
    failure: Option<FailureRule>,
    /// The output that has the answer if the action is used as a question. A user's own condition on it
    /// replaces [`Self::failure`].
    pub answer_output: Option<&'static str>,
    /// The beginning of the error with which a node replies if it has run the action, but cannot report the result.
    lost_result_message: Option<&'static str>,
    /// The kind of work that `--wait` and `follow` can follow to its end.
    pub followed: Option<FollowedKind>,
    /// True if the work may be meant never to end.
    pub may_start_daemon: bool,
    /// The input that a shell on the node executes.
    script_input: Option<&'static str>,
    reply_time: ReplyTime,
    /// The function behind [`Self::is_already_so`], which gets the inputs and the outputs.
    is_already_so: fn(&Data, &Data) -> bool,
    /// The end of the message with which a node refuses the action, because it has the desired state.
    already_so_message: Option<&'static str>,
    /// The same for a node to which the action does not apply.
    not_applicable_message: Option<&'static str>,
    /// The first revision whose jobs stop their batches without `--stop-at`, once most nodes have failed.
    pub stops_batches_since: Option<Revision>,
}

/// The rule that finds a failure in a reply with status 0.
#[derive(Clone, Copy, Debug)]
struct FailureRule {
    /// The outputs that `find` reads. A step's own condition on the first one replaces the rule.
    outputs: &'static [&'static str],
    find: fn(&Data) -> Option<String>,
    /// The first revision whose playbooks have the rule.
    since: Revision,
}

/// A kind of work that can be followed to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowedKind {
    /// The Puppet run that `puppet runonce` starts.
    PuppetRun,
    /// The command of `shell run`, which has ended when the node replies.
    ShellRun,
    /// The command that `shell start` starts.
    ShellStart,
}

/// The time that a node may need for its reply.
#[derive(Clone, Copy, Debug)]
enum ReplyTime {
    /// The timeout in the agent's DDL.
    Declared,
    /// The same, up to this limit.
    AtMost(Duration),
    /// The node replies when the work has ended, or when the input `timeout` has passed.
    AfterTimeoutInput,
}

impl ActionRules {
    /// Returns the rules of any action.
    pub fn of(agent: &str, action: &str) -> &'static Self {
        let entry = SPECIAL_ACTIONS.iter().find(|entry| (entry.0, entry.1) == (agent, action));
        entry.map_or(&ORDINARY, |(.., rules)| rules)
    }

    /// Lists the actions that can be followed, for a message. `separator` joins an agent and its action.
    pub fn followed_actions(separator: char) -> String {
        let followed = SPECIAL_ACTIONS.iter().filter(|(.., rules)| rules.followed.is_some());
        let mut names: Vec<_> =
            followed.map(|(agent, action, _)| format!("{agent}{separator}{action}")).collect();
        let last = names.pop().unwrap_or_default();
        format!("{} and {last}", names.join(", "))
    }

    /// Returns true if some action is judged by an output with this name. A reader of large results keeps only these.
    pub fn is_judged_output(name: &str) -> bool {
        let mut rules = SPECIAL_ACTIONS.iter().filter_map(|(.., rules)| rules.failure);
        rules.any(|rule| rule.outputs.contains(&name))
    }

    /// Returns the reason why a node has failed, although its reply has status 0.
    pub fn failure(&self, outputs: &Data) -> Option<String> {
        (self.failure?.find)(outputs)
    }

    /// Returns true if a node that replies with this error has run the action, and may have succeeded.
    pub fn is_lost_result(&self, error: &str) -> bool {
        self.lost_result_message.is_some_and(|message| error.starts_with(message))
    }

    /// Returns true if the outputs of a reply can fail a step that has conditions on these outputs.
    pub fn judges_step<'o>(&self, rules: Rules, mut tested: impl Iterator<Item = &'o str>) -> bool {
        let Some(failure) = self.failure else { return false };
        // Until 0.11.0, any condition replaced the rule.
        if !rules.are_of_0_12() {
            return failure.since < Revision::V0_12 && tested.next().is_none();
        }
        !tested.any(|output| failure.outputs.first() == Some(&output))
    }

    /// Returns true if a node replies at once, and only polls show how its work ends.
    pub fn runs_in_background(&self) -> bool {
        self.followed.is_some_and(FollowedKind::runs_in_background)
    }

    /// Returns true if a shell on the node executes this input. The names of inputs may have any case.
    pub fn is_script(&self, input: &str) -> bool {
        self.script_input.is_some_and(|name| name.eq_ignore_ascii_case(input))
    }

    /// Returns how long a node may need for its reply. `declared` is the timeout in the agent's DDL, and
    /// `work_limit` the time within which the user expects the work to end.
    pub fn reply_time(&self, declared: Duration, inputs: &Data, work_limit: Duration) -> Duration {
        match (self.reply_time, timeout_input(inputs)) {
            (ReplyTime::Declared, _) => declared,
            (ReplyTime::AtMost(limit), _) => declared.min(limit),
            (ReplyTime::AfterTimeoutInput, Some(timeout)) => {
                declared.max(timeout.saturating_add(ENDING_TIME))
            }
            (ReplyTime::AfterTimeoutInput, None) => declared.min(work_limit),
        }
    }

    /// Returns true if the outputs of a refusal show that the node has the desired state. Choria's agents
    /// report an error if they are to start what runs, or to install what is installed.
    pub fn is_already_so(&self, inputs: &Data, outputs: &Data) -> bool {
        (self.is_already_so)(inputs, outputs)
    }

    /// Returns true if the message of a refusal shows that the node has the desired state.
    pub fn reports_already_so(&self, message: &str) -> bool {
        self.already_so_message.is_some_and(|end| message.ends_with(end))
    }

    /// Returns true if the message of a refusal shows that the action does not apply to the node.
    pub fn reports_not_applicable(&self, message: &str) -> bool {
        self.not_applicable_message.is_some_and(|end| message.ends_with(end))
    }
}

impl FollowedKind {
    /// Returns true if the work continues after the node's reply.
    pub fn runs_in_background(self) -> bool {
        match self {
            Self::PuppetRun | Self::ShellStart => true,
            Self::ShellRun => false,
        }
    }
}

/// Returns true for a refusal of any action that ends like "Already disabled" or "is already running". Such a node
/// may still fail its step, but the step has not changed it.
pub fn is_already_so_refusal(status: u8, message: &str, outputs: &Value) -> bool {
    // The error of a run or a task, and the reason for a lock, are free text, which may end in the same way.
    let has_run = ["result", "exitcode"].iter().any(|name| outputs.get(name).is_some());
    let is_refusal = status != 0 && !has_run && !message.starts_with(crate::PUPPET_DISABLED);
    let word = message.split_whitespace().nth_back(1);
    is_refusal && word.is_some_and(|word| word.eq_ignore_ascii_case("already"))
}

/// Returns the time after which the agent ends a shell command, if the inputs have one.
pub fn timeout_input(inputs: &Data) -> Option<Duration> {
    let seconds = inputs.get("timeout")?.as_f64().filter(|seconds| *seconds > 0.0)?;
    Duration::try_from_secs_f64(seconds).ok()
}

fn command_failure(outputs: &Data) -> Option<String> {
    // Despite its name, this output shows only whether the command has ended in time.
    if outputs.get("success").is_some_and(|success| *success == false) {
        return Some("the command timed out".to_owned());
    }
    match outputs.get("exitcode").and_then(Value::as_i64) {
        Some(0) => None,
        Some(code) => Some(format!("exit code {code}")),
        None => Some("the command was killed".to_owned()),
    }
}

fn stop_failure(outputs: &Data) -> Option<String> {
    if has_status(outputs, "running") {
        Some("the service is still running".to_owned())
    } else {
        None
    }
}

fn start_failure(outputs: &Data) -> Option<String> {
    let reason =
        "the service is stopped; for a one-shot unit, use shell run, or expect in a playbook";
    has_status(outputs, "stopped").then(|| reason.to_owned())
}

fn has_status(outputs: &Data, status: &str) -> bool {
    outputs.get("status").is_some_and(|found| found == status)
}

fn is_installed(inputs: &Data, outputs: &Data) -> bool {
    // Agents try to install a given version in any case.
    !inputs.contains_key("version") && is_package_absent(outputs) == Some(false)
}

fn is_uninstalled(_inputs: &Data, outputs: &Data) -> bool {
    is_package_absent(outputs) == Some(true)
}

fn is_package_absent(outputs: &Data) -> Option<bool> {
    Some(matches!(outputs.get("ensure")?.as_str()?, "absent" | "purged"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn failure(agent: &str, action: &str, outputs: &Value) -> Option<String> {
        ActionRules::of(agent, action).failure(outputs.as_object().unwrap())
    }

    #[test]
    fn command_fails_unless_it_exits_with_0_in_time() {
        for (outputs, reason) in [
            (json!({"exitcode": 0, "success": true}), None),
            (json!({"exitcode": 3, "success": true}), Some("exit code 3")),
            (json!({"exitcode": 0, "success": false}), Some("the command timed out")),
            (json!({"exitcode": null, "success": true}), Some("the command was killed")),
        ] {
            assert_eq!(failure("shell", "run", &outputs).as_deref(), reason, "{outputs}");
        }
    }

    #[test]
    fn only_a_refusal_shows_that_a_node_had_the_wanted_state() {
        let locked = format!("{}: 'freeze is already approved'", crate::PUPPET_DISABLED);
        for (message, outputs, expected) in [
            ("Could not disable Puppet: Already disabled", json!({}), true),
            ("user deploy already exists", json!({"result": "failed"}), false),
            ("user deploy already exists", json!({"exitcode": 1}), false),
            (&locked, json!({}), false),
        ] {
            assert_eq!(is_already_so_refusal(1, message, &outputs), expected, "{message}");
        }
    }

    #[test]
    fn service_fails_unless_it_ends_in_the_wanted_state() {
        for (action, status, has_failed) in [
            ("start", "stopped", true),
            ("restart", "stopped", true),
            ("restart", "running", false),
            ("stop", "stopped", false),
            ("stop", "running", true),
            ("status", "stopped", false),
        ] {
            let reason = failure("service", action, &json!({"status": status}));
            assert_eq!(reason.is_some(), has_failed, "{action} {status}");
        }
    }
}
