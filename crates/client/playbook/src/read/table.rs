//! The common parts of the parser: fields with their place in the file, and the types of values.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Map, Value};

use super::meant;
use crate::{
    BATCH_NODES, Condition, Count, Problem, Rules, template,
    yaml::{Key, Kind, Node, characters, describe, scalar},
};

/// The state of the parser.
#[derive(Default)]
pub(super) struct Reader {
    pub(super) rules: Rules,
    pub(super) problems: Vec<Problem>,
    pub(super) warnings: Vec<Problem>,
    /// The placeholders that are allowed in this place.
    pub(super) names: BTreeSet<String>,
    /// The names of the node sets.
    pub(super) sets: BTreeSet<String>,
    /// The environment variables of the local command whose arguments are being parsed.
    pub(super) variables: BTreeSet<String>,
}

/// A value, with its place in the file.
#[derive(Clone)]
pub(super) struct Field<'n> {
    pub(super) node: &'n Node,
    pub(super) path: String,
    /// The line of its key. Messages refer to this line.
    pub(super) line: usize,
}

/// A map whose keys are taken one by one. Keys that are never taken are unknown.
pub(super) struct Table<'n> {
    pub(super) path: String,
    pub(super) line: usize,
    entries: &'n [(Key, Node)],
    known: Vec<&'static str>,
}

impl<'n> Field<'n> {
    pub(super) fn root(node: &'n Node) -> Self {
        Self { node, path: String::new(), line: node.line }
    }

    fn item(&self, index: usize, node: &'n Node) -> Self {
        Self { node, path: format!("{}[{}]", self.path, index + 1), line: node.line }
    }
}

impl<'n> Table<'n> {
    pub(super) fn take(&mut self, key: &'static str) -> Option<Field<'n>> {
        if !self.known.contains(&key) {
            self.known.push(key);
        }
        let (found, node) = self.entries.iter().find(|(found, _)| found.text == key)?;
        Some(Field { node, path: join(&self.path, key), line: found.line })
    }

    pub(super) fn required(&mut self, reader: &mut Reader, key: &'static str) -> Option<Field<'n>> {
        let field = self.take(key);
        if field.is_none() {
            reader.add(self.line, &join(&self.path, key), "is missing".to_owned());
        }
        field
    }

    /// Returns all keys in the file, including unknown ones.
    pub(super) fn keys(&self) -> impl Iterator<Item = &'n Key> + use<'n> {
        self.entries.iter().map(|(key, _)| key)
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.entries.iter().any(|(found, _)| found.text == key)
    }

    /// Returns true if the map has this key, with a value other than an empty list.
    pub(super) fn has_items(&self, key: &str) -> bool {
        let is_empty = |node: &Node| matches!(&node.kind, Kind::List(items) if items.is_empty());
        self.entries.iter().any(|(found, node)| found.text == key && !is_empty(node))
    }
}

fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

/// Formats a command line as a YAML list that runs the same command.
fn as_list(line: &str) -> String {
    const OPERATORS: [&str; 7] = ["|", "||", "&&", ";", "<", ">", ">>"];
    let item = |word: &String| {
        let is_plain = word.bytes().all(|it| it.is_ascii_alphanumeric() || b"./-_=".contains(&it))
            && word != "-"
            && scalar(word, true).is_ok_and(|value| value.is_string() || value.is_i64());
        if is_plain { word.clone() } else { Value::from(word.as_str()).to_string() }
    };
    let words = shlex::split(line)
        .filter(|words| !words.iter().any(|word| OPERATORS.contains(&word.as_str())))
        .unwrap_or_else(|| ["sh", "-c", line].map(str::to_owned).into());
    format!("[{}]", words.iter().map(item).collect::<Vec<_>>().join(", "))
}

impl Reader {
    pub(super) fn add(&mut self, line: usize, key: &str, message: String) {
        self.problems.push(Problem { line, key: key.to_owned(), message });
    }

    pub(super) fn problem(&mut self, field: &Field<'_>, message: String) {
        self.add(field.line, &field.path, message);
    }

    pub(super) fn warn(&mut self, field: &Field<'_>, message: String) {
        self.warnings.push(Problem { line: field.line, key: field.path.clone(), message });
    }

    /// Warns if a text has a placeholder in the syntax of another tool, which would stay as it is.
    fn warn_of_other_syntax(&mut self, field: &Field<'_>, text: &str) {
        if let Some(message) = template::other_syntax(text, &self.names, &self.variables) {
            self.warn(field, message);
        }
    }

    fn expected(&mut self, field: &Field<'_>, kind: &str) {
        self.problem(field, format!("expected {kind}, found {}", describe(field.node)));
    }

    pub(super) fn table<'n>(&mut self, field: &Field<'n>) -> Option<Table<'n>> {
        let Kind::Map(entries) = &field.node.kind else {
            self.expected(field, "a map (key: value)");
            return None;
        };
        Some(Table { path: field.path.clone(), line: field.line, entries, known: Vec::new() })
    }

