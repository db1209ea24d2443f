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
    /// The result of [`Output::Read`].
    Read(Result<Values, String>),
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
    /// Create the bucket, marked as a copy, and open it. It gets fewer replicas if the broker has
    /// too few servers.
    Create { replicas: u32 },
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
    /// The number of servers that store it; zero if the broker is not a cluster.
    pub replicas: u32,
}

/// The first and the last sequence number of a bucket, and the number of its keys with messages.
#[derive(Clone, Copy, Debug)]
pub struct Count {
    pub first: u64,
    pub last: u64,
    /// The [time](Stored::time) of the last message.
    pub last_time: u64,
    pub keys: u64,
}

/// The latest messages of some keys.
#[derive(Clone, Debug)]
pub struct Values {
    /// The entries for the first keys: at least one, if any key was asked for.
    pub entries: Vec<Entry>,
    /// The last sequence number of the bucket after they were read.
    pub last: u64,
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
    /// The [`Write::doubted`] of that gateway.
    pub doubted: Span,
}

/// The position of a value in the history of its home bucket. Revision and time identify it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// The creation time that the home bucket reported, in nanoseconds since 1970-01-01 UTC. It can
    /// differ between servers and after restarts, so it orders nothing. It is part of the digests,
    /// and of the versions in stored copies.
    pub created: u64,
    pub revision: u64,
    /// When the value was stored. A broker that has lost messages gives their revisions to others.
    pub time: u64,
}

/// The times from `first` to `last`, in nanoseconds since 1970-01-01 UTC. The default is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    pub first: u64,
    pub last: u64,
}

impl Span {
    pub(crate) fn contains(self, time: u64) -> bool {
        self.last > 0 && (self.first..=self.last).contains(&time)
    }
}

/// A message for a copy.
#[derive(Clone, Debug)]
pub struct Write {
    pub key: String,
    /// The value; `None` removes the key.
    pub value: Option<Bytes>,
    pub version: Version,
    /// The times of the copy's values that the home may have lost.
    pub doubted: Span,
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
