//! The settings of a `server.conf` and of the files in its `plugin.d` folder.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use antiphon_choria_config::{
    Key, KeySupport, ReadError, Reader, Settings, parse_boolean, parse_duration,
};
use antiphon_text::UNDECODABLE;

use super::super::Problems;

/// Parts of key names that mark a value as secret.
const SECRET: [&str; 3] = ["pass", "secret", "credentials"];

/// The settings of a file and its `plugin.d`. Later files override earlier ones.
#[derive(Debug, Default)]
pub(super) struct Keys(Settings);

impl Keys {
    /// Reads a file, and then each `plugin.d/<name>.cfg`, whose keys get the prefix
    /// `plugin.<name>.`.
    pub(super) fn read(path: &Path) -> Result<Self, ReadError> {
        let mut settings = Settings::default();
        settings.read(path, "")?;
        settings.read_plugins(path)?;
        Ok(Self(settings))
    }

    /// Adds a problem for each setting that this node does not support but must not ignore, and for
    /// each one with unreadable characters.
    pub(super) fn check(&self, problems: &mut Problems) {
        for refusal in self.0.refusals(Reader::Node) {
            problems.add(refusal.key, refusal.instead);
        }
        for (key, setting) in self.0.iter() {
            let matters =
                Key::find(key).is_some_and(|key| key.support(Reader::Node) != KeySupport::Ignored);
            if matters && setting.value.contains(char::REPLACEMENT_CHARACTER) {
                problems.add(key, UNDECODABLE);
            }
        }
        problems
            .locate(|key| self.0.setting(key).map(|setting| (setting.file.clone(), setting.line)));
    }

    /// Returns the lines that are neither a setting nor a comment, as file and line number.
    pub(super) fn invalid_lines(&self) -> &[(PathBuf, usize)] {
        self.0.invalid_lines()
    }

    /// Returns true if no file has a setting.
    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().next().is_none()
    }

    /// Returns a value that is not empty.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.0.text(key)
    }

    /// Returns the elements of a list that is separated by commas.
    pub(super) fn list(&self, key: &str) -> Vec<&str> {
        let items = self.text(key).unwrap_or_default().split(',').map(str::trim);
        items.filter(|item| !item.is_empty()).collect()
    }

    /// Returns a path, in which `~` is replaced by the home folder.
    pub(super) fn path(&self, key: &str) -> Option<PathBuf> {
        self.text(key).map(expand_home)
    }

    /// Returns the paths in a list that is separated by colons.
    pub(super) fn paths(&self, key: &str) -> Vec<PathBuf> {
        let paths = self.text(key).unwrap_or_default().split(':');
        paths.filter(|path| !path.is_empty()).map(expand_home).collect()
    }

    /// Returns a boolean, in any of the forms that Choria accepts.
    pub(super) fn flag(&self, key: &str, default: bool, problems: &mut Problems) -> bool {
        let parse = |text: &str| parse_boolean(text).ok_or("must be yes or no");
        self.parsed(key, parse, problems).unwrap_or(default)
    }

    /// Returns a number of seconds, at least one.
    pub(super) fn seconds(&self, key: &str, problems: &mut Problems) -> Option<Duration> {
        let form = "must be a number of seconds, at least 1";
        self.parsed(key, |text| super::whole_seconds(text).ok_or(form), problems)
    }

    /// Returns a duration of more than zero, such as `5` (in seconds) or `1m30s`.
    pub(super) fn duration(&self, key: &str, problems: &mut Problems) -> Option<Duration> {
        let parse = |text: &str| parse_duration(text).filter(|duration| !duration.is_zero());
        self.parsed(
            key,
            |text| parse(text).ok_or("must be a duration, such as 5 or 1m30s"),
            problems,
        )
    }

    fn parsed<T>(
        &self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, &'static str>,
        problems: &mut Problems,
    ) -> Option<T> {
        parse(self.text(key)?).map_err(|form| problems.add(key, form)).ok()
    }

    /// Returns the names between `begin` and `end` in keys whose value is no.
    pub(super) fn switched_off(
        &self,
        begin: &str,
        end: &str,
        problems: &mut Problems,
    ) -> Vec<String> {
        let middle = |key: &str| Some(key.strip_prefix(begin)?.strip_suffix(end)?.to_owned());
        let named = self.0.iter().filter_map(|(key, _)| Some((key, middle(key)?)));
        named.filter(|(key, _)| !self.flag(key, true, problems)).map(|(_, name)| name).collect()
    }

    /// Returns all settings that callers may read.
    pub(super) fn items(&self) -> BTreeMap<String, String> {
        let is_secret = |key: &str| SECRET.iter().any(|part| key.contains(part));
        let open = self.0.iter().filter(|(key, _)| !is_secret(key));
        open.map(|(key, setting)| (key.to_owned(), setting.value.clone())).collect()
    }
}

/// Replaces a leading `~` by the home folder.
pub(super) fn expand_home(path: &str) -> PathBuf {
    match (path.strip_prefix("~/"), std::env::home_dir()) {
        (Some(rest), Some(home)) => home.join(rest),
        _ => PathBuf::from(path),
    }
}
