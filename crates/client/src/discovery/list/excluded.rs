//! Lists of nodes to leave out. A result counts with all nodes that it asked, whatever they answered.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use antiphon_wire::Identity;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{ListError, ListFormat, Names, identities};

/// The nodes in a file of `--except`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Excluded {
    /// The nodes of a list, or those that have answered in a result.
    pub(crate) nodes: Vec<Identity>,
    /// The nodes that were asked for a result, and did not answer.
    pub(crate) silent: Vec<Identity>,
    /// Messages about lines that are ignored.
    pub(crate) troubles: Vec<String>,
}

/// The names in the JSON of `req` or, with the aliases, of `tasks run`.
#[derive(Deserialize)]
struct ResultNames {
    /// A key that other lists of nodes do not have.
    #[serde(rename = "agent", alias = "task_id")]
    _mark: IgnoredAny,
    #[serde(alias = "nodes")]
    replies: Vec<ReplyName>,
    request_stats: Option<Statistics>,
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
    pub(crate) fn parse(text: &str, format: ListFormat, origin: &Path) -> Result<Self, ListError> {
        let Names { found, left_out, failed, silent } = Names::parse(text, format, origin)?;
        // A reply may have any sender, but discovery finds only valid names.
        let valid = |name: String| Identity::try_from(name).ok();
        let silent: BTreeSet<_> = silent.into_iter().filter_map(valid).collect();
        let mut nodes = identities(found, text, origin)?;
        nodes.extend(failed.into_iter().filter_map(valid));
        nodes.retain(|node| !silent.contains(node));
        Ok(Self { nodes, silent: silent.into_iter().collect(), troubles: left_out })
    }

    /// Reads a result in JSON without keeping the nodes' answers, which are many times as large as
    /// their names. Returns `None` for any other file, which [`Self::parse`] then reads or refuses.
    pub(crate) fn of_result_file(path: &Path) -> Option<Self> {
        // A pipe could not be read a second time.
        let file = path.is_file().then(|| File::open(path))?.ok()?;
        let result: ResultNames = serde_json::from_reader(BufReader::new(file)).ok()?;
        let silent = result.request_stats.and_then(|stats| stats.no_responses).unwrap_or_default();
        let mut excluded = Self { silent, ..Self::default() };
        for ReplyName { sender, state } in result.replies {
            if state.as_deref() == Some("silent") {
                excluded.silent.push(sender);
            } else {
                excluded.nodes.push(sender);
            }
        }
        Some(excluded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_counts_with_all_nodes_that_it_asked() {
        let request = r#"{"agent": "puppet", "request_stats": {"no_responses": ["n3"]},
            "replies": [{"sender": "n1", "statuscode": 0}, {"sender": "n2", "statuscode": 1}]}"#;
        let task = r#"{"task_id": "1", "nodes": [{"node": "n1", "state": "succeeded"},
            {"node": "n2", "state": "failed"}, {"node": "n3", "state": "silent"}]}"#;
        let [n1, n2, n3] = ["n1", "n2", "n3"].map(|name| name.parse::<Identity>().unwrap());
        let expected = Excluded { nodes: vec![n1, n2], silent: vec![n3], troubles: Vec::new() };
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("result");
        for text in [request, task] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(Excluded::of_result_file(&path).unwrap(), expected);
            assert_eq!(Excluded::parse(text, ListFormat::Text, &path).unwrap(), expected);
        }
    }
}
