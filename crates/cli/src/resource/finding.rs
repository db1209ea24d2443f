//! Findings: faults in words, as `status`, `check` and the console show them.

mod advice;
mod brief;
mod cure;
mod host;
pub(crate) mod naming;

use antiphon_admin::{
    Fault, LineFault, ListFault, OUTDATED, Report, Settings, Severity, Standby, UnappliedConfig,
    Use, regions::Exclusion,
};
use antiphon_core::Alarm;
use schemars::JsonSchema;
use serde::Serialize;

pub use self::advice::Advice;
pub(crate) use self::{brief::brief_findings, cure::Cure};
use super::certificates::{name, purposes};
use crate::{Exit, output::human};

/// Limit for the changed keys that a finding names.
const KEYS_SHOWN_MAX: usize = 4;

/// One point that needs attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Finding {
    /// The severity.
    pub severity: Severity,
    /// The description, for people.
    pub text: String,
    /// The command or setting that fixes it, if it is more exact than that of its check.
    #[serde(skip)]
    pub next: Option<Advice>,
    /// True if it is about a setup that works, and so changes no exit code.
    #[serde(skip)]
    pub is_advice: bool,
}

impl Finding {
    pub(crate) fn new(severity: Severity, text: impl Into<String>) -> Self {
        Self { severity, text: text.into(), next: None, is_advice: false }
    }

    pub(crate) fn warning(text: impl Into<String>) -> Self {
        Self::new(Severity::Warning, text)
    }

    /// Creates a warning about a setup that works, which changes no exit code.
    pub(crate) fn advice(text: impl Into<String>) -> Self {
        Self { is_advice: true, ..Self::warning(text) }
    }

    pub(crate) fn problem(text: impl Into<String>) -> Self {
        Self::new(Severity::Problem, text)
    }

    /// Describes a fault from the view of the gateway that has it.
    pub(crate) fn of(fault: &Fault<'_>) -> Self {
        Self::at(fault, &Settings::default())
    }

    /// Describes a fault like [`Self::of`], with advice that suits the gateway's setup.
    pub(crate) fn at(fault: &Fault<'_>, settings: &Settings) -> Self {
        Self {
            is_advice: fault.is_advice(),
            ..Self::new(fault.severity(), describe(fault, settings))
        }
    }

    /// Adds the command or setting that fixes the fault.
    pub(crate) fn next(self, next: impl Into<Advice>) -> Self {
        self.next_if_known(Some(next.into()))
    }

    /// Adds the command or setting that fixes the fault, if it is known.
    pub(crate) fn next_if_known(self, next: Option<Advice>) -> Self {
        Self { next: next.or(self.next), ..self }
    }
}

/// Returns all findings about one gateway, the most severe first.
#[must_use]
pub fn findings(report: &Report) -> Vec<Finding> {
    let mut all: Vec<Finding> =
        report.faults().iter().map(|fault| Finding::at(fault, &report.daemon.settings)).collect();
    all.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    all
}

/// Returns the exit code for these findings. Warnings count only if `strict` is set, and advice never.
#[must_use]
pub fn exit<'a>(findings: impl IntoIterator<Item = &'a Finding>, strict: bool) -> Exit {
    let faults = findings.into_iter().filter(|finding| !finding.is_advice);
    match faults.map(|finding| finding.severity).max() {
        Some(Severity::Problem) => Exit::Problem,
        Some(Severity::Warning) if strict => Exit::Warning,
        Some(Severity::Warning) | None => Exit::Good,
    }
}

