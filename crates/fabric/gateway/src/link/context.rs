//! The state that all connections of the links share.

use std::sync::Arc;

use antiphon_identity::PeerIdentity;
use antiphon_proto::Greeting;
use tokio::sync::Semaphore;

use super::{
    config::LinkConfig, events::EventSink, packet_sizes::PacketSizes, pending::PendingLinks,
    port::Notary, registry::Registry, setup_error::SetupError, tasks::LinkTasks,
};

/// The state that all connections of the links share.
pub(crate) struct LinkContext {
    pub(crate) config: LinkConfig,
    /// Our own greeting, which each peer receives.
    pub(crate) own: Greeting,
    pub(crate) notary: Arc<dyn Notary>,
    pub(crate) events: EventSink,
    pub(crate) registry: Arc<Registry>,
    pub(crate) pending: PendingLinks,
    pub(crate) packet_sizes: PacketSizes,
    pub(crate) tasks: LinkTasks,
    /// Limits the number of messages whose adverts are verified at the same time.
    pub(crate) verifying: Semaphore,
}

impl LinkContext {
    /// Logs why a connection did not become part of a link. Also reports it to the shell if this
    /// gateway rejected the peer.
    pub(crate) async fn report(
        &self,
        error: &SetupError,
        address: &str,
        peer: Option<&PeerIdentity>,
    ) {
        tracing::debug!(%error, address, "link setup failed");
        if let Some(event) =
            error.refusal_event(address, peer.and_then(|it| it.region.parse().ok()))
        {
            self.events.control(event).await;
        }
    }
}
