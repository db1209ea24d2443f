//! Watches the routes between the monitored servers.

use std::{collections::BTreeSet, future::pending, time::Duration};

use antiphon_broker::Monitors;
use antiphon_core::Event;
use tokio::{
    sync::{Notify, mpsc},
    time::sleep,
};

/// The pause between readings while messages are published, or while routes are missing.
const PAUSE: Duration = Duration::from_secs(1);
/// The further pause while the region is idle.
const IDLE_PAUSE: Duration = Duration::from_secs(9);

/// Reports each change of the servers that run without their routes, until the shell has ended.
pub(super) async fn follow_splits(
    monitors: &Monitors,
    published: &Notify,
    events: &mpsc::Sender<Event>,
) {
    if monitors.urls().len() < 2 {
        return pending().await;
    }
    let mut reported = BTreeSet::new();
    let mut previous = BTreeSet::new();
    loop {
        let current = monitors.split_servers().await;
        // A server that starts or stops has no routes for a moment, so two readings must agree.
        let split: BTreeSet<String> = current.intersection(&previous).cloned().collect();
        if split != reported {
            if split.is_empty() {
                tracing::info!("all running servers of the broker have their routes again");
            } else {
                tracing::warn!(servers = ?split, "servers of the broker run without their routes");
            }
            reported.clone_from(&split);
            if events.send(Event::ServersSplit(split)).await.is_err() {
                return;
            }
        }
        previous = current;
        sleep(PAUSE).await;
        if previous.is_empty() {
            tokio::select! {
                () = published.notified() => {}
                () = sleep(IDLE_PAUSE) => {}
            }
        }
    }
}
