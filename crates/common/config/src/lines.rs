//! The keys of a parsed file, with their lines.

use antiphon_text::{line_at, toml_problem};
use toml::{
    Spanned,
    de::{DeTable, DeValue},
};

/// A key that is set, or an element of a list of tables.
pub(crate) struct Entry<'a> {
    /// The dotted key of the table or list that contains it.
    pub(crate) parent: String,
    /// The key, or the number of the element from 0.
    pub(crate) name: String,
    /// The position in the text, in bytes.
    pub(crate) offset: usize,
    pub(crate) value: &'a Spanned<DeValue<'a>>,
}

impl Entry<'_> {
    pub(crate) fn key(&self) -> String {
        dotted(&self.parent, &self.name)
    }
}

/// Joins the key of a table and a name in it. Either may be empty.
pub(crate) fn dotted(table: &str, name: &str) -> String {
    let dot = if table.is_empty() || name.is_empty() { "" } else { "." };
    format!("{table}{dot}{name}")
}

/// Returns the entries of a table and of all tables in it. `parent` is the table's key.
pub(crate) fn entries<'a>(parent: &str, table: &'a DeTable<'a>) -> Vec<Entry<'a>> {
    let mut all = Vec::new();
    for (name, value) in table {
        let offset = name.span().start;
        add(
            Entry { parent: parent.into(), name: name.get_ref().to_string(), offset, value },
            &mut all,
        );
    }
    all
}

fn add<'a>(entry: Entry<'a>, all: &mut Vec<Entry<'a>>) {
    let key = entry.key();
    let value = entry.value.get_ref();
    all.push(entry);
    all.extend(value.as_table().into_iter().flat_map(|table| entries(&key, table)));
    for (index, value) in value.as_array().into_iter().flatten().enumerate() {
        if value.get_ref().is_table() {
            let offset = value.span().start;
            add(Entry { parent: key.clone(), name: index.to_string(), offset, value }, all);
        }
    }
}

/// Returns the line of a syntax error, and its reason.
pub(crate) fn syntax_error(error: &toml::de::Error, text: &str) -> (Option<usize>, String) {
    let start = error.span().map(|span| span.start);
    let repeated = start.filter(|_| error.message().starts_with("duplicate key"));
    let repeated = repeated.and_then(|start| repeated_section(text, start));
    let problem = || toml_problem(error.message(), text, start.unwrap_or(text.len()));
    (start.map(|start| line_at(text, start)), repeated.unwrap_or_else(problem))
}

/// Describes the problem if the line at this offset begins a section that an earlier line has begun.
fn repeated_section(text: &str, offset: usize) -> Option<String> {
    let line = line_at(text, offset);
    let section = text.lines().nth(line - 1).and_then(section_in)?;
    let first = 1 + text.lines().position(|line| section_in(line) == Some(section))?;
    (first < line).then(|| {
        format!("[{section}] is there already, in line {first}: put all its keys together")
    })
}

/// Returns the name of the section that begins in this line.
fn section_in(line: &str) -> Option<&str> {
    let (name, _) = line.trim_start().strip_prefix('[')?.split_once(']')?;
    Some(name.trim())
}
