//! Compares the user's own entries in lists of nodes to spare with the nodes that were found.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::PathBuf;

use antiphon_wire::Identity;

use super::mentions::ListText;
use super::row::words;
use super::spellings::{ROW_NAMES_MAX, Spellings, is_abbreviation};
use super::{Entry, ListError};

/// The lists that people wrote. Results are not among them, because nodes spell their own names
/// correctly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OwnEntries(pub(super) Vec<OwnList>);

/// A list that a person wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OwnList {
    pub(crate) path: PathBuf,
    pub(super) entries: Vec<Entry>,
    /// `None` if the list has only its entries, their label, and comments.
    pub(super) text: Option<ListText>,
}

impl OwnEntries {
    pub(crate) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    pub(crate) fn lists(&self) -> &[OwnList] {
        &self.0
    }

    /// Returns a name for each row.
    pub(crate) fn names(&self) -> Vec<Identity> {
        let names = self.check(&[], &[]).expect("no entry resembles a node if there are none");
        names.into_iter().filter_map(|name| name.parse().ok()).collect()
    }

    /// Returns a name for each row that matches none of the nodes that were left out.
    ///
    /// # Errors
    /// Returns an error if an entry without a match probably means one of the remaining nodes, or if
    /// another cell, key or value names one.
    pub(crate) fn check(
        &self,
        left_out: &[Identity],
        remaining: &[Identity],
    ) -> Result<Vec<&str>, ListError> {
        if self.0.is_empty() {
            return Ok(Vec::new());
        }
        let left_out: BTreeSet<_> = left_out.iter().collect();
        let has_remaining = !remaining.is_empty();
        let remaining = Spellings::of(remaining);
        let mut unmatched = Vec::new();
        for list in &self.0 {
            for row in list.entries.chunk_by(|first, second| first.row == second.row) {
                // Beside `db1.eu.example.net`, `db1` does not mean `db1.us.example.net`.
                let names = row.iter().filter(|entry| !is_abbreviated_in(entry, row));
                let mut names = names.filter(|entry| !left_out.contains(&entry.node));
                let similar = names
                    .clone()
                    .find_map(|entry| Some((entry, remaining.similar_to(entry.node.as_str())?)));
                if let Some((entry, node)) = similar {
                    return Err(list.error(slip(entry, node)));
                }
                if !row.iter().any(|entry| left_out.contains(&entry.node)) {
                    let full = names.clone().find(|entry| entry.node.as_str().contains('.'));
                    unmatched
                        .extend(full.or_else(|| names.next()).map(|entry| entry.node.as_str()));
                }
            }
        }
        if has_remaining {
            self.0.iter().try_for_each(|list| list.check_other_cells(&left_out, &remaining))?;
        }
        let mut seen = BTreeSet::new();
        unmatched.retain(|name| seen.insert(*name));
        Ok(unmatched)
    }
}

impl OwnList {
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Identity> {
        self.entries.iter().map(|entry| &entry.node)
    }

    /// Returns the first word besides the entries that looks like the name of a host.
    pub(crate) fn further_host(&self) -> Option<String> {
        self.text.as_ref()?.first_host_name(&self.nodes().map(Identity::as_str).collect())
    }

    /// Returns true if a list with other cells has this word anywhere.
    pub(crate) fn mentions(&self, word: &str) -> bool {
        self.text.as_ref().is_some_and(|it| words(&it.text).any(|other| other == word))
    }

    fn check_other_cells(
        &self,
        left_out: &BTreeSet<&Identity>,
        remaining: &Spellings<'_>,
    ) -> Result<(), ListError> {
        let Some(text) = &self.text else { return Ok(()) };
        let spared = self.nodes().chain(left_out.iter().copied());
        let spared: HashSet<_> = spared.map(Identity::as_str).collect();
        text.check(&spared, remaining).map_err(|detail| self.error(detail))
    }

    fn error(&self, detail: String) -> ListError {
        ListError::Malformed { path: self.path.clone(), detail }
    }
}

/// Returns the entries that probably mean one of these nodes, each with that node.
pub(crate) fn near_matches(
    entries: &BTreeSet<Identity>,
    nodes: &[Identity],
) -> BTreeMap<Identity, Identity> {
    if entries.is_empty() {
        return BTreeMap::new();
    }
    let nodes = Spellings::of(nodes);
    entries
        .iter()
        .filter_map(|entry| Some((entry.clone(), nodes.similar_to(entry.as_str())?.clone())))
        .collect()
}

fn slip(entry: &Entry, node: &Identity) -> String {
    let place = entry.line.map(|line| format!(" (line {line})")).unwrap_or_default();
    format!(
        "{}{place} matches no node, but resembles {node}, which would not be left out; write that name exactly, or remove the entry",
        entry.node
    )
}

fn is_abbreviated_in(entry: &Entry, row: &[Entry]) -> bool {
    let name = entry.node.as_str();
    row.iter().take(ROW_NAMES_MAX).any(|other| is_abbreviation(name, other.node.as_str()))
}
