//! Conversions of messages about key-value buckets, and of the buckets in adverts.

use antiphon_core::{BUCKETS_MAX, BucketMessage, CopiedBuckets, NODE_EVENT_BYTES_MAX};

use crate::{
    FieldError,
    field::{bytes, each, name, names},
    v1,
};

impl From<&BucketMessage> for v1::BucketMessage {
    fn from(message: &BucketMessage) -> Self {
        let (payload, bucket) = (message.payload.clone(), message.bucket.to_string());
        Self { payload, bucket, from_home: message.is_from_home }
    }
}

impl TryFrom<v1::BucketMessage> for BucketMessage {
    type Error = FieldError;

    fn try_from(message: v1::BucketMessage) -> Result<Self, FieldError> {
        let max = usize::try_from(NODE_EVENT_BYTES_MAX).unwrap_or(usize::MAX);
        Ok(Self {
            bucket: name("bucket", &message.bucket)?,
            is_from_home: message.from_home,
            payload: bytes("payload", message.payload, max)?,
        })
    }
}

impl From<&CopiedBuckets> for v1::CopiedBuckets {
    fn from(buckets: &CopiedBuckets) -> Self {
        let receive = buckets.receive.iter().map(|(name, from)| v1::ReceivedBucket {
            name: name.to_string(),
            from: from.to_string(),
        });
        let send = buckets.send.iter().map(ToString::to_string).collect();
        Self { send, receive: receive.collect() }
    }
}

impl TryFrom<v1::CopiedBuckets> for CopiedBuckets {
    type Error = FieldError;

    fn try_from(buckets: v1::CopiedBuckets) -> Result<Self, FieldError> {
        const FIELD: &str = "buckets.receive";
        let read = |bucket: v1::ReceivedBucket| {
            Ok((name(FIELD, &bucket.name)?, name(FIELD, &bucket.from)?))
        };
        Ok(Self {
            send: names("buckets.send", &buckets.send, BUCKETS_MAX)?,
            receive: each(FIELD, buckets.receive, BUCKETS_MAX, read)?,
        })
    }
}
