//! Typed access to the settings in Choria's `key = value` files.

use std::path::{Path, PathBuf};
use std::time::Duration;

use antiphon_choria_config::{
    Key, KeySupport, ReadError, Reader, Settings as Values, TrustedOwners, parse_duration,
};

use super::ConfigError;
use crate::environment::Environment;

/// The settings of the main file, of the files beside it, and of the projects around the working
/// folder. Mistakes are collected, so that all of them can be reported at once.
pub(super) struct Settings<'e> {
    values: Values,
    main: &'e Path,
    environment: &'e Environment,
    /// The mistakes that were found so far. Each names its key.
    pub(super) problems: Vec<String>,
}

/// Reads `main`, the `plugin.d` beside it, and the `choria.conf` of each project. Like Choria, ignores
/// `plugin.d` if `main` is in the home folder or in a folder below it.
pub(crate) fn read_values(main: &Path, environment: &Environment) -> Result<Values, ReadError> {
    let mut values = Values::default();
    values.read(main, "")?;
    let absolute = environment.folder.join(main);
    // Containers and cron set `HOME=/` for a user without a home folder, and every file is below it.
    let home = environment.get("HOME").filter(|home| Path::new(home).parent().is_some());
    if !home.is_some_and(|home| absolute.starts_with(home)) {
        values.read_plugins(main)?;
    }
    let user = rustix::process::geteuid().as_raw();
    let owners = TrustedOwners::new(user, environment.get("SUDO_UID"));
    values.read_projects(environment.logical_folder(), &environment.folder, &absolute, owners)?;
    Ok(values)
}

impl<'e> Settings<'e> {
    /// Reads the settings of a client.
    pub(super) fn read(main: &'e Path, environment: &'e Environment) -> Result<Self, ConfigError> {
        Ok(Self::new(read_values(main, environment)?, main, environment))
    }

    pub(super) fn new(values: Values, main: &'e Path, environment: &'e Environment) -> Self {
        let mut settings = Self { values, main, environment, problems: Vec::new() };
        settings.refuse();
        settings
    }

    pub(super) fn values(&self) -> &Values {
        &self.values
    }

    /// Records settings that a client does not support but must not ignore, and values with invalid
    /// bytes.
    fn refuse(&mut self) {
        for refusal in self.values.refusals(Reader::Client) {
            self.problem(&refusal.key, &format!(": {}", refusal.instead));
        }
        let honoured =
            |key: &str| Key::find(key).is_some_and(|key| key.client == KeySupport::Honoured);
        let damaged = self.values.iter().filter(|(key, setting)| {
            honoured(key) && setting.value.contains(char::REPLACEMENT_CHARACTER)
        });
        let damaged: Vec<_> = damaged.map(|(key, _)| key.to_owned()).collect();
        for key in damaged {
            self.problem(&key, " contains invalid bytes: save the file as UTF-8");
        }
    }

    /// Records a mistake. The text names the key, and also the file if it is not the main one.
    pub(super) fn problem(&mut self, key: &str, wrong: &str) {
        let elsewhere = self.values.setting(key).filter(|setting| setting.file != self.main);
        let problem = match elsewhere {
            Some(at) => format!("{key} ({} line {}){wrong}", at.file.display(), at.line),
            None => format!("{key}{wrong}"),
        };
        // Several parts of the configuration may use the same key.
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }

    /// Returns the lines that are neither a setting nor a comment.
    pub(super) fn ignored_lines(&self) -> &[(PathBuf, usize)] {
        self.values.invalid_lines()
    }

    /// Returns a value. `None` if it is missing or empty.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.values.text(key)
    }

    /// Returns the value if it is one of `words`. Records a mistake if it is not.
    pub(super) fn word<const N: usize>(
        &mut self,
        key: &str,
        words: [&'static str; N],
    ) -> Option<&'static str> {
        let text = self.text(key)?;
        let known = words.into_iter().find(|word| *word == text);
        if known.is_none() {
            let wrong = format!(" is {text:?}; it must be {}", words.join(" or "));
            self.problem(key, &wrong);
        }
        known
    }

    /// Returns the keys that begin with `prefix`, without it.
    pub(super) fn keys(&self, prefix: &str) -> Vec<String> {
        let keys = self.values.iter().filter_map(|(key, _)| key.strip_prefix(prefix));
        keys.map(str::to_owned).collect()
    }

    /// Returns a list of values that are separated by commas.
    pub(super) fn list(&self, key: &str) -> Vec<String> {
        self.text(key).map(split).unwrap_or_default()
    }

    /// Returns the path of a file or folder.
    pub(super) fn path(&self, key: &str) -> Option<PathBuf> {
        self.text(key).map(|path| self.environment.expand(path))
    }

    /// Returns the path of a required file. If it is missing, records a mistake and returns an
    /// empty path.
    pub(super) fn required_path(&mut self, key: &str) -> PathBuf {
        self.path(key).unwrap_or_else(|| {
            self.problems.push(format!("{key} is not set"));
            PathBuf::new()
        })
    }

    /// Returns a boolean, in any of Choria's notations.
    pub(super) fn boolean(&mut self, key: &str, default: bool) -> bool {
        self.parsed(key, antiphon_choria_config::parse_boolean, "true or false").unwrap_or(default)
    }

    /// Returns a duration in whole seconds, or with a unit (`2s`, `500ms`).
    pub(super) fn duration(&mut self, key: &str, default: Duration) -> Duration {
        self.parsed(key, parse_duration, "a duration, such as 5 or 500ms").unwrap_or(default)
    }

    fn parsed<T>(&mut self, key: &str, parse: fn(&str) -> Option<T>, form: &str) -> Option<T> {
        let text = self.text(key)?;
        let (parsed, wrong) = (parse(text), format!(" is {text:?}; it must be {form}"));
        if parsed.is_none() {
            self.problem(key, &wrong);
        }
        parsed
    }
}

impl From<ReadError> for ConfigError {
    fn from(ReadError { path, source }: ReadError) -> Self {
        Self::Read { path, source }
    }
}

/// Splits a list at its commas. Trims the values and removes empty ones.
pub(super) fn split(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}
