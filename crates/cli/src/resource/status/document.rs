//! The status for programs.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{CaInUse, EnrolmentFacts, OwnCertificate, Report, Use};
use antiphon_core::{GatewayState, Priority, QueueView, RegionId};
use schemars::JsonSchema;
use serde::Serialize;

use super::Account;
use crate::resource::{
    Total, certificates,
    document::Header,
    drops,
    finding::{Finding, findings},
    millis,
};
use crate::source::absence::{self, AbsentRegion};

/// The state of one gateway, and a verdict.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.status.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// The state.
    state: GatewayState,
    /// True if it takes messages from its broker.
    joined: bool,
    /// True if it only observes requests, and forwards none.
    observes: bool,
    /// A number that grows with each start.
    incarnation: u64,
    /// The release.
    version: &'a str,
    /// The process id.
    pid: u32,
    /// The time since its start.
    uptime_ms: u64,
    /// The path of its configuration file.
    config: &'a str,
    /// The address that it advertises to other gateways, host:port.
    endpoint: &'a str,
    /// The connection to the broker.
    broker: Broker<'a>,
    /// The links.
    links: Links,
    /// The regions that are away, lost or have never joined. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    absent: Vec<AbsentRegion>,
    /// The time for which its region knows an absent node. Left out if the region declares none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.7.0"))]
    nodes_known_for_ms: Option<u64>,
    /// The messages that wait, by destination and priority.
    queues: Vec<Queue<'a>>,
    /// The certificate for links.
    certificate: Expiry<'a>,
    /// The state of certificates from Vault; null if they come from elsewhere.
    enrolment: Option<Enrolment<'a>>,
    /// All its certificates, with their purposes.
    certificates: Vec<Certificate<'a>>,
    /// The CAs that it trusts, and those above its certificates, ordered by expiry.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    cas: Vec<Ca<'a>>,
    /// Its signed list of regions; absent if it uses none, or has none yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    region_list: Option<List<'a>>,
    /// The key-value buckets that it sends and receives. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    buckets: Vec<super::buckets::Bucket<'a>>,
    /// The messages of all collectives and regions.
    messages: Account,
    /// Messages that this gateway dropped.
    drops: Drops,
    /// Refused connections, statements and callers, by place and by a stable label for the reason.
    refusals: &'a BTreeMap<String, BTreeMap<String, u64>>,
    /// The findings, the worst first; empty if there are none.
    findings: Vec<Finding>,
}

/// A summary of the signed list of regions.
#[derive(Debug, Serialize, JsonSchema)]
struct List<'a> {
    /// The number of regions that are members.
    members: usize,
    /// The other regions that are removed, or that the gateway's file refuses.
    removed: &'a BTreeSet<RegionId>,
    /// A checksum of the entries in force. Gateways that agree have the same one.
    checksum: &'a str,
    /// The name of the file of `[regions] list`, if it lacks a removal or revocation in force.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    outdated_file: Option<&'a str>,
}

/// The connection to the broker.
#[derive(Debug, Serialize, JsonSchema)]
struct Broker<'a> {
    /// True if it is up.
    up: bool,
    /// The time since it is up, or down.
    since_ms: u64,
    /// The URL.
    url: &'a str,
    /// The name of the server.
    name: &'a str,
    /// The release of the server.
    version: &'a str,
    /// The largest payload that the server accepts.
    max_payload_bytes: u64,
    /// The number of published messages that the server has not confirmed.
    unconfirmed: u64,
    /// The number of messages received.
    received: u64,
    /// The size of their payloads.
    received_bytes: u64,
    /// The number of messages published.
    published: u64,
    /// The size of their payloads.
    published_bytes: u64,
    /// The number of connections that it opened.
    connects: u64,
    /// The number of further connections over which it reads bursts of answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.6.0"))]
    readers: Option<u64>,
    /// The number of times that the broker disconnected it as a slow consumer.
    lagged: u64,
    /// The number of messages that are known to be lost by that.
    lost: u64,
}

/// The numbers of links.
#[derive(Debug, Serialize, JsonSchema)]
struct Links {
    /// The number of links that are up.
    up: usize,
    /// The number of all links, including those that are down.
    known: usize,
}

/// One destination and priority.
#[derive(Debug, Serialize, JsonSchema)]
struct Queue<'a> {
    /// The destination region.
    region: &'a RegionId,
    /// What waits: `message` for requests and replies, `event` for starts, stops and states of
    /// nodes, `registration` for registration data. Each waits for those before it.
    #[schemars(with = "String")]
    priority: Priority,
    /// The size of the messages that wait.
    queued_bytes: u64,
}

/// A certificate, with the end of its validity.
#[derive(Debug, Serialize, JsonSchema)]
struct Expiry<'a> {
    /// The last second of its validity, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    not_after: &'a str,
    /// The time until it expires; 0 if it has expired.
    left_ms: u64,
    /// The SHA-256 digest of the certificate in DER, hexadecimal.
    fingerprint: &'a str,
}

/// One certificate of the gateway.
#[derive(Debug, Serialize, JsonSchema)]
struct Certificate<'a> {
    /// The purpose.
    r#for: Use,
    /// The path of the file.
    file: &'a str,
    #[serde(flatten)]
    expiry: Expiry<'a>,
    /// The number of renewed certificates from this file that came into use since the start.
    renewals: u64,
    /// The reason why the certificate in the file is not used, with the name of the file, for
    /// people; null if it is used.
    refused: Option<&'a str>,
}