fn describe(fault: &Fault<'_>, settings: &Settings) -> String {
    use human::{count, days, span};
    match *fault {
        Fault::BrokerDown { lasted, reason } => {
            let reason = reason.map(human::reason).unwrap_or_default();
            format!("no connection to the broker for {}{}", span(lasted), because(&reason))
        }
        Fault::NotJoined => "takes no messages from its broker".to_owned(),
        Fault::Standby(reason) => {
            let why = match reason {
                Standby::LacksPolicy => "it lacks its region's policy",
                Standby::Unasked | Standby::Unanswered => "its region may have a policy",
            };
            format!("takes no messages, because {why}: run antiphon config new --install there")
        }
        Fault::NotActive(state) => format!("the gateway is {}", state.label()),
        Fault::CertificateExpires { of, left, .. } => {
            let purpose =
                if of == Use::Link { String::new() } else { format!(" for {}", name(of)) };
            let cure =
                because(if of == Use::Vouch { settings.setup().vouch_renewal() } else { "" });
            if left.is_zero() {
                return format!("its certificate{purpose} has expired{cure}");
            }
            format!("its certificate{purpose} expires in {}{cure}", days(left))
        }
        Fault::CaExpires { ref used, left, .. } => {
            let (ca, purposes) = (used.ca, purposes(used));
            if left.is_zero() {
                return format!(
                    "the CA {} expired at {}: it {purposes}",
                    ca.name, ca.not_after_date
                );
            }
            format!("the CA {} expires in {}: it {purposes}", ca.name, days(left))
        }
        Fault::PeerCertificateExpires { peer, left } => {
            format!("the certificate of {peer} expires in {}", days(left))
        }
        Fault::CertificateUnused { of, reason } => {
            format!("a renewed certificate for {} is not used: {reason}", name(of))
        }
        Fault::CertificateUnverified { of, reason } => format!(
            "uses a renewed certificate for {} that its own CAs reject, and peers may too: {reason}",
            name(of)
        ),
        Fault::NotRenewed { lasted, reason, .. } => {
            format!("Vault has issued no new certificate for {}: {reason}", span(lasted))
        }
        Fault::RevocationListExpired { issuer, late } => {
            format!("the revocation list of {issuer} in [link] tls.crl is {} overdue", span(late))
        }
        Fault::UnknownHost(host) => {
            format!("refuses {host}: {}", naming::for_unknown_host(host, settings))
        }
        Fault::HostRejected { peer, region } => {
            format!("is refused by a peer: {}", naming::for_rejected_host(peer, region, settings))
        }
        Fault::LinksDown(ref links) => {
            let peers = human::list(links.iter().map(|link| &link.gateway));
            format!("{} not up: {peers}", count(links.len() as u64, "link"))
        }
        Fault::Outdated(gateway) => format!("refuses {gateway}, which {OUTDATED}"),
        Fault::BadLine { peer, fault } => {
            format!("the network path to {peer} {}", describe_line(fault))
        }
        Fault::Overflows(lost) => {
            format!(
                "{} could not be queued: please report this bug",
                count(lost, "internal command")
            )
        }
        Fault::RecentLosses(lost) => {
            format!("{} dropped in the last minute", count(lost, "message"))
        }
        Fault::PolicyRefused(file) => {
            format!("cannot read the policy from {file}; the old one stays in force")
        }
        Fault::PolicyEmpty(file) => format!(
            "the policy file {file} was empty, so no rule is in force: restore it, or write the line \
             [default] to allow everything, and run antiphon policy apply"
        ),
        Fault::ConfigNotApplied { file, changes } => describe_unapplied(file, changes),
        Fault::PolicyNotApplied(file) => {
            format!("{file} differs from the policy in force: run antiphon policy apply")
        }
        Fault::OrdersNotStored(reason) => {
            format!("halts are not stored, so a restart of all gateways undoes them: {reason}")
        }
        Fault::Disagreement(antiphon_core::Disagreement {
            gateway, about, reason, more, ..
        }) => {
            let more = if *more > 0 { format!(" (and {more} more)") } else { String::new() };
            format!("{gateway} has {about}{more}, and this gateway does not: {reason}")
        }
        Fault::NotCompared => {
            "has reached no other gateway since its start: its halts and its list \
                               of regions may be out of date"
                .to_owned()
        }
        Fault::OutdatedHalt(view) => format!(
            "{}: only this gateway applies the halt, because it was away for over {} days and may \
             have missed a lift: give the halt again, or run {}",
            super::halts::what(view),
            antiphon_core::LIFT_KEPT.as_secs() / 86_400,
            super::halts::lift_anywhere(view),
        ),
        Fault::OwnHaltUnproven(view) => format!(
            "does not apply {}, because only another region has it, without a valid signature: give \
             it again, or run {}",
            antiphon_admin::orders::name_halt(&view.region, &view.order),
            super::halts::lift(view),
        ),
        Fault::List(fault) => describe_list(fault),
        Fault::NotAudited { lasted, reason } => {
            format!("cannot write the audit log: {reason} (first failure {} ago)", span(lasted))
        }
        Fault::DuplicateNodes(names) => format!(
            "two nodes of this region have one name ({}), and both execute its requests: see \
             antiphon nodes",
            count(names, "name")
        ),
        Fault::AuditDisplaced(age) => {
            format!("the audit log is full: it deleted lines that were {} old", span(age))
        }
        Fault::BucketStalled(name, status) => {
            let reason = status.trouble.as_deref().unwrap_or("changes arrive too slowly");
            format!("bucket {name} is not up to date for {}: {reason}", span(status.lag))
        }
        Fault::BucketDiffers(name, status) => {
            let example = status.difference.as_deref().unwrap_or_default();
            format!("bucket {name} differs in {}: {example}", count(status.differing, "key"))
        }
        Fault::BucketWrittenLocally(name, key) => format!(
            "a client wrote {key} in the copy of bucket {name}: such writes are undone, so write \
             in the home region"
        ),
        Fault::DnsSlow(look_up) => host::slow_look_up(look_up),
        Fault::LogNotWritten { reason, lost } => host::unwritten_log(reason, lost),
        Fault::DiskStalled(stalled) => host::stalled_disk(stalled),
        Fault::MonitorSlow(port) => {
            format!(
                "the monitoring port {port} does not answer in time: requests to services are late, or lost if they would leave the region"
            )
        }
        Fault::NoOtherRegion => "does not know any other region".to_owned(),
        Fault::NoRoute(view) => {
            format!("region {} is {}", view.region, crate::source::absence::describe(view))
        }
        Fault::GatewaysMissing { region, usable, known } => {
            format!(
                "only {usable} of the {} of region {region} can be used",
                count(known, "gateway")
            )
        }
        Fault::DeadConnection(view) => format!(
            "messages are being lost in region {}: its broker may still hold a dead connection of {}",
            view.region,
            human::list(&view.troubles.lost_gateways)
        ),
        Fault::ClusterSplit(view) => describe_split(view),
        Fault::NodesLost(view, loss) => describe_node_loss(view, loss),
        Fault::Alarm(alarm) => describe_alarm(alarm),
    }
}

