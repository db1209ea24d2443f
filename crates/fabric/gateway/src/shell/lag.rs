//! Reports to the core that the gateway is behind its broker, so that reading comes first.
//!
//! Messages wait in the intake while the core is busy. If the intake were full, the gateway would
//! stop reading, and the broker would disconnect it. That loses the messages of all users, and counts
//! none of them.
//!
//! So a gateway that is behind reads first, and sends more slowly. As a last resort it drops
//! replies itself, which it can count.

use antiphon_broker::MemoryBudget;
use antiphon_core::{Event, Lag};

use super::{InterestOut, Shell};

/// Limit on the part of the intake that is kept free, in bytes. Reading continues into it while the
/// core finishes its current work.
const HEADROOM_BYTES_MAX: usize = 16 << 20;

/// A lag begins when more than one part in this many of the intake is held.
const LAG_BEGINS: usize = 16;
/// It ends at a lower level, so that it does not change with each message.
const LAG_ENDS: usize = 64;

/// The state of the intake.
#[derive(Clone, Copy, Debug)]
struct Intake {
    held_bytes: usize,
    bytes_max: usize,
    is_catching_up: bool,
}

impl Shell {
    /// Reports a change of the lag, before an event of the broker is handled.
    pub(super) fn follow_lag(&mut self) {
        let budget = &self.broker.budget;
        // Nearly all events end here, before the lock and the clock that the whole state needs.
        if self.state.lag == Lag::None && budget.held_bytes() <= budget.bytes_max() / LAG_BEGINS {
            return;
        }
        let intake = Intake::of(budget);
        let room = self.interest.as_ref().map(InterestOut::broker_room);
        // One message may fill a small intake. That is no lag unless others wait behind it.
        let lag = if self.inputs.broker.is_empty() {
            Lag::None
        } else {
            intake.lag(self.state.lag, || room.is_some_and(|room| room.lasts()))
        };
        // A reading takes time, so it is asked for long before it is needed.
        if let Some(room) = room
            && lag != Lag::None
        {
            room.want();
        }
        if lag != self.state.lag {
            self.state.lag = lag;
            self.drive(Event::BrokerLag(lag));
        }
    }
}

impl Intake {
    fn of(budget: &MemoryBudget) -> Self {
        Self {
            held_bytes: budget.held_bytes(),
            bytes_max: budget.bytes_max(),
            is_catching_up: budget.is_catching_up(),
        }
    }

    fn is_full(self) -> bool {
        self.held_bytes > self.bytes_max - (self.bytes_max / 8).min(HEADROOM_BYTES_MAX)
    }

    fn lag(self, before: Lag, broker_has_room: impl FnOnce() -> bool) -> Lag {
        let Self { held_bytes, bytes_max, is_catching_up } = self;
        // If the overload ended with the first free byte, compression would take the time that reading needs.
        let stays_full = before == Lag::Overloaded && is_catching_up;
        let behind_bytes = bytes_max / if before == Lag::None { LAG_BEGINS } else { LAG_ENDS };
        // With a large `max_pending`, the broker holds what the intake cannot, and nothing is lost.
        if (self.is_full() || stays_full) && !broker_has_room() {
            Lag::Overloaded
        } else if held_bytes > behind_bytes {
            Lag::Behind
        } else {
            Lag::None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holding(mebibytes: usize) -> Intake {
        Intake { held_bytes: mebibytes << 20, bytes_max: 256 << 20, is_catching_up: false }
    }

    #[test]
    fn lag_ends_at_a_lower_level_than_it_begins() {
        assert_eq!(holding(10).lag(Lag::None, || false), Lag::None);
        assert_eq!(holding(20).lag(Lag::None, || false), Lag::Behind);
        assert_eq!(holding(10).lag(Lag::Behind, || false), Lag::Behind);
        assert_eq!(holding(1).lag(Lag::Behind, || false), Lag::None);
    }

    #[test]
    fn full_intake_is_an_overload_unless_the_broker_has_room() {
        assert_eq!(holding(250).lag(Lag::Behind, || false), Lag::Overloaded);
        assert_eq!(holding(250).lag(Lag::Behind, || true), Lag::Behind);
    }

    fn catching_up(mebibytes: usize) -> Intake {
        Intake { is_catching_up: true, ..holding(mebibytes) }
    }

    #[test]
    fn overload_lasts_while_the_connection_catches_up() {
        assert_eq!(catching_up(230).lag(Lag::Overloaded, || false), Lag::Overloaded);
        assert_eq!(catching_up(230).lag(Lag::Behind, || false), Lag::Behind);
        assert_eq!(holding(230).lag(Lag::Overloaded, || false), Lag::Behind);
    }
}
