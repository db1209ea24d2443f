//! The request to stop expecting a region or some of its nodes, and its effect.

use std::collections::BTreeSet;

use antiphon_core::RegionId;
use serde::{Deserialize, Serialize};

/// A request to stop expecting a region, or some of its nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgetQuery {
    /// The region.
    pub region: RegionId,
    /// The part of it that is gone. Only a gateway of that region can forget nodes.
    #[serde(rename = "only_nodes", default)]
    pub scope: ForgetScope,
    /// The operator, for the audit log.
    pub by: String,
}

/// The part of a region that is gone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "OnlyNodes", into = "OnlyNodes")]
pub enum ForgetScope {
    /// The whole region.
    #[default]
    Region,
    /// All nodes that are absent now.
    AbsentNodes,
    /// The nodes with these names. Limit: [`Self::NAME_BYTES_MAX`].
    Nodes(BTreeSet<String>),
}

impl ForgetScope {
    /// Limit on the JSON of the names in one request, with which it fits into a question to a sibling.
    pub const NAME_BYTES_MAX: usize = 12 << 10;
}

/// A [`ForgetScope`] in JSON. Names take the place of the flag.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum OnlyNodes {
    Flag(bool),
    Names(BTreeSet<String>),
}

impl From<OnlyNodes> for ForgetScope {
    fn from(only_nodes: OnlyNodes) -> Self {
        match only_nodes {
            OnlyNodes::Flag(false) => Self::Region,
            OnlyNodes::Flag(true) => Self::AbsentNodes,
            OnlyNodes::Names(names) => Self::Nodes(names),
        }
    }
}

impl From<ForgetScope> for OnlyNodes {
    fn from(scope: ForgetScope) -> Self {
        match scope {
            ForgetScope::Region => Self::Flag(false),
            ForgetScope::AbsentNodes => Self::Flag(true),
            ForgetScope::Nodes(names) => Self::Names(names),
        }
    }
}

/// The effect of a request to stop expecting nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgottenNodes {
    /// The number of nodes that were still expected; `None` if the gateway has no list of nodes.
    pub dismissed: Option<u64>,
    /// The first [`Self::NAMES_MAX`] of their names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
}

impl ForgottenNodes {
    /// Limit on the names, as in a page of the list.
    pub const NAMES_MAX: usize = 10_000;

    /// Returns the effect at a gateway that has a list, and has dismissed these nodes.
    #[must_use]
    pub fn of(mut names: Vec<String>) -> Self {
        let dismissed = Some(names.len() as u64);
        names.truncate(Self::NAMES_MAX);
        Self { dismissed, names }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scope_has_the_form_of_0_11() {
        for (scope, json) in [
            (ForgetScope::Region, "false"),
            (ForgetScope::AbsentNodes, "true"),
            (ForgetScope::Nodes(["old".to_owned()].into()), r#"["old"]"#),
        ] {
            assert_eq!(serde_json::to_string(&scope).unwrap(), json);
            assert_eq!(serde_json::from_str::<ForgetScope>(json).unwrap(), scope);
        }
    }
}
