//! A table of a file, whose keys a program asks for.

use std::{
    collections::BTreeMap,
    fmt::Display,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use antiphon_text::line_at;
use serde::{
    Deserialize,
    de::{DeserializeOwned, IgnoredAny},
};
use toml::{
    Spanned,
    de::{DeTable, DeValue, ValueDeserializer},
};

use crate::{
    Field, File, Findings, Program, field::readable, lines::dotted, mistake::Mistake, size::Size,
};

/// A type that only checks that a value is a table.
type AnyTable = BTreeMap<String, IgnoredAny>;

/// A table of a [`File`]. A table that the file lacks has no keys, so that all defaults apply.
#[derive(Clone)]
pub struct Table<'f> {
    pub(crate) file: &'f File<'f>,
    /// The dotted key; empty for the whole file.
    key: String,
    entries: Option<&'f DeTable<'f>>,
}

impl<'f> Table<'f> {
    pub(crate) fn new(file: &'f File<'f>, key: String, entries: Option<&'f DeTable<'f>>) -> Self {
        Self { file, key, entries }
    }

    /// Returns true if the file sets this key, even to an invalid value.
    pub fn has(&self, name: &str) -> bool {
        self.entries.is_some_and(|entries| entries.contains_key(name))
    }

    /// Asks for all keys that are set, and returns their names.
    pub fn names(&self) -> Vec<&'f str> {
        let names = self.entries.into_iter().flatten().map(|(name, _)| &**name.get_ref());
        names.filter(|name| self.ask(name).is_some()).collect()
    }

    /// Asks for a value of any type.
    pub fn get<T: DeserializeOwned>(&self, name: &str) -> Field<'f, T> {
        self.typed(name, None)
    }

    /// Asks for a boolean.
    pub fn flag(&self, name: &str) -> Field<'f, bool> {
        self.typed(name, Some("true or false"))
    }

    /// Asks for a string.
    pub fn text(&self, name: &str) -> Field<'f, String> {
        self.typed(name, Some("a string"))
    }

    /// Asks for a list of strings.
    pub fn texts(&self, name: &str) -> Field<'f, Vec<String>> {
        self.typed(name, Some("a list of strings"))
    }

    /// Asks for a table of strings.
    pub fn texts_by_name(&self, name: &str) -> Field<'f, BTreeMap<String, String>> {
        self.typed(name, Some("a table of strings"))
    }

    /// Asks for a value that is parsed from a string.
    pub fn parsed<T: FromStr<Err: Display>>(&self, name: &str) -> Field<'f, T> {
        self.text(name).try_map(|text| text.parse())
    }

    /// Asks for a list of values that are parsed from strings.
    pub fn each<T: FromStr<Err: Display>, C: FromIterator<T>>(&self, name: &str) -> Field<'f, C> {
        self.texts(name).map(|texts| self.parse_all(name, &texts))
    }

    /// Asks for a duration such as `3s` or `250ms`. Gateways need more than zero, nodes a second.
    pub fn duration(&self, name: &str) -> Field<'f, Duration> {
        const OF_NODES: &str = "a duration of at least one second, such as \"30s\"";
        let field = self.typed(name, Some(OF_NODES)).map(humantime_serde::Serde::into_inner);
        let (shortest, reason) = match self.file.program {
            Program::Gateway => (Duration::from_nanos(1), "must be longer than zero".to_owned()),
            Program::Node => (Duration::from_secs(1), format!("must be {OF_NODES}")),
            Program::Client => return field,
        };
        field.try_map(|duration| if duration < shortest { Err(reason) } else { Ok(duration) })
    }

    /// Asks for a number of bytes, or a size such as `128MiB`.
    pub fn bytes<T: TryFrom<u64>>(&self, name: &str) -> Field<'f, T> {
        self.get(name).try_map(Size::bytes)
    }

    /// Asks for a path, and resolves it.
    pub fn path(&self, name: &str) -> Field<'f, PathBuf> {
        self.typed::<PathBuf>(name, Some("a string")).map(|path| self.resolve(path))
    }

    /// Asks for a list of paths, and resolves them.
    pub fn paths(&self, name: &str) -> Field<'f, Vec<PathBuf>> {
        let resolve = |paths: Vec<PathBuf>| paths.iter().map(|path| self.resolve(path)).collect();
        self.typed(name, Some("a list of strings")).map(resolve)
    }

    /// Asks for folders with colons between them, and resolves them.
    pub fn search_path(&self, name: &str) -> Field<'f, Vec<PathBuf>> {
        self.text(name).map(|text| {
            let folders = text.split(':').filter(|folder| !folder.is_empty());
            folders.map(|folder| self.resolve(folder)).collect()
        })
    }

    /// Asks for the path of a file that must be readable now.
    pub fn file(&self, name: &str) -> Field<'f, PathBuf> {
        self.path(name).try_map(readable)
    }

    /// Asks for a readable file of certificates, keys or secrets, which a renewal may remove for a
    /// moment.
    pub fn renewable_file(&self, name: &str) -> Field<'f, PathBuf> {
        self.path(name).try_load(readable)
    }

    /// Returns the path that the file means: a relative one starts at the file's folder.
    pub fn resolve(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = self.file.folder.join(path);
        self.file.notes.borrow_mut().folders.extend(path.parent().map(Path::to_owned));
        path
    }

    /// Asks for a table whose presence has a meaning.
    pub fn table(&self, name: &str) -> Field<'f, Self> {
        let entries = self.ask(name).and_then(|value| value.get_ref().as_table());
        let table = Self::new(self.file, self.key_of(name), entries);
        // Earlier releases accepted `[]` for a section, which a template may write for an empty one.
        let list = self.ask(name).and_then(|value| value.get_ref().as_array());
        if entries.is_some() || list.is_some_and(|list| list.is_empty()) {
            return Field::new(self.clone(), name, Some(table));
        }
        self.typed::<AnyTable>(name, Some("a table")).map(|_| table)
    }

    /// Asks for a table that may be left out.
    pub fn section(&self, name: &str) -> Self {
        self.table(name).or(Self::new(self.file, self.key_of(name), None))
    }

    /// Asks for a list of tables: `[[name]]`.
    pub fn tables(&self, name: &str) -> Vec<Self> {
        let checked = self.get::<Vec<AnyTable>>(name).optional();
        let elements = checked.and(self.ask(name)).and_then(|value| value.get_ref().as_array());
        let table = |(index, element): (usize, &'f Spanned<DeValue<'f>>)| {
            let key = self.key_of(&format!("{name}.{index}"));
            Self::new(self.file, key, element.get_ref().as_table())
        };
        elements.into_iter().flatten().enumerate().map(table).collect()
    }

    /// Reports a problem with a key of this table, or with the table itself if `name` is empty.
    pub fn problem(&self, name: &str, reason: impl Display) {
        self.report(name, Mistake::Invalid(reason.to_string()));
    }

    /// Reports a problem that may pass by itself, so that a later start is worth trying.
    pub fn temporary_problem(&self, name: &str, reason: impl Display) {
        self.report(name, Mistake::Temporary(reason.to_string()));
    }

    /// Returns the content of renewable files, or reports the error like
    /// [`Table::temporary_problem`].
    pub fn keep_loaded<T>(&self, name: &str, loaded: Result<T, impl Display>) -> Option<T> {
        loaded.map_err(|error| self.temporary_problem(name, error)).ok()
    }

    /// Returns the value of a result, or reports its error like [`Table::problem`].
    pub fn keep<T>(&self, name: &str, result: Result<T, impl Display>) -> Option<T> {
        result.map_err(|error| self.problem(name, error)).ok()
    }

    /// Parses texts that belong to a key. Reports and leaves out the invalid ones.
    pub fn parse_all<T: FromStr<Err: Display>, C: FromIterator<T>>(
        &self,
        name: &str,
        texts: &[String],
    ) -> C {
        texts.iter().filter_map(|text| self.keep(name, text.parse())).collect()
    }

    /// Reports those of these keys that are set, because they belong in another file.
    pub fn misplaced(&self, names: &[&str], file: &str) {
        for name in names.iter().filter(|name| self.has(name) && self.ask(name).is_some()) {
            self.problem(name, format_args!("is unknown here: it belongs in {file}"));
        }
    }

    /// Warns of a setting that is valid but probably not intended.
    pub fn warn(&self, name: &str, reason: impl Display) {
        let warning = (self.key_of(name), Mistake::Invalid(reason.to_string()));
        self.file.notes.borrow_mut().warnings.push(warning);
    }

    /// Adds the findings in another file that this one names.
    pub fn adopt(&self, findings: Findings) {
        let adopted = &mut self.file.notes.borrow_mut().adopted;
        adopted.problems.extend(findings.problems);
        adopted.warnings.extend(findings.warnings);
    }

    /// Returns the number of problems that were reported so far, in all tables of the file.
    pub fn problem_count(&self) -> usize {
        self.file.notes.borrow().mistakes.len()
    }

    pub(crate) fn report(&self, name: &str, mistake: Mistake) {
        let found = (self.key_of(name), mistake);
        let mistakes = &mut self.file.notes.borrow_mut().mistakes;
        // If a section is not a table, all its keys seem to be missing.
        let is_cause = |(key, mistake): &(String, Mistake)| {
            let is_inside = found.0.strip_prefix(key).is_some_and(|rest| rest.starts_with('.'));
            is_inside && matches!(mistake, Mistake::Type { .. })
        };
        if !mistakes.contains(&found) && !mistakes.iter().any(is_cause) {
            mistakes.push(found);
        }
    }

    fn key_of(&self, name: &str) -> String {
        dotted(&self.key, name)
    }

    /// Records that the program knows a key, and returns its value.
    fn ask(&self, name: &str) -> Option<&'f Spanned<DeValue<'f>>> {
        let mut notes = self.file.notes.borrow_mut();
        let asked = notes.asked.entry(self.key.clone()).or_default();
        if !asked.iter().any(|known| known == name) {
            asked.push(name.to_owned());
        }
        self.entries?.get(name)
    }

    fn typed<T: DeserializeOwned>(
        &self,
        name: &str,
        expected: Option<&'static str>,
    ) -> Field<'f, T> {
        let value = self.ask(name).and_then(|value| {
            let report = |message| {
                // Only the parser's own deserializer knows the position of the wrong part.
                let error = T::deserialize(ValueDeserializer::from(value.clone())).err();
                let span = error.and_then(|error| error.span()).unwrap_or(value.span());
                let line = line_at(self.file.text, span.start);
                self.report(name, Mistake::Type { message, expected, line });
            };
            deserialize(value).map_err(report).ok()
        });
        Field::new(self.clone(), name, value)
    }
}

fn deserialize<T: DeserializeOwned>(value: &Spanned<DeValue<'_>>) -> Result<T, String> {
    let value = toml::Value::deserialize(ValueDeserializer::from(value.clone()));
    let value = value.map_err(|error| error.message().to_owned())?;
    let kind = type_of_non_string(&value).unwrap_or(value.type_str());
    T::deserialize(value).map_err(|error| match error.message() {
        // The library's words for a key that takes one of several names.
        message if message.starts_with("invalid type: unit variant") => {
            format!("invalid type: {kind}, expected a string")
        }
        message => message.to_owned(),
    })
}

/// Returns the type of the first value that is not a string, also in lists and tables.
fn type_of_non_string(value: &toml::Value) -> Option<&'static str> {
    match value {
        toml::Value::String(_) => None,
        toml::Value::Array(list) => list.iter().find_map(type_of_non_string),
        toml::Value::Table(table) => table.values().find_map(type_of_non_string),
        toml::Value::Integer(_)
        | toml::Value::Float(_)
        | toml::Value::Boolean(_)
        | toml::Value::Datetime(_) => Some(value.type_str()),
    }
}
