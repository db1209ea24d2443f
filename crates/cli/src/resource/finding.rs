//! Findings: the points in a gateway's report that need an operator's attention.

use std::time::Duration;

use antiphon_admin::Report;
use antiphon_core::{Alarm, GatewayState, LinkView, Snapshot};
use antiphon_identity::{ExpiryStage, Lifetime};
use schemars::JsonSchema;
use serde::Serialize;

use super::{certificates, drops, links, regions};
use crate::{Exit, output::human};

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Worth a look.
    Warning,
    /// Messages are lost, or soon will be.
    Problem,
}

/// One point that needs attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Finding {
    /// The severity.
    pub severity: Severity,
    /// The description, for people.
    pub text: String,
}

impl Finding {
    fn warning(text: impl Into<String>) -> Self {
        Self { severity: Severity::Warning, text: text.into() }
    }

    fn problem(text: impl Into<String>) -> Self {
        Self { severity: Severity::Problem, text: text.into() }
    }
}

/// Returns all findings, the most severe first.
#[must_use]
pub fn findings(report: &Report) -> Vec<Finding> {
    let core = &report.core;
    let mut all: Vec<Finding> = [broker(report), membership(core), certificate(report)]
        .into_iter()
        .chain([links_down(core), defects(report), drops_lately(report)])
        .flatten()
        .collect();
    all.extend(policy_refused(report));
    all.extend(not_renewed(report));
    all.extend(not_audited(report));
    all.extend(old_lists(report));
    all.extend(other_certificates(report));
    all.extend(peers_certificates(report));
    all.extend(certificates::refused(report).map(Finding::warning));
    all.extend(regions_out_of_reach(core));
    let alarms = core.alarms.iter().map(|view| &view.alarm);
    all.extend(alarms.chain(&report.daemon.denied).map(alarm));
    all.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    all
}

/// Returns the exit code for these findings. Warnings count only if `strict` is set.
#[must_use]
pub fn exit(findings: &[Finding], strict: bool) -> Exit {
    match findings.iter().map(|finding| finding.severity).max() {
        Some(Severity::Problem) => Exit::Problem,
        Some(Severity::Warning) if strict => Exit::Warning,
        Some(Severity::Warning) | None => Exit::Good,
    }
}

fn broker(report: &Report) -> Option<Finding> {
    if report.core.broker.up {
        return None;
    }
    let gone = human::span(report.core.broker.since);
    let reason = report.daemon.troubles.broker.as_deref().map(human::reason).unwrap_or_default();
    let text = format!("no connection to the broker for {gone}{}", because(&reason));
    Some(Finding::problem(text))
}

/// Reports a gateway that is not active, or that takes no messages. A gateway without a broker
/// cannot take messages, which [`broker`] reports already.
fn membership(core: &Snapshot) -> Option<Finding> {
    match core.state {
        GatewayState::Active if core.joined || !core.broker.up => None,
        GatewayState::Active => Some(Finding::problem("takes no messages from its broker")),
        GatewayState::Starting | GatewayState::Draining | GatewayState::Left => {
            Some(Finding::warning(format!("the gateway is {}", core.state.label())))
        }
    }
}

fn certificate(report: &Report) -> Option<Finding> {
    ends_soon("its certificate", report.daemon.certificate.lifetime(), report.at)
}

/// Reports certificates for other uses than links that expire soon. One that expires together with
/// the link certificate is left out, because [`certificate`] reports that already.
fn other_certificates(report: &Report) -> impl Iterator<Item = Finding> {
    let link = report.daemon.certificate.not_after;
    let others = certificates::others(report).filter(move |(_, lifetime)| lifetime.end != link);
    others.filter_map(|(name, lifetime)| {
        ends_soon(&format!("its certificate for {name}"), lifetime, report.at)
    })
}

/// Reports peers' certificates that expire within a day. A link closes when the peer's certificate
/// expires. Before the last day, the peer should renew it, and reports problems with that itself.
fn peers_certificates(report: &Report) -> impl Iterator<Item = Finding> {
    report.daemon.links.iter().filter_map(|link| {
        let shown = link.peer_certificate()?;
        let left = human::days(shown.left(report.at));
        let text = || format!("the certificate of {} expires in {left}", link.gateway);
        (shown.expiry_stage(report.at) == Some(ExpiryStage::Day)).then(|| Finding::warning(text()))
    })
}

fn ends_soon(what: &str, certificate: Lifetime, now: Duration) -> Option<Finding> {
    let severity = severity(certificate.expiry_stage(now)?);
    let text = match certificate.left(now) {
        Duration::ZERO => format!("{what} has expired"),
        left => format!("{what} expires in {}", human::days(left)),
    };
    Some(Finding { severity, text })
}

/// Returns the severity of a certificate that expires soon. Links close when it expires.
#[must_use]
pub fn severity(stage: ExpiryStage) -> Severity {
    match stage {
        ExpiryStage::Month | ExpiryStage::Week => Severity::Warning,
        ExpiryStage::Day => Severity::Problem,
    }
}

/// Reports a certificate that could not be renewed. Renewal starts after two thirds of the
/// certificate's lifetime. It becomes a problem when half of the remaining time has passed.
#[must_use]
pub fn not_renewed(report: &Report) -> Option<Finding> {
    let trouble = report.daemon.enrolment.as_ref()?.trouble.as_ref()?;
    let gone = report.at.saturating_sub(trouble.since);
    let left = report.daemon.certificate.not_after.saturating_sub(report.at);
    let text = format!("no new certificate for {}: {}", human::span(gone), trouble.text);
    Some(if gone < left { Finding::warning(text) } else { Finding::problem(text) })
}

