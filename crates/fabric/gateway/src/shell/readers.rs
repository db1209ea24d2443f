//! The further connections over which the gateway of a large region reads answers.
//!
//! A broker may hold a lost reader in the queue group, like any dead connection. So readers subscribe
//! to subjects of [pings](super::broker_pings) too.

use std::collections::VecDeque;

use antiphon_core::Event;

use super::Shell;

/// Limit on the lost readers that are looked for. Beyond it the oldest is forgotten, which the broker
/// drops first too.
const LOST_MAX: usize = 64;

/// The shell's knowledge of its readers.
#[derive(Debug, Default)]
pub(super) struct ReaderState {
    is_open: bool,
    /// True once the region had many nodes. It then counts as large for good, because a gateway
    /// without monitors forgets the nodes between two jobs.
    is_large: bool,
    pub(super) were_opened: bool,
    /// The numbers of the lost readers that the broker may still hold.
    pub(super) lost: VecDeque<u64>,
}

impl Shell {
    /// Keeps the readers open while the gateway takes the answers of a region that is large, or may be.
    pub(super) fn follow_readers(&mut self) {
        let state = &mut self.state.readers;
        if !state.lost.is_empty() && !self.core.seeks_own_connection() {
            state.lost.clear();
        }
        state.is_large = state.is_large || self.core.has_many_nodes();
        // Pings could not tell our readers from those of an earlier process.
        let may_open = state.were_opened || !self.core.seeks_own_connection();
        let is_wanted = self.broker.readers.is_sharing()
            && may_open
            && (state.is_large || self.core.may_get_many_answers());
        if is_wanted == state.is_open {
            return;
        }
        state.is_open = is_wanted;
        if is_wanted {
            state.were_opened = true;
            let presence = self.presence_of_readers();
            self.broker.readers.open(presence);
            self.broker.readers.hold_publications();
        } else {
            self.broker.readers.close();
        }
    }

    /// Opens the readers before a request is published that many unknown nodes may answer.
    pub(super) fn open_readers_first(&mut self) {
        if !self.state.readers.is_open && self.core.may_get_many_answers() {
            self.follow_readers();
        }
    }

    /// Keeps new readers from subscribing to pings, because the broker would refuse them.
    pub(super) fn hide_readers(&mut self) {
        if self.state.readers.is_open {
            self.broker.readers.open(None);
        }
    }

    pub(super) fn on_reader_lost(&mut self, number: u64, reason: &str) {
        let lost = &mut self.state.readers.lost;
        // Readers are usually lost together.
        if lost.is_empty() {
            tracing::warn!(reason, "a broker connection for answers was lost");
        }
        if lost.len() == LOST_MAX {
            lost.pop_front();
        }
        lost.push_back(number);
        self.drive(Event::ReaderLost);
    }
}
