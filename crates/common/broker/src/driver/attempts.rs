//! The attempts to connect that run at the same time, each to a different server.

use std::collections::BTreeSet;

use antiphon_errors::with_sources;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until},
};

use crate::{
    config::BrokerConfig,
    connection::{Dialled, Toward, dial},
    servers::Server,
};

/// The running attempts. Dropping them closes their connections. Limit: the known servers.
#[derive(Default)]
pub(super) struct Attempts {
    running: JoinSet<(String, Result<Box<Dialled>, String>)>,
    urls: BTreeSet<String>,
    /// The servers that have failed since no attempt was running.
    failed: BTreeSet<String>,
}

/// The end of an attempt.
pub(super) struct EndedAttempt {
    pub(super) url: String,
    /// True if the server has failed before, and another attempt is still running. A client takes a second
    /// failure of one server for a sign that all have been tried.
    pub(super) is_repetition: bool,
    /// The connection, or the reason why the attempt has failed.
    pub(super) result: Result<Box<Dialled>, String>,
}

impl Attempts {
    /// Begins to connect to a server. Returns false if an attempt to it is still running.
    pub(super) fn begin(&mut self, server: Server, config: &BrokerConfig) -> bool {
        let (url, config) = (server.url.to_string(), config.clone());
        if !self.urls.insert(url.clone()) {
            return false;
        }
        self.running.spawn(async move {
            let dialled = dial(server, Toward::Any, &config).await;
            (url, dialled.map(Box::new).map_err(|error| with_sources(&error)))
        });
        true
    }

    pub(super) fn len(&self) -> usize {
        self.urls.len()
    }

    /// Waits for the end of an attempt. Returns `None` if none is running.
    pub(super) async fn next(&mut self) -> Option<EndedAttempt> {
        // The tasks are cancelled only when the runtime shuts down.
        let (url, result) = self.running.join_next().await?.ok()?;
        self.urls.remove(&url);
        let mut is_repetition = false;
        if self.urls.is_empty() {
            self.failed.clear();
        } else {
            is_repetition = !self.failed.insert(url.clone());
        }
        Some(EndedAttempt { url, is_repetition, result })
    }

    /// Waits for the end of an attempt, or else until `deadline`.
    pub(super) async fn next_by(&mut self, deadline: Instant) -> Option<EndedAttempt> {
        tokio::select! {
            biased;
            Some(ended) = self.next() => Some(ended),
            () = sleep_until(deadline) => None,
        }
    }
}
