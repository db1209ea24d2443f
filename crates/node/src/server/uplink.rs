//! Opens the broker connection of a configuration.

use antiphon_broker::{Broker, connect};
use tokio_util::sync::CancellationToken;

use super::StartError;
use super::renewal::Renewal;
use crate::config;

/// The limit for commands, and for events, that wait between a connection and its nodes. It can be
/// low, because a node does few things at once.
const QUEUE_LEN: usize = 1024;

/// The limit in bytes for messages that the nodes of a connection hold at once.
const INTAKE_BYTES_MAX: usize = 16 << 20;

/// Starts a broker adapter, which connects as `name` in the background. Also returns the watcher
/// for its certificates, if it uses TLS.
pub(super) fn open(
    settings: &config::BrokerConfig,
    name: &str,
) -> Result<(Broker, Option<Renewal>), StartError> {
    let wrong = |detail: String| StartError::Broker { identity: name.to_owned(), detail };
    let watch = |files| Renewal::new(files, settings.common.legacy_certificates);
    let tls = settings.tls.as_ref().map(watch).transpose().map_err(wrong)?;
    let (renewal, tls) = tls.unzip();
    let mut broker = settings.common.connection(name, tls).spread();
    broker.srv = settings.srv.clone();
    broker.connect_timeout = settings.connect_timeout;
    broker.queue_len_max = QUEUE_LEN;
    broker.memory_bytes_max = INTAKE_BYTES_MAX;
    broker.auth.check().map_err(|error| wrong(error.to_string()))?;
    let broker = connect(broker, CancellationToken::new());
    Ok((broker.map_err(|error| wrong(error.to_string()))?, renewal))
}
