//! A short list of names, kept as one string. A region has a few dozen agents and services.

use std::sync::Arc;

use antiphon_wire::Agent;
use serde::{Deserialize, Serialize};

/// Names of agents, sorted and without duplicates. At most [`NameList::MAX`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NameList(Arc<str>);

impl NameList {
    /// Limit on the names in one list; further names are left out. Choria's largest installations
    /// run about 50 agents.
    pub const MAX: usize = 256;

    /// Creates a list of these names: sorted, without duplicates, and cut after [`Self::MAX`].
    #[must_use]
    pub fn new<'a>(names: impl IntoIterator<Item = &'a Agent>) -> Self {
        let names: std::collections::BTreeSet<&str> =
            names.into_iter().map(Agent::as_str).collect();
        let names: Vec<&str> = names.into_iter().take(Self::MAX).collect();
        Self(names.join("\n").into())
    }

    /// Returns true if the list contains a name.
    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.iter().any(|known| known == name)
    }

    /// Returns the names in order.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        // A name is one NATS token, so it contains no line break.
        self.0.split('\n').filter(|name| !name.is_empty())
    }
}

impl Default for NameList {
    fn default() -> Self {
        Self("".into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_list_is_sorted_and_contains_all_its_names() {
        let agents = ["rpcutil", "package", "rpcutil"].map(|name| Agent::try_from(name).unwrap());
        let list = NameList::new(&agents);
        assert_eq!(list.iter().collect::<Vec<_>>(), ["package", "rpcutil"]);
        assert!(list.contains("package") && !list.contains("pack"));
        assert!(!NameList::default().contains("") && NameList::default().iter().count() == 0);
    }

    #[test]
    fn a_name_list_has_a_limited_length() {
        let agents: Vec<Agent> =
            (0..1000).map(|n| Agent::try_from(format!("a{n}")).unwrap()).collect();
        assert_eq!(NameList::new(&agents).iter().count(), NameList::MAX);
    }
}
