//! Tells the core when it must drop replies to keep up with the broker.
//!
//! Messages wait in the intake while the core compresses a backlog. If the intake were full, the
//! gateway would stop reading, and the broker would disconnect it. That loses the messages of all
//! users, and counts none of them.

use antiphon_core::Event;

use super::{InterestOut, Shell};

/// Limit on the part of the intake that is kept free, in bytes. Reading continues into it while the
/// core finishes its current work.
const HEADROOM_BYTES_MAX: usize = 16 << 20;

impl Shell {
    /// Reports the beginning or the end of an overload, before an event of the broker is handled.
    pub(super) fn follow_overload(&mut self) {
        let held = self.broker.budget.held_bytes();
        let limit = self.broker.budget.bytes_max();
        let room = self.interest.as_ref().map(InterestOut::broker_room);
        // A reading takes time, so it is asked for long before it is needed.
        if let Some(room) = room
            && held > limit / 4
        {
            room.want();
        }
        // One message may fill a small intake. That is no overload unless others wait behind it.
        let is_full =
            held > limit - (limit / 8).min(HEADROOM_BYTES_MAX) && !self.inputs.broker.is_empty();
        // With a large `max_pending`, the broker holds what the intake cannot, and nothing is lost.
        let is_overloaded = is_full && !room.is_some_and(|room| room.lasts());
        if is_overloaded != self.state.is_overloaded {
            self.state.is_overloaded = is_overloaded;
            self.drive(Event::Overload { is_overloaded });
        }
    }
}
