//! One-way copies of key-value buckets: the state machines of both ends, without I/O.
//!
//! The [`Replica`] pulls, and the [`Home`] answers with the latest values of the keys that changed
//! after a revision, and with a digest of all its keys. If the digests then differ, the two compare
//! lists of keys. That finds what leaves no trace in a stream: purged and expired keys, and writes
//! that were lost. The home notifies each replica of a change until it pulls.
//!
//! No message has to arrive: a replica also pulls if nothing has confirmed its state for almost a
//! minute. While buckets do not change, one summary confirms all that two gateways copy ([`Heads`]).
//!
//! Both ends keep only the keys and their revisions. The home reads each value from its broker when
//! it is asked, so an answer is never older than its question.
//!
//! Cost: each end keeps the names of all keys in memory, and its gateway needs a second connection
//! to the broker. A summary is sent every 50 s. The core only carries the messages between the two
//! ends. The crate `jetstream` runs each end on its broker, and `fabric/sim/tests/sim/buckets.rs` runs
//! them in the simulator.

mod heads;
mod home;
mod index;
mod message;
mod port;
mod replica;
mod status;

pub use self::{
    heads::Heads,
    home::Home,
    index::is_key,
    message::{Entry, Kind},
    port::{
        Count, Input, Machine, Opened, Output, Span, Stored, Values, Version, Write, WriteError,
    },
    replica::Replica,
    status::{Changes, State, Status, Trouble},
};

/// Limit on the keys of a bucket, including the markers of deleted keys.
pub const KEYS_MAX: usize = 100_000;
/// Largest value that is copied, in bytes.
pub const VALUE_BYTES_MAX: usize = 512 << 10;
/// The size at which an answer takes no further value, in bytes. A request may wait behind it.
pub const PAGE_BYTES: usize = 64 << 10;
/// Limit on the changed keys in an answer, and on the keys that a pull names.
const PAGE_KEYS_MAX: usize = 512;
/// Interval between the pulls for a bucket that does not change.
const REFRESH: std::time::Duration = std::time::Duration::from_secs(300);
