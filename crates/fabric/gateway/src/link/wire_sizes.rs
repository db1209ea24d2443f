//! Reports to the core how much room frames take on the wire, because the window of a link counts
//! those bytes.

use std::{
    convert::Infallible,
    sync::{Mutex, MutexGuard, PoisonError},
};

use antiphon_core::{Compressed, LinkFact, LinkId};
use tokio::sync::Notify;

use super::{events::EventSink, port::LinkEvent};

/// Least weight of the frames in a report, in bytes. Single small messages cause no events then.
const REPORT_BYTES_MIN: u64 = 32 << 10;

/// The sizes of the frames that a data connection has written and not yet reported.
#[derive(Debug, Default)]
pub(crate) struct WireSizes {
    unreported: Mutex<Option<Compressed>>,
    due: Notify,
}

impl WireSizes {
    /// Adds the sizes of a batch.
    pub(crate) fn add(&self, mut batch: Compressed) {
        let mut unreported = self.unreported();
        if let Some(earlier) = *unreported {
            batch.plain_bytes += earlier.plain_bytes;
            batch.wire_bytes += earlier.wire_bytes;
        }
        *unreported = Some(batch);
        if batch.plain_bytes >= REPORT_BYTES_MIN {
            self.due.notify_one();
        }
    }

    /// Reports sizes for as long as the link runs.
    pub(crate) async fn report(&self, link: LinkId, events: &EventSink) -> Infallible {
        loop {
            self.due.notified().await;
            let Some(frames) = self.unreported().take() else { continue };
            events.control(LinkEvent::Fact(LinkFact::Compressed { link, frames })).await;
        }
    }

    fn unreported(&self) -> MutexGuard<'_, Option<Compressed>> {
        self.unreported.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
