//! The nodes of a run.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::template::as_text;

/// The name of a node or a region.
pub type Name = Arc<str>;

/// The nodes of a run. They are determined at its start: a resumed run uses the same nodes, even if
/// others have joined in the meantime.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fleet {
    /// The region of each node.
    pub regions: BTreeMap<Name, Name>,
    /// The nodes of each node set in the playbook.
    pub sets: BTreeMap<String, Vec<Name>>,
    /// The sets whose nodes are in the order of a user's list.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub listed_sets: BTreeSet<String>,
    /// The values of the facts by which rollouts divide regions: by fact, then by node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub facts: BTreeMap<Name, BTreeMap<Name, Name>>,
}

impl Fleet {
    /// Adds a node to a set.
    pub fn add(&mut self, set: &str, node: &str, region: &str) {
        let node: Name = node.into();
        self.regions.insert(node.clone(), region.into());
        self.sets.entry(set.to_owned()).or_default().push(node);
    }

    /// Removes these nodes from all sets.
    pub fn remove(&mut self, nodes: &BTreeSet<Name>) {
        self.regions.retain(|node, _| !nodes.contains(node));
        self.sets.values_mut().for_each(|set| set.retain(|node| !nodes.contains(node)));
        for values in self.facts.values_mut() {
            values.retain(|node, _| !nodes.contains(node));
        }
    }

    /// Stores the value of a fact as a text. An empty text, a list or a map is no name for a group
    /// of nodes. With such a value, the node counts as one without the fact.
    pub fn add_fact(&mut self, fact: &str, node: &str, value: &Value) {
        let text = match value {
            Value::String(_) | Value::Number(_) | Value::Bool(_) => as_text(value),
            Value::Null | Value::Array(_) | Value::Object(_) => return,
        };
        if !text.is_empty() {
            self.facts.entry(fact.into()).or_default().insert(node.into(), text.into());
        }
    }

    /// Returns the value of a fact on a node. `None` if the node does not have the fact.
    pub fn fact(&self, fact: &str, node: &str) -> Option<&Name> {
        self.facts.get(fact)?.get(node)
    }

    /// Returns the region of a node.
    pub fn region(&self, node: &str) -> Option<&Name> {
        self.regions.get(node)
    }

    /// Returns true if a user's list has these nodes in this order.
    pub(crate) fn is_in_listed_order(&self, nodes: &[Name]) -> bool {
        self.listed_sets.iter().any(|set| {
            let mut rest = self.set(set).iter();
            nodes.iter().all(|node| rest.any(|listed| listed == node))
        })
    }

    /// Returns the nodes of a set.
    pub fn set(&self, name: &str) -> &[Name] {
        self.sets.get(name).map_or(&[], Vec::as_slice)
    }
}
