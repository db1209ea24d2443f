//! The count of the replies to a discovery, with which a client proves that it has them all.
//!
//! Each gateway notes the senders of the replies that it has [`taken`] from its broker, and which
//! siblings share its queue [`group`]. The gateway that has sent a discovery keeps it among its
//! [`searches`]. If the client asks, it sends [`queries`] to the gateways of each region, which report
//! just before the client's timeout. A [`census`] decides whether these reports leave no gap.
//!
//! A client need not wait for these reports if it has the replies of all nodes that can have got its
//! discovery. [`attendance`] asks each region which these are, and [`checks`] finds out for our own.
//!
//! The count does not depend on how many connections read the replies, as long as a barrier covers all
//! of them, and the loss of any leads to [`Counting::on_connection_broken`].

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

use self::{checks::Checks, group::Group, queries::Queries, searches::Searches, taken::Taken};
use crate::{
    CountBody, CountMessage,
    gateway::parts::{nodes::KnownNodes, siblings::Siblings, view::FabricView},
};

/// Limit on the time that a count covers.
const LISTEN_MAX: Duration = Duration::from_secs(3600);

/// Both ends of the counts. The methods return the messages to send, which may be for this gateway.
#[derive(Debug, Default)]
pub(crate) struct Counting {
    taken: Taken,
    group: Group,
    queries: Queries,
    searches: Searches,
    checks: Checks,
}

impl Counting {
    /// Handles a query or a report that is for this gateway.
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
