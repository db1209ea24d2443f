//! Saved contexts. A context names the fabric that commands query if neither a flag nor the
//! environment names one.
//!
//! They are stored in `antiphon/contexts.toml` in the user's configuration folder.

use std::{
    collections::BTreeMap,
    env, fs, io,
    path::{Path, PathBuf},
};

use antiphon_text::{read_sound_text, replace_file};
use clap::{
    Arg, Command,
    builder::{ArgPredicate, Resettable},
    parser::ValueSource,
};
use serde::{Deserialize, Serialize};

use crate::{output::human, suggest::did_you_mean};

/// The environment variable that selects a context for one command.
const VARIABLE: &str = "ANTIPHON_CONTEXT";
/// The environment variable that selects a gateway. It takes precedence over the context.
const ADMIN_VARIABLE: &str = "ANTIPHON_ADMIN";
/// The flags that select what a command queries. They take precedence over the context.
const CHOOSING: [&str; 4] = ["admin", "lab", "archive", "config"];

/// One fabric, and how to reach it. The fields are flags of the commands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Context {
    /// The admin address of a gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin: Option<String>,
    /// The client certificate for an admin address on TCP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin_certificate: Option<PathBuf>,
    /// The key of the client certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin_key: Option<PathBuf>,
    /// The CA that signed the gateway's certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin_ca: Option<PathBuf>,
    /// The folder of a lab, instead of an address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lab: Option<PathBuf>,
    /// The configuration file of a client in this fabric, for `ping`, `req` and so on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<PathBuf>,
}

/// All saved contexts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Contexts {
    /// The name of the context in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    /// The contexts by name.
    #[serde(rename = "context")]
    pub all: BTreeMap<String, Context>,
}

/// The reason why contexts cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ContextError {
    /// The user has no configuration folder.
    #[error("no folder for contexts: set XDG_CONFIG_HOME or HOME")]
    NoFolder,
    /// The file cannot be read or written.
    #[error("{}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file is invalid.
    #[error("{}: {}", path.display(), source.to_string().trim_end())]
    Text {
        /// The file.
        path: PathBuf,
        /// The error, with its position in the file.
        source: Box<toml::de::Error>,
    },
    /// There is no context of that name.
    #[error("there is no context {name}{}", others(name, known))]
    Unknown {
        /// The name.
        name: String,
        /// The names of the saved contexts.
        known: Vec<String>,
    },
}

/// Returns the names to choose from, or how to save a context if there is none.
fn others(name: &str, known: &[String]) -> String {
    match known {
        [] => ": no contexts are saved, add one with antiphon context add".to_owned(),
        _ => {
            let hint = did_you_mean(name, known.iter().map(String::as_str));
            format!(", only {}{hint}", human::list(known))
        }
    }
}

impl Contexts {
    /// Returns the path of the file.
    pub fn file() -> Result<PathBuf, ContextError> {
        let folder = |variable| env::var_os(variable).filter(|value| !value.is_empty());
        let own = folder("XDG_CONFIG_HOME").map(PathBuf::from);
        let own = own.or_else(|| Some(Path::new(&folder("HOME")?).join(".config")));
        Ok(own.ok_or(ContextError::NoFolder)?.join("antiphon/contexts.toml"))
    }

