//! Lists of nodes to leave out. A result counts with all nodes that it asked, whatever they answered. One of
//! `--show-if` counts only with the selected nodes.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use antiphon_wire::Identity;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::mentions::ListText;
use super::structure::{NOT_RUN, SILENT};
use super::{ListError, ListFormat, NAMES_MAX, Names, OwnEntries, OwnList, Purpose};

/// The nodes in a file of `--except`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Excluded {
    /// The nodes of a list, or those that have answered in a result.
    pub(crate) nodes: Vec<Identity>,
    /// The nodes that were asked for a result, and did not answer.
    pub(crate) silent: Vec<Identity>,
    /// Messages about lines that are ignored.
    pub(crate) troubles: Vec<String>,
    /// The entries that are not those of a result.
    pub(crate) own: OwnEntries,
    /// The agents and actions of the results that have only the replies which `--show-if` has selected.
    pub(crate) selections: Vec<(String, String)>,
}

/// The names in the JSON of `req` or, with the aliases, of `tasks run`.
#[derive(Deserialize)]
struct ResultNames {
    /// A key that other lists of nodes do not have.
    #[serde(rename = "agent", alias = "task_id")]
    agent: String,
    action: Option<String>,
    show_if: Option<IgnoredAny>,
    #[serde(alias = "nodes")]
    replies: Vec<ReplyName>,
    request_stats: Option<Statistics>,
    error: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct ReplyName {
    #[serde(alias = "node")]
    sender: Identity,
    state: Option<String>,
}

#[derive(Deserialize)]
struct Statistics {
    no_responses: Option<Vec<Identity>>,
}

impl Excluded {
    /// Parses a list in any format. `origin` is only used in messages.
    pub(crate) fn parse(
        text: String,
        format: ListFormat,
        origin: &Path,
    ) -> Result<Self, ListError> {
        let Names { mut found, left_out, failed, silent, selections, has_other_cells, .. } =
            Names::parse(&text, format, Purpose::Spare, origin)?;
        let text = has_other_cells.then_some(ListText { text, format });
        // A reply may have any sender, but discovery finds only valid names.
        let valid = |name: String| Identity::try_from(name).ok();
        let silent: BTreeSet<_> = silent.into_iter().filter_map(valid).collect();
        let mut nodes: Vec<_> = found.iter().map(|entry| entry.node.clone()).collect();
        nodes.extend(failed.into_iter().filter_map(valid));
        nodes.retain(|node| !silent.contains(node));
        found.retain(|entry| entry.row.is_some());
        let is_result = found.is_empty() && text.is_none() && nodes.len() + silent.len() > 0;
        let list = OwnList { path: origin.to_owned(), entries: found, text };
        let own = OwnEntries(Vec::from_iter((!is_result).then_some(list)));
        Ok(Self {
            nodes,
            silent: silent.into_iter().collect(),
            troubles: left_out,
            own,
            selections,
        })
    }

    /// Reads a result in JSON without keeping the nodes' answers, which are many times as large as
    /// their names. Returns `None` for any other file, which [`Self::parse`] then reads or refuses.
    pub(crate) fn of_result_file(path: &Path) -> Option<Self> {
        // A pipe could not be read a second time.
        let file = path.is_file().then(|| File::open(path))?.ok()?;
        let result: ResultNames = serde_json::from_reader(BufReader::new(file)).ok()?;
        if result.error.is_some() || result.replies.len() > NAMES_MAX {
            return None;
        }
        let mut excluded = Self::default();
        if result.show_if.is_some() {
            excluded.selections.push((result.agent, result.action.unwrap_or_default()));
        } else if let Some(stats) = result.request_stats {
            excluded.silent = stats.no_responses.unwrap_or_default();
        }
        for ReplyName { sender, state } in result.replies {
            match state.as_deref() {
                Some(SILENT) => excluded.silent.push(sender),
                Some(NOT_RUN) => {}
                Some(_) | None => excluded.nodes.push(sender),
            }
        }
        Some(excluded)
    }
}

#[cfg(test)]
mod random_lists;
#[cfg(test)]
mod tests;
