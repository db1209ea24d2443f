//! Selects nodes by the facts that PuppetDB returns, with the code that nodes use.
//!
//! PuppetDB cannot compare facts as nodes do: it orders JSON values by their types first, so the text
//! `"12"` is less than the number 8, and it has its own rules for case and regular expressions.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_filter::{Matcher, Profile, UnknownValues};
use antiphon_wire::Filter;
use serde_json::{Map, Value};

use super::{FilterProblem, NamedRow};
use crate::request::filter::exact;

/// The column with all facts.
const FACTS: &str = "facts";
/// The longest name of a column that PuppetDB accepts, in bytes.
const COLUMN_BYTES_MAX: usize = 63;

/// The conditions of a filter on names and facts.
#[derive(Debug)]
pub(super) struct Selection {
    names: Filter,
    /// One filter for each condition, in the form that nodes get.
    facts: Vec<Filter>,
    columns: Vec<String>,
}

impl Selection {
    /// Takes the conditions as the user wrote them.
    pub(super) fn new(written: &Filter) -> Result<Self, FilterProblem> {
        let mut facts = Vec::new();
        for fact in &written.fact {
            let condition = format!("{}{}{}", fact.fact, fact.operator, fact.value);
            let problem = |reason| FilterProblem { condition: condition.clone(), reason };
            let filter = match exact(fact).map_err(|_| problem("it is not a regular expression"))? {
                Some(expression) => {
                    Filter { compound: vec![vec![expression]], ..Filter::default() }
                }
                None => Filter { fact: vec![fact.clone()], ..Filter::default() },
            };
            if Matcher::new(&filter).unsupported().is_some() {
                return Err(problem("it is too long"));
            }
            facts.push(filter);
        }
        let names = Filter { identity: written.identity.clone(), ..Filter::default() };
        Ok(Self { names, facts, columns: columns(written) })
    }

    /// Returns the columns that the query needs.
    pub(super) fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Returns the names of the nodes that match.
    pub(super) fn select(&self, rows: Vec<NamedRow>) -> BTreeSet<String> {
        let matchers: Vec<_> = self.facts.iter().map(Matcher::new).collect();
        // Most nodes have the same values as many others.
        let mut known: BTreeMap<String, bool> = BTreeMap::new();
        let unknown = &UnknownValues::default();
        let mut names = BTreeSet::new();
        for (name, row) in rows {
            let facts = &self.facts_of(row);
            let node = Profile { identity: &name, agents: &[], classes: &[], facts, unknown };
            let holds = || matchers.iter().all(|matcher| matcher.evaluate(&node) == Ok(true));
            if *known.entry(facts.to_string()).or_insert_with(holds) && node.matches(&self.names) {
                names.insert(name);
            }
        }
        names
    }

    /// Puts the columns of a row back into their places among the facts.
    fn facts_of(&self, mut row: Map<String, Value>) -> Value {
        let mut facts = Value::Null;
        for column in &self.columns {
            // PuppetDB 7 returns the names of columns in lower case.
            let value = row.remove(column).or_else(|| row.remove(&column.to_lowercase()));
            // No column is inside another one, so the places on the way are objects or empty.
            let place = column.split('.').skip(1).fold(&mut facts, |facts, key| &mut facts[key]);
            *place = value.unwrap_or_default();
        }
        facts
    }
}

/// Returns the columns that contain the facts of a filter. None of them is inside another one.
fn columns(written: &Filter) -> Vec<String> {
    let all: BTreeSet<String> = written.fact.iter().map(|fact| column(&fact.fact)).collect();
    let is_inside = |inner: &str| all.iter().any(|outer| inner.starts_with(&format!("{outer}.")));
    let columns: Vec<String> = all.iter().filter(|column| !is_inside(column)).cloned().collect();
    let in_answer: BTreeSet<String> = columns.iter().map(|column| column.to_lowercase()).collect();
    if in_answer.len() < columns.len() { vec![FACTS.to_owned()] } else { columns }
}

/// Returns the smallest part of the facts that contains a fact, and that PQL can name as a column.
/// Columns have no quotes, wildcards or indexes of lists.
fn column(fact: &str) -> String {
    let mut column = FACTS.to_owned();
    for name in antiphon_filter::names(fact) {
        let is_plain = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-:".contains(c));
        if !is_plain || column.len() + 1 + name.len() > COLUMN_BYTES_MAX {
            break;
        }
        column = format!("{column}.{name}");
    }
    column
}

#[cfg(test)]
mod tests;
