//! Backups of the bucket `CONFIG`, as `nats stream backup` and `nats stream restore` make them.

use async_nats::jetstream;
use bytes::Bytes;
use futures_util::StreamExt as _;
use serde_json::{Value, json};

pub(crate) struct Backup {
    /// The settings and the state of the stream.
    about: Value,
    chunks: Vec<Bytes>,
}

impl Backup {
    pub(crate) async fn take(streams: &jetstream::Context) -> Self {
        let client = streams.client();
        let inbox = client.new_inbox();
        let mut delivered = client.subscribe(inbox.clone()).await.unwrap();
        let request = json!({ "deliver_subject": inbox, "no_consumers": true });
        let answer: Value = streams.request("STREAM.SNAPSHOT.KV_CONFIG", &request).await.unwrap();
        assert!(answer["error"].is_null(), "{answer}");
        let mut chunks = Vec::new();
        while let Some(chunk) = delivered.next().await.filter(|chunk| !chunk.payload.is_empty()) {
            if let Some(reply) = chunk.reply {
                client.publish(reply, Bytes::new()).await.unwrap();
            }
            chunks.push(chunk.payload);
        }
        Self { about: json!({ "config": answer["config"], "state": answer["state"] }), chunks }
    }

    /// Deletes the bucket, and restores it.
    pub(crate) async fn restore(&self, streams: &jetstream::Context) {
        streams.delete_stream("KV_CONFIG").await.unwrap();
        let answer: Value = streams.request("STREAM.RESTORE.KV_CONFIG", &self.about).await.unwrap();
        let subject = answer["deliver_subject"].as_str().unwrap_or_else(|| panic!("{answer}"));
        for chunk in self.chunks.iter().cloned().chain([Bytes::new()]) {
            let answer = streams.client().request(subject.to_owned(), chunk).await.unwrap();
            assert!(!String::from_utf8_lossy(&answer.payload).contains("\"error\""), "{answer:?}");
        }
    }
}
