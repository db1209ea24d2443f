//! The content of a playbook file.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};

use crate::{
    Condition, Count, Input, Name, Problem, Problems, Request, Rules, changes_nothing, natural,
    read,
    template::{BATCH_NODES, Values, expand_text, uses},
};

/// A parsed playbook.
#[derive(Clone, Debug)]
pub struct Playbook {
    /// The name. The names of its runs start with it.
    pub name: String,
    /// The purpose, in the author's words.
    pub about: String,
    /// The inputs, by name.
    pub inputs: BTreeMap<String, Input>,
    /// The node sets that steps refer to, by name.
    pub nodes: BTreeMap<String, NodeSet>,
    /// The name of a lock. While a run holds it, other runs with the same lock are rejected.
    pub lock: Option<String>,
    /// The main steps, in order.
    pub steps: Steps,
    /// The steps that run after the main steps succeeded.
    pub on_success: Steps,
    /// The steps that run after a main step failed or the run was stopped.
    pub on_failure: Steps,
    /// The steps that run at the end in any case.
    pub always: Steps,
    /// The rules by which the text was parsed.
    pub rules: Rules,
    /// The parts of the text that are valid, but probably not what the author means.
    pub warnings: Vec<Problem>,
}

/// Steps in order. They are reference-counted, because runs share them with the playbook.
pub type Steps = Arc<[Arc<Step>]>;

/// A set of nodes. They are found with filters or a query, or listed in a file, or printed by a
/// program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeSet {
    /// The source that evaluates the filters.
    pub source: NodeSource,
    /// A query for PuppetDB. Of the nodes that it finds, those count that also match the filters.
    pub query: Option<String>,
    /// The options for the source.
    pub options: BTreeMap<String, String>,
    /// Agents that the nodes must have.
    pub agents: Vec<String>,
    /// Configuration management classes that the nodes must have.
    pub classes: Vec<String>,
    /// Facts that the nodes must have, as `name=value`.
    pub facts: Vec<String>,
    /// Names of nodes, or patterns for names.
    pub identities: Vec<String>,
    /// A compound expression that the nodes must match.
    pub select: Option<String>,
    /// The collective of the nodes. `None` means the main collective.
    pub collective: Option<String>,
    /// The path of a file with node names.
    pub list: Option<String>,
    /// A program that prints node names, with its arguments.
    pub command: Vec<String>,
    /// The minimum number of nodes. It is an error if fewer are found.
    pub at_least: usize,
    /// The number or percentage of nodes to use. `None` means all.
    pub limit: Option<Count>,
    /// The required versions of agents, by agent.
    pub needs: BTreeMap<String, String>,
    /// The line in the file.
    pub line: usize,
}

/// The source that evaluates the filters of a node set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeSource {
    /// The nodes themselves.
    #[default]
    Nodes,
    /// PuppetDB.
    PuppetDb,
    /// An external program.
    External,
    /// An inventory file of Choria.
    Inventory,
}

/// A step of a playbook.
#[derive(Clone, Debug)]
pub struct Step {
    /// The name.
    pub name: String,
    /// The line in the file.
    pub line: usize,
    /// The node set that the step uses. `None` means the nodes of the enclosing step.
    pub on: Option<String>,
    /// Conditions on the inputs. The step is skipped unless all of them are met.
    pub when: Vec<Condition>,
    /// The request, the pause or the nested steps.
    pub work: Work,
    /// Conditions that the answer of each node must meet.
    pub expect: Vec<Condition>,
    /// The number of attempts, and the pause between them.
    pub retry: Retry,
    /// The maximum time to wait for answers. `None` means the default for this kind of request.
    pub timeout: Option<Duration>,
    /// The number of nodes that may fail. If the step uses the nodes of a rollout, the rollout's
    /// `stop_at` applies instead.
    pub allow_failed: Count,
    /// The request that undoes the step.
    pub undo: Option<Request>,
    /// The key `follow`. `None` if the action's default applies. With `Some(false)`, only the status of a reply
    /// and the step's conditions decide whether a node has succeeded.
    pub follow: Option<bool>,
    /// The key `follow` of the undo, or else the one that the undo inherits.
    pub undo_follow: Option<bool>,
    /// The treatment of nodes that may have executed the step before a crash.
    pub after_crash: AfterCrash,
}

