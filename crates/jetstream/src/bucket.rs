//! One key-value bucket in JetStream. The key-value API of async-nats has no headers, so messages
//! are read and written through the bucket's stream, in the layout of NATS ADR-8.

use std::sync::Arc;

use antiphon_buckets::{
    Count, Entry, Input, KEYS_MAX, Opened, PAGE_BYTES, Stored, Trouble, Version, Write, WriteError,
};
use antiphon_core::BucketName;
use async_nats::{
    HeaderMap, header,
    jetstream::{
        self, ErrorCode,
        consumer::{DeliverPolicy, push},
        context::{GetStreamErrorKind, PublishError, PublishErrorKind},
        kv,
        stream::{Info, LastRawMessageErrorKind, Stream},
    },
};
use futures_util::{StreamExt as _, stream};

use crate::connection::{Connection, Session};

/// The header of a copied value: the format, and the fields of its [`Version`].
const VERSION: &str = "Antiphon-Copy";
const FORMAT: &str = "1";
const OPERATION: &str = "KV-Operation";
/// The description of a bucket that a gateway has created.
const MARK: &str = "A copy that Antiphon updates. Write to the bucket of its home region";
/// The number of values that are read at the same time.
const READS_AT_ONCE: usize = 16;
/// The same for writes. async-nats allows 5,000 for all buckets together.
const WRITES_AT_ONCE: usize = 64;
const LOST: &str = "the connection to the broker was lost";

pub(crate) struct Bucket {
    name: BucketName,
    /// The beginning of the subjects of its keys.
    prefix: String,
    connection: Arc<Connection>,
    open: Option<Box<Open>>,
}

struct Open {
    session: Arc<Session>,
    stream: Stream,
    watch: push::Ordered,
    /// The number of messages that the watch has yet to report; `None` after [`Input::Loaded`].
    unloaded: Option<u64>,
}

impl Bucket {
    pub(crate) fn new(name: BucketName, connection: Arc<Connection>) -> Self {
        Self { prefix: format!("$KV.{name}."), name, connection, open: None }
    }

    /// Waits for the next report of the watch. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Input {
        let Some(open) = &mut self.open else { return std::future::pending().await };
        if open.unloaded.take_if(|unloaded| *unloaded == 0).is_some() {
            return Input::Loaded;
        }
        let message = match open.session.ended.run_until_cancelled(open.watch.next()).await {
            Some(Some(Ok(message))) => message,
            Some(Some(Err(error))) => return self.close(Trouble::Unreadable(error.to_string())),
            Some(None) | None => return self.close(Trouble::Unreadable(LOST.to_owned())),
        };
        let Ok(info) = message.info() else { return Input::Tick };
        open.unloaded = open.unloaded.map(|_| info.pending);
        let (subject, headers) = (message.subject.as_str(), message.headers.as_ref());
        Input::Stored(Stored {
            key: subject.strip_prefix(&self.prefix).unwrap_or_default().to_owned(),
            sequence: info.stream_sequence,
            time: nanoseconds(info.published),
            has_value: headers.is_none_or(has_value),
            version: headers.and_then(version),
        })
    }

    fn close(&mut self, trouble: Trouble) -> Input {
        self.open = None;
        Input::Closed(trouble)
    }

    pub(crate) async fn count_or_open(&mut self) -> Input {
        let Some(open) = &mut self.open else { return self.open().await };
        match current_info(&open.stream).await {
            Ok(Info { state, .. }) => Input::Counted(Count {
                first: state.first_sequence,
                last: state.last_sequence,
                keys: state.subjects_count,
            }),
            Err(_) => self.open().await,
        }
    }

    pub(crate) async fn open(&mut self) -> Input {
        let open = match self.watch().await {
            Ok(open) => self.open.insert(Box::new(open)),
            Err(trouble) => return self.close(trouble),
        };
        let Info { config, created, state, .. } = open.stream.cached_info();
        Input::Opened(Opened {
            created: nanoseconds(*created),
            last: state.last_sequence,
            is_marked: config.description.as_deref() == Some(MARK),
            expires: !config.max_age.is_zero(),
        })
    }

    async fn watch(&mut self) -> Result<Open, Trouble> {
        let session = self.connection.session().await.map_err(Trouble::Unreadable)?;
        let unreadable = |error: &dyn std::fmt::Display| {
            Trouble::Unreadable(session.explain(error, self.name.as_str()))
        };
        let stream = session.jetstream.get_stream(format!("KV_{}", self.name)).await;
        let stream = stream.map_err(|error| match error.kind() {
            GetStreamErrorKind::JetStream(error)
                if error.error_code() == ErrorCode::STREAM_NOT_FOUND =>
            {
                Trouble::Missing
            }
            GetStreamErrorKind::JetStream(_)
            | GetStreamErrorKind::EmptyName
            | GetStreamErrorKind::Request
            | GetStreamErrorKind::InvalidStreamName => unreadable(&error),
        })?;
        if stream.cached_info().state.subjects_count > KEYS_MAX as u64 {
            return Err(Trouble::TooManyKeys);
        }
        // The keys of a mirror may have other subjects, and would all seem to be missing.
        if stream.cached_info().config.subjects != [format!("{}>", self.prefix)] {
            return Err(unreadable(&"it is a mirror, or its stream has other subjects"));
        }
        let config = push::OrderedConfig {
            deliver_subject: session.jetstream.client().new_inbox(),
            filter_subject: format!("{}>", self.prefix),
            deliver_policy: DeliverPolicy::LastPerSubject,
            headers_only: true,
            ..push::OrderedConfig::default()
        };
        let consumer = stream.create_consumer(config).await.map_err(|error| unreadable(&error))?;
        let unloaded = Some(consumer.cached_info().num_pending);
        let watch = consumer.messages().await.map_err(|error| unreadable(&error))?;
        Ok(Open { session, stream, watch, unloaded })
    }

    pub(crate) async fn create(&mut self) -> Input {
        let created = async {
            let session = self.connection.session().await?;
            let (bucket, description) = (self.name.to_string(), MARK.to_owned());
            let config = kv::Config { bucket, description, history: 1, ..kv::Config::default() };
            let created = Box::pin(session.jetstream.create_key_value(config)).await;
            created.map(drop).map_err(|error| session.explain(&error, self.name.as_str()))
        };
        match created.await {
            Ok(()) => self.open().await,
            Err(reason) => Input::NotCreated(reason),
        }
    }

    /// Reads keys from the leader of the stream, because a direct get may return an older value.
    pub(crate) async fn read(&mut self, keys: Vec<String>) -> Result<Vec<Entry>, String> {
        let (open, prefix) = (self.open.as_mut().ok_or(LOST)?, &self.prefix);
        let (session, stream) = (&open.session, &open.stream);
        let read = |key: String| async move {
            match stream.get_last_raw_message_by_subject(&format!("{prefix}{key}")).await {
                Ok(last) => {
                    let value = has_value(&last.headers).then_some(last.payload);
                    Ok(Entry::found(key, last.sequence, nanoseconds(last.time), value))
                }
                Err(error) if error.kind() == LastRawMessageErrorKind::NoMessageFound => {
                    Ok(Entry::missing(key))
                }
                Err(error) => Err(error),
            }
        };
        let mut reads = stream::iter(keys).map(read).buffered(READS_AT_ONCE);
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while bytes < PAGE_BYTES
            && let Some(entry) = reads.next().await
        {
            let entry = entry.map_err(|error| session.explain(&error, self.name.as_str()))?;
            bytes += entry.size();
            entries.push(entry);
        }
        // A bucket that was created again in the meantime lacks keys, and has other revisions.
        current_info(stream).await.map(|_| entries)
    }

    pub(crate) async fn write(&mut self, writes: Vec<Write>) -> Vec<Result<u64, WriteError>> {
        let Some(session) = self.open.as_ref().map(|open| Arc::clone(&open.session)) else {
            return vec![Err(WriteError::Failed(LOST.to_owned())); writes.len()];
        };
        let (session, prefix, name) = (&session, &self.prefix, self.name.as_str());
        let write = |Write { key, value, version, expected }| async move {
            let (mut headers, Version { created, revision, time }) = (HeaderMap::new(), version);
            headers.insert(VERSION, format!("{FORMAT} {created} {revision} {time}"));
            headers.insert(header::NATS_EXPECTED_LAST_SUBJECT_SEQUENCE, expected.to_string());
            if value.is_none() {
                headers.insert(OPERATION, "PURGE");
                headers.insert("Nats-Rollup", "sub");
            }
            let (subject, value) = (format!("{prefix}{key}"), value.unwrap_or_default());
            Ok(session
                .jetstream
                .publish_with_headers(subject, headers, value)
                .await?
                .await?
                .sequence)
        };
        let results = stream::iter(writes).map(write).buffered(WRITES_AT_ONCE);
        results.map(|it| it.map_err(|error| write_error(&error, session, name))).collect().await
    }
}

