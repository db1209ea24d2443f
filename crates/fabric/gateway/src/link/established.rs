//! Runs an established link until it ends.

use std::{pin::pin, sync::Arc};

use antiphon_core::{DialTarget, Hello};
use antiphon_proto::v1::{ControlMessage, DataMessage};
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use tokio_util::sync::DropGuard;
use tonic::Streaming;

use super::{
    context::LinkContext,
    expand::Expander,
    outbox::{ControlItem, DataItem},
    peer_certificates::PeerCertificates,
    port::LinkEvent,
    reader::Reader,
    registry::{CloseRequest, Entry},
    stats::Meter,
};

/// One side of a link whose two connections are open.
pub(crate) struct EstablishedLink {
    pub(crate) peer: Hello,
    pub(crate) dialed: Option<DialTarget>,
    pub(crate) address: String,
    pub(crate) control: ControlSide,
    pub(crate) data: DataSide,
    pub(crate) data_queue: mpsc::Sender<DataItem>,
}

/// The control connection of a future link.
pub(crate) struct ControlSide {
    pub(crate) inbound: Streaming<ControlMessage>,
    pub(crate) queue: mpsc::Sender<ControlItem>,
    /// Ends the connection when dropped.
    pub(crate) stop_on_drop: DropGuard,
}

/// The data connection of a future link.
pub(crate) struct DataSide {
    pub(crate) inbound: Streaming<DataMessage>,
    pub(crate) meter: Arc<Meter>,
    /// The peer's certificates, and when the first certificate of either side expires.
    pub(crate) certificates: PeerCertificates,
    /// Ends the connection when dropped.
    pub(crate) stop_on_drop: DropGuard,
}

impl EstablishedLink {
    /// Runs the link until a connection ends or this gateway closes the link.
    pub(crate) async fn run(self, context: Arc<LinkContext>) {
        let Self { peer, dialed, address, control, data, data_queue } = self;
        let (close, request) = oneshot::channel();
        let registered = context.registry.register(Entry {
            gateway: peer.gateway.clone(),
            region: peer.region.clone(),
            control: control.queue,
            data: data_queue,
            close: Some(close),
            meter: Arc::clone(&data.meter),
        });
        let link = registered.link;
        tracing::info!(%link, gateway = %peer.gateway, region = %peer.region, address, "link up");
        let certificates = data.certificates;
        context.events.control(LinkEvent::Up { link, peer, dialed, certificates, address }).await;

        let reader = Reader { link, context: &context, meter: &data.meter };
        let expander = Expander::new(context.config.message_bytes_max);
        let mut ended = pin!(reader.read(control.inbound, data.inbound, expander));
        let reason = tokio::select! {
            reason = &mut ended => reason,
            never = data.meter.wire_sizes.report(link, &context.events) => match never {},
            Ok(request) = request => match request {
                CloseRequest::AtOnce { reason } => reason,
                CloseRequest::Orderly { reason } => {
                    // The peer closes too once it has read all our messages.
                    if timeout(context.config.close_grace, &mut ended).await.is_err() {
                        tracing::debug!(%link, "the peer did not close in time");
                    }
                    reason
                }
            },
        };
        drop((registered, control.stop_on_drop, data.stop_on_drop));
        tracing::info!(%link, reason, "link down");
        context.events.down(link, reason).await;
    }
}
