//! The brokers on which a gateway has answered before. To a client, a broker whose gateways are all
//! dead looks like one that never had any.
//!
//! Each configured broker has a file in `$XDG_STATE_HOME/antiphon/gateways`. Its lines identify the
//! client's CA file, because another installation may have the same address, such as `puppet:4222`.
//! One line has a digest of that file's content, and one of its path. Either is enough, so the CA can
//! be renewed or moved.

use std::fs;
use std::io;
use std::path::{Path, PathBuf, absolute};

use antiphon_text::replace_file;
use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use crate::config::Config;
use crate::environment::Environment;
use crate::job::FabricMarks;

/// Limit on the lines of a file. Beyond it, the oldest are removed.
const LINES_MAX: usize = 64;

/// The files for the brokers of one configuration. There are none without a home directory.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    files: Vec<PathBuf>,
    /// The lines that identify this installation.
    lines: Vec<String>,
}

impl Memory {
    pub(crate) fn of(config: &Config, environment: &Environment) -> Self {
        let Some(folder) = environment.state_folder() else { return Self::default() };
        let FabricMarks { ca, brokers } = marks_of_fabric(config);
        Self {
            files: brokers.iter().map(|broker| folder.join("gateways").join(broker)).collect(),
            lines: ca.into_iter().collect(),
        }
    }

    /// Returns the files that show that a gateway has answered.
    pub(crate) fn entries(&self) -> Vec<&PathBuf> {
        let is_ours = |line: &String| self.lines.contains(line);
        self.files.iter().filter(|file| read_lines(file).iter().any(is_ours)).collect()
    }

    pub(crate) fn remember(&self) -> io::Result<()> {
        for file in &self.files {
            let stored = read_lines(file);
            if !self.lines.iter().all(|line| stored.contains(line)) {
                let mut lines = self.lines.clone();
                lines.extend(stored.into_iter().filter(|line| !self.lines.contains(line)));
                lines.truncate(LINES_MAX);
                write_lines(file, &lines)?;
            }
        }
        Ok(())
    }

    pub(crate) fn forget(&self) -> io::Result<()> {
        for file in self.entries() {
            let mut lines = read_lines(file);
            lines.retain(|line| !self.lines.contains(line));
            write_lines(file, &lines)?;
        }
        Ok(())
    }
}

/// Returns the marks by which a client recognises the installation of this configuration.
pub(crate) fn marks_of_fabric(config: &Config) -> FabricMarks {
    let srv = config.srv.iter().map(ToString::to_string);
    let brokers = srv.chain(config.brokers.iter().cloned());
    FabricMarks {
        ca: lines_for_ca(config.tls.as_ref().map(|tls| tls.ca.as_path())).into_iter().collect(),
        brokers: brokers.map(|broker| file_name(&broker)).collect(),
    }
}

fn lines_for_ca(ca: Option<&Path>) -> Vec<String> {
    let content = ca.and_then(|ca| fs::read(ca).ok()).unwrap_or_default();
    // Symbolic links are not followed, because a renewal may change their targets.
    let path = ca.and_then(|ca| absolute(ca).ok()).unwrap_or_default();
    let hex = |bytes: &[u8]| HEXLOWER.encode(digest(&SHA256, bytes).as_ref());
    vec![
        format!("ca {}", hex(content.as_slice())),
        format!("path {}", hex(path.as_os_str().as_encoded_bytes())),
    ]
}

fn read_lines(file: &Path) -> Vec<String> {
    fs::read_to_string(file).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Replaces a file, or removes it if there are no lines.
fn write_lines(file: &Path, lines: &[String]) -> io::Result<()> {
    if lines.is_empty() {
        return fs::remove_file(file);
    }
    file.parent().map_or(Ok(()), fs::create_dir_all)?;
    replace_file(file, format!("{}\n", lines.join("\n")).as_bytes())
}

/// Returns the host and port of a broker as the name of a file.
fn file_name(broker: &str) -> String {
    let address = broker.rsplit(['/', '@']).next().unwrap_or(broker).to_ascii_lowercase();
    address.replace(|letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter), "_")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes a CA file, and returns the memory of a client that uses it.
    fn with_ca(folder: &Path, name: &str, content: &str) -> Memory {
        let ca = folder.join(name);
        fs::write(&ca, content).unwrap();
        Memory { files: vec![folder.join("puppet_4222")], lines: lines_for_ca(Some(ca.as_path())) }
    }

    #[test]
    fn memory_survives_a_renewed_or_moved_ca() {
        let folder = tempfile::tempdir().unwrap();
        with_ca(folder.path(), "ca.pem", "old").remember().unwrap();

        assert_eq!(with_ca(folder.path(), "ca.pem", "new").entries().len(), 1);
        assert_eq!(with_ca(folder.path(), "moved.pem", "old").entries().len(), 1);
    }

    #[test]
    fn memory_separates_installations_with_one_address() {
        let folder = tempfile::tempdir().unwrap();
        let production = with_ca(folder.path(), "production.pem", "production");
        let staging = with_ca(folder.path(), "staging.pem", "staging");

        production.remember().unwrap();
        assert!(staging.entries().is_empty());

        staging.remember().unwrap();
        staging.forget().unwrap();
        assert!(staging.entries().is_empty());
        assert_eq!(production.entries().len(), 1);
    }
}
