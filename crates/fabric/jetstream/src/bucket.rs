//! One key-value bucket in JetStream. The key-value API of async-nats has no headers, so messages
//! are read and written through the bucket's stream, in the layout of NATS ADR-8.

use std::sync::Arc;

use antiphon_buckets::{
    Count, Entry, Input, KEYS_MAX, Opened, PAGE_BYTES, Span, Stored, Trouble, Values, Version,
    Write, WriteError,
};
use antiphon_core::BucketName;
use async_nats::{
    HeaderMap, header,
    jetstream::{
        self, ErrorCode,
        consumer::{DeliverPolicy, push},
        context::{
            CreateStreamErrorKind, GetStreamError, GetStreamErrorKind, PublishError,
            PublishErrorKind, RequestError, RequestErrorKind,
        },
        stream::{Config, DiscardPolicy, Info, LastRawMessageErrorKind, Stream},
    },
};
use futures_util::{StreamExt as _, stream};

use crate::connection::{Connection, Session};

/// The header of a copied value: the format, and the fields of its [`Version`] and of a [`Span`].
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
/// The errors of a broker that has too few servers for the replicas of a bucket.
const TOO_FEW_SERVERS: [ErrorCode; 3] = [
    ErrorCode::STREAM_REPLICAS_NOT_SUPPORTED,
    ErrorCode::CLUSTER_NO_PEERS,
    ErrorCode::INSUFFICIENT_RESOURCES,
];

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
    /// The number of messages that the watch has reported.
    reported: u64,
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
        open.reported += 1;
        if info.consumer_sequence != open.reported {
            // async-nats has resumed a watch that the broker had lost. If the bucket was restored
            // meanwhile, messages before that point have changed.
            return self.close(Trouble::Loading);
        }
        open.unloaded = open.unloaded.map(|_| info.pending);
        let (subject, headers) = (message.subject.as_str(), message.headers.as_ref());
        let copied = headers.and_then(copied);
        Input::Stored(Stored {
            key: subject.strip_prefix(&self.prefix).unwrap_or_default().to_owned(),
            sequence: info.stream_sequence,
            time: nanoseconds(info.published),
            has_value: headers.is_none_or(has_value),
            version: copied.map(|(version, _)| version),
            doubted: copied.map(|(_, doubted)| doubted).unwrap_or_default(),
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
                last_time: nanoseconds(state.last_timestamp),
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
        let Info { config, created, state, cluster, .. } = open.stream.cached_info();
        let is_cluster = cluster.as_ref().is_some_and(|cluster| cluster.name.is_some());
        Input::Opened(Opened {
            created: nanoseconds(*created),
            last: state.last_sequence,
            is_marked: config.description.as_deref() == Some(MARK),
            expires: !config.max_age.is_zero(),
            replicas: if is_cluster { u32::try_from(config.num_replicas).unwrap_or(0) } else { 0 },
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
            _ if lacks_jetstream(&error) => Trouble::NoJetStream,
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
        Ok(Open { session, stream, watch, unloaded, reported: 0 })
    }

    pub(crate) async fn create(&mut self, replicas: u32) -> Input {
        match self.create_stream(replicas).await {
            Ok(()) => self.open().await,
            Err(reason) => Input::NotCreated(reason),
        }
    }

    /// Creates the stream directly. `create_key_value` first reads the limits of the account, and
    /// async-nats cannot parse those of nats-server 2.9.
    async fn create_stream(&mut self, replicas: u32) -> Result<(), String> {
        let session = self.connection.session().await?;
        let mut config = Config {
            name: format!("KV_{}", self.name),
            description: Some(MARK.to_owned()),
            subjects: vec![format!("{}>", self.prefix)],
            num_replicas: usize::try_from(replicas.clamp(1, 5)).unwrap_or(1),
            max_messages_per_subject: 1,
            discard: DiscardPolicy::New,
            allow_rollup: true,
            allow_direct: true,
            deny_delete: true,
            ..Config::default()
        };
        while let Err(error) = session.jetstream.create_stream(config.clone()).await {
            let lacks_servers = matches!(error.kind(), CreateStreamErrorKind::JetStream(error)
                if TOO_FEW_SERVERS.contains(&error.error_code()));
            if !lacks_servers || config.num_replicas == 1 {
                return Err(session.explain(&error, self.name.as_str()));
            }
            // Two replicas survive no more than one does.
            config.num_replicas = if config.num_replicas > 3 { 3 } else { 1 };
        }
        Ok(())
    }

    /// Reads keys from the leader of the stream, because a direct get may return an older value.
    pub(crate) async fn read(&mut self, keys: Vec<String>) -> Result<Values, String> {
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
        current_info(stream).await.map(|info| Values { entries, last: info.state.last_sequence })
    }

    pub(crate) async fn write(&mut self, writes: Vec<Write>) -> Vec<Result<u64, WriteError>> {
        let Some(session) = self.open.as_ref().map(|open| Arc::clone(&open.session)) else {
            return vec![Err(WriteError::Failed(LOST.to_owned())); writes.len()];
        };
        let (session, prefix, name) = (&session, &self.prefix, self.name.as_str());
        let write = |Write { key, value, version, doubted, expected }| async move {
            let (mut headers, Version { created, revision, time }) = (HeaderMap::new(), version);
            let Span { first, last } = doubted;
            headers.insert(VERSION, format!("{FORMAT} {created} {revision} {time} {first} {last}"));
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

/// Returns the present state of a stream, unless it has to be opened again.
async fn current_info(stream: &Stream) -> Result<Info, String> {
    let info = stream.get_info().await.map_err(|error| error.to_string())?;
    let opened = stream.cached_info();
    let is_same = info.created == opened.created
        && info.config.max_age == opened.config.max_age
        && info.config.num_replicas == opened.config.num_replicas;
    if is_same {
        Ok(info)
    } else {
        Err("it was created again, or its settings have changed".to_owned())
    }
}

/// Returns true if the broker reports that JetStream is off, or if no server listens for its API.
fn lacks_jetstream(error: &GetStreamError) -> bool {
    let codes = [ErrorCode::JETSTREAM_NOT_ENABLED, ErrorCode::JETSTREAM_NOT_ENABLED_FOR_ACCOUNT];
    let request = std::error::Error::source(error).and_then(|it| it.downcast_ref::<RequestError>());
    request.is_some_and(|request| request.kind() == RequestErrorKind::NoResponders)
        || matches!(error.kind(), GetStreamErrorKind::JetStream(error) if codes.contains(&error.error_code()))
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

/// Parses the header of a copied value.
fn copied(headers: &HeaderMap) -> Option<(Version, Span)> {
    let mut words = headers.get(VERSION)?.as_str().split(' ');
    words.next().filter(|format| *format == FORMAT)?;
    let mut number = || words.next()?.parse().ok();
    let version = Version { created: number()?, revision: number()?, time: number()? };
    // A copy that 0.2.0 has stored has no span. It keeps the keys that are older than the home bucket.
    Some((
        version,
        Span { first: number().unwrap_or(0), last: number().unwrap_or(version.created) },
    ))
}
