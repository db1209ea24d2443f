//! Runs the state machines of `antiphon-buckets` on a broker's JetStream, with async-nats.

mod bucket;
mod connection;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use antiphon_buckets::{Changes, Input, Machine, Output, Status};
use antiphon_core::{BucketName, BucketSource, Creator};
use bytes::Bytes;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};

use self::bucket::Bucket;
pub use self::connection::Connection;

/// Interval at which the size of a bucket is read, or a closed one is opened.
const COUNT: Duration = Duration::from_secs(2);
/// Interval at which the gateway is asked for the source of a copy.
const SOURCE: Duration = Duration::from_millis(500);

/// The gateway, as the task of one bucket needs it.
pub trait Host: Send + Sync {
    /// Sends a message to the other end of the copy.
    fn send(&self, to: Creator, payload: Bytes) -> impl Future<Output = ()> + Send;
    /// Returns the gateways from which the copy can be updated.
    fn source(&self) -> impl Future<Output = BucketSource> + Send;
    /// Writes to the audit log.
    fn audit(&self, changes: Changes);
}

/// The task of one bucket.
#[derive(Debug)]
pub struct Driver<H> {
    pub name: BucketName,
    /// The state machine. Its time begins when [`Driver::run`] is called.
    pub machine: Box<dyn Machine>,
    pub connection: Arc<Connection>,
    pub host: H,
    /// The messages from the other ends.
    pub messages: mpsc::Receiver<(Creator, Bytes)>,
    pub status: watch::Sender<Status>,
}

impl<H: Host> Driver<H> {
    /// Runs until the sender of the messages is dropped.
    pub async fn run(mut self) {
        let mut bucket = Bucket::new(self.name.clone(), Arc::clone(&self.connection));
        let start = Instant::now();
        let (mut count, mut source) = (start, start);
        loop {
            let due = self.machine.next_deadline().map_or(count, |due| start + due);
            let input = tokio::select! {
                input = bucket.next() => input,
                message = self.messages.recv() => match message {
                    Some((from, payload)) => Input::Message { from, payload },
                    None => return,
                },
                () = sleep_until(due.min(count).min(source)) => Input::Tick,
            };
            let mut inputs = VecDeque::from([input]);
            if source <= Instant::now() {
                inputs.push_back(Input::Source(self.host.source().await));
                source = Instant::now() + SOURCE;
            }
            self.handle(inputs, &mut bucket, start).await;
            if count <= Instant::now() {
                let input = Box::pin(bucket.count_or_open()).await;
                self.handle([input].into(), &mut bucket, start).await;
                count = Instant::now() + COUNT;
            }
        }
    }

    /// Passes inputs to the machine, and carries out its outputs.
    async fn handle(&mut self, mut inputs: VecDeque<Input>, bucket: &mut Bucket, start: Instant) {
        while let Some(input) = inputs.pop_front() {
            for output in self.machine.handle(input, start.elapsed()) {
                match output {
                    Output::Send { to, payload } => self.host.send(to, payload).await,
                    Output::Audit(changes) => self.host.audit(changes),
                    Output::Read(keys) => inputs.push_front(Input::Read(bucket.read(keys).await)),
                    Output::Write(all) => {
                        inputs.push_front(Input::Written(bucket.write(all).await))
                    }
                    Output::Create { replicas } => {
                        inputs.push_front(Box::pin(bucket.create(replicas)).await);
                    }
                    Output::Reopen => inputs.push_front(Box::pin(bucket.open()).await),
                }
            }
        }
        let status = self.machine.status(start.elapsed());
        let before = self.status.send_replace(status.clone());
        let (bucket, trouble) = (self.name.as_str(), status.trouble.as_deref());
        if status.is_stalled() && (!before.is_stalled() || status.trouble != before.trouble) {
            tracing::warn!(bucket, trouble, "the bucket is not copied");
        } else if before.is_stalled() && !status.is_stalled() {
            tracing::info!(bucket, "the bucket is no longer stalled");
        }
    }
}
