//! The tasks that copy key-value buckets: one for each bucket in the configuration.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_broker::BrokerConfig;
use antiphon_buckets::{Changes, Heads, Home, Machine, Replica, Status};
use antiphon_core::{BucketMessage, BucketName, BucketSource, Creator, Event, RegionId};
use antiphon_jetstream::{Connection, Driver, Host};
use bytes::Bytes;
use tokio::sync::{mpsc, watch};
use tokio_util::task::AbortOnDropHandle;

use super::{Shell, ShellHandle};
use crate::audit::AuditLog;

/// Limits for the messages that wait for a home, and for a copy. Further ones are dropped, and their
/// senders repeat them. A home gets one at a time from each copy.
const PULLS_MAX: usize = 2048;
const PAGES_MAX: usize = 16;
/// A message is dropped if as many of its size as are waiting would exceed this, in bytes.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The running tasks, and what a new one needs.
pub(crate) struct Buckets {
    broker: Option<BrokerConfig>,
    shell: ShellHandle,
    audit: AuditLog,
    heads: Heads,
    tasks: BTreeMap<BucketName, Task>,
}

struct Task {
    /// The home region and the value of `replace`; `None` if our region is the home.
    copy: Option<(RegionId, Option<u64>)>,
    connection: Arc<Connection>,
    messages: mpsc::Sender<(Creator, Bytes)>,
    status: watch::Receiver<Status>,
    handle: AbortOnDropHandle<()>,
}

/// The gateway, for the task of one bucket.
struct BucketHost {
    bucket: BucketName,
    /// The home region; `None` if it is ours.
    home: Option<RegionId>,
    shell: ShellHandle,
    audit: AuditLog,
}

impl Buckets {
    pub(crate) fn new(broker: Option<BrokerConfig>, shell: ShellHandle, audit: AuditLog) -> Self {
        Self { broker, shell, audit, heads: Heads::default(), tasks: BTreeMap::new() }
    }

    pub(super) fn deliver(&self, from: Creator, message: BucketMessage) {
        let BucketMessage { bucket, payload, .. } = message;
        let Some(Task { messages, .. }) = self.tasks.get(&bucket) else { return };
        let waiting = messages.max_capacity() - messages.capacity();
        let has_room = payload.len() * waiting <= WAITING_BYTES_MAX;
        if !has_room || messages.try_send((from, payload)).is_err() {
            tracing::debug!(%bucket, "dropped a message about a bucket: too many wait");
        }
    }

    pub(super) fn statuses(&self) -> BTreeMap<BucketName, Status> {
        let status = |task: &Task| {
            let mut status = task.status.borrow().clone();
            if task.handle.is_finished() {
                let trouble = "its task exited unexpectedly: restart the gateway".to_owned();
                (status.trouble, status.lag) = (Some(trouble), Duration::from_secs(86_400));
            }
            status
        };
        self.tasks.iter().map(|(name, task)| (name.clone(), status(task))).collect()
    }
}

impl Shell {
    /// Starts and ends tasks as the configuration states. The others continue, because the copies of
    /// a home would not notice that it has forgotten them.
    pub(crate) fn configure_buckets(&mut self) {
        let (config, Buckets { broker, shell, audit, heads, tasks }) =
            (&self.config, &mut self.buckets);
        let Some(broker) = broker else { return };
        let sent = config.buckets.send.iter().map(|name| (name, None));
        let received = config.buckets.receive.iter();
        let copy = |name, from: &RegionId| Some((from.clone(), config.replace.get(name).copied()));
        let wanted: BTreeMap<_, _> =
            sent.chain(received.map(|(name, from)| (name, copy(name, from)))).collect();
        tasks.retain(|name, task| wanted.get(name) == Some(&task.copy));
        let connection = tasks.values().next().map(|task| Arc::clone(&task.connection));
        let connection = connection.unwrap_or_else(|| {
            let mut broker = broker.clone();
            // Checks tell the connections of gateways by their names.
            broker.name = format!("buckets of {}", broker.name);
            Arc::new(Connection::new(broker, format!("antiphon.buckets.{}", config.gateway)))
        });
        for (name, copy) in wanted {
            if tasks.contains_key(name) {
                continue;
            }
            let number = u64::try_from(self.clock.now().unix.as_nanos()).unwrap_or_default();
            let (machine, waiting): (Box<dyn Machine>, _) = match &copy {
                None => (Box::new(Home::new(name.clone(), heads)), PULLS_MAX),
                Some((_, replace)) => {
                    (Box::new(Replica::new(name.clone(), heads, *replace, number)), PAGES_MAX)
                }
            };
            let (sender, messages) = mpsc::channel(waiting);
            let (status, latest) = watch::channel(machine.status(Duration::ZERO));
            let home = copy.as_ref().map(|(from, _)| from.clone());
            let host = BucketHost {
                bucket: name.clone(),
                home,
                shell: shell.clone(),
                audit: audit.clone(),
            };
            let (name, connection) = (name.clone(), Arc::clone(&connection));
            let shared = Arc::clone(&connection);
            let driver =
                Driver { name: name.clone(), machine, connection: shared, host, messages, status };
            let handle = AbortOnDropHandle::new(tokio::spawn(Box::pin(driver.run())));
            tasks.insert(name, Task { copy, connection, messages: sender, status: latest, handle });
        }
    }
}

impl Host for BucketHost {
    async fn send(&self, to: Creator, payload: Bytes) {
        let (bucket, is_from_home) = (self.bucket.clone(), self.home.is_none());
        let event =
            Event::AboutBucket { to, message: BucketMessage { bucket, is_from_home, payload } };
        self.shell.call(|shell| shell.drive(event)).await.unwrap_or_default();
    }

    async fn source(&self) -> BucketSource {
        let bucket = self.bucket.clone();
        self.shell.call(move |shell| shell.core.bucket_source(&bucket)).await.unwrap_or_default()
    }

    fn audit(&self, changes: Changes) {
        if let Some(home) = &self.home {
            self.audit.copied(home.clone(), self.bucket.clone(), changes);
        }
    }
}
