//! The client's surroundings: the properties of its process, the programs that it runs on this host, and
//! what the program that embeds it supplies.

pub(crate) mod fabric;
pub(crate) mod options;
pub(crate) mod program;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::environment::fabric::Fabric;
use crate::environment::options::Options;

/// The names of files that stand for standard input.
const INPUT_NAMES: [&str; 3] = ["-", "/dev/stdin", "/dev/fd/0"];

/// The size of a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Terminal {
    pub(crate) columns: usize,
    pub(crate) lines: usize,
}

impl Terminal {
    /// Returns a terminal of this size. Serial consoles and some containers report 0, which means 80 by 24.
    fn new(columns: u16, lines: u16) -> Self {
        let or = |size: u16, usual| if size == 0 { usual } else { usize::from(size) };
        Self { columns: or(columns, 80), lines: or(lines, 24) }
    }
}

/// Environment variables, the working folder, and whether the user is root. They are read once, so
/// that tests can set them.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    variables: BTreeMap<String, String>,
    /// The working folder.
    pub folder: PathBuf,
    /// The working folder as the shell names it, if that is known.
    logical_folder: Option<PathBuf>,
    /// True if the effective user is root.
    pub root: bool,
    /// True if the standard input of the process may contain a list of nodes.
    own_input: bool,
    /// The source from which commands learn of regions that they did not reach.
    pub fabric: Option<Arc<dyn Fabric>>,
    /// The options for discovery and jobs.
    pub options: Options,
    /// The terminal on standard output, if there is one.
    pub(crate) terminal: Option<Terminal>,
    /// The words of the command line after the program's name, for advice. Empty if they are not known.
    arguments: Vec<String>,
}

impl Environment {
    /// Creates an environment with these variables and this working folder.
    pub fn new(variables: impl IntoIterator<Item = (String, String)>, folder: PathBuf) -> Self {
        Self { variables: variables.into_iter().collect(), folder, ..Self::default() }
    }

    /// Returns the environment of this process. Omits variables that are not UTF-8.
    pub fn of_process() -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(key, value)| Some((key.into_string().ok()?, value.into_string().ok()?)));
        let folder = std::env::current_dir().unwrap_or_default();
        let root = rustix::process::geteuid().is_root();
        // A program that changes the folder of its child leaves the variable as it was.
        let logical_folder = std::env::var_os("PWD").map(PathBuf::from).filter(|logical| {
            logical.is_absolute() && logical.canonicalize().is_ok_and(|target| target == folder)
        });
        let arguments = std::env::args_os().skip(1).map(|word| word.into_string().ok());
        let arguments = arguments.collect::<Option<_>>().unwrap_or_default();
        let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok();
        let terminal = size.map(|size| Terminal::new(size.ws_col, size.ws_row));
        Self {
            root,
            logical_folder,
            own_input: true,
            terminal,
            arguments,
            ..Self::new(variables, folder)
        }
    }

    /// Returns this environment with a terminal of this size on standard output.
    #[must_use]
    pub fn with_terminal(self, columns: u16, lines: u16) -> Self {
        Self { terminal: Some(Terminal::new(columns, lines)), ..self }
    }

    /// Returns this environment with the options of a command line.
    #[must_use]
    pub fn with_options(&self, options: Options) -> Self {
        Self { options, ..self.clone() }
    }

    pub(crate) fn arguments(&self) -> &[String] {
        &self.arguments
    }

    /// Returns the working folder with its symbolic links, as Choria sees it.
    pub(crate) fn logical_folder(&self) -> &Path {
        self.logical_folder.as_deref().unwrap_or(&self.folder)
    }

    /// Returns true if the standard input of the process may contain a list of nodes to ask.
    pub(crate) fn has_own_input(&self) -> bool {
        let is_input = |path: &PathBuf| INPUT_NAMES.iter().any(|name| path.as_os_str() == *name);
        self.own_input && !self.options.except.iter().any(is_input)
    }

    /// Returns a variable. `None` if it is not set or empty.
    pub fn get(&self, variable: &str) -> Option<&str> {
        self.variables.get(variable).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns true if a variable is `true` or `1`.
    pub(crate) fn is_on(&self, variable: &str) -> bool {
        self.get(variable).is_some_and(|value| matches!(value, "true" | "1"))
    }

    /// Returns the folder for what commands keep between runs. `None` without a home folder.
    pub(crate) fn state_folder(&self) -> Option<PathBuf> {
        let state = self.get("XDG_STATE_HOME").map(PathBuf::from);
        let home = || self.get("HOME").map(|home| Path::new(home).join(".local/state"));
        Some(state.filter(|state| state.is_absolute()).or_else(home)?.join("antiphon"))
    }

    /// Replaces a leading `~/` in `path` with the home folder.
    pub(crate) fn expand(&self, path: &str) -> PathBuf {
        match (path.strip_prefix("~/"), self.get("HOME")) {
            (Some(rest), Some(home)) => Path::new(home).join(rest),
            _ => PathBuf::from(path),
        }
    }
}
