//! A test's temporary folder, which is kept if the test fails.

use std::{
    fs,
    num::NonZero,
    path::{Path, PathBuf},
    thread,
};

use tempfile::TempDir;

/// The number of lines that are printed from the end of each log.
const LOG_LINES: usize = 5;
/// A Rust program writes this text to its standard error when one of its threads panics.
const PANIC: &str = " panicked at ";

/// A temporary folder. If it is dropped during a panic, it stays, and records the machine's load in
/// `load.txt`. Its path, the load and the end of each log are printed.
///
/// Dropping it fails the test if one of its logs reports a panic, because gateways and nodes keep
/// running after a panic in some of their tasks.
pub struct Folder(TempDir);

impl Folder {
    /// Creates the folder.
    ///
    /// # Panics
    /// If that fails.
    #[must_use]
    pub fn create() -> Self {
        Self(TempDir::new().expect("a temporary folder"))
    }

    /// Returns the path of the folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let logs = logs_in(self.path());
        let panics: Vec<String> = logs.iter().filter_map(|log| first_panic(log)).collect();
        if panics.is_empty() && !thread::panicking() {
            return;
        }
        self.0.disable_cleanup(true);
        let load = load();
        eprintln!("The logs and files of this test are kept in {}\n{load}", self.path().display());
        if let Err(error) = fs::write(self.path().join("load.txt"), load) {
            eprintln!("cannot write load.txt: {error}");
        }
        for log in &logs {
            print_end(log);
        }
        for panic in &panics {
            eprintln!("{panic}");
        }
        // A test that has failed already must not panic again, which would abort all tests.
        let has_failed = thread::panicking();
        assert!(has_failed, "a process of this test has panicked: see above");
    }
}

/// Returns the logs in a folder and below it.
fn logs_in(folder: &Path) -> Vec<PathBuf> {
    let mut logs = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let (path, Ok(kind)) = (entry.path(), entry.file_type()) else { continue };
        if kind.is_dir() {
            logs.extend(logs_in(&path));
        } else if kind.is_file() && path.extension().is_some_and(|extension| extension == "log") {
            logs.push(path);
        }
    }
    logs
}

fn text_of(log: &Path) -> String {
    String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned()
}

/// Returns the place and the message of the first panic in a log, after the log's path.
fn first_panic(log: &Path) -> Option<String> {
    let text = text_of(log);
    let mut lines = text.lines();
    let place = lines.find(|line| line.contains(PANIC))?;
    Some(format!("{}: {place} {}", log.display(), lines.next().unwrap_or_default()))
}

/// Prints the last lines of a log, because a CI runner's files are gone after its run.
fn print_end(log: &Path) {
    let text = text_of(log);
    let lines = text.lines().skip(text.lines().count().saturating_sub(LOG_LINES));
    eprintln!("--- {}", log.display());
    lines.for_each(|line| eprintln!("{line}"));
}

/// Describes the load of the machine, as far as the kernel reports it.
fn load() -> String {
    let mut text = format!("cores: {}\n", thread::available_parallelism().map_or(1, NonZero::get));
    for file in
        ["/proc/loadavg", "/proc/pressure/cpu", "/proc/pressure/io", "/proc/pressure/memory"]
    {
        if let Some(line) = fs::read_to_string(file).unwrap_or_default().lines().next() {
            text.extend([file, ": ", line, "\n"]);
        }
    }
    text
}
