//! The data with which a run starts.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{Debts, Fleet, InputKind, Name, Playbook, Rules, Values, template::names};

/// The data that a run needs in addition to its playbook.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Setup {
    /// The name of the run.
    pub id: String,
    /// The caller id of the user who runs it.
    pub caller: String,
    /// The values of the inputs.
    pub inputs: Map<String, Value>,
    /// The nodes. Those that are in no set were changed by an earlier run, and get only the check that it owes.
    pub fleet: Fleet,
    /// The timeouts of agents.
    pub timeouts: BTreeMap<String, Duration>,
    /// The results of the conditions on secret inputs, by condition. The journal of a run can only be
    /// replayed without the secrets if these are known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub decided: BTreeMap<String, bool>,
    /// The regions that a rollout must not pass if it names them, and none of their nodes has got the change.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub required_regions: BTreeSet<Name>,
    /// The nodes that have failed in an earlier run of the job. They share no batch with others.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub retried: BTreeSet<Name>,
    /// The debts that the run has taken over from its job.
    #[serde(default, skip_serializing_if = "Debts::is_empty")]
    pub debts: Debts,
    /// The start of the run, in milliseconds since 1970. `None` in runs before 0.12.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_ms: Option<u64>,
    /// The rules by which the run began.
    #[serde(default = "Rules::unrecorded", skip_serializing_if = "Rules::is_unrecorded")]
    pub rules: Rules,
}

/// The treatment of secret inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Secrets {
    /// Secrets in plain text.
    Plain,
    /// Masked secrets, for output.
    Masked,
}

impl Setup {
    /// Returns true if the run has a node to change or to check, or a final step that an earlier run has left.
    pub fn has_work(&self) -> bool {
        let final_steps = &self.debts.final_steps;
        !self.fleet.regions.is_empty() || (final_steps.is_due && !final_steps.steps.is_empty())
    }

    /// Returns the values of placeholders at the start of the run.
    pub fn values(&self, playbook: &Playbook, secrets: Secrets) -> Values {
        let mut values: Values = [
            ("run.id".to_owned(), Value::from(self.id.as_str())),
            ("run.caller".to_owned(), Value::from(self.caller.as_str())),
        ]
        .into();
        for (name, value) in &self.inputs {
            values.insert(format!("inputs.{name}"), value.clone());
        }
        match secrets {
            Secrets::Plain => values,
            Secrets::Masked => playbook.mask_inputs(&values),
        }
    }

    /// Returns the data as it is stored: without the secret inputs, but with the results of the
    /// conditions on them.
    #[must_use]
    pub fn without_secrets(mut self, playbook: &Playbook) -> Self {
        self.decide(playbook);
        self.inputs.retain(|name, _| !playbook.is_secret(name));
        self
    }

    /// Adds the results of the conditions on secret inputs, as far as the inputs are known. A condition
    /// that also depends on the state of the run, such as its region, has no result yet.
    pub(super) fn decide(&mut self, playbook: &Playbook) {
        let (values, inputs) =
            (self.values(playbook, Secrets::Plain), self.for_conditions(playbook));
        for condition in playbook.all_steps().iter().flat_map(|step| &step.when) {
            let input = format!("inputs.{}", condition.path);
            let used = || std::iter::once(input.as_str()).chain(names(&condition.value));
            let is_secret = used().any(|name| playbook.is_secret_placeholder(name));
            if is_secret && used().all(|name| values.contains_key(name)) {
                let result = || condition.check(&inputs, &values).is_ok();
                self.decided.entry(condition.to_string()).or_insert_with(result);
            }
        }
    }

    /// Returns the inputs for conditions. A number without a declared type stays a text, because it may
    /// be a version: 1.9 is before 1.10.
    pub(super) fn for_conditions(&self, playbook: &Playbook) -> Value {
        let is_untyped = |name: &String| {
            playbook.inputs.get(name).is_some_and(|input| input.kind == InputKind::Any)
        };
        let input = |(name, value): (&String, &Value)| {
            let as_text = value.is_number() && is_untyped(name);
            (name.clone(), if as_text { Value::from(value.to_string()) } else { value.clone() })
        };
        Value::Object(self.inputs.iter().map(input).collect())
    }
}