/// Reports an audit log that cannot be written. Its lines wait in memory for a while.
#[must_use]
pub fn not_audited(report: &Report) -> Option<Finding> {
    let problem = report.daemon.audit.as_ref()?.problem.as_ref()?;
    let gone = human::span(report.at.saturating_sub(problem.since));
    Some(Finding::warning(format!("no audit log for {gone}: {}", problem.reason)))
}

/// Reports outdated revocation lists: the gateway does not know about certificates that were
/// revoked since.
fn old_lists(report: &Report) -> impl Iterator<Item = Finding> {
    report.daemon.trust.revoked.iter().filter_map(|list| {
        let late = human::span(list.late(report.at)?);
        let issuer = &list.issuer;
        let what = format!("its revocation list expired {late} ago");
        Some(Finding::warning(format!("{issuer}: {what}, replace it in [link] tls.crl")))
    })
}

fn links_down(core: &Snapshot) -> Option<Finding> {
    let down: Vec<&LinkView> = core.links.iter().filter(|link| !links::is_up(link)).collect();
    if down.is_empty() {
        return None;
    }
    let count = human::count(down.len() as u64, "link");
    let names = human::list(down.iter().map(|link| &link.gateway));
    Some(Finding::warning(format!("{count} not up: {names}")))
}

fn regions_out_of_reach(core: &Snapshot) -> Vec<Finding> {
    let others: Vec<_> = core.regions.iter().filter(|region| !region.ours).collect();
    if others.is_empty() {
        return vec![Finding::warning("knows no other region")];
    }
    let judged = others.into_iter().filter_map(|region| {
        let name = &region.region;
        if region.route.is_none() {
            return Some(Finding::problem(format!("no route to region {name}")));
        }
        let usable = regions::usable(core, name);
        let short = usable < region.gateways;
        let few = format!("{usable} of {}", human::count(region.gateways, "gateway"));
        short.then(|| Finding::warning(format!("region {name} has {few} in use")))
    });
    judged.collect()
}

/// Reports commands that the gateway's own queues could not take. The queues are sized so that this
/// never happens.
fn defects(report: &Report) -> Option<Finding> {
    let count = report.daemon.link_overflows.saturating_add(report.daemon.broker.overflows);
    let what = || {
        let count = human::count(count, "internal command");
        format!("{count} could not be queued: please report this bug")
    };
    (count > 0).then(|| Finding::warning(what()))
}

fn policy_refused(report: &Report) -> Option<Finding> {
    let refused = report.daemon.policy.refused.as_ref()?;
    let text =
        format!("cannot read the policy from {}; the old one stays in force", refused.source);
    Some(Finding::warning(text))
}

/// Reports messages dropped on their way between regions. Messages that were refused before
/// routing, such as registration data, are left out because they are normal.
fn drops_lately(report: &Report) -> Option<Finding> {
    let recent = drops::recent(report);
    let what = || format!("{} dropped in the last minute", human::count(recent.units, "message"));
    (recent.units > 0).then(|| Finding::warning(what()))
}

fn because(reason: &str) -> String {
    if reason.is_empty() { String::new() } else { format!(": {reason}") }
}

/// Returns an alarm as a finding.
#[must_use]
pub(crate) fn alarm(alarm: &Alarm) -> Finding {
    match alarm {
        Alarm::NativelyJoined { region } => Finding::problem(format!(
            "the brokers of region {region} and ours are joined: nothing is forwarded between the \
             two (if they are not, set [broker] joined = [])"
        )),
        Alarm::TwoClusters { gateway } => Finding::problem(format!(
            "{gateway} of our region is linked, but our broker does not receive its beacons: the \
             region's brokers are not one cluster, and each request reaches only some of the nodes"
        )),
        Alarm::DuplicateGateway { gateway, region: None } => {
            Finding::problem(format!("another process uses the gateway id {gateway}"))
        }
        Alarm::DuplicateGateway { gateway, region: Some(region) } => Finding::problem(format!(
            "region {region} uses the gateway id {gateway} of another region"
        )),
        Alarm::IdentityInTwoRegions { identity, region } => Finding::problem(format!(
            "two nodes are called {identity}, here and in region {region}: both execute its requests"
        )),
        Alarm::PermissionDenied { operation, subject } => {
            Finding::problem(format!("the broker does not allow us to {operation} on {subject}"))
        }
        Alarm::MisplacedGateway { gateway, region } => Finding::problem(format!(
            "{gateway} of region {region} is connected to our broker, or its beacons are copied \
             there: correct its [broker] servers"
        )),
        Alarm::OriginUnsigned { region } => Finding::warning(format!(
            "messages from {region} arrive unsigned through other regions: upgrade its gateways"
        )),
        Alarm::PeerMisbehaves { gateway, what } => {
            Finding::warning(format!("{gateway} violates the link protocol: {what}"))
        }
        Alarm::Halted { what, region, by, reason } => {
            Finding::warning(format!("{what}: halted in {region} by {by}{}", because(reason)))
        }
        Alarm::LinkOrderedDown { between: [_, other], region, by, reason } => {
            let because = because(reason);
            Finding::warning(format!(
                "links with {other}: taken out of use in {region} by {by}{because}"
            ))
        }
    }
}
