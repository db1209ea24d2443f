//! The periodic work of a node: its status file, alive events and registration.

use std::sync::Arc;
use std::time::Duration;

use antiphon_broker::{BrokerCommand, Publication};
use antiphon_errors::with_sources;
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use uuid::Uuid;

use crate::connection::Exit;
use crate::lifecycle::{self, ALIVE_INTERVAL, Event};
use crate::node::{Connected, Node, Outgoing};
use crate::registration;
use crate::status::Status;

/// Time for which a node that stops waits for its status file.
const LAST_STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Does the periodic work until `stop`. Messages are published through `commands`.
pub(crate) async fn run(
    node: Arc<Node>,
    commands: mpsc::Sender<BrokerCommand>,
    stop: CancellationToken,
) -> Exit {
    let mut connection = node.watch_connection();
    // Like Choria's nodes, it does nothing before the first connection. An existing status file
    // therefore proves that the node was connected.
    tokio::select! {
        () = stop.cancelled() => return Exit::Requested,
        Ok(_) = connection.wait_for(Option::is_some) => {}
    }
    let working = async {
        // Each part has its own loop, so that a hung disk delays only the part that uses it.
        tokio::join!(
            keep_status(&node, connection, &stop),
            stop.run_until_cancelled(keep_alive(&node, &commands)),
            stop.run_until_cancelled(keep_registered(&node, &commands)),
        )
    };
    let overdue = async {
        stop.cancelled().await;
        sleep(LAST_STATUS_TIMEOUT).await;
    };
    tokio::select! {
        _ = working => {}
        () = overdue => warn!("cannot write the status file: the disk does not respond"),
    }
    Exit::Requested
}

/// Writes the status file regularly, when the connection changes, and once more after `stop`.
async fn keep_status(node: &Arc<Node>, mut connection: Connected, stop: &CancellationToken) {
    let mut ticks = every(node.config.status_interval, Duration::ZERO);
    loop {
        tokio::select! {
            () = stop.cancelled() => return write_status(node).await,
            _ = ticks.tick() => write_status(node).await,
            Ok(()) = connection.changed() => write_status(node).await,
        }
    }
}

async fn keep_alive(node: &Node, commands: &mpsc::Sender<BrokerCommand>) {
    let mut ticks = every(ALIVE_INTERVAL, splay(ALIVE_INTERVAL));
    loop {
        ticks.tick().await;
        publish(node, commands, lifecycle::event(node, Event::Alive)).await;
    }
}

async fn keep_registered(node: &Arc<Node>, commands: &mpsc::Sender<BrokerCommand>) {
    let Some(settings) = &node.config.registration else { return };
    let mut ticks = every(settings.interval, splay(settings.interval));
    loop {
        ticks.tick().await;
        send_registration(node, commands).await;
    }
}

fn every(period: Duration, first: Duration) -> Interval {
    let mut interval = interval_at(Instant::now() + first, period);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    interval
}

/// Returns a random part of `period`, so that nodes that start together do not send at the same
/// time.
fn splay(period: Duration) -> Duration {
    let (_, random) = Uuid::new_v4().as_u64_pair();
    let millis = u64::try_from(period.as_millis()).unwrap_or(u64::MAX).max(1);
    Duration::from_millis(random % millis)
}

async fn write_status(node: &Arc<Node>) {
    let Some(path) = node.config.status_file.clone() else { return };
    let shown = path.display().to_string();
    let node = node.clone();
    let written = tokio::task::spawn_blocking(move || Status::of(&node).write(&path)).await;
    if let Ok(Err(error)) = written {
        warn!(file = shown, %error, "cannot write the status file");
    }
}

async fn send_registration(node: &Arc<Node>, commands: &mpsc::Sender<BrokerCommand>) {
    let maker = node.clone();
    let made = tokio::task::spawn_blocking(move || {
        let settings = maker.config.registration.as_ref()?;
        Some(registration::message(&maker, settings, maker.request_signer.as_ref()?))
    });
    match made.await {
        Ok(Some(Ok(message))) => publish(node, commands, message).await,
        Ok(Some(Err(error))) => {
            warn!(identity = node.identity(), error = with_sources(&error), "registration failed");
        }
        Ok(None) | Err(_) => {}
    }
}

/// Publishes a message. Without a connection the message is dropped, as in Choria.
async fn publish(node: &Node, commands: &mpsc::Sender<BrokerCommand>, message: Outgoing) {
    if node.connected_server().is_empty() {
        return;
    }
    if commands.send(BrokerCommand::Publish(Publication::from(message))).await.is_err() {
        warn!(identity = node.identity(), "the broker connection is closed");
    }
}