    /// Reports the keys that were not taken. `what` names the described thing in the message.
    pub(super) fn finish(&mut self, table: Table<'_>, what: &str) {
        for (key, _) in table.entries.iter().filter(|(key, _)| !table.known.contains(&&*key.text)) {
            let hint = match meant(&key.text, &table.known) {
                Some(near) => format!("did you mean {near}?"),
                None => format!("known keys are {}", table.known.join(", ")),
            };
            let message = format!("unknown key for {what}; {hint}");
            self.add(key.line, &join(&table.path, &key.text), message);
        }
    }

    /// Returns the entries of a map whose keys are chosen by the author.
    pub(super) fn entries<'n>(&mut self, field: &Field<'n>) -> Vec<(&'n str, Field<'n>)> {
        let Kind::Map(entries) = &field.node.kind else {
            self.expected(field, "a map (name: value)");
            return Vec::new();
        };
        let field_of = |key: &'n Key, node: &'n Node| Field {
            node,
            path: join(&field.path, &key.text),
            line: key.line,
        };
        entries.iter().map(|(key, node)| (key.text.as_str(), field_of(key, node))).collect()
    }

    pub(super) fn items<'n>(&mut self, field: &Field<'n>) -> Vec<Field<'n>> {
        let Kind::List(nodes) = &field.node.kind else {
            self.expected(field, "a list");
            return Vec::new();
        };
        nodes.iter().enumerate().map(|(index, node)| field.item(index, node)).collect()
    }

    /// Parses a value of any type, and checks the placeholders in its texts.
    pub(super) fn value(&mut self, field: &Field<'_>) -> Option<Value> {
        match &field.node.kind {
            kind @ (Kind::Plain(text) | Kind::Quoted(text)) => {
                self.warn_of_other_syntax(field, text);
                let value = scalar(text, matches!(kind, Kind::Plain(_))).and_then(|value| {
                    match value.as_str() {
                        Some(text) => template::check_value(text, &self.names).map(|()| value),
                        None => Ok(value),
                    }
                });
                value.map_err(|message| self.problem(field, message)).ok()
            }
            Kind::List(_) => {
                Some(self.items(field).iter().filter_map(|item| self.value(item)).collect())
            }
            Kind::Map(_) | Kind::Tagged(..) => Some(Value::Object(self.map(field))),
        }
    }

    /// Parses the input of an action that a shell executes. It may have `${batch.nodes}` among its words.
    pub(super) fn script(&mut self, field: &Field<'_>) -> Option<Value> {
        let Some(text) = characters(field.node).filter(|text| template::uses(text, BATCH_NODES))
        else {
            return self.value(field);
        };
        self.warn_of_other_syntax(field, text);
        let checked = template::check_script(text, &self.names);
        checked.map(|()| text.into()).map_err(|message| self.problem(field, message)).ok()
    }

    pub(super) fn map(&mut self, field: &Field<'_>) -> Map<String, Value> {
        let entries = self.entries(field).into_iter();
        entries.filter_map(|(name, field)| Some((name.to_owned(), self.value(&field)?))).collect()
    }

    /// Parses a text that may contain placeholders.
    pub(super) fn text(&mut self, field: &Field<'_>) -> Option<String> {
        let text = self.plain(field)?;
        self.warn_of_other_syntax(field, &text);
        match template::check(&text, &self.names) {
            Ok(()) => Some(text),
            Err(message) => {
                self.problem(field, message);
                None
            }
        }
    }

    /// Parses a text without placeholders.
    pub(super) fn plain(&mut self, field: &Field<'_>) -> Option<String> {
        let Some(text) = characters(field.node) else {
            self.expected(field, "a string");
            return None;
        };
        match scalar(text, matches!(field.node.kind, Kind::Plain(_))) {
            Ok(Value::String(text)) => Some(text),
            Ok(Value::Null) => {
                self.problem(field, "expected a string, found nothing".to_owned());
                None
            }
            Ok(_) | Err(_) => {
                self.problem(
                    field,
                    format!("expected a string, found {text}: quote it, \"{text}\""),
                );
                None
            }
        }
    }

    /// Parses a text that `is_good` accepts. `shape` describes such texts in the message.
    pub(super) fn word(
        &mut self,
        field: &Field<'_>,
        is_good: fn(&str) -> bool,
        shape: &str,
    ) -> Option<String> {
        let text = self.plain(field)?;
        if is_good(&text) {
            return Some(text);
        }
        self.problem(field, format!("{text:?} is not a valid name: use {shape}"));
        None
    }

    /// Parses a list of texts. A single text is accepted as a list with one element.
    pub(super) fn texts(&mut self, field: &Field<'_>) -> Vec<String> {
        match characters(field.node) {
            Some(_) => self.text(field).into_iter().collect(),
            None => self.items(field).iter().filter_map(|item| self.text(item)).collect(),
        }
    }

    /// Parses a program and its arguments.
    pub(super) fn program(&mut self, field: &Field<'_>) -> Vec<String> {
        if let Some(text) = characters(field.node) {
            let list = as_list(text);
            self.problem(field, format!("expected a list, because no shell is used: write {list}"));
            return Vec::new();
        }
        let items = self.items(field);
        let mut program = Vec::from_iter(items.first().and_then(|item| self.text_or_integer(item)));
        program.extend(items.iter().skip(1).filter_map(|item| self.argument(item)));
        if program.is_empty() {
            self.problem(field, "is empty: add a program".to_owned());
        }
        program
    }

    /// Parses an argument of a program. Unlike the program's name, it may be `${batch.nodes}`.
    fn argument(&mut self, field: &Field<'_>) -> Option<String> {
        let nodes = characters(field.node).filter(|text| template::is_batch_nodes(text));
        match nodes {
            Some(text) if self.names.contains(BATCH_NODES) => Some(text.to_owned()),
            Some(_) | None => self.text_or_integer(field),
        }
    }

    /// Parses a text, such as an argument of a program. An integer does not need quotes.
    pub(super) fn text_or_integer(&mut self, field: &Field<'_>) -> Option<String> {
        if let Kind::Plain(text) = &field.node.kind
            && text.parse::<i64>().is_ok()
        {
            return Some(text.clone());
        }
        self.text(field)
    }

    pub(super) fn boolean(&mut self, field: &Field<'_>) -> Option<bool> {
        let value = self.value(field)?;
        if value.as_bool().is_none() {
            self.expected(field, "true or false");
        }
        value.as_bool()
    }

    /// Parses an integer of at least 1.
    pub(super) fn number(&mut self, field: &Field<'_>) -> Option<u32> {
        let value = self.value(field)?;
        let number = value.as_u64().and_then(|number| u32::try_from(number).ok());
        let number = number.filter(|number| *number > 0);
        if number.is_none() {
            self.expected(field, "an integer of at least 1");
        }
        number
    }

    pub(super) fn duration(&mut self, field: &Field<'_>) -> Option<Duration> {
        let Some(text) = characters(field.node) else {
            self.expected(field, "a duration such as 90s or 5m");
            return None;
        };
        let duration = humantime::parse_duration(text).ok();
        if duration.is_none() {
            let hint = match text.parse::<u64>() {
                Ok(number) => format!("{number} has no unit: write {number}s or {number}m"),
                Err(_) => format!("{text:?} is not a duration: write 90s, 5m or 1h"),
            };
            self.problem(field, hint);
        }
        duration
    }

    pub(super) fn count(&mut self, field: &Field<'_>) -> Option<Count> {
        let Some(text) = characters(field.node) else {
            self.expected(field, "a count such as 10 or 5%");
            return None;
        };
        text.parse().map_err(|message| self.problem(field, message)).ok()
    }

    pub(super) fn conditions(&mut self, field: &Field<'_>) -> Vec<Condition> {
        if let Kind::Map(entries) = &field.node.kind {
            let written = entries.first().map_or("ensure", |(key, _)| key.text.as_str());
            let message = format!("expected a list of conditions: write [\"{written} = VALUE\"]");
            self.problem(field, message);
            return Vec::new();
        }
        let mut conditions = Vec::new();
        for text in self.texts(field) {
            match Condition::parse(&text) {
                Ok(condition) => conditions.push(condition),
                Err(message) => self.problem(field, message),
            }
        }
        conditions
    }

    /// Parses one of the given words.
    pub(super) fn choice<T: Copy>(&mut self, field: &Field<'_>, words: &[(&str, T)]) -> Option<T> {
        let text = self.plain(field)?;
        let found = words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value);
        if found.is_none() {
            let words: Vec<_> = words.iter().map(|(word, _)| *word).collect();
            self.problem(field, format!("{text:?} is not one of {}", words.join(", ")));
        }
        found
    }
}