/// The work of a step.
#[derive(Clone, Debug)]
pub enum Work {
    /// A request to nodes, or an operation on this host.
    Request(Request),
    /// A pause.
    Wait(Duration),
    /// Nested steps.
    Steps {
        /// The steps.
        steps: Steps,
        /// The rollout. `None` if all nodes are changed at once.
        rollout: Option<Rollout>,
    },
}

/// The rules for repeating a request that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    /// The maximum number of attempts, including the first one.
    pub times: u32,
    /// The pause before the next attempt.
    pub every: Duration,
    /// True if nodes that did not answer are asked again. They may have executed the request
    /// already.
    pub silent: bool,
}

/// The treatment of nodes that may have executed a step before a crash: they were asked, but the
/// journal contains no answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AfterCrash {
    /// The user decides when the run is resumed.
    #[default]
    Ask,
    /// The nodes are asked again.
    Again,
    /// The run continues without asking them again.
    Skip,
}

/// The rules for changing nodes region by region, and in batches within a region.
#[derive(Clone, Debug)]
pub struct Rollout {
    /// The waves, in order.
    pub regions: Vec<Wanted>,
    /// The division of each region into groups of nodes, such as racks. Each group is a wave of its
    /// own.
    pub by: Option<Grouping>,
    /// The number of nodes of a wave that are changed at the same time.
    pub batch: Count,
    /// The pause between batches.
    pub pause: Duration,
    /// The number of nodes of a wave that may fail. The rollout stops if more of them fail.
    pub stop_at: Count,
    /// The pause after a wave.
    pub settle: Duration,
    /// The steps that run after a wave, once for each of its regions, to check the region.
    pub check: Steps,
    /// The waves after which the user must confirm that the rollout continues.
    pub confirm: Confirm,
    /// The line in the file.
    pub line: usize,
}

/// The division of a region into groups of nodes with the same value of a fact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grouping {
    /// The name of the fact.
    pub fact: Name,
    /// The values of the first groups, in order.
    pub first: Vec<Name>,
    /// The values of the last groups, in order.
    pub last: Vec<Name>,
}

/// An entry of `regions` in a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// Regions that form one wave.
    Regions(Vec<Name>),
    /// All regions that no other entry names. Each of them is a wave of its own.
    Rest,
}

/// The waves after which the user must confirm that the rollout continues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Confirm {
    /// No wave.
    #[default]
    Never,
    /// The first wave.
    First,
    /// Every wave but the last.
    Each,
}

impl Playbook {
    /// Returns true if the playbook contains a rollout.
    pub fn has_rollout(&self) -> bool {
        !self.rollouts().is_empty()
    }

    /// Returns the steps that have a rollout, in the order of the file.
    pub(crate) fn rollouts(&self) -> Vec<Arc<Step>> {
        let mut steps = self.all_steps();
        steps.retain(|step| step.rollout().is_some());
        steps
    }

    /// Parses a playbook for a new run.
    pub fn parse(text: &str) -> Result<Self, Problems> {
        Self::parse_by(text, Rules::default())
    }

    /// Parses a playbook by the rules of a stored run, or of a job that exists.
    pub fn parse_by(text: &str, rules: Rules) -> Result<Self, Problems> {
        read::playbook(text, rules)
    }

    /// Returns all steps, including nested ones, in the order of the file.
    pub fn all_steps(&self) -> Vec<Arc<Step>> {
        let mut all = Vec::new();
        for steps in [&self.steps, &self.on_success, &self.on_failure, &self.always] {
            collect(steps, &mut all);
        }
        all
    }

