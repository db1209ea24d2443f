//! The folders of a lab.

use std::fs;
use std::path::{Path, PathBuf};

use super::UpError;

/// The paths of a lab's folders.
#[derive(Clone, Debug)]
pub(super) struct Files {
    dir: PathBuf,
}

impl Files {
    /// Creates the lab's folder if it is missing, and stores its absolute path.
    pub(super) fn create(dir: &Path) -> Result<Self, UpError> {
        let make = || {
            fs::create_dir_all(dir)?;
            dir.canonicalize()
        };
        let dir = make().map_err(|source| UpError::write(dir, source))?;
        Ok(Self { dir })
    }

    /// Returns the lab's folder.
    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the folder for keys, certificates and tokens.
    pub(super) fn pki(&self) -> PathBuf {
        self.dir.join("pki")
    }

    /// Returns the folder for the configuration files and logs of a region's brokers and gateways.
    /// Creates it if it is missing.
    pub(super) fn region(&self, name: &str) -> Result<PathBuf, UpError> {
        make(self.dir.join(name))
    }

    /// Returns the folder for modules with Puppet tasks, which all nodes share. Creates it if it is
    /// missing.
    pub(super) fn modules(&self) -> Result<PathBuf, UpError> {
        make(self.dir.join("modules"))
    }
}

fn make(folder: PathBuf) -> Result<PathBuf, UpError> {
    fs::create_dir_all(&folder).map_err(|source| UpError::write(&folder, source))?;
    Ok(folder)
}
