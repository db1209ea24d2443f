//! Records the events that the state machine received and the actions that it returned, for
//! replays.
//!
//! A recording begins with the process, because a replay has to begin with a new state machine. It
//! contains the configuration and the seed, then every event with both clocks and a digest of the
//! actions, as one JSON object per line. It includes the payloads of clients, nodes and peers, so
//! only the gateway's own user may read it. A missing event would make the rest meaningless.
//! Therefore the recording ends if the disk is too slow, and its last line gives the reason.

mod folder;
mod line;
mod replay;
mod writer;

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
        mpsc::{SyncSender, TrySendError},
    },
};

use antiphon_admin::RecordFacts;
use antiphon_core::{Action, Event, LinkFact, Now, Sequenced};
use antiphon_wire::reach::{QUESTION_BYTES_MAX, RegionReport};

pub use self::{
    folder::RecordError,
    line::{Begin, End, FORMAT, Line, digest, kinds},
    replay::{Replay, ReplayError, Step},
};

/// Default limit for the disk space of all recordings, in bytes.
pub const BYTES_DEFAULT: u64 = 1 << 30;
/// Limit for events that wait for the writer.
const WAITING_MAX: usize = 16 * 1024;
/// Limit for payloads that wait for the writer, in bytes.
const WAITING_BYTES_MAX: u64 = 64 << 20;

/// Settings for recordings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The folder, which is created if it is missing.
    pub folder: PathBuf,
    /// Limit for the disk space of all recordings in the folder, in bytes. One recording takes at
    /// most half of it, so that the previous one is kept. Older ones are deleted.
    pub bytes_max: u64,
}

/// The shell's handle for a recording. It never blocks.
#[derive(Debug)]
pub(crate) struct Recorder {
    file: PathBuf,
    entries: Option<SyncSender<Entry>>,
    shared: Arc<Shared>,
    recorded: u64,
    missed: u64,
}

/// An event, and the actions that the state machine returned for it.
#[derive(Debug)]
struct Entry {
    now: Now,
    event: Event,
    actions: Vec<Action>,
    bytes: u64,
}

/// The state that the handle and the writer share.
#[derive(Debug, Default)]
struct Shared {
    /// Size of the payloads that wait for the writer, in bytes.
    waiting: AtomicU64,
    /// True if an event was lost because the writer could not keep up.
    gap: AtomicBool,
    /// Bytes written.
    written: AtomicU64,
}

impl Recorder {
    /// Starts a recording, and deletes old ones to make room.
    pub(crate) fn begin(record: &Record, begin: Begin) -> Result<Self, RecordError> {
        let (file, path) = folder::open(record, &begin)?;
        let shared = Arc::new(Shared::default());
        let (entries, waiting) = std::sync::mpsc::sync_channel(WAITING_MAX);
        let end = Arc::clone(&shared);
        let limit = record.bytes_max / 2;
        writer::start(file, limit, begin, waiting, end).map_err(RecordError::Thread)?;
        Ok(Self { file: path, entries: Some(entries), shared, recorded: 0, missed: 0 })
    }

    /// Returns the path of the file.
    pub(crate) fn file(&self) -> &Path {
        &self.file
    }

    /// Returns true if events are still recorded. Callers ask first, to avoid copying events for
    /// nothing.
    pub(crate) fn wants(&mut self) -> bool {
        self.missed += u64::from(self.entries.is_none());
        self.entries.is_some()
    }

    /// Records one event. Ends the recording if the writer cannot keep up.
    pub(crate) fn turn(&mut self, now: Now, event: Event, actions: &[Action]) {
        let Some(entries) = &self.entries else { return };
        let bytes = size(&event) + actions.iter().map(answer_size).sum::<u64>();
        let waiting = self.shared.waiting.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let entry = Entry { now, event, actions: actions.to_vec(), bytes };
        let sent = if waiting > WAITING_BYTES_MAX {
            Err(TrySendError::Full(entry))
        } else {
            entries.try_send(entry)
        };
        match sent {
            Ok(()) => self.recorded += 1,
            Err(TrySendError::Full(_)) => {
                tracing::warn!(
                    file = %self.file.display(),
                    "recording stopped: the disk is too slow"
                );
                self.shared.gap.store(true, Ordering::Relaxed);
                self.stop();
            }
            Err(TrySendError::Disconnected(_)) => {
                tracing::warn!(
                    file = %self.file.display(),
                    "recording stopped: the recording or the disk is full"
                );
                self.stop();
            }
        }
    }

    pub(crate) fn facts(&self) -> RecordFacts {
        RecordFacts {
            file: self.file.display().to_string(),
            recording: self.entries.is_some(),
            recorded: self.recorded,
            missed: self.missed,
            bytes: self.shared.written.load(Ordering::Relaxed),
        }
    }

    fn stop(&mut self) {
        self.entries = None;
        self.missed += 1;
    }
}

/// Returns the approximate size of an event in memory, in bytes.
fn size(event: &Event) -> u64 {
    const FLAT: u64 = 256;
    if let Event::FromBroker(message) = event {
        FLAT + message.payload.len() as u64
    } else if let Event::Link(LinkFact::Frame { arrived: Sequenced { weight, .. }, .. }) = event {
        FLAT + weight
    } else {
        FLAT
    }
}

/// Returns the approximate size of an answer to a client with its question, or 0 for another action.
/// An answer grows with the fabric, and shares no payload with its event.
fn answer_size(action: &Action) -> u64 {
    let Action::AnswerClient { answer, .. } = action else { return 0 };
    let regions = answer.regions.len() + answer.other_regions.len();
    (QUESTION_BYTES_MAX + regions * size_of::<RegionReport>()) as u64
}

#[cfg(test)]
mod tests;
