//! The counters of links, for metrics and tables.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicU64, Ordering},
};

use antiphon_core::{LinkFact, LinkId};

use super::{stream::WireState, tcp_info::Diagnostics, wire_sizes::WireSizes};

/// The counters over all links of this process, including those that have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkCounters {
    /// Number of queues that were full although the core sends only as much as its credit allows.
    /// Each is a bug, and ended its link.
    pub overflows: u64,
    /// Number of dials that could not be queued. Each is a bug.
    pub dials_refused: u64,
    /// Number of gossip messages that were dropped, because there was no link or too many were
    /// queued.
    pub gossip_dropped: u64,
    /// Number of commands for links that had just ended.
    pub late_commands: u64,
}

/// The counters of one link.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    pub(crate) control: Arc<WireState>,
    pub(crate) data: Arc<WireState>,
    pub(crate) wire_sizes: WireSizes,
    pub(super) frames_out: AtomicU64,
    pub(super) batches_out: AtomicU64,
    pub(super) frames_in: AtomicU64,
    pub(super) small_segment_bytes: OnceLock<u32>,
}

impl Meter {
    pub(crate) fn new(control: Arc<WireState>, data: Arc<WireState>) -> Self {
        Self { control, data, ..Self::default() }
    }

    /// Counts a batch with this number of frames as sent.
    pub(crate) fn sent(&self, frames: u64) {
        if frames > 0 {
            self.frames_out.fetch_add(frames, Ordering::Relaxed);
            self.batches_out.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts a frame as received.
    pub(crate) fn received(&self) {
        self.frames_in.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes that the line drops segments of full size, and passes those of this size.
    pub(crate) fn note_small_segments(&self, bytes: u32) {
        self.small_segment_bytes.get_or_init(|| {
            tracing::warn!(
                bytes,
                "the network drops large packets, so the link uses small segments"
            );
            bytes
        });
    }

    /// Returns TCP's counts for both connections, or `None` if the system does not report them.
    pub(crate) fn segments(&self, link: LinkId, diagnostics: &Diagnostics) -> Option<LinkFact> {
        let control = diagnostics.read(self.control.socket.ends?)?;
        let data = diagnostics.read(self.data.socket.ends?)?;
        let sent = u64::from(control.sent) + u64::from(data.sent);
        let repeated = u64::from(control.repeated) + u64::from(data.repeated);
        Some(LinkFact::Segments { link, sent, repeated })
    }
}
