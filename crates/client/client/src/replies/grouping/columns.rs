//! Chooses the outputs by which replies are grouped.
//!
//! Whole replies seldom agree, because they contain times. So the columns are the outputs that a DDL
//! counts in its summaries. For the built-in DDLs, `columns.json` lists outputs that people look for too.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::Hash;

use super::{Data, Node};
use crate::replies::outputs::{DETAIL, LastRun, Output, RESULT, text};
use crate::request::ddl::Action;

/// The outputs that are shown unless they are empty, by agent and action. An empty list means that the
/// replies contain nothing to compare.
///
/// Some agents succeed although their work has failed. `exitcode=0` lists an output that shows this, with
/// its value on a healthy node. It is left out only if all nodes have that value.
const LISTED: &str = include_str!("columns.json");

/// The maximum number of keys that get a column each. Nodes choose their keys, so there may be any number.
const KEYS_MAX: usize = 16;

/// The length up to which a value is shown although all nodes have it, beside others that differ.
const COMMON_VALUE_BYTES_MAX: usize = 20;

/// The number of different replies from which a table is hard to read, however many nodes share them.
const MANY_ROWS: usize = 10;

/// The rule that decides which replies share a row.
#[derive(Clone, Debug)]
pub(crate) enum Columns {
    /// Exactly these outputs.
    Chosen(Vec<Output>),
    /// The listed outputs that are not empty, and the counted ones that tell further replies apart.
    Described { listed: Vec<Listed>, counted: Vec<Output> },
    /// The result of the Puppet run that a reply describes, and its detail.
    LastRun,
    /// Only identical replies share a row. A DDL may declare the names of their outputs.
    Identical { declared: Vec<String> },
}

/// An output in `columns.json`.
#[derive(Clone, Debug)]
pub(crate) struct Listed {
    output: Output,
    /// The value that is not worth a column, if all nodes have it. It may be empty.
    usual: String,
}

/// The rows into which replies are divided.
pub(super) struct Division<'a> {
    pub(super) columns: Vec<String>,
    /// The value of each column, for each row.
    pub(super) values: Vec<Vec<Cow<'a, str>>>,
    pub(super) row_of_reply: Vec<usize>,
}

/// The number of the row of each reply. Rows are numbered in the order of their first replies.
struct Rows {
    of_reply: Vec<usize>,
    count: usize,
}

impl Columns {
    /// Returns the columns for an action, if the user has chosen none.
    pub(crate) fn of_action(agent: &str, action: &Action) -> Self {
        if LastRun::is_in_replies(agent, action) {
            return Self::LastRun;
        }
        let mut all: BTreeMap<String, Vec<String>> =
            serde_json::from_str(LISTED).expect("the built-in list is valid");
        // With `--wait`, `shell start` has the outputs of `run`, and a handle that differs on every node.
        let is_like_run =
            agent == "shell" && action.name == "start" && action.output.contains_key("exitcode");
        let listed =
            all.remove(&format!("{agent} {}", if is_like_run { "run" } else { &action.name }));
        let summaries = action.aggregate.iter().filter(|aggregate| {
            matches!(aggregate.function.as_str(), "summary" | "boolean_summary")
        });
        let output =
            |name: &str| Output::of(agent, action, name).unwrap_or_else(|_| Output::at(name));
        let counted: Vec<_> =
            summaries.filter_map(|summary| summary.args.first()?.as_str()).map(output).collect();
        if listed.is_none() && counted.is_empty() {
            return Self::Identical { declared: action.output.keys().cloned().collect() };
        }
        let entry = |entry: &String| {
            let (name, usual) = entry.split_once('=').unwrap_or((entry, ""));
            Listed { output: output(name), usual: usual.to_owned() }
        };
        let listed = listed.iter().flatten().map(entry).collect();
        Self::Described { listed, counted }
    }

    /// Returns true if a column is derived from the summary of a Puppet run.
    pub(crate) fn describe_last_run(&self) -> bool {
        match self {
            Self::LastRun => true,
            Self::Chosen(outputs) => outputs.iter().any(Output::describes_last_run),
            Self::Described { .. } | Self::Identical { .. } => false,
        }
    }

    /// Returns true if a column has the details of Puppet runs.
    pub(crate) fn have_run_detail(&self) -> bool {
        let is_detail = |output: &Output| output.describes_last_run() && !output.is_run_result();
        match self {
            Self::LastRun => true,
            Self::Chosen(outputs) => outputs.iter().any(is_detail),
            Self::Described { .. } | Self::Identical { .. } => false,
        }
    }

    /// Returns the index of the column with the results of Puppet runs, if there is one.
    pub(super) fn result_column(&self) -> Option<usize> {
        match self {
            Self::LastRun => Some(0),
            Self::Chosen(outputs) => outputs.iter().position(Output::is_run_result),
            Self::Described { .. } | Self::Identical { .. } => None,
        }
    }

