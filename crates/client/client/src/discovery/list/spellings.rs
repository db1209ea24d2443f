//! Compares names as people write them: in any case, and with or without their domain.

use std::collections::BTreeMap;
use std::iter::successors;

use antiphon_wire::Identity;

/// The number of names in a row that are searched for the long form of a short name.
pub(super) const ROW_NAMES_MAX: usize = 16;

/// Nodes by their names in lower case.
pub(super) struct Spellings<'a>(BTreeMap<String, &'a Identity>);

impl<'a> Spellings<'a> {
    pub(super) fn of(nodes: &'a [Identity]) -> Self {
        Self(nodes.iter().map(|node| (node.as_str().to_lowercase(), node)).collect())
    }

    /// Returns a node whose name differs from this one only in case, or by a domain that one of them
    /// lacks.
    pub(super) fn similar_to(&self, name: &str) -> Option<&'a Identity> {
        if self.0.is_empty() {
            return None;
        }
        let name = name.to_lowercase();
        let mut shorter = [name.as_str()].into_iter().chain(abbreviations(&name));
        let prefix = format!("{name}.");
        let longer = self.0.range(prefix.clone()..).next();
        let longer = longer.filter(|(longer, _)| longer.starts_with(&prefix));
        shorter.find_map(|name| self.0.get(name)).or(longer.map(|(_, node)| node)).copied()
    }
}

/// Returns a name without its last label, without its last two, and so on.
pub(super) fn abbreviations(name: &str) -> impl Iterator<Item = &str> {
    successors(Some(name), |name| Some(name.rsplit_once('.')?.0)).skip(1)
}

/// Returns true if `short` is `name` without a domain, in any case.
pub(super) fn is_abbreviation(short: &str, name: &str) -> bool {
    abbreviations(name).any(|abbreviation| abbreviation.eq_ignore_ascii_case(short))
}