fn describe_node_loss(view: &antiphon_core::RegionView, loss: antiphon_core::NodeLoss) -> String {
    let region = &view.region;
    let cause = if loss.is_unannounced {
        "they did not announce a shutdown, so check their connections to the broker"
    } else {
        "its gateways cannot read shutdown events, so the nodes may have shut down cleanly"
    };
    format!(
        "region {region} has suddenly lost many of its {} nodes: {cause}. For those that are gone for \
         good, run in {region}: antiphon region forget {region} --node NAME, or --nodes for all",
        loss.nodes
    )
}

fn describe_split(view: &antiphon_core::RegionView) -> String {
    let troubles = &view.troubles;
    let servers = if troubles.split_servers.is_empty() {
        format!("the server of {}", human::list(&troubles.split_gateways))
    } else {
        human::list(&troubles.split_servers)
    };
    format!(
        "the broker cluster of region {} is split, so some nodes get no requests: routes are \
         missing at {servers}",
        view.region
    )
}

fn describe_list(fault: ListFault<'_>) -> String {
    match fault {
        ListFault::Excluded(Exclusion::NoList) => {
            "carries nothing until it has a list of regions: set [regions] list, or start a sibling \
             that has one"
                .to_owned()
        }
        ListFault::Excluded(Exclusion::Removed) => {
            "carries nothing, because its region is removed from the list of regions".to_owned()
        }
        ListFault::Excluded(Exclusion::Revoked) => {
            "carries nothing, because it is revoked".to_owned()
        }
        ListFault::Excluded(Exclusion::Lapsed) => {
            "carries nothing, because too few of the keys in [[regions.signers]] have signed the \
             admission of its region: undo the change of that section, or run antiphon region apply \
             here with a list that has the signatures"
                .to_owned()
        }
        ListFault::OwnRejection(reason) => format!(
            "the entry of its region does not fit its certificate ({reason}): if its list is outdated, \
             run antiphon region apply here with a new export; else run antiphon region update"
        ),
        ListFault::Disputed(sibling, regions) => format!(
            "cannot verify entries of {} that its sibling {sibling} holds, and refuses the requests \
             that they remove or revoke: give both the same [[regions.signers]] and a new export in \
             [regions] list, and reload them; if the entries are forged, run antiphon gateway reload \
             --end-disputes",
            human::list(regions)
        ),
        ListFault::Uncompared => {
            "started without a stored list of regions, and has not compared its list with a peer yet: \
             it may trust what was removed or revoked"
                .to_owned()
        }
        ListFault::Misspelt(names) => format!(
            "[regions] refuse has no effect for {}: write it in the case that the list has",
            human::list(names)
        ),
        ListFault::SharedNames(names) => format!(
            "several regions have a gateway {}, and these never link: rename one with antiphon region \
             update --remove-gateway, --certificate and --gateway",
            human::list(names)
        ),
        ListFault::Conflicts(regions) => format!(
            "two operators changed {} at once, and one change is lost: see antiphon region list",
            human::list(regions)
        ),
        ListFault::Unsigned(regions) => format!(
            "entries of {} lack signatures of today's keys: sign the list again, as in docs/signed-list.md#who-may-sign",
            human::list(regions)
        ),
        ListFault::NotStored(reason) => {
            format!("the list of regions is not stored, so a restart undoes its changes: {reason}")
        }
        ListFault::Refused(reason) | ListFault::Foreign(reason) => format!("refused a change of the list of regions: {reason}"),
        ListFault::Unvouched(region, reason) => {
            format!("does not vouch for region {region}: {reason}")
        }
    }
}

