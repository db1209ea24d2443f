//! The topics on which gateways answer. Only `Forget`, `ForgetGateway` and `Reload` change anything.
//!
//! A topic has one entry in the table below, and one arm in the gateway's `shell/answers.rs`. Names
//! and the JSON of queries and replies travel between releases, so new fields need defaults.

mod table;

use std::time::Duration;

use antiphon_core::{
    ExplainQuery, Explanation, GatewayId, NodeChangesQuery, NodeChangesView, RegionId,
    RequestsQuery, RequestsView, Stamp, Trace,
};
use antiphon_node_list::{NamesPage, NamesQuery};
use serde::{Deserialize, Serialize};

pub use self::table::{Audience, Question};
use crate::{
    Answer, ForgetQuery, ForgottenNodes, ReloadOutcome, ReloadQuery, Reply, Report, Right,
    audit::{AuditPage, AuditQuery},
    nodes::{NodesQuery, NodesView},
    orders::{EffectsQuery, EffectsView},
    regions::{RegionsQuery, RegionsView},
    servers::{ServerFacts, ServersQuery},
};

table::topics! {
    /// The state of the gateway.
    Report(ReportQuery) -> Report { name: "report", right: Read, audience: Report, paged: false }
    /// The topology advert of the asking gateway, as the other one holds it.
    Advert(AdvertQuery) -> Option<Stamp> {
        name: "advert", right: Read, audience: Fabric, paged: false
    }
    /// The route to a region, traced from the gateway that answers.
    Trace(TraceQuery) -> Trace { name: "trace", right: Read, audience: Fabric, paged: false }
    /// The records of requests.
    Requests(RequestsQuery) -> Answer<RequestsView> {
        name: "requests", right: Audit, audience: Requests, paged: false
    }
    /// The decision about a message that is published in the region of the gateway that answers.
    Explain(ExplainQuery) -> Answer<Explanation> {
        name: "explain", right: Read, audience: Explain, paged: false
    }
    /// The nodes of the region.
    Nodes(NodesQuery) -> Answer<NodesView> {
        name: "nodes", right: Read, audience: Nodes, paged: true
    }
    /// The known nodes that a client's discovery may have missed.
    MissedNodes(NamesQuery) -> NamesPage {
        name: "missed-nodes", right: Read, audience: Nodes, paged: true
    }
    /// The audit log.
    Audit(AuditQuery) -> AuditPage { name: "audit", right: Audit, audience: Audit, paged: true }
    /// The latest changes of nodes.
    NodeChanges(NodeChangesQuery) -> Answer<NodeChangesView> {
        name: "node-changes", right: Read, audience: Nodes, paged: false
    }
    /// The servers of the region's broker.
    Servers(ServersQuery) -> Answer<Vec<ServerFacts>> {
        name: "servers", right: Read, audience: Report, paged: false
    }
    /// The signed list of regions.
    Regions(RegionsQuery) -> Answer<RegionsView> {
        name: "regions", right: Read, audience: Fabric, paged: false
    }
    /// The effects of orders. The operator who gave them may lack the right to read.
    Effects(EffectsQuery) -> Answer<EffectsView> {
        name: "order-effects", right: Change, audience: Fabric, paged: false
    }
    /// The end of the wait for a region that is away or lost.
    Forget(ForgetQuery) -> Option<ForgottenNodes> {
        name: "forget", right: Change, audience: Siblings, paged: false
    }
    /// The end of the wait for a lost gateway. Another region may request it for its own gateways.
    ForgetGateway(ForgetGatewayQuery) -> () {
        name: "forget-gateway", right: Change, audience: Fabric, paged: false
    }
    /// A reload of the gateway's own files.
    Reload(ReloadQuery) -> ReloadOutcome {
        name: "reload", right: Change, audience: Siblings, paged: false
    }
}

/// Schema of a page of the list of nodes.
pub const NODES_SCHEMA: &str = "antiphon.nodes-page.v1";
/// Schema of the records of requests.
pub const RECORDS_SCHEMA: &str = "antiphon.records.v1";
/// Schema of the changes of nodes.
pub const NODE_CHANGES_SCHEMA: &str = "antiphon.node-changes.v1";
/// Schema of an explanation.
pub const EXPLANATION_SCHEMA: &str = "antiphon.explanation.v1";

/// A query for the report.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ReportQuery;

/// A query for the version of the asking gateway's advert.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct AdvertQuery;

/// The parameters of a trace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceQuery {
    /// The region whose broker the trace has to reach.
    pub to: RegionId,
    /// The timeout. The gateway has a limit of its own.
    pub timeout: Duration,
}

/// A request to stop expecting a gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgetGatewayQuery {
    /// The gateway that is gone.
    pub gateway: GatewayId,
    /// The region to which it belongs.
    pub region: RegionId,
    /// The operator, for the audit log.
    pub by: String,
}

impl Reply for () {}
impl Reply for Option<ForgottenNodes> {}
impl Reply for Option<Stamp> {}
impl Reply for Trace {}
impl Reply for NamesPage {}
impl Reply for AuditPage {}

#[cfg(test)]
mod tests {
    use super::*;

    /// Released gateways and commands use these names, and operators were given these rights.
    #[test]
    fn topics_keep_their_released_names_and_rights() {
        for name in ["report", "advert", "trace", "explain", "nodes", "node-changes"] {
            assert_eq!(Topic::named(name).map(Topic::right), Some(Right::Read), "{name}");
        }
        for name in ["requests", "audit"] {
            assert_eq!(Topic::named(name).map(Topic::right), Some(Right::Audit), "{name}");
        }
        for topic in Topic::ALL {
            assert_eq!(Topic::named(topic.as_str()), Some(*topic), "two topics share a name");
        }
    }

    #[test]
    fn topics_without_parameters_ignore_the_body() {
        for body in ["", "null", "{}"].map(str::as_bytes) {
            assert!(matches!(Topic::Report.read(body), Ok(AnyQuestion::Report(_))));
            assert!(matches!(Topic::Advert.read(body), Ok(AnyQuestion::Advert(_))));
        }
    }

    #[test]
    fn topics_with_parameters_read_the_body() {
        let read = Topic::Nodes.read(br#"{"absent":true}"#);
        assert!(matches!(read, Ok(AnyQuestion::Nodes(NodesQuery { absent: true, .. }))));
        assert!(Topic::Nodes.read(b"").is_err());
    }
}
