//! The messages between the two ends, as Protobuf. Gateways of different releases exchange them, so
//! a tag never changes its meaning.

use antiphon_core::Creator;
use bytes::Bytes;
use prost::Message as _;

use crate::{Output, VALUE_BYTES_MAX, Version};

#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(oneof = "Message", tags = "1, 2, 3, 5")]
    message: Option<Message>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Message {
    #[prost(message, tag = "1")]
    Pull(Pull),
    #[prost(message, tag = "2")]
    Page(Page),
    /// The home's notice that the bucket has changed since its last page.
    #[prost(message, tag = "3")]
    Changed(()),
    // Tag 4 is the request of a replica of 0.2.0 for no further notices. It is ignored, because it
    // can reach another gateway than the one for which it is meant.
    /// The home's sum over all buckets that the receiver pulls from it.
    #[prost(fixed64, tag = "5")]
    Summary(u64),
}

/// The question of a replica.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Pull {
    /// A number that the answer repeats, so that an old answer is not taken for a new one.
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    /// The last [`Head::created`]. If the home has another one, it answers from its first key on.
    #[prost(uint64, tag = "2")]
    pub(crate) created: u64,
    /// The revision after which changes are wanted.
    #[prost(uint64, tag = "3")]
    pub(crate) after: u64,
    /// Further keys that are wanted.
    #[prost(string, repeated, tag = "4")]
    pub(crate) keys: Vec<String>,
    /// The digest of each part of the copy, if the keys of the parts that differ are wanted.
    #[prost(fixed64, repeated, tag = "5")]
    pub(crate) parts: Vec<u64>,
}

/// The answer to a pull.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Page {
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    /// The state of the home bucket; `None` if it cannot be read.
    #[prost(message, optional, tag = "2")]
    pub(crate) head: Option<Head>,
    /// The reason why there is no head, for people.
    #[prost(string, tag = "3")]
    pub(crate) trouble: String,
    #[prost(message, repeated, tag = "4")]
    pub(crate) entries: Vec<Entry>,
    /// The revision up to which the entries have all changes.
    #[prost(uint64, tag = "5")]
    pub(crate) through: u64,
    /// Some of the parts that differ.
    #[prost(bytes = "vec", tag = "6")]
    pub(crate) parts: Vec<u8>,
    /// The keys with values in these parts, with their hashes.
    #[prost(btree_map = "string, fixed64", tag = "7")]
    pub(crate) listed: std::collections::BTreeMap<String, u64>,
    /// The last revision of the bucket after the entries were read. The head may be behind it, because
    /// it comes from a watch.
    #[prost(uint64, optional, tag = "8")]
    pub(crate) last: Option<u64>,
    #[prost(uint32, tag = "9")]
    pub(crate) replicas: u32,
}

/// The creation time of a home bucket, its latest revision, and the digest of its keys.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Head {
    /// See [`Version::created`].
    #[prost(uint64, tag = "1")]
    pub(crate) created: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) revision: u64,
    #[prost(fixed64, tag = "3")]
    pub(crate) digest: u64,
}

/// The latest state of a key in its home bucket.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Entry {
    #[prost(string, tag = "1")]
    pub key: String,
    /// The revision of its last message. For a missing key, one at which it was missing or before.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    #[prost(enumeration = "Kind", tag = "3")]
    pub kind: i32,
    #[prost(bytes = "bytes", tag = "4")]
    pub value: Bytes,
    /// See [`crate::Version::time`].
    #[prost(uint64, tag = "5")]
    pub time: u64,
}

/// The kind of an entry. A kind of a later release is read as the first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub enum Kind {
    /// The key has a value that is not sent, because it is too large.
    Withheld = 0,
    Value = 1,
    /// The key's last message marks it as deleted or purged.
    Deleted = 2,
    /// The key has no message.
    Missing = 3,
}

impl Entry {
    /// Returns the entry of a key whose last message has this revision and time, and this value.
    pub fn found(key: String, revision: u64, time: u64, value: Option<Bytes>) -> Self {
        let (kind, value) = match value {
            Some(value) if value.len() <= VALUE_BYTES_MAX => (Kind::Value, value),
            Some(_) => (Kind::Withheld, Bytes::new()),
            None => (Kind::Deleted, Bytes::new()),
        };
        Self { key, revision, kind: kind.into(), value, time }
    }

    /// Returns the entry of a key without a message. It has no time of its own.
    pub fn missing(key: String) -> Self {
        Self { key, kind: Kind::Missing.into(), time: u64::MAX, ..Self::default() }
    }

    /// Returns true if it is the message with this revision and time.
    pub(crate) fn is(&self, version: Version) -> bool {
        self.revision == version.revision && self.time == version.time
    }

    /// Returns its size in an answer, in bytes.
    pub fn size(&self) -> usize {
        self.encoded_len()
    }
}

impl Message {
    /// Parses a message. Returns `None` if it is invalid, or of a later release.
    pub(crate) fn read(payload: Bytes) -> Option<Self> {
        Envelope::decode(payload).ok()?.message
    }

    pub(crate) fn send(self, to: &Creator) -> Output {
        let payload = Envelope { message: Some(self) }.encode_to_vec().into();
        Output::Send { to: to.clone(), payload }
    }
}
