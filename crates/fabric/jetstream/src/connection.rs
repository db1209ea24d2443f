//! The second connection to the broker, which all buckets of a gateway share.

use std::{sync::Arc, time::Duration};

use antiphon_broker::{BrokerConfig, Relays};
use async_nats::{ConnectOptions, Event, jetstream};
use tokio::sync::{Mutex, watch};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

/// Time limit for each request to JetStream.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The most unread messages of a watch. Beyond it, async-nats starts the watch again where it was.
const UNREAD_MAX: usize = 1 << 16;

/// A connection that is opened when it is needed, and closed when it is dropped.
#[derive(Debug)]
pub struct Connection {
    inbox: String,
    ping: Duration,
    state: Mutex<(Relays, Option<Arc<Session>>)>,
}

/// One log-in. It is not resumed, so that no write is sent late.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) jetstream: jetstream::Context,
    pub(crate) ended: CancellationToken,
    /// The last error that the server has sent, such as a denied subject.
    error: watch::Receiver<String>,
    _relay: AbortOnDropHandle<()>,
}

impl Connection {
    /// Returns a closed connection. JetStream will answer on subjects below `inbox`.
    pub fn new(config: BrokerConfig, inbox: String) -> Self {
        Self { inbox, ping: config.ping_interval, state: Mutex::new((Relays::new(config), None)) }
    }

    /// Returns the present session, or opens one.
    pub(crate) async fn session(&self) -> Result<Arc<Session>, String> {
        let (relays, current) = &mut *self.state.lock().await;
        if let Some(session) = current.as_ref().filter(|session| !session.ended.is_cancelled()) {
            return Ok(Arc::clone(session));
        }
        let mut relay = relays.open().await?;
        let (address, token, ended) = (relay.address(), relay.token(), CancellationToken::new());
        let ending = ended.clone();
        let relay = AbortOnDropHandle::new(tokio::spawn(async move {
            let result = relay.run().await;
            tracing::debug!(?result, "the connection for buckets has ended");
            ending.cancel();
            // The port stays taken, so that async-nats cannot reconnect to another program.
            std::future::pending().await
        }));
        let (errors, error) = watch::channel(String::new());
        let options = ConnectOptions::with_token(token)
            .custom_inbox_prefix(&self.inbox)
            .ping_interval(self.ping)
            .subscription_capacity(UNREAD_MAX)
            .ignore_discovered_servers()
            .max_reconnects(1)
            .event_callback(move |event| {
                if let Event::ServerError(error) = event {
                    errors.send_replace(error.to_string());
                }
                std::future::ready(())
            });
        let client = Box::pin(options.connect(address.to_string())).await;
        let mut jetstream = jetstream::new(client.map_err(|error| error.to_string())?);
        jetstream.set_timeout(TIMEOUT);
        Ok(Arc::clone(current.insert(Arc::new(Session { jetstream, ended, error, _relay: relay }))))
    }
}

impl Session {
    /// Returns the text of a failure. A denied request only times out, so the server's last error is
    /// added if it may be the cause.
    pub(crate) fn explain(&self, failure: &dyn std::fmt::Display, bucket: &str) -> String {
        let (failure, error) = (failure.to_string(), self.error.borrow());
        let is_about = [bucket, "Subscription"].iter().any(|it| error.contains(it));
        if is_about && failure.contains("timed out") { error.clone() } else { failure }
    }
}
