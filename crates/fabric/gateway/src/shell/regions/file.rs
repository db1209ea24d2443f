//! The file that keeps the list of regions while all gateways restart.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use antiphon_admin::regions::{SealedEntry, open};

use super::{Regions, disputes::DisputeStorage};
use crate::{
    config::Config,
    credentials::listed::ListedTrust,
    shell::stored::{StateFile, Stored},
};

const FORMAT: &str = "antiphon.regions-file.v1";

/// The error for a stored list that cannot be used. The gateway does not start then, because its
/// configuration may still trust regions that the list has removed.
#[derive(Debug, thiserror::Error)]
#[error(
    "{}: cannot read the stored list of regions: {reason}; remove the file, and the gateway takes \
     the list from [regions] list, which should be a current one, or else from a sibling",
    path.display()
)]
pub struct RegionsFileError {
    pub(crate) path: PathBuf,
    pub(crate) reason: String,
}

impl Regions {
    /// Returns the trust of the list with which a gateway would start. Writes nothing.
    pub(crate) fn stored_trust(
        folder: &Path,
        config: &Config,
    ) -> Result<ListedTrust, RegionsFileError> {
        Self::open(Some(folder), config).map(|(regions, _writing)| regions.trust)
    }

    /// Reads the stored list, and returns the shell's part and the task that writes. Without a
    /// folder, the list is only kept in memory.
    pub(crate) fn open(
        folder: Option<&Path>,
        config: &Config,
    ) -> Result<(Self, impl Future<Output = ()> + Send + use<>), RegionsFileError> {
        let file = folder.map(|folder| StateFile {
            path: folder.join(format!("{}.regions", config.gateway)),
            fabric: config.fabric.clone(),
            format: FORMAT,
            what: "list of regions",
        });
        let (mut sealed, mut restored) = (None, None);
        // The file is read even without `[regions]`, because removals outlast their keys.
        if let Some(file) =
            file.as_ref().filter(|it| config.regions.is_some() || !it.is_inaccessible())
        {
            let failed = |reason| RegionsFileError { path: file.path.clone(), reason };
            sealed = file.read::<Vec<SealedEntry>>().map_err(failed)?;
            let opened = sealed.clone().map(|all| {
                all.into_iter()
                    .map(|sealed| open(sealed).map(Arc::new))
                    .collect::<Result<Vec<_>, _>>()
            });
            restored = opened.transpose().map_err(|error| failed(error.to_string()))?;
        }
        let mut trust = ListedTrust::default();
        trust.update(&config.region_list(restored.iter().flatten().cloned()), config);
        let (stored, writing) = Stored::new(file, sealed);
        let (disputes, writing_disputes) = DisputeStorage::open(folder, config)?;
        let regions = Self {
            disputes,
            is_unconfirmed: restored.is_none() && config.regions.is_some(),
            audited: restored.as_ref().map(|all| all.iter().map(|signed| signed.id).collect()),
            restored,
            stored,
            trust,
            applied: None,
            is_stale: false,
            refused: None,
        };
        let writing = async {
            tokio::join!(writing, writing_disputes);
        };
        Ok((regions, writing))
    }
}
