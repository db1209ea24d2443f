//! Separates the real requests of a caller from a flood under the caller's name, by their signatures.
//!
//! Only lines that would go to the overflow are examined, on the writer's thread.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use antiphon_identity::UnixTime;
use antiphon_wire::{Fingerprint, Transport};
use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;

use super::shares::Source;
use crate::credentials::callers::Callers;

/// Limit on the messages that wait for their verification, in bytes.
pub(super) const CLAIM_BYTES_MAX: usize = 8 << 20;
/// The longest line that is examined, in bytes. A node can add names to the line of a real request,
/// by publishing copies of it.
pub(super) const LINE_BYTES_MAX: usize = 16 << 10;
/// Limit on the remembered messages.
const PROVED_MAX: usize = 4096;

/// The request of a line whose source has used its share.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) source: Source,
    pub(super) message: Bytes,
    pub(super) callers: Arc<Callers>,
    /// Its part of [`CLAIM_BYTES_MAX`].
    pub(super) _room: OwnedSemaphorePermit,
}

/// The signed messages that were proved, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Proofs(VecDeque<Fingerprint>);

impl Proofs {
    /// Returns true if a signature proves the caller. A message counts once, and only within its time
    /// to live, because a node can repeat it.
    pub(super) fn prove(&mut self, claim: &Claim, unix: Duration) -> bool {
        let head = Transport::decode(claim.message.clone()).and_then(|all| all.request_head());
        let Ok(head) = head else { return false };
        let is_proved = head.is_fresh(unix)
            && !self.0.contains(&head.fingerprint)
            && claim.callers.prove(&claim.message, UnixTime::since_unix_epoch(unix));
        if is_proved {
            if self.0.len() >= PROVED_MAX {
                self.0.pop_front();
            }
            self.0.push_back(head.fingerprint);
        }
        is_proved
    }
}
