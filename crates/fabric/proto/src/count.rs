//! Conversions of the messages that count the replies to a discovery.

use std::time::Duration;

use antiphon_core::{
    AttendanceReport, COUNTED_ADDRESS_BYTES_MAX, COUNTED_SIBLINGS_MAX, CountBody, CountMessage,
    CountQuery, CountReport, CountedSibling, Incarnation,
};
use antiphon_wire::reach::{ConfirmedServers, Scope, Senders, Tally};

use crate::{
    FieldError,
    field::{each, micros, name, nested, required, small_number, text},
    v1::{self, control_message, count::Body},
};

/// Puts a message into the field for its body. Attendance has a field of its own.
pub(crate) fn encode(message: &CountMessage) -> control_message::Body {
    match message.body {
        CountBody::Query(_) | CountBody::Report(_) => control_message::Body::Count(message.into()),
        CountBody::AttendanceCall(_) | CountBody::AttendanceReport(_) => {
            control_message::Body::Attendance(message.into())
        }
    }
}

impl From<&CountMessage> for v1::Count {
    fn from(message: &CountMessage) -> Self {
        let body = match &message.body {
            CountBody::Query(query) => Body::Query(v1::CountQuery {
                address: query.address.clone(),
                wait_us: micros(query.wait),
                scope: query.scope.as_ref().map(Into::into),
            }),
            CountBody::Report(report) => Body::Report(report.into()),
            CountBody::AttendanceCall(scope) => Body::AttendanceCall(scope.into()),
            CountBody::AttendanceReport(report) => Body::AttendanceReport(v1::AttendanceReport {
                servers: report.servers.as_ref().map(Into::into),
                tally: report.tally.map(Into::into),
            }),
        };
        Self {
            from: message.from.to_string(),
            to: message.to.to_string(),
            limit: message.limit.into(),
            request: message.request.to_string(),
            age_us: micros(message.age),
            body: Some(body),
        }
    }
}

impl TryFrom<v1::Count> for CountMessage {
    type Error = FieldError;

    fn try_from(message: v1::Count) -> Result<Self, FieldError> {
        let body = match required("body", message.body)? {
            Body::Query(query) => CountBody::Query(CountQuery {
                address: text("query.address", query.address, COUNTED_ADDRESS_BYTES_MAX)?,
                wait: Duration::from_micros(query.wait_us),
                scope: query.scope.map(|scope| nested("query.scope", scope)).transpose()?,
            }),
            Body::Report(report) => CountBody::Report(nested("report", report)?),
            Body::AttendanceCall(scope) => {
                CountBody::AttendanceCall(nested("attendance_call", scope)?)
            }
            Body::AttendanceReport(report) => CountBody::AttendanceReport(AttendanceReport {
                servers: report
                    .servers
                    .map(|it| nested("attendance_report.servers", it))
                    .transpose()?,
                tally: report.tally.map(Into::into),
            }),
        };
        Ok(Self {
            from: name("from", &message.from)?,
            to: name("to", &message.to)?,
            limit: small_number("limit", message.limit)?,
            request: name("request", &message.request)?,
            age: Duration::from_micros(message.age_us),
            body,
        })
    }
}

impl From<&CountReport> for v1::CountReport {
    fn from(report: &CountReport) -> Self {
        let sibling = |sibling: &CountedSibling| v1::CountedSibling {
            gateway: sibling.gateway.to_string(),
            incarnation: sibling.incarnation.map(|incarnation| incarnation.0),
            absent_us: sibling.absent_for.map(micros),
        };
        Self {
            incarnation: report.incarnation.0,
            nodes: report.senders.nodes,
            checksum: report.senders.checksum,
            remembered_us: micros(report.remembered_for),
            unbroken_us: micros(report.unbroken_for),
            member_us: micros(report.member_for),
            has_left: report.has_left,
            siblings: report.siblings.iter().map(sibling).collect(),
            tally: report.tally.map(Into::into),
        }
    }
}

impl TryFrom<v1::CountReport> for CountReport {
    type Error = FieldError;

    fn try_from(report: v1::CountReport) -> Result<Self, FieldError> {
        let sibling = |sibling: v1::CountedSibling| -> Result<CountedSibling, FieldError> {
            Ok(CountedSibling {
                gateway: name("siblings.gateway", &sibling.gateway)?,
                incarnation: sibling.incarnation.map(Incarnation),
                absent_for: sibling.absent_us.map(Duration::from_micros),
            })
        };
        Ok(Self {
            incarnation: Incarnation(report.incarnation),
            senders: Senders { nodes: report.nodes, checksum: report.checksum },
            remembered_for: Duration::from_micros(report.remembered_us),
            unbroken_for: Duration::from_micros(report.unbroken_us),
            member_for: Duration::from_micros(report.member_us),
            has_left: report.has_left,
            siblings: each("siblings", report.siblings, COUNTED_SIBLINGS_MAX, sibling)?,
            tally: report.tally.map(Into::into),
        })
    }
}

impl From<&ConfirmedServers> for v1::ConfirmedServers {
    fn from(servers: &ConfirmedServers) -> Self {
        let server = |(id, nodes): (&String, &Senders)| v1::ConfirmedServer {
            id: id.clone(),
            nodes: nodes.nodes,
            checksum: nodes.checksum,
        };
        Self {
            confirmed: servers.nodes.iter().map(server).collect(),
            named: servers.named.iter().cloned().collect(),
        }
    }
}

impl TryFrom<v1::ConfirmedServers> for ConfirmedServers {
    type Error = FieldError;

    fn try_from(servers: v1::ConfirmedServers) -> Result<Self, FieldError> {
        let server_id = |id| text("id", id, Self::ID_BYTES_MAX);
        let server = |v1::ConfirmedServer { id, nodes, checksum }| {
            Ok((server_id(id)?, Senders { nodes, checksum }))
        };
        Ok(Self {
            nodes: each("confirmed", servers.confirmed, Self::SERVERS_MAX, server)?,
            named: each("named", servers.named, Self::SERVERS_MAX, server_id)?,
        })
    }
}

impl From<&Scope> for v1::NodeScope {
    fn from(scope: &Scope) -> Self {
        Self {
            collective: scope.collective.to_string(),
            agent: scope.agent.as_ref().map(ToString::to_string),
        }
    }
}

impl TryFrom<v1::NodeScope> for Scope {
    type Error = FieldError;

    fn try_from(scope: v1::NodeScope) -> Result<Self, FieldError> {
        Ok(Self {
            collective: name("collective", &scope.collective)?,
            agent: scope.agent.map(|agent| name("agent", &agent)).transpose()?,
        })
    }
}

impl From<Tally> for v1::NodeTally {
    fn from(Tally { known, absent, is_partial }: Tally) -> Self {
        Self { nodes: known.nodes, checksum: known.checksum, absent, partial: is_partial }
    }
}

impl From<v1::NodeTally> for Tally {
    fn from(v1::NodeTally { nodes, checksum, absent, partial }: v1::NodeTally) -> Self {
        Self { known: Senders { nodes, checksum }, absent, is_partial: partial }
    }
}
