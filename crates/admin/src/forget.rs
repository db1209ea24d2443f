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
    /// True if the reply may be [`ForgottenNodes`]. Commands and gateways of 0.5.0 know only an empty one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wants_effect: bool,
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

/// A [`ForgetScope`] in JSON. Names take the place of the flag, so that a gateway of 0.6.0 cannot read
/// the request. It would ignore a field of their own, and dismiss all absent nodes.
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
    /// The first [`Self::NAMES_MAX`] of their names. Gateways of 0.6.0 give none.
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

    /// The field as gateways of 0.6.0 read it.
    #[derive(Deserialize)]
    struct Released {
        #[serde(default)]
        only_nodes: bool,
    }

    #[test]
    fn gateway_of_0_6_reads_each_request_as_it_is_meant_or_not_at_all() {
        for (scope, expected) in [
            (ForgetScope::Region, Some(false)),
            (ForgetScope::AbsentNodes, Some(true)),
            (ForgetScope::Nodes(["old".to_owned()].into()), None),
        ] {
            let region = "eu".parse().unwrap();
            let query = ForgetQuery { region, scope, wants_effect: true, by: String::new() };
            let json = serde_json::to_string(&query).unwrap();

            let released = serde_json::from_str::<Released>(&json).ok();
            assert_eq!(released.map(|query| query.only_nodes), expected);
            assert_eq!(serde_json::from_str::<ForgetQuery>(&json).unwrap(), query);
        }
    }
}
