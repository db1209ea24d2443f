//! Carries out the core's checks of which nodes can have got a discovery.

use antiphon_broker::{Monitors, ServerSubscribers};
use antiphon_core::{Event, QuestionId};
use antiphon_nodes::attendance_subjects;
use antiphon_wire::reach::{ConfirmedServers, Scope};
use tokio::sync::mpsc;

use crate::nodes::Nodes;

/// Makes one check at a time, until the shell has ended.
pub(super) async fn check_attendance(
    monitors: &Monitors,
    nodes: &Nodes,
    mut checks: mpsc::Receiver<(QuestionId, Scope)>,
    facts: &mpsc::Sender<Event>,
) {
    while let Some((check, scope)) = checks.recv().await {
        let servers = confirm(monitors, nodes, &scope).await;
        if let Err(reason) = &servers {
            tracing::debug!(reason, "a discovery cannot end before its timeout");
        }
        if facts.send(Event::AttendanceChecked { check, servers: servers.ok() }).await.is_err() {
            return;
        }
    }
}

async fn confirm(
    monitors: &Monitors,
    nodes: &Nodes,
    scope: &Scope,
) -> Result<ConfirmedServers, String> {
    // Monitors that belong to another cluster must not confirm the region.
    let own = monitors.own_server().ok_or("the gateway has not connected to its broker")?;
    let mut confirmed = ConfirmedServers { named: [own].into(), ..ConfirmedServers::default() };
    let servers = nodes.list().servers_to_confirm();
    let subjects: Vec<_> = attendance_subjects(scope).iter().map(ToString::to_string).collect();
    for server in monitors.subscribers(servers, &subjects).await? {
        let ServerSubscribers { id, routes, connections } = server;
        let connected = nodes.confirm(&id, scope, &connections).ok_or_else(|| {
            format!("the subscribers on server {id} differ from the list of nodes")
        })?;
        confirmed.nodes.insert(id, connected);
        confirmed.named.extend(routes);
    }
    Ok(confirmed)
}