/// A CA in use.
#[derive(Debug, Serialize, JsonSchema)]
struct Ca<'a> {
    /// The subject.
    name: &'a str,
    /// The last second of its validity, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    not_after: &'a str,
    /// The time until it expires; 0 if it has expired.
    left_ms: u64,
    /// The SHA-256 digest of its subject and key, hexadecimal.
    fingerprint: &'a str,
    /// The purposes of the gateway's certificates that it is above.
    issued: Vec<Use>,
    /// The settings that trust it, for people.
    trusted_in: Vec<String>,
    /// False if the gateway only trusts it beside a newer CA.
    needed: bool,
}

/// The state of certificates from Vault.
#[derive(Debug, Serialize, JsonSchema)]
struct Enrolment<'a> {
    /// The server that signs them.
    by: &'a str,
    /// The number of new certificates since the start.
    renewals: u64,
    /// The time until the next certificate is requested; 0 while it is being requested.
    next_ms: Option<u64>,
    /// The number of failed attempts since the last success.
    failures: u32,
    /// The problem of the latest attempt; null if there is none. The old certificate stays in use.
    trouble: Option<Trouble<'a>>,
}

/// The problem of an attempt to renew a certificate.
#[derive(Debug, Serialize, JsonSchema)]
struct Trouble<'a> {
    /// A stable label: sealed, unreachable, denied, wrong-role, refused, login-refused,
    /// wrapping-spent and others.
    kind: &'a str,
    /// The problem and what to do, for people.
    text: &'a str,
    /// The time since it began.
    since_ms: u64,
}

/// Messages that this gateway dropped.
#[derive(Debug, Serialize, JsonSchema)]
struct Drops {
    /// The number in the last minute.
    last_minute: u64,
    /// The number since the start.
    total: u64,
}

/// Returns the status for programs.
#[must_use]
pub fn document<'a>(report: &'a Report) -> Document<'a> {
    let Report { core, daemon, .. } = report;
    let queue = |view: &'a QueueView| Queue {
        region: &view.region,
        priority: view.priority,
        queued_bytes: view.bytes,
    };
    Document {
        header: report.into(),
        state: core.state,
        joined: core.joined,
        observes: core.observes,
        incarnation: core.incarnation.0,
        version: &daemon.version,
        pid: daemon.pid,
        uptime_ms: millis(daemon.uptime),
        nodes_known_for_ms: daemon.settings.known_for.map(millis),
        config: &daemon.config,
        endpoint: &daemon.endpoint,
        broker: broker(report),
        links: Links {
            up: core.links.iter().filter(|link| link.state.is_up()).count(),
            known: core.links.len(),
        },
        queues: core.queues.iter().map(queue).collect(),
        certificate: Expiry {
            not_after: &daemon.certificate.not_after_date,
            left_ms: millis(daemon.certificate.not_after.saturating_sub(report.at)),
            fingerprint: &daemon.certificate.fingerprint,
        },
        enrolment: daemon.enrolment.as_ref().map(|facts| enrolment(facts, report)),
        certificates: daemon.certificates.iter().map(|own| certificate(own, report)).collect(),
        region_list: report.daemon.regions.as_ref().filter(|list| list.has_list).map(|list| List {
            outdated_file: list.outdated_file.as_deref(),
            members: list.members,
            removed: &list.removed,
            checksum: &list.digest,
        }),
        cas: report.cas_in_use().into_iter().map(|used| ca(used, report)).collect(),
        buckets: super::buckets::of(report).collect(),
        messages: Account::of(core),
        drops: Drops {
            last_minute: drops::recent(report).count,
            total: core.drops.iter().map(|view| view.count).total(),
        },
        refusals: &daemon.refusals,
        absent: absence::absent(&report.core),
        findings: findings(report),
    }
}

fn broker(report: &Report) -> Broker<'_> {
    let broker = &report.core.broker;
    let counts = &report.daemon.broker;
    Broker {
        up: broker.up,
        since_ms: millis(broker.since),
        url: &broker.url,
        name: &broker.name,
        version: &broker.version,
        max_payload_bytes: broker.max_payload,
        unconfirmed: broker.unconfirmed,
        received: counts.received,
        received_bytes: counts.received_bytes,
        published: counts.published,
        published_bytes: counts.published_bytes,
        connects: counts.connects,
        readers: counts.readers,
        lagged: counts.lagged,
        lost: counts.lost,
    }
}

fn certificate<'a>(own: &'a OwnCertificate, report: &Report) -> Certificate<'a> {
    let left_ms = millis(own.not_after.saturating_sub(report.at));
    Certificate {
        r#for: own.of,
        file: &own.file,
        expiry: Expiry { not_after: &own.not_after_date, left_ms, fingerprint: &own.fingerprint },
        renewals: own.renewals,
        refused: own.refused.as_deref(),
    }
}

fn ca<'a>(CaInUse { ca, issued, trusted_in, needed }: CaInUse<'a>, report: &Report) -> Ca<'a> {
    Ca {
        name: &ca.name,
        not_after: &ca.not_after_date,
        left_ms: millis(ca.not_after.saturating_sub(report.at)),
        fingerprint: &ca.fingerprint,
        issued: issued.into_iter().collect(),
        trusted_in: trusted_in.into_iter().map(certificates::setting).collect(),
        needed,
    }
}

fn enrolment<'a>(facts: &'a EnrolmentFacts, report: &Report) -> Enrolment<'a> {
    Enrolment {
        by: &facts.by,
        renewals: facts.renewals,
        next_ms: facts.next.map(|next| millis(next.saturating_sub(report.at))),
        failures: facts.failures,
        trouble: facts.trouble.as_ref().map(|trouble| Trouble {
            kind: &trouble.kind,
            text: &trouble.text,
            since_ms: millis(report.at.saturating_sub(trouble.since)),
        }),
    }
}
