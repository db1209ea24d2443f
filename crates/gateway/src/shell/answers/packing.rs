//! Packs answers for other gateways. The shell only copies the data, because it also carries all
//! traffic, and packing a large answer takes milliseconds.

use std::{
    io::{self, Read, Write},
    sync::Arc,
};

use antiphon_admin::{Answer, Report, audit::AuditQuery, nodes::NodesQuery};
use antiphon_core::{Explanation, NodeChangesView, QuestionKey, RequestsView, Stamp};
use bytes::Bytes;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use serde::Serialize;
use tokio::{sync::mpsc, task::spawn_blocking};

use super::{
    folders::Folders,
    shares::{Asker, Slot},
};
use crate::{audit::AuditLog, nodes::Nodes, shell::ShellHandle};

/// Limit for the size of an unpacked answer, in bytes.
const UNPACKED_BYTES_MAX: u64 = 64 << 20;

/// An answer that has not been packed yet.
#[derive(Debug)]
pub(super) struct Unpacked {
    pub(super) asked: QuestionKey,
    pub(super) asker: Asker,
    pub(super) content: Content,
    pub(super) slot: Slot,
}

#[derive(Debug)]
pub(super) enum Content {
    Report(Box<Report>),
    Advert(Option<Stamp>),
    Requests(Box<Answer<RequestsView>>),
    Explanation(Box<Answer<Explanation>>),
    NodeChanges(Box<Answer<NodeChangesView>>),
    /// The nodes that fit the query.
    Nodes(Box<Answer<NodesQuery>>),
    /// The lines of the audit log that fit the query.
    Audit(Box<AuditQuery>),
}

/// The task that packs answers, one after the other.
pub(super) struct Packer {
    pub(super) unpacked: mpsc::Receiver<Unpacked>,
    pub(super) nodes: Arc<Nodes>,
    pub(super) audit: AuditLog,
    pub(super) folders: Folders,
}

type Pack = Box<dyn FnOnce() -> Result<Bytes, String> + Send>;

impl Packer {
    /// Passes packed answers to the shell, until the shell has ended.
    pub(super) async fn run(mut self, shell: ShellHandle) {
        while let Some(Unpacked { asked, asker, content, slot }) = self.unpacked.recv().await {
            let pack = self.prepare(content, &asker).await;
            let packed = spawn_blocking(pack).await.unwrap_or_else(|error| {
                tracing::error!(%error, "cannot pack an answer");
                Err("cannot pack the answer".to_owned())
            });
            let packed = packed.map_err(|mut reason| {
                if asker != Asker::OwnRegion {
                    self.folders.hide(&mut reason);
                }
                reason
            });
            shell.packed(asked, packed).await;
            drop(slot);
        }
    }

    /// Returns the work that needs a thread of its own.
    async fn prepare(&self, content: Content, asker: &Asker) -> Pack {
        match content {
            Content::Report(report) if *asker == Asker::OwnRegion => {
                Box::new(move || pack(&report))
            }
            Content::Report(report) => {
                let folders = self.folders.with_policies(&report.daemon.policy);
                Box::new(move || {
                    let mut report =
                        serde_json::to_value(report).map_err(|error| failed(&error))?;
                    folders.hide_in(&mut report);
                    pack(&report)
                })
            }
            Content::Advert(stamp) => Box::new(move || pack(&stamp)),
            Content::Requests(view) => Box::new(move || pack(&view)),
            Content::Explanation(explanation) => Box::new(move || pack(&explanation)),
            Content::NodeChanges(view) => Box::new(move || pack(&view)),
            Content::Nodes(query) => {
                let nodes = Arc::clone(&self.nodes);
                Box::new(move || pack(&query.map(|query| nodes.page(&query))))
            }
            Content::Audit(query) => {
                let page = self.audit.page(*query).await;
                Box::new(move || pack(&page?))
            }
        }
    }
}

/// Packs an answer as JSON, compressed with gzip.
pub(super) fn pack(answer: &impl Serialize) -> Result<Bytes, String> {
    let write = || -> io::Result<Vec<u8>> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
        packed.write_all(&serde_json::to_vec(answer)?)?;
        packed.finish()
    };
    write().map(Bytes::from).map_err(|error| failed(&error))
}

fn failed(error: &dyn std::error::Error) -> String {
    tracing::error!(%error, "cannot encode an answer as JSON");
    "cannot encode the answer".to_owned()
}

/// Returns the JSON of a packed answer.
///
/// # Errors
/// Returns an error if the data was not packed by a gateway, or if the answer is too large.
pub fn unpack(packed: &[u8]) -> io::Result<Vec<u8>> {
    let mut json = Vec::new();
    let read = GzDecoder::new(packed).take(UNPACKED_BYTES_MAX + 1).read_to_end(&mut json)?;
    if read as u64 > UNPACKED_BYTES_MAX {
        return Err(io::Error::other("the answer is too large"));
    }
    Ok(json)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_comes_back_as_it_was() {
        let packed = pack(&["eu-1", "us-1"]).unwrap();
        assert_eq!(unpack(&packed).unwrap(), br#"["eu-1","us-1"]"#);
        assert!(unpack(b"[]").is_err());
    }

    #[test]
    fn a_small_answer_cannot_fill_the_memory() {
        let mut bomb = GzEncoder::new(Vec::new(), Compression::best());
        io::copy(&mut io::repeat(b' ').take(UNPACKED_BYTES_MAX + 1), &mut bomb).unwrap();
        assert!(unpack(&bomb.finish().unwrap()).is_err());
    }
}
