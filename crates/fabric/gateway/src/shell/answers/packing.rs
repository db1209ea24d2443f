//! Packs answers for other gateways. The shell only copies the data, because it also carries all
//! traffic, and packing a large answer takes milliseconds.

use std::io::{self, Read, Write};

use antiphon_admin::{Question, Report};
use antiphon_core::QuestionKey;
use bytes::Bytes;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use futures_util::future::BoxFuture;
use serde::Serialize;
use tokio::{
    sync::{mpsc, watch},
    task::spawn_blocking,
};

use super::{
    folders::Folders,
    shares::{Asker, Slot},
};
use crate::{json, shell::ShellHandle};

/// Limit for the size of an unpacked answer, in bytes.
const UNPACKED_BYTES_MAX: u64 = 64 << 20;

/// An answer that has not been packed yet.
pub(super) struct Unpacked {
    pub(super) asked: QuestionKey,
    pub(super) asker: Asker,
    pub(super) work: Work,
    pub(super) slot: Slot,
}

/// The remaining work for an answer. Nothing of it runs before [`pack_all`] polls it.
pub(super) type Work = BoxFuture<'static, Result<Bytes, String>>;

/// Returns the work for a reply that is complete.
pub(super) fn ready<Q: Question>(_: &Q, reply: Q::Reply) -> Work {
    blocking::<Q>(|| reply)
}

/// Returns the work for a reply that takes too long to compute on the shell's loop.
pub(super) fn blocking<Q: Question>(reply: impl FnOnce() -> Q::Reply + Send + 'static) -> Work {
    Box::pin(on_thread(Box::new(move || pack(&reply()))))
}

/// Returns the work for a reply that has to be waited for.
pub(super) fn awaited<Q: Question>(
    reply: impl Future<Output = Result<Q::Reply, String>> + Send + 'static,
) -> Work {
    Box::pin(async move {
        let reply = reply.await?;
        on_thread(Box::new(move || pack(&reply))).await
    })
}

/// Returns the work for a report that must not show these folders.
pub(super) fn without_folders(report: Box<Report>, folders: Folders) -> Work {
    Box::pin(on_thread(Box::new(move || {
        let mut report = json::to_value(&*report).map_err(|error| failed(&error))?;
        folders.hide_in(&mut report);
        pack(&report)
    })))
}

async fn on_thread(
    pack: Box<dyn FnOnce() -> Result<Bytes, String> + Send>,
) -> Result<Bytes, String> {
    spawn_blocking(pack).await.unwrap_or_else(|error| {
        tracing::error!(%error, "cannot pack an answer");
        Err("cannot pack the answer".to_owned())
    })
}

/// Packs answers one after the other and passes them to the shell, until the shell has ended.
pub(super) async fn pack_all(
    mut unpacked: mpsc::Receiver<Unpacked>,
    folders: watch::Receiver<Folders>,
    shell: ShellHandle,
) {
    while let Some(Unpacked { asked, asker, work, slot }) = unpacked.recv().await {
        let mut packed = work.await;
        if let Err(reason) = &mut packed
            && asker != Asker::OwnRegion
        {
            folders.borrow().hide(reason);
        }
        shell.packed(asked, packed).await;
        drop(slot);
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

/// Returns the JSON of a packed answer, unless it is invalid or too large.
pub(in crate::shell) fn unpack(packed: &[u8]) -> io::Result<Vec<u8>> {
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
