//! The conditions by which a job selects its nodes, and their comparison. Pure.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::text::some_nodes;

/// The maximum number of names in a description.
const NAMED: usize = 5;

/// The nodes for which a command is meant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Selection {
    pub(crate) fabric: FabricMarks,
    pub(crate) collective: String,
    /// The names of `--federations`, of which a node needs one.
    pub(crate) federations: BTreeSet<String>,
    /// The values of `-I`, of which a node needs one.
    pub(crate) identities: BTreeSet<String>,
    /// The conditions of which a node needs all, as options such as `-F role=web`.
    pub(crate) conditions: BTreeSet<String>,
    /// A description of the list that names the nodes.
    pub(crate) list: Option<String>,
    /// The value of `--limit`.
    pub(crate) limit: Option<String>,
}

/// The marks by which a client recognises its fabric, whose name it does not know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FabricMarks {
    /// Digests of the CA file's content and of its path. One is enough, so it can be renewed or moved.
    pub(crate) ca: BTreeSet<String>,
    pub(crate) brokers: BTreeSet<String>,
}

/// The relation of a command's selection to that of its job. Each text names a difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Relation {
    Same,
    /// The selection differs, but keeps all conditions.
    Compatible(String),
    /// The selection may have nodes that the job excludes.
    Wider(String),
}

impl Selection {
    /// Returns the [`list`](Self::list) of a command with `--from-job`.
    pub(crate) fn list_of_job(name: &str) -> String {
        format!("the nodes of job {name}")
    }

    /// Compares the selection of a command with this one.
    pub(crate) fn compare(&self, given: &Self) -> Relation {
        if let Some(difference) = self.other_ca(given) {
            return Relation::Wider(difference);
        }
        let selects = format!("it selects {}, not {}", self.describe(), given.describe());
        let keeps_all = self.collective == given.collective
            && is_within(&given.federations, &self.federations)
            && is_within(&given.identities, &self.identities)
            && given.conditions.is_superset(&self.conditions)
            && (self.list.is_none() || given.list.is_some());
        if !keeps_all {
            Relation::Wider(selects)
        } else if *self != (Self { fabric: self.fabric.clone(), ..given.clone() }) {
            Relation::Compatible(selects)
        } else {
            self.other_brokers(given).map_or(Relation::Same, Relation::Compatible)
        }
    }

    /// Returns the reason why a command may be connected to another fabric than this selection.
    pub(crate) fn other_fabric(&self, given: &Self) -> Option<String> {
        self.other_ca(given).or_else(|| self.other_brokers(given))
    }

    /// Returns true if the `--federations` of a command reach all regions that this selection reaches.
    pub(crate) fn is_reached_by(&self, given: &Self) -> bool {
        is_within(&self.federations, &given.federations)
    }

    fn other_ca(&self, given: &Self) -> Option<String> {
        let brokers = names(&self.fabric.brokers);
        (self.fabric.ca.is_disjoint(&given.fabric.ca))
            .then(|| format!("it belongs to the fabric of {brokers}, which has a different CA"))
    }

    /// Returns the difference if the command uses another region, or another fabric with the same CA.
    fn other_brokers(&self, given: &Self) -> Option<String> {
        let (stored, given) = (&self.fabric.brokers, &given.fabric.brokers);
        stored
            .is_disjoint(given)
            .then(|| format!("it began on {}, not on {}", names(stored), names(given)))
    }

    /// Returns the selection as options, for people.
    pub(crate) fn describe(&self) -> String {
        let mut words: Vec<_> = self.conditions.iter().cloned().collect();
        if !self.identities.is_empty() {
            words.push(format!("-I {}", names(&self.identities)));
        }
        words.extend(self.list.clone());
        if words.is_empty() {
            words.push("all nodes".to_owned());
        }
        words.push(format!("in {}", self.collective));
        if !self.federations.is_empty() {
            words.push(format!("--federations {}", names(&self.federations)));
        }
        words.extend(self.limit.iter().map(|limit| format!("--limit {limit}")));
        words.join(" ")
    }
}

/// Returns true if alternatives allow nothing beyond others. An empty set allows everything.
fn is_within(given: &BTreeSet<String>, stored: &BTreeSet<String>) -> bool {
    stored.is_empty() || (!given.is_empty() && given.is_subset(stored))
}

fn names(names: &BTreeSet<String>) -> String {
    some_nodes(names.iter().map(String::as_str), NAMED)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(words: &[&str]) -> BTreeSet<String> {
        words.iter().map(ToString::to_string).collect()
    }

    fn stored() -> Selection {
        Selection {
            fabric: FabricMarks { ca: set(&["content", "path"]), brokers: set(&["b1", "b2"]) },
            collective: "mcollective".to_owned(),
            federations: set(&["eu", "us"]),
            identities: set(&["/^web/", "db1"]),
            conditions: set(&["-F role=web"]),
            list: Some("a list".to_owned()),
            limit: None,
        }
    }

    fn relation(change: fn(&mut Selection)) -> Relation {
        let mut given = stored();
        change(&mut given);
        stored().compare(&given)
    }

    #[test]
    fn selection_survives_a_renewed_ca_and_a_replaced_broker() {
        let renew: fn(&mut Selection) = |given| {
            given.fabric = FabricMarks { ca: set(&["new", "path"]), brokers: set(&["b2", "b3"]) };
        };
        assert_eq!(relation(renew), Relation::Same);
    }

    #[test]
    fn selection_without_a_stored_condition_is_wider() {
        let changes: [fn(&mut Selection); 9] = [
            |given| given.fabric.ca = set(&["other"]),
            |given| given.collective = "eu".to_owned(),
            |given| given.federations.clear(),
            |given| given.federations = set(&["eu", "ap"]),
            |given| given.identities.clear(),
            |given| given.identities = set(&["db1", "db2"]),
            |given| given.conditions.clear(),
            |given| given.conditions = set(&["-F role=db"]),
            |given| given.list = None,
        ];
        for (index, change) in changes.into_iter().enumerate() {
            assert!(matches!(relation(change), Relation::Wider(_)), "{index}");
        }
    }

    #[test]
    fn selection_with_further_conditions_is_compatible() {
        let changes: [fn(&mut Selection); 6] = [
            |given| given.fabric.brokers = set(&["us1"]),
            |given| given.federations = set(&["us"]),
            |given| given.identities = set(&["db1"]),
            |given| given.conditions = set(&["-F role=web", "-C nginx"]),
            |given| given.list = Some("another list".to_owned()),
            |given| given.limit = Some("5".to_owned()),
        ];
        for (index, change) in changes.into_iter().enumerate() {
            assert!(matches!(relation(change), Relation::Compatible(_)), "{index}");
        }
    }
}
