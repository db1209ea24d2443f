//! The requests of steps.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use antiphon_text::untyped_value;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    ActionRules, Mask, Rules,
    action_rules::ORDINARY,
    template::{
        Values, as_text, expand_argument, expand_script, expand_text, expand_value, uses,
        value_uses,
    },
    url::expand_url,
};

/// A request to nodes, or an operation on this host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Request {
    /// An action of an agent.
    Action {
        /// The name of the agent.
        agent: String,
        /// The name of the action.
        action: String,
        /// The inputs of the action.
        inputs: Map<String, Value>,
        /// True if a node answers only when the work that the action starts has ended, with its result.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        follow: bool,
    },
    /// A Puppet task.
    Task {
        /// The name of the task.
        task: String,
        /// The inputs of the task.
        inputs: Map<String, Value>,
        /// The user account that runs the task on the node.
        run_as: Option<String>,
        /// The Puppet environment that contains the task.
        environment: String,
        /// True if the task only reports what it would change.
        noop: bool,
    },
    /// A program that runs on this host.
    Command {
        /// The program and its arguments.
        program: Vec<String>,
        /// Additional environment variables.
        env: BTreeMap<String, String>,
    },
    /// An HTTP request from this host.
    Webhook {
        /// The URL.
        url: String,
        /// The HTTP method.
        method: String,
        /// The HTTP headers.
        headers: BTreeMap<String, String>,
        /// The body, which is sent as JSON.
        body: Option<Value>,
    },
}

impl Request {
    /// Returns true if the request goes to nodes, and false for an operation on this host.
    pub fn is_for_nodes(&self) -> bool {
        matches!(self, Self::Action { .. } | Self::Task { .. })
    }

    /// Returns the rules by which the replies are judged. Only actions can have special ones.
    pub fn rules(&self) -> &'static ActionRules {
        match self {
            Self::Action { agent, action, .. } => ActionRules::of(agent, action),
            Self::Task { .. } | Self::Command { .. } | Self::Webhook { .. } => &ORDINARY,
        }
    }

    /// Returns how long a node may need for its reply, if its agent has this timeout. The placeholders of the
    /// request must have been replaced.
    pub fn reply_time(&self, declared: Duration) -> Duration {
        let Self::Action { inputs, .. } = self else { return declared };
        // The driver converts the inputs in the same way, by the agent's DDL.
        let converted = |(name, value): (&String, &Value)| {
            (name.to_lowercase(), untyped_value(&as_text(value)))
        };
        self.rules().reply_time(declared, &inputs.iter().map(converted).collect(), declared)
    }

    /// Returns true for work that takes minutes, and that a resumed run can find again on its nodes instead
    /// of repeating it: a task, or followed work that runs in the background.
    pub(crate) fn outlasts_its_reply(&self) -> bool {
        match self {
            Self::Task { .. } => true,
            Self::Action { follow, .. } => *follow && self.rules().runs_in_background(),
            Self::Command { .. } | Self::Webhook { .. } => false,
        }
    }

    /// Returns the names of the inputs that contain secrets. `masked` is the same request with masked
    /// secrets.
    pub fn secret_inputs(&self, masked: &Self) -> BTreeSet<String> {
        let (Self::Action { inputs, .. } | Self::Task { inputs, .. }) = self else {
            return BTreeSet::new();
        };
        let (Self::Action { inputs: masked, .. } | Self::Task { inputs: masked, .. }) = masked
        else {
            return BTreeSet::new();
        };
        let differs = |(name, value): &(&String, &Value)| masked.get(*name) != Some(*value);
        inputs.iter().filter(differs).map(|(name, _)| name.clone()).collect()
    }

    /// Returns the request with its placeholders replaced.
    pub fn expand(&self, values: &Values) -> Self {
        let mut expanded =
            self.map(|text| expand_text(text, values), |value| expand_value(value, values));
        if let (Self::Command { program: written, .. }, Self::Command { program, .. }) =
            (self, &mut expanded)
        {
            *program = written.iter().flat_map(|text| expand_argument(text, values)).collect();
        }
        if let (Self::Action { inputs: written, .. }, Self::Action { inputs, .. }) =
            (self, &mut expanded)
        {
            let scripts = written.iter().filter(|(name, _)| self.rules().is_script(name));
            inputs.extend(
                scripts.map(|(name, script)| (name.clone(), expand_script(script, values))),
            );
        }
        expanded
    }

    /// Does the same as [`Self::expand`], and encodes the values in a URL if the rules ask for that.
    pub(crate) fn expand_to_send(&self, values: &Values, rules: Rules) -> Self {
        let mut expanded = self.expand(values);
        if let (Self::Webhook { url: written, .. }, Self::Webhook { url, .. }) =
            (self, &mut expanded)
            && rules.are_of_0_12()
        {
            *url = expand_url(written, values);
        }
        expanded
    }

    /// Returns true if the request has the placeholder with this name.
    pub(crate) fn uses(&self, name: &str) -> bool {
        let in_text = |text: &String| uses(text, name);
        let in_value = |value: &Value| value_uses(value, name);
        match self {
            Self::Action { inputs, .. } => inputs.values().any(in_value),
            Self::Task { inputs, run_as, environment, .. } => {
                inputs.values().any(in_value) || run_as.iter().chain([environment]).any(in_text)
            }
            Self::Command { program, env } => program.iter().chain(env.values()).any(in_text),
            Self::Webhook { url, headers, body, .. } => {
                headers.values().chain([url]).any(in_text) || body.iter().any(in_value)
            }
        }
    }

    /// Returns the request without secrets that its playbook or other inputs contain in clear.
    pub(crate) fn masked(&self, mask: &Mask) -> Self {
        self.map(|text| mask.text(text), |value| mask.value(value.clone()))
    }

    /// Returns the request with its texts and values replaced.
    fn map(&self, text: impl Fn(&str) -> String, value: impl Fn(&Value) -> Value) -> Self {
        let text = |written: &String| text(written);
        let texts = |map: &BTreeMap<String, String>| {
            map.iter().map(|(key, value)| (key.clone(), text(value))).collect()
        };
        let map = |map: &Map<String, Value>| {
            map.iter().map(|(key, written)| (key.clone(), value(written))).collect()
        };
        match self {
            Self::Action { agent, action, inputs, follow } => Self::Action {
                agent: agent.clone(),
                action: action.clone(),
                inputs: map(inputs),
                follow: *follow,
            },
            Self::Task { task, inputs, run_as, environment, noop } => Self::Task {
                task: task.clone(),
                inputs: map(inputs),
                run_as: run_as.as_ref().map(text),
                environment: text(environment),
                noop: *noop,
            },
            Self::Command { program, env } => {
                Self::Command { program: program.iter().map(text).collect(), env: texts(env) }
            }
            Self::Webhook { url, method, headers, body } => Self::Webhook {
                url: text(url),
                method: method.clone(),
                headers: texts(headers),
                body: body.as_ref().map(value),
            },
        }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let inputs = match self {
            Self::Action { agent, action, inputs, follow } => {
                write!(f, "{agent}.{action}{}", if *follow { " (followed)" } else { "" })?;
                inputs
            }
            Self::Task { task, inputs, .. } => {
                write!(f, "task {task}")?;
                inputs
            }
            Self::Command { program, .. } => return write!(f, "here: {}", program.join(" ")),
            Self::Webhook { url, method, .. } => return write!(f, "{method} {url}"),
        };
        inputs.iter().try_for_each(|(name, value)| write!(f, " {name}={}", as_text(value)))
    }
}
