//! The file with the removals and revocations of siblings that this gateway cannot verify.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use antiphon_admin::regions::{SealedEntry, open};
use antiphon_core::{Event, GatewayId, regions::UnverifiedEntriesBySibling};

use super::RegionsFileError;
use crate::{
    config::Config,
    shell::{
        Shell,
        stored::{StateFile, Stored},
    },
};

const FORMAT: &str = "antiphon.disputes-file.v1";

type Content = BTreeMap<GatewayId, Vec<SealedEntry>>;

/// The shell's handle for the stored disputes.
#[derive(Debug)]
pub(super) struct DisputeStorage {
    /// The entries that were read at the start, until the core has them.
    restored: UnverifiedEntriesBySibling,
    pub(super) stored: Stored<Content>,
}

impl DisputeStorage {
    /// Reads the file, and returns the handle and the task that writes.
    pub(super) fn open(
        folder: Option<&Path>,
        config: &Config,
    ) -> Result<(Self, impl Future<Output = ()> + Send + use<>), RegionsFileError> {
        let file = folder.map(|folder| StateFile {
            path: folder.join(format!("{}.disputes", config.gateway)),
            fabric: config.fabric.clone(),
            format: FORMAT,
            what: "disputed entries",
        });
        let mut content = Content::new();
        let mut restored = UnverifiedEntriesBySibling::new();
        if let Some(file) = file.as_ref().filter(|file| !file.is_inaccessible()) {
            let failed = |reason| RegionsFileError { path: file.path.clone(), reason };
            content = file.read().map_err(failed)?.unwrap_or_default();
            for (sibling, sealed) in content.clone() {
                let opened: Result<_, _> =
                    sealed.into_iter().map(|sealed| open(sealed).map(Arc::new)).collect();
                restored.insert(sibling, opened.map_err(|error| failed(error.to_string()))?);
            }
        }
        let (stored, writing) = Stored::new(file, content);
        Ok((Self { restored, stored }, writing))
    }
}

impl Shell {
    pub(super) fn restore_disputes(&mut self) {
        let entries = std::mem::take(&mut self.list.disputes.restored);
        if !entries.is_empty() {
            self.drive(Event::DisputesReplaced { entries });
        }
    }

    pub(super) fn store_disputes(&self) {
        let sealed = self.core.list_disputes().stored().into_iter().map(|(sibling, entries)| {
            (sibling, entries.iter().map(|signed| signed.sealed.clone()).collect())
        });
        self.list.disputes.stored.set(sealed.collect());
    }

    /// Forgets the disputed entries at an operator's command. Returns a warning for each.
    pub(crate) fn end_disputes(&mut self, by: &str) -> Vec<String> {
        let mut warnings = Vec::new();
        for (sibling, entries) in self.core.list_disputes().stored() {
            for signed in entries {
                let entry = format!("{}, from {sibling}", super::describe(&signed));
                self.audit.note(by, "dispute ended", &entry);
                warnings.push(format!("no longer applies the {entry}"));
            }
        }
        self.drive(Event::DisputesReplaced { entries: UnverifiedEntriesBySibling::new() });
        warnings
    }
}
