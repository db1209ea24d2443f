//! Renewal of the certificates for the broker and its monitoring ports.

use std::sync::Arc;

use antiphon_broker::TlsOptions;
use antiphon_identity::{Credentials, tls::BrokerTls};
use rustls::ClientConfig;
use tokio::sync::watch;

use super::Files;

/// The task that passes renewed credentials to the connections to a broker, which then reconnect.
#[derive(Debug)]
pub struct BrokerRenewal {
    files: Files,
    accepts_legacy: bool,
    latest: watch::Sender<Arc<ClientConfig>>,
}

impl BrokerRenewal {
    /// Returns the task, and the settings for connections, which use `first` until it renews them.
    pub(crate) fn new(
        files: Files,
        first: &Credentials,
        accepts_legacy: bool,
    ) -> (Self, TlsOptions) {
        let (latest, settings) = watch::channel(client_config(first, accepts_legacy));
        (Self { files, accepts_legacy, latest }, TlsOptions::renewed(settings))
    }

    /// Runs until it is cancelled.
    pub(crate) async fn run(mut self) {
        loop {
            let own = self.files.renewed().await;
            self.latest.send_replace(client_config(&own, self.accepts_legacy));
        }
    }
}

fn client_config(own: &Credentials, accepts_legacy: bool) -> Arc<ClientConfig> {
    let config =
        BrokerTls::default().client_config_with(Some(own.trust()), Some(own), accepts_legacy);
    Arc::new(config.expect("all supported curves are allowed"))
}
