//! A test's temporary folder, which is kept if the test fails.

use std::{fs, num::NonZero, path::Path, thread};

use tempfile::TempDir;

/// A temporary folder. If it is dropped during a panic, it stays, and records the machine's load in
/// `load.txt`. Both are printed.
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
