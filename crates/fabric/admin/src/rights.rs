//! The rights of operators.

use std::{collections::BTreeSet, fmt};

use serde::Deserialize;

/// A right of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// To read the state of the fabric: `status`, `links`, `explain` and so on.
    Read,
    /// To see who requested what: `audit`, `requests`, and `policy apply --dry-run`.
    Audit,
    /// To change something: `drain`, `halt`, `policy apply` and so on.
    Change,
}

impl Right {
    const ALL: [Self; 3] = [Self::Read, Self::Audit, Self::Change];
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Audit => "audit",
            Self::Change => "change",
        })
    }
}

/// The rights that one operator has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights(BTreeSet<Right>);

impl Rights {
    /// Returns all rights.
    pub fn all() -> Self {
        Self(Right::ALL.into())
    }

    /// Returns true if the operator has no right at all.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if the operator has this right.
    pub fn include(&self, right: Right) -> bool {
        self.0.contains(&right)
    }
}

impl FromIterator<Right> for Rights {
    fn from_iter<T: IntoIterator<Item = Right>>(rights: T) -> Self {
        Self(rights.into_iter().collect())
    }
}