fn describe_unapplied(file: &str, changes: &UnappliedConfig) -> String {
    let UnappliedConfig { reloadable, restart, invalid } = changes;
    if *invalid {
        return format!("{file} has changed and is invalid: run antiphon config check {file}");
    }
    let (keys, next) = if restart.is_empty() {
        (reloadable, "run antiphon gateway reload")
    } else {
        (restart, "restart the gateway")
    };
    let shown = human::list(keys.iter().take(KEYS_SHOWN_MAX));
    let more = if keys.len() > KEYS_SHOWN_MAX { " and more" } else { "" };
    format!("{file} has changed and is not applied ({shown}{more}): {next}")
}

fn describe_line(fault: LineFault) -> String {
    match fault {
        LineFault::Lossy { permille } => {
            format!("loses {} of its packets", human::permille(permille))
        }
        LineFault::FullQueue { delay, floor } => format!(
            "has a full queue: every round trip takes {} more than its best, {}",
            human::round_trip(delay),
            human::round_trip(floor)
        ),
        LineFault::DropsLargePackets { segment_bytes } => format!(
            "drops large packets (an MTU problem), so the link uses TCP segments of {segment_bytes} bytes"
        ),
        LineFault::FallsSilent { times } => format!("has recently stopped answering {times} times"),
    }
}

fn describe_alarm(alarm: &Alarm) -> String {
    match alarm {
        Alarm::NativelyJoined { region } => format!(
            "the brokers of region {region} and ours are joined: nothing is forwarded between the \
             two (if they are not, set [broker] joined = [])"
        ),
        Alarm::TwoClusters { gateway } => format!(
            "{gateway} of our region is linked, but our broker does not receive its beacons: the \
             region's brokers are not one cluster, and each request reaches only some of the nodes"
        ),
        Alarm::DuplicateGateway { gateway, region: None, addresses } => {
            match addresses.as_slice() {
                [first, second] => {
                    format!("two gateways have the same name {gateway}: at {first} and at {second}")
                }
                _ => format!("another process uses the gateway id {gateway}"),
            }
        }
        Alarm::DuplicateGateway { gateway, region: Some(region), .. } => {
            format!("region {region} uses the gateway id {gateway} of another region")
        }
        Alarm::IdentityInTwoRegions { identity, region } => format!(
            "two nodes are called {identity}, here and in region {region}: both execute its requests"
        ),
        Alarm::PermissionDenied { operation, subject } => {
            format!("the broker does not allow us to {operation} on {subject}")
        }
        Alarm::MisplacedGateway { gateway, region } => format!(
            "{gateway} of region {region} is connected to our broker, or its beacons are copied \
             there: correct its [broker] servers"
        ),
        Alarm::OriginUnsigned { region } => format!(
            "messages from {region} arrive unsigned through other regions: upgrade its gateways"
        ),
        Alarm::PeerMisbehaves { gateway, what } => {
            format!("{gateway} violates the link protocol: {what}")
        }
        Alarm::Halted { what, region, by, reason } => {
            format!("{what}: halted by {by} of region {region}{}", because(reason))
        }
        Alarm::LinkOrderedDown { between: [_, other], region, by, reason } => {
            let because = because(reason);
            format!("links with {other}: taken out of use in {region} by {by}{because}")
        }
    }
}

fn because(reason: &str) -> String {
    if reason.is_empty() { String::new() } else { format!(": {reason}") }
}