    /// Returns the facts by which rollouts divide regions, with the values that the playbook names.
    pub fn rollout_facts(&self) -> BTreeMap<Name, BTreeSet<Name>> {
        let mut facts: BTreeMap<Name, BTreeSet<Name>> = BTreeMap::new();
        for step in self.all_steps() {
            let Work::Steps { rollout: Some(rollout), .. } = &step.work else { continue };
            if let Some(by) = &rollout.by {
                facts.entry(by.fact.clone()).or_default().extend(by.named().cloned());
            }
        }
        facts
    }
}

fn collect(steps: &Steps, all: &mut Vec<Arc<Step>>) {
    for step in steps.iter() {
        all.push(step.clone());
        if let Work::Steps { steps, rollout } = &step.work {
            collect(steps, all);
            if let Some(rollout) = rollout {
                collect(&rollout.check, all);
            }
        }
    }
}

impl Step {
    /// Returns the rollout of a group, if it has one.
    pub fn rollout(&self) -> Option<&Rollout> {
        match &self.work {
            Work::Steps { rollout, .. } => rollout.as_ref(),
            Work::Request(_) | Work::Wait(_) => None,
        }
    }

    /// Returns true unless the step is known to change nothing.
    pub(crate) fn may_change(&self) -> bool {
        match &self.work {
            Work::Request(Request::Action { agent, action, .. }) => {
                !changes_nothing(agent, action) || self.undo.is_some()
            }
            Work::Request(_) => true,
            Work::Wait(_) => false,
            Work::Steps { steps, .. } => steps.iter().any(|step| step.may_change()),
        }
    }

    /// Returns true if the step itself asks nodes, or acts on this host for the nodes of a batch.
    pub fn concerns_nodes(&self) -> bool {
        matches!(&self.work, Work::Request(request) if request.is_for_nodes())
            || self.uses(BATCH_NODES)
    }

    /// Returns true if the step waits for work in the background, although it has no `follow`.
    pub fn follows_background_work_by_default(&self) -> bool {
        self.follow.is_none()
            && matches!(&self.work, Work::Request(request) if request.rules().runs_in_background())
    }

    /// Returns true if the step's request, undo or conditions have the placeholder with this name.
    pub(crate) fn uses(&self, name: &str) -> bool {
        matches!(&self.work, Work::Request(request) if request.uses(name))
            || self.undo.as_ref().is_some_and(|undo| undo.uses(name))
            || self.when.iter().chain(&self.expect).any(|condition| uses(&condition.value, name))
    }
}

impl Grouping {
    /// Returns the values whose place in the order is given.
    pub(crate) fn named(&self) -> impl Iterator<Item = &Name> {
        self.first.iter().chain(&self.last)
    }

    /// Compares the places of two groups. Groups without a given place are sorted by name.
    pub(crate) fn compare(&self, group: &Name, other: &Name) -> Ordering {
        let place = |value: &Name| {
            let among = |values: &[Name]| values.iter().position(|named| named == value);
            match (among(&self.first), among(&self.last)) {
                (Some(index), _) => (0, index),
                (None, None) => (1, 0),
                (None, Some(index)) => (2, index),
            }
        };
        place(group).cmp(&place(other)).then_with(|| natural::compare(group, other))
    }
}

impl NodeSet {
    /// Returns the node set with its placeholders replaced.
    pub fn expand(&self, values: &Values) -> Self {
        let text = |text: &String| expand_text(text, values);
        let texts = |texts: &[String]| texts.iter().map(text).collect();
        let named = |texts: &BTreeMap<String, String>| {
            texts.iter().map(|(name, value)| (name.clone(), text(value))).collect()
        };
        Self {
            query: self.query.as_ref().map(text),
            options: named(&self.options),
            agents: texts(&self.agents),
            classes: texts(&self.classes),
            facts: texts(&self.facts),
            identities: texts(&self.identities),
            select: self.select.as_ref().map(text),
            collective: self.collective.as_ref().map(text),
            list: self.list.as_ref().map(text),
            command: texts(&self.command),
            needs: named(&self.needs),
            ..self.clone()
        }
    }
}