    /// Returns the outputs to suggest for `--group-by`, if comparing whole replies has left this many rows.
    /// Only the user knows which outputs are times.
    pub(super) fn choices<'a>(&'a self, replies: &[&'a Data], rows: usize) -> Vec<&'a str> {
        let Self::Identical { declared } = self else { return Vec::new() };
        let differ_mostly = rows > 1 && rows * 4 > replies.len() * 3;
        let Some(first) = replies.first().filter(|_| differ_mostly || rows >= MANY_ROWS) else {
            return Vec::new();
        };
        let mut names: Vec<_> = declared.iter().map(String::as_str).collect();
        if names.is_empty() {
            names.extend(first.keys().map(String::as_str).filter(|name| !name.is_empty()));
        }
        if names.len() > 1 { names } else { Vec::new() }
    }

    pub(super) fn divide<'a>(&'a self, nodes: &[Node<'_>], replies: &[&'a Data]) -> Division<'a> {
        let mut rows =
            Rows { of_reply: vec![0; replies.len()], count: usize::from(!replies.is_empty()) };
        let values = |output: &'a Output| {
            nodes.iter().zip(replies).map(move |(node, data)| output.text(node.name, data))
        };
        let has_value = |output: &&'a Output| values(output).any(|value| !value.is_empty());
        let mut kept: Vec<&Output> = Vec::new();
        match self {
            Self::Chosen(outputs) => {
                for output in outputs {
                    rows.split(values(output));
                    kept.push(output);
                }
            }
            Self::Described { listed, counted } => {
                for Listed { output, usual } in listed {
                    if values(output).any(|value| !value.is_empty() && value != *usual) {
                        rows.split(values(output));
                        kept.push(output);
                    }
                }
                for output in counted.iter().filter(has_value) {
                    if rows.split(values(output)) || kept.is_empty() {
                        kept.push(output);
                    }
                }
                if kept.is_empty() {
                    kept.extend(listed.iter().map(|it| &it.output).chain(counted).next());
                }
            }
            Self::LastRun => return by_last_run(nodes, replies),
            Self::Identical { .. } => {
                rows.split(replies.iter());
                return by_keys(rows, replies);
            }
        }
        let row = |(node, data): (Node<'_>, &'a Data)| {
            kept.iter().map(|output| output.text(node.name, data)).collect()
        };
        let firsts = rows.firsts(nodes).into_iter().zip(rows.firsts(replies));
        Division {
            columns: kept.iter().map(|output| output.name.clone()).collect(),
            values: firsts.map(row).collect(),
            row_of_reply: rows.of_reply,
        }
    }
}

/// Divides the replies of these nodes by the results of their Puppet runs.
fn by_last_run<'a>(nodes: &[Node<'_>], replies: &[&Data]) -> Division<'a> {
    // Most runs have one of a few results, which are faster to compare than to hash.
    let mut numbers = BTreeMap::new();
    let mut values = Vec::<Vec<Cow<'_, str>>>::new();
    let row_of = |(node, data): (&Node<'_>, &&Data)| {
        *numbers.entry(LastRun::of(node.name, data)).or_insert_with_key(|run| {
            values.push(vec![run.result().into(), run.detail().into()]);
            values.len() - 1
        })
    };
    let row_of_reply = nodes.iter().zip(replies).map(row_of).collect();
    let mut columns = vec![RESULT.to_owned(), DETAIL.to_owned()];
    if numbers.keys().all(|run| run.detail().is_empty()) {
        columns.pop();
    }
    Division { columns, values, row_of_reply }
}

/// Describes rows of identical replies, with a column for each key.
fn by_keys<'a>(rows: Rows, replies: &[&'a Data]) -> Division<'a> {
    let firsts = rows.firsts(replies);
    let mut keys = BTreeSet::new();
    for key in firsts.iter().flat_map(|data| data.keys()) {
        keys.insert(key.as_str());
        if keys.len() > KEYS_MAX {
            let whole = |data: &&Data| vec![serde_json::to_string(data).unwrap_or_default().into()];
            let values = firsts.iter().map(whole).collect();
            return Division { columns: vec!["reply".into()], values, row_of_reply: rows.of_reply };
        }
    }
    let value = |data: &'a Data, key: &str| data.get(key).map(text).unwrap_or_default();
    keys.retain(|key| {
        let Some((first, others)) = firsts.split_first() else { return false };
        let common = value(first, key);
        let is_worth_repeating = others.is_empty() || common.len() <= COMMON_VALUE_BYTES_MAX;
        others.iter().any(|data| data.get(*key) != first.get(*key))
            || (!common.is_empty() && is_worth_repeating)
    });
    Division {
        values: firsts
            .iter()
            .map(|data| keys.iter().map(|key| value(data, key)).collect())
            .collect(),
        columns: keys.into_iter().map(str::to_owned).collect(),
        row_of_reply: rows.of_reply,
    }
}

impl Rows {
    /// Divides the rows by one more value of each reply. Returns true if there are more rows than before.
    fn split<T: Eq + Hash>(&mut self, values: impl Iterator<Item = T>) -> bool {
        let mut numbers = HashMap::new();
        for (row, value) in self.of_reply.iter_mut().zip(values) {
            let next = numbers.len();
            *row = *numbers.entry((*row, value)).or_insert(next);
        }
        numbers.len() > std::mem::replace(&mut self.count, numbers.len())
    }

    /// Returns the first reply of each row, or its node.
    fn firsts<T: Copy>(&self, replies: &[T]) -> Vec<T> {
        let mut firsts = Vec::with_capacity(self.count);
        for (row, data) in self.of_reply.iter().zip(replies) {
            if *row == firsts.len() {
                firsts.push(*data);
            }
        }
        firsts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_outputs_are_declared_in_the_built_in_ddls() {
        let all: BTreeMap<String, Vec<String>> = serde_json::from_str(LISTED).unwrap();
        for (name, outputs) in all {
            let (agent, action) = name.split_once(' ').unwrap();
            let ddl = crate::request::ddl::find(agent, &[]).unwrap();
            let declared = &ddl.action(action).unwrap().output;
            let mut outputs = outputs.iter().map(|output| output.split('=').next().unwrap());
            assert!(outputs.all(|output| declared.contains_key(output)), "{name}");
        }
    }
}
