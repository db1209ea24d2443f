//! The actions whose work can be followed, with their time limits and their outputs.

use std::time::Duration;

use serde_json::{Map, Value};

use super::result::{MESSAGE, NOTE, RESULT, ResultKind};
use crate::ddl::{Action, Display, Output};

/// The splay of Choria's agent, unless the node's configuration sets another.
const SPLAY_DEFAULT_SECONDS: u64 = 30;
/// The inputs of `runonce` with which a user decides about the splay.
const SPLAY_INPUTS: [&str; 3] = ["force", "splay", "splaylimit"];

/// The outputs that a result has for both kinds of work, each with its heading.
const COMMON_OUTPUTS: [(&str, &str); 2] = [(RESULT, "Result"), (MESSAGE, "Message")];
/// The further outputs of a Puppet run.
const PUPPET_OUTPUTS: [(&str, &str); 9] = [
    (NOTE, "Note"),
    ("unconfirmed", "Unconfirmed"),
    ("later_run", "From a Later Run"),
    ("errors", "Errors"),
    ("changed_resources", "Changed Resources"),
    ("failed_resources", "Failed Resources"),
    ("config_version", "Config Version"),
    ("initiated_at", "Initiated At"),
    ("lastrun", "Last Run"),
];

/// An action whose work can be followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FollowedWork {
    PuppetRun,
    ShellCommand,
}

/// The time limits of a Puppet run. Both begin with the request, and the splay is added to both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RunLimits {
    /// The time within which the run must appear.
    pub(crate) start: Duration,
    /// The time within which it must end.
    pub(crate) end: Duration,
}

impl Default for RunLimits {
    fn default() -> Self {
        Self { start: Duration::from_secs(2 * 60), end: Duration::from_secs(30 * 60) }
    }
}

impl FollowedWork {
    pub(crate) fn of(agent: &str, action: &str) -> Option<Self> {
        match (agent, action) {
            ("puppet", "runonce") => Some(Self::PuppetRun),
            ("shell", "run") => Some(Self::ShellCommand),
            _ => None,
        }
    }

    /// Returns the values that the output [`RESULT`] can have.
    pub(crate) fn results(self) -> Vec<&'static str> {
        let done: &[_] = match self {
            Self::PuppetRun => &[ResultKind::Changed, ResultKind::Unchanged, ResultKind::Pending],
            Self::ShellCommand => &[ResultKind::Succeeded],
        };
        let others =
            [ResultKind::Failed, ResultKind::NotRun, ResultKind::Unknown, ResultKind::Running];
        done.iter().copied().chain(others).map(ResultKind::word).collect()
    }

    /// Returns the description of an action with the outputs of its results, instead of those of its replies.
    pub(crate) fn with_result_outputs(self, mut action: Action) -> Action {
        let further: &[_] = match self {
            Self::PuppetRun => {
                action.output.clear();
                action.aggregate.clear();
                action.display = Display::Always;
                &PUPPET_OUTPUTS
            }
            Self::ShellCommand => &[],
        };
        for (name, heading) in COMMON_OUTPUTS.iter().chain(further) {
            let output = Output { display_as: (*heading).to_owned(), default: None };
            action.output.insert((*name).to_owned(), output);
        }
        action
    }
}

impl RunLimits {
    /// Returns the limit of a shell command: its input `timeout`, or else the time that its agent allows.
    pub(crate) fn of_shell_command(inputs: &Map<String, Value>, agent_timeout: Duration) -> Self {
        let seconds =
            inputs.get("timeout").and_then(Value::as_f64).filter(|seconds| *seconds > 0.0);
        let end = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        Self { end: end.unwrap_or(agent_timeout), ..Self::default() }
    }
}

/// Turns off the splay in the inputs of `runonce`, unless the user has decided about it. A batch protects the
/// Puppet Server already, and a node would hold its slot while it sleeps.
pub(crate) fn avoid_splay(inputs: &mut Map<String, Value>) {
    if !SPLAY_INPUTS.iter().any(|name| inputs.contains_key(*name)) {
        inputs.insert("force".to_owned(), true.into());
    }
}

/// Returns the longest splay that the inputs of `runonce` lead to on a node with the default settings.
pub(super) fn requested_splay_seconds(inputs: &Map<String, Value>) -> u64 {
    let flag = |name: &str| inputs.get(name).and_then(Value::as_bool);
    if flag("force") == Some(true) || flag("splay") == Some(false) {
        return 0;
    }
    inputs.get("splaylimit").and_then(Value::as_u64).unwrap_or(SPLAY_DEFAULT_SECONDS)
}