/// Returns the present state of a stream, unless it was created again since it was opened.
async fn current_info(stream: &Stream) -> Result<Info, String> {
    let info = stream.get_info().await.map_err(|error| error.to_string())?;
    let opened = stream.cached_info();
    let is_same = info.created == opened.created && info.config.max_age == opened.config.max_age;
    if is_same { Ok(info) } else { Err("it was created again, or its TTL has changed".to_owned()) }
}

fn write_error(error: &PublishError, session: &Session, bucket: &str) -> WriteError {
    let source = std::error::Error::source(error);
    let answer = source.and_then(|source| source.downcast_ref::<jetstream::Error>());
    let conflicts =
        [ErrorCode::STREAM_WRONG_LAST_SEQUENCE, ErrorCode::STREAM_WRONG_LAST_SEQUENCE_CONSTANT];
    match answer {
        Some(answer) if conflicts.contains(&answer.error_code()) => WriteError::Conflict,
        // A full bucket answers with 503. Later removals may make room.
        Some(answer) if answer.code() == 400 || answer.to_string().contains("maximum") => {
            WriteError::Refused(answer.to_string())
        }
        None if error.kind() == PublishErrorKind::MaxPayloadExceeded => {
            WriteError::Refused(error.to_string())
        }
        Some(answer) => WriteError::Failed(answer.to_string()),
        None => WriteError::Failed(session.explain(error, bucket)),
    }
}

fn nanoseconds(time: async_nats::datetime::DateTime) -> u64 {
    u64::try_from(time.unix_timestamp_nanos()).unwrap_or_default()
}

/// Returns false for the marker of a deleted, purged or expired key.
fn has_value(headers: &HeaderMap) -> bool {
    let is_removal =
        headers.get(OPERATION).is_some_and(|it| ["DEL", "PURGE"].contains(&it.as_str()));
    !is_removal && headers.get(header::NATS_MARKER_REASON).is_none()
}

fn version(headers: &HeaderMap) -> Option<Version> {
    let mut words = headers.get(VERSION)?.as_str().split(' ');
    words.next().filter(|format| *format == FORMAT)?;
    let mut number = || words.next()?.parse().ok();
    Some(Version { created: number()?, revision: number()?, time: number()? })
}
