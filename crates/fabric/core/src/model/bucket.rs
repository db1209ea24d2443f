//! Key-value buckets that regions copy. The state machine only carries the messages between the two
//! ends of a copy: their content is a matter of the crate `antiphon-buckets`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::{
    frame::Creator,
    id::{BucketName, RegionId},
};

/// Limit on the buckets that a region sends, and on those that it receives.
pub const BUCKETS_MAX: usize = 64;
/// The agent that rules must name to match the messages about buckets.
pub const BUCKETS_AGENT: &str = "buckets";

/// The buckets that a gateway copies. By default there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedBuckets {
    /// The buckets whose home is the gateway's region.
    pub send: BTreeSet<BucketName>,
    /// The buckets of which the region keeps a copy, each with its home region.
    pub receive: BTreeMap<BucketName, RegionId>,
}

/// A message between the home of a bucket and a region with a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketMessage {
    /// The bucket.
    pub bucket: BucketName,
    /// True if the home region sends the message, false if it receives it.
    pub is_from_home: bool,
    /// The content, at most [`crate::NODE_EVENT_BYTES_MAX`] bytes.
    pub payload: Bytes,
}

/// The gateways from which this one can update its copy of a bucket, or why there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum BucketSource {
    /// Another gateway of our region updates the copy, or this one is not active or only observes.
    #[default]
    Standby,
    /// A halt applies between the two regions.
    Halted,
    /// Our policy denies the copy.
    Denied,
    /// No gateway of the home region that has a broker can be reached.
    Unreachable,
    /// The gateways of the home region do not send the bucket.
    NotSent,
    /// These gateways send it. The list is not empty.
    Gateways(Vec<Creator>),
}

impl CopiedBuckets {
    /// Returns true if no bucket is sent or received.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.send.is_empty() && self.receive.is_empty()
    }
}

impl BucketMessage {
    /// Returns the home region and the region of the copy, for a message between two regions.
    pub(crate) fn home_and_copy<'a>(
        &self,
        from: &'a RegionId,
        to: &'a RegionId,
    ) -> (&'a RegionId, &'a RegionId) {
        if self.is_from_home { (from, to) } else { (to, from) }
    }
}
