//! Accepts connections. Each has its own task, and a time limit for becoming part of a link.

use std::{
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use futures_util::FutureExt as _;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{
    acceptor::Acceptor,
    context::LinkContext,
    handshake_limit::{HandshakeLimit, Slot},
    http2,
    port::LinkEvent,
    setup_error::SetupError,
    stream::Side,
    transport::{Authenticated, Incoming, Listener},
};

/// Pause after the system failed to accept a connection, for example because file descriptors ran
/// out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts connections forever. The number of those in setup is limited; further ones wait in the
/// kernel.
pub(crate) async fn accept(context: Arc<LinkContext>, mut listener: Listener) {
    let handshakes = HandshakeLimit::new(context.config.setups_max);
    loop {
        handshakes.wait_for_slot().await;
        match listener.accept().await {
            Ok(incoming) => {
                let slot = handshakes.take_slot(&incoming.address());
                let task = answer(Arc::clone(&context), incoming, slot);
                context.tasks.spawn("connection", task);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Handles one connection until it ends.
async fn answer(context: Arc<LinkContext>, incoming: Incoming, slot: Slot) {
    let address = incoming.address();
    let (setup_timeout, rejected) = (context.config.setup_timeout, incoming.rejected());
    // Boxed, so that the memory of the handshake is freed before the connection runs in this
    // future.
    let handshake = Box::pin(timeout(setup_timeout, incoming.authenticate()));
    let outcome = tokio::select! {
        outcome = handshake => outcome.ok(),
        () = slot.evicted() => None,
    };
    match outcome {
        Some(Ok(authenticated)) => serve(&context, authenticated, slot).await,
        Some(Err(error)) if !error.is_anonymous() => {
            context.report(&error, &address, rejected.take().as_ref()).await
        }
        // Load balancers and monitoring systems connect all the time. They claim no identity, so
        // none is refused.
        Some(Err(_)) | None => {
            let error = outcome.and_then(Result::err).map(tracing::field::display);
            tracing::debug!(error, address, "a connection ended without a certificate");
            context.events.control(LinkEvent::Anonymous).await;
        }
    }
}

async fn serve(context: &Arc<LinkContext>, authenticated: Authenticated, slot: Slot) {
    let Authenticated { io, wire, peer, address, certificates } = authenticated;
    let stop = context.tasks.stop_token();
    let (hello_accepted, established) = (CancellationToken::new(), CancellationToken::new());
    let acceptor = Acceptor {
        context: Arc::clone(context),
        peer,
        address: address.clone(),
        wire: Arc::clone(&wire),
        certificates,
        stop: stop.clone(),
        hello_accepted: hello_accepted.clone(),
        established: established.clone(),
        used: AtomicBool::new(false),
    };
    let admission = async {
        let hello = wire.while_progressing(Side::Accepting, hello_accepted.cancelled().map(Ok));
        // The connection gives up its slot after a valid hello. Otherwise control connections that
        // wait for their data connection could keep it out.
        tokio::select! {
            biased;
            hello = hello => hello.ok()?,
            () = slot.evicted() => return None,
        }
        drop(slot);
        established.cancelled().await;
        Some(())
    };
    // Informs a control connection that waits for this one, however this one ends.
    let ended = stop.clone().drop_guard();
    tokio::select! {
        () = http2::serve(io, acceptor) => {}
        () = stop.cancelled() => {}
        () = too_late(admission, context.config.setup_timeout) => {
            let error = SetupError::refused("setup-timeout", "link setup took too long");
            context.report(&error, &address, None).await;
        }
    }
    drop(ended);
}

/// Returns if the `admission` of a connection to a link fails, or takes longer than `limit`.
/// Otherwise never returns.
async fn too_late(admission: impl Future<Output = Option<()>>, limit: Duration) {
    if timeout(limit, admission).await == Ok(Some(())) {
        std::future::pending::<()>().await;
    }
}
