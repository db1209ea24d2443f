//! A test's temporary folder, which is kept if the test fails.

use std::{fs, num::NonZero, path::Path, thread};

use tempfile::TempDir;

/// The number of lines that are printed from the end of each log.
const LOG_LINES: usize = 5;

/// A temporary folder. If it is dropped during a panic, it stays, and records the machine's load in
/// `load.txt`. Its path, the load and the end of each log are printed.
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
        if !thread::panicking() {
            return;
        }
        self.0.disable_cleanup(true);
        let load = load();
        eprintln!("The logs and files of this test are kept in {}\n{load}", self.path().display());
        if let Err(error) = fs::write(self.path().join("load.txt"), load) {
            eprintln!("cannot write load.txt: {error}");
        }
        print_log_ends(self.path());
    }
}

/// Prints the last lines of each log in a folder, because a CI runner's files are gone after its run.
fn print_log_ends(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            print_log_ends(&path);
        } else if path.extension().is_some_and(|extension| extension == "log") {
            let log = fs::read_to_string(&path).unwrap_or_default();
            let lines = log.lines().skip(log.lines().count().saturating_sub(LOG_LINES));
            eprintln!("--- {}", path.display());
            lines.for_each(|line| eprintln!("{line}"));
        }
    }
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
