//! The brokers on which a gateway has answered before. To a client, a broker whose gateways are all
//! dead looks like one that never had any.
//!
//! Each configured broker has a file in `$XDG_STATE_HOME/antiphon/gateways`. It contains a digest of the
//! client's CA, because another installation may have the same address, such as `puppet:4222`.

use std::fs;
use std::io;
use std::path::PathBuf;

use antiphon_text::replace_file;
use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use crate::config::Config;
use crate::environment::Environment;

/// The files for the brokers of one configuration. There are none without a home directory.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    files: Vec<PathBuf>,
    content: String,
}

impl Memory {
    pub(crate) fn of(config: &Config, environment: &Environment) -> Self {
        let Some(folder) = environment.state_folder() else { return Self::default() };
        let srv = config.srv.iter().map(ToString::to_string);
        let brokers = srv.chain(config.brokers.iter().cloned());
        let ca = config.tls.as_ref().and_then(|tls| fs::read(&tls.ca).ok()).unwrap_or_default();
        Self {
            files: brokers.map(|broker| folder.join("gateways").join(file_name(&broker))).collect(),
            content: format!("ca {}\n", HEXLOWER.encode(digest(&SHA256, &ca).as_ref())),
        }
    }

    /// Returns the files that show that a gateway has answered.
    pub(crate) fn entries(&self) -> Vec<&PathBuf> {
        let is_ours =
            |file: &&PathBuf| fs::read_to_string(file).is_ok_and(|text| text == self.content);
        self.files.iter().filter(is_ours).collect()
    }

    pub(crate) fn remember(&self) -> io::Result<()> {
        let entries = self.entries();
        for file in self.files.iter().filter(|file| !entries.contains(file)) {
            file.parent().map_or(Ok(()), fs::create_dir_all)?;
            replace_file(file, self.content.as_bytes())?;
        }
        Ok(())
    }

    pub(crate) fn forget(&self) -> io::Result<()> {
        self.entries().into_iter().try_for_each(fs::remove_file)
    }
}

/// Returns the host and port of a broker as the name of a file.
fn file_name(broker: &str) -> String {
    let address = broker.rsplit(['/', '@']).next().unwrap_or(broker).to_ascii_lowercase();
    address.replace(|letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter), "_")
}
