//! Counts the replies to a discovery, so that its client can prove that it has received them all.
//!
//! A client does not know how many nodes will reply to a discovery, so it cannot notice a lost
//! reply by itself. A receipt does not help: it shows that the discovery arrived, not that the
//! replies returned.
//!
//! # Example
//!
//! A client in `eu` sends a discovery, and the gateway `eu-1` carries it to `us`. The broker of
//! `us` divides the replies among the members of a queue group: 60 go to `us-1`, and 40 to `us-2`.
//!
//! 1. Each gateway notes the senders of the replies that it has [`taken`] from its broker, and
//!    which siblings share its queue [`group`].
//! 2. `eu-1` keeps the discovery among its [`searches`]. When the client asks for a count, `eu-1`
//!    sends [`queries`] to both gateways of `us`. They time their reports to arrive just before the
//!    client's timeout.
//! 3. Each report has the number and a checksum of the nodes whose replies that gateway took, and
//!    names the siblings that shared its queue group.
//! 4. A [`census`] at `eu-1` decides whether the reports leave a gap. If they do not, the client
//!    compares them with the replies that it has received.
//!
//! # Invariant
//!
//! A count is given to the client only if it covers every reply that the region's broker delivered
//! to the queue group during the search. Suppose that `us-2` dies with its 40 replies. The client
//! then has exactly the 60 that `us-1` has counted, and would report success. But the report of
//! `us-1` names `us-2`, whose own report is missing, so the count has a gap.
//!
//! A split cluster is a gap too, because the discovery reaches only one side of it. So the gateway
//! that publishes a discovery pings its siblings through the broker, and its report waits for their
//! answers: see `parts/siblings/discoveries.rs`.
//!
//! The count does not depend on how many connections read the replies. It only requires that a
//! *barrier*, a round trip to the broker, covers all of them, and that the loss of any leads to
//! [`Counting::on_connection_broken`].
//!
//! # Cost and limits
//!
//! Each discovery costs two small messages and a ping for each gateway. A lost count only makes the
//! client repeat its discovery. Replies to actions are not counted. There, the health of peers
//! decides instead: see `fabric/peer/health/return_paths.rs`.
//!
//! A client need not wait for the count if it has the replies of all nodes that can have received
//! its discovery. [`attendance`] asks each region which nodes these are, and [`checks`] finds that
//! out for our own.

mod asking;
mod attendance;
mod census;
mod checks;
mod group;
mod queries;
mod reporting;
mod searches;
mod taken;

use std::time::Duration;

use self::{
    checks::AttendanceChecks, group::Group, queries::Queries, searches::Searches, taken::Taken,
};
use crate::{
    CountBody, CountMessage,
    gateway::parts::{nodes::KnownNodes, siblings::Siblings, view::FabricView},
};

/// The longest search for which replies are counted.
const LISTEN_MAX: Duration = Duration::from_secs(3600);

/// The state of both ends of a count: the gateway that asks for reports, and the one that reports.
///
/// The methods return the messages to send. A message may be addressed to this gateway itself.
#[derive(Debug, Default)]
pub(crate) struct Counting {
    taken: Taken,
    group: Group,
    queries: Queries,
    searches: Searches,
    checks: AttendanceChecks,
}

impl Counting {
    /// Handles a message about a count or an attendance that is addressed to this gateway.
    pub(crate) fn on_message(
        &mut self,
        message: &CountMessage,
        view: FabricView<'_>,
        siblings: &Siblings,
        nodes: &KnownNodes,
    ) -> Vec<CountMessage> {
        match &message.body {
            CountBody::Query(query) => {
                Vec::from_iter(self.on_query(message, query, view, siblings, nodes))
            }
            CountBody::Report(report) => self.on_report(message, report, view),
            CountBody::AttendanceCall(scope) => {
                self.on_attendance_call(message, scope, view.now.mono);
                Vec::new()
            }
            CountBody::AttendanceReport(report) => {
                self.on_attendance_report(message, report, view);
                Vec::new()
            }
        }
    }
}
