//! The value of one key, with its checks and its default.

use std::{collections::BTreeMap, fmt::Display, fs, path::PathBuf, str::FromStr};

use crate::{Table, mistake::Mistake};

/// The value of a key. It has none if the key is not set, or if a mistake in it was reported.
#[must_use]
pub struct Field<'f, T> {
    table: Table<'f>,
    name: String,
    value: Option<T>,
}

impl<'f, T> Field<'f, T> {
    pub(crate) fn new(table: Table<'f>, name: &str, value: Option<T>) -> Self {
        Self { table, name: name.to_owned(), value }
    }

    /// Returns the value if it is set and valid.
    pub fn optional(self) -> Option<T> {
        self.value
    }

    /// Returns the value, and reports a key that is not set.
    pub fn required(self) -> Option<T> {
        if !self.table.has(&self.name) {
            self.table.report(&self.name, Mistake::Missing);
        }
        self.value
    }

    /// Returns the value, or the default if there is none.
    pub fn or(self, default: impl Into<T>) -> T {
        self.value.unwrap_or_else(|| default.into())
    }

    /// Returns the value, or the default of its type if there is none.
    pub fn or_default(self) -> T
    where
        T: Default,
    {
        self.value.unwrap_or_default()
    }

    /// Stores the value in a setting, which keeps its default if there is none.
    pub fn assign(self, setting: &mut T) {
        if let Some(value) = self.value {
            *setting = value;
        }
    }

    /// Reports a value that fails a test. Keeps the value, for the checks that compare it with others.
    pub fn check(self, is_valid: impl FnOnce(&T) -> bool, reason: impl Display) -> Self {
        if !self.value.as_ref().is_none_or(is_valid) {
            self.table.problem(&self.name, reason);
        }
        self
    }

    /// Reports the number zero.
    pub fn positive(self) -> Self
    where
        T: Default + PartialOrd,
    {
        self.check(|number| *number > T::default(), "must be more than zero")
    }

    /// Converts the value.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Field<'f, U> {
        Field { value: self.value.map(convert), table: self.table, name: self.name }
    }

    /// Converts the value, and reports the error if that fails.
    pub fn try_map<U, E: Display>(self, convert: impl FnOnce(T) -> Result<U, E>) -> Field<'f, U> {
        let Self { table, name, value } = self;
        Field { value: value.and_then(|value| table.keep(&name, convert(value))), table, name }
    }

    /// Reads the renewable file that the value names, and reports an error as a temporary problem.
    pub fn try_load<U, E: Display>(self, load: impl FnOnce(T) -> Result<U, E>) -> Field<'f, U> {
        let Self { table, name, value } = self;
        Field { value: value.and_then(|value| table.keep_loaded(&name, load(value))), table, name }
    }

    /// Converts each element of a list or table. Reports and leaves out those for which that fails.
    pub fn try_each<U, E: Display, C: FromIterator<U>>(
        self,
        mut convert: impl FnMut(T::Item) -> Result<U, E>,
    ) -> Field<'f, C>
    where
        T: IntoIterator,
    {
        let Self { table, name, value } = self;
        let convert = |element| table.keep(&name, convert(element));
        Field { value: value.map(|all| all.into_iter().filter_map(convert).collect()), table, name }
    }
}

impl<'f, V> Field<'f, BTreeMap<String, V>> {
    /// Parses the keys of a table.
    pub fn parse_keys<K: FromStr<Err: Display> + Ord>(self) -> Field<'f, BTreeMap<K, V>> {
        self.try_each(|(name, value)| name.parse().map(|name| (name, value)))
    }
}

impl<'f, K: Ord> Field<'f, BTreeMap<K, String>> {
    /// Parses the values of a table.
    pub fn parse_values<V: FromStr<Err: Display>>(self) -> Field<'f, BTreeMap<K, V>> {
        self.try_each(|(name, value)| value.parse().map(|value| (name, value)))
    }
}

/// Returns the path if its file can be opened.
pub(crate) fn readable(path: PathBuf) -> Result<PathBuf, String> {
    fs::File::open(&path).map_err(|error| format!("{} cannot be read: {error}", path.display()))?;
    Ok(path)
}
