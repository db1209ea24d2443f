//! The target for the list of regions, as it is in files and as peers send its entries.

use std::collections::BTreeMap;

use antiphon_admin::regions::{ListFile, SealedEntry, SignedEntry, Source, open};

use crate::{Meter, source};

/// Reads a file, or adds the text of one entry to the seed's list, as if its operator had signed it.
pub(crate) fn list(bytes: &[u8], meter: Meter) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let known = ListFile::parse(&file()).unwrap();
    let signatures = &known.entries.first().unwrap().sealed.signatures;
    meter.measure(bytes.len(), || {
        let mut list = ListFile::parse(&text).unwrap_or_else(|_| known.clone()).list();
        let unsigned = open(SealedEntry { text: text.to_string(), signatures: BTreeMap::new() });
        let signed = unsigned.map(|entry| {
            let sealed = SealedEntry { signatures: signatures.clone(), ..entry.sealed };
            SignedEntry { sealed, ..entry }
        });
        let merged = list.merge(signed, Source::Untrusted);
        for status in list.statuses() {
            drop((list.all_revoked(&status.region), list.entries_for_peers(&status.region)));
        }
        !merged.changed.is_empty()
    })
}

pub(crate) fn list_seeds() -> Vec<Vec<u8>> {
    let entries = ListFile::parse(&file()).unwrap().entries;
    let later = |entry: &SignedEntry| entry.sealed.text.replace(r#""version":1"#, r#""version":2"#);
    entries.iter().map(later).chain([file()]).map(String::into_bytes).collect()
}

fn file() -> String {
    String::from_utf8(source("crates/fabric/admin/src/regions/v1.regions")).unwrap()
}