    /// Reads the file. If it does not exist, there are no contexts.
    ///
    /// Fails if the file exists but cannot be read or parsed.
    pub fn read(path: &Path) -> Result<Self, ContextError> {
        match read_sound_text(path) {
            Ok(text) => toml::from_str(&text)
                .map_err(|source| ContextError::Text { path: path.into(), source: source.into() }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(source) => Err(ContextError::File { path: path.into(), source }),
        }
    }

    /// Replaces the file atomically.
    pub fn write(&self, path: &Path) -> Result<(), ContextError> {
        let failed = |source| ContextError::File { path: path.into(), source };
        let invalid = |error| failed(io::Error::new(io::ErrorKind::InvalidInput, error));
        let text = toml::to_string(self).map_err(invalid)?;
        fs::create_dir_all(path.parent().unwrap_or(path)).map_err(failed)?;
        replace_file(path, text.as_bytes()).map_err(failed)
    }

    /// Returns the context of that name.
    pub fn find(&self, name: &str) -> Result<&Context, ContextError> {
        let known = || self.all.keys().cloned().collect();
        self.all
            .get(name)
            .ok_or_else(|| ContextError::Unknown { name: name.into(), known: known() })
    }

    /// Returns the context that the environment names, or else the one in use.
    pub fn chosen() -> Result<Option<Context>, ContextError> {
        let named = env::var(VARIABLE).ok().filter(|name| !name.is_empty());
        let path = match (Self::file(), &named) {
            (Err(_), None) => return Ok(None),
            (path, _) => path?,
        };
        let contexts = Self::read(&path)?;
        let name = named.as_ref().or(contexts.current.as_ref());
        name.map(|name| contexts.find(name).cloned()).transpose()
    }
}

impl Context {
    /// Makes the values of the context the defaults of every command that has flags for them.
    pub fn set_defaults(&self, command: Command) -> Command {
        let has = |name: &str| command.get_arguments().any(|arg| arg.get_id() == name);
        let (asks_gateways, asks_nodes) = (has("admin"), has("lab") && has("federations"));
        let has_client = has("client");
        let command = match (asks_gateways, asks_nodes) {
            (true, _) if !has_admin_variable() => self.set_gateway_defaults(command, has_client),
            (false, true) => self.set_client_defaults(command),
            (true, _) | (false, false) => command,
        };
        command.mut_subcommands(|inner| {
            if inner.get_name() == OWN { inner } else { self.set_defaults(inner) }
        })
    }

    fn set_gateway_defaults(&self, command: Command, has_client: bool) -> Command {
        let file = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let client = file(&self.client).filter(|_| has_client);
        // Changing an argument moves it behind the others, and clap treats the default of an earlier
        // argument as given. So `admin` and `lab`, which turn the other defaults off, come last.
        let flags = [
            ("client", client),
            ("admin_certificate", file(&self.admin_certificate)),
            ("admin_key", file(&self.admin_key)),
            ("admin_ca", file(&self.admin_ca)),
            ("admin", self.admin.clone()),
            ("lab", file(&self.lab)),
        ];
        flags.into_iter().fold(command, |command, (flag, value)| match value {
            Some(value) => command.mut_arg(flag, |arg| default(arg, value, &["admin", "lab"])),
            None => command,
        })
    }

    /// Sets the defaults of a client command. If the context is a lab, `--region` and `--protocol`
    /// no longer require `--lab`.
    fn set_client_defaults(&self, command: Command) -> Command {
        let (flag, path) = match (&self.lab, &self.client) {
            (Some(lab), _) => ("lab", lab),
            (None, Some(client)) => ("config", client),
            (None, None) => return command,
        };
        let path = path.display().to_string();
        let command = command.mut_arg(flag, |arg| default(arg, path, &["config", "lab"]));
        match self.lab {
            Some(_) => ["region", "protocol"].into_iter().fold(command, |command, flag| {
                command.mut_arg(flag, |arg| arg.requires(Resettable::Reset))
            }),
            None => command,
        }
    }
}

fn has_admin_variable() -> bool {
    env::var_os(ADMIN_VARIABLE).is_some_and(|value| !value.is_empty())
}

/// The command that manages contexts. They do not change its arguments.
const OWN: &str = "context";

/// Sets the default value of an argument. It applies only if none of the `others` is given.
fn default(arg: Arg, value: String, others: &[&'static str]) -> Arg {
    let own = arg.get_id().to_string();
    let others = others.iter().filter(|other| **other != own);
    let arg = others.fold(arg, |arg, other| {
        arg.default_value_if(*other, ArgPredicate::IsPresent, None::<&str>)
    });
    // This happens once for each process, and the value is needed until the process ends.
    let value: &'static str = value.leak();
    arg.default_value(value)
}

/// Returns true if the command line leaves the choice of the fabric to the context.
pub fn is_wanted(matches: &clap::ArgMatches) -> bool {
    let (mut leaf, mut first) = (matches, None);
    while let Some((name, inner)) = leaf.subcommand() {
        first = first.or(Some(name));
        leaf = inner;
    }
    let knows = |flag: &str| leaf.try_contains_id(flag).is_ok();
    let given = |flag: &&str| {
        knows(flag)
            && leaf.value_source(flag).is_some_and(|source| source != ValueSource::DefaultValue)
    };
    let by_environment = knows("admin") && has_admin_variable();
    let chosen = by_environment || CHOOSING.iter().any(given);
    first != Some(OWN) && knows("lab") && !chosen
}
