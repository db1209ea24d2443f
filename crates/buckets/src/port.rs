//! The inputs and outputs of both state machines.

use std::{fmt::Debug, time::Duration};

use antiphon_core::{BucketSource, Creator};
use bytes::Bytes;

use crate::{Changes, Entry, Status, Trouble};

/// One end of the copy of one bucket. Times count from its creation, on a monotonic clock.
pub trait Machine: Debug + Send {
    /// Handles one input. If the last output is an operation on the bucket, the next input must be its
    /// result.
    fn handle(&mut self, input: Input, now: Duration) -> Vec<Output>;
    /// Returns when [`Input::Tick`] next has work.
    fn next_deadline(&self) -> Option<Duration>;
    /// Returns the state for operators.
    fn status(&self, now: Duration) -> Status;
}

/// An event that the driver reports.
#[derive(Clone, Debug)]
pub enum Input {
    /// Time has passed.
    Tick,
    /// The latest result of [`antiphon_core::Gateway::bucket_source`].
    Source(BucketSource),
    /// A message from the other end.
    Message { from: Creator, payload: Bytes },
    /// The driver has begun to watch our region's bucket. The latest message of each key follows.
    Opened(Opened),
    /// A message in the bucket. They arrive in the order of their sequence numbers.
    Stored(Stored),
    /// All messages that the bucket had when it was opened have been reported.
    Loaded,
    /// The size of the open bucket, which the driver reads every few seconds.
    Counted(Count),
    /// The bucket cannot be watched. The driver keeps trying.
    Closed(Trouble),
    /// [`Output::Create`] has failed for this reason.
    NotCreated(String),
    /// The result of [`Output::Read`]: entries for the first keys, at least one.
    Read(Result<Vec<Entry>, String>),
    /// The result of each [`Output::Write`]: the sequence number of the new message.
    Written(Vec<Result<u64, WriteError>>),
}

/// An action for the driver.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a message to the other end.
    Send { to: Creator, payload: Bytes },
    /// Read the latest message of these keys, until the entries have [`crate::PAGE_BYTES`]. Fail if
    /// the bucket is no longer the one that was opened.
    Read(Vec<String>),
    /// Write these messages.
    Write(Vec<Write>),
    /// Create the bucket, marked as a copy, and open it.
    Create,
    /// Open the bucket again.
    Reopen,
    /// Write to the audit log.
    Audit(Changes),
}

/// A bucket at the time when it is opened.
#[derive(Clone, Copy, Debug, Default)]
pub struct Opened {
    /// Its creation time, in nanoseconds since 1970-01-01 UTC.
    pub created: u64,
    /// Its last sequence number.
    pub last: u64,
    /// True if [`Output::Create`] has made it.
    pub is_marked: bool,
    /// True if the broker removes its values after some time.
    pub expires: bool,
}

/// The first and the last sequence number of a bucket, and the number of its keys with messages.
#[derive(Clone, Copy, Debug)]
pub struct Count {
    pub first: u64,
    pub last: u64,
    pub keys: u64,
}

/// A message in a bucket, without its value.
#[derive(Clone, Debug)]
pub struct Stored {
    pub key: String,
    pub sequence: u64,
    /// When it was stored, in nanoseconds since 1970-01-01 UTC.
    pub time: u64,
    /// False for the marker of a deleted key.
    pub has_value: bool,
    /// The version that a gateway has written with it.
    pub version: Option<Version>,
}

/// The position of a value in the history of its home bucket. A greater one is newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The creation time of the home bucket, in nanoseconds since 1970-01-01 UTC.
    pub created: u64,
    pub revision: u64,
    /// When the value was stored. A broker that has lost messages gives their revisions to others.
    pub time: u64,
}

/// A message for a copy.
#[derive(Clone, Debug)]
pub struct Write {
    pub key: String,
    /// The value; `None` removes the key.
    pub value: Option<Bytes>,
    pub version: Version,
    /// The sequence number that the key's last message must have; zero if it must have none.
    pub expected: u64,
}

/// The reason why a message was not written.
#[derive(Clone, Debug)]
pub enum WriteError {
    /// The key's last message is not the expected one.
    Conflict,
    /// The broker does not take this message.
    Refused(String),
    /// The broker did not answer, or cannot write now. The message may have been written.
    Failed(String),
}
