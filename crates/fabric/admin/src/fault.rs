//! The catalogue of faults: the points in one gateway's report that need an operator's attention.
//!
//! `antiphon status` and the console show every fault. `antiphon check` selects faults for its
//! checks, and compares them with other reports. The metric `antiphon_alarms` counts those that are
//! alarms.

mod find;
mod line;

use std::time::Duration;

use antiphon_core::{
    Alarm, BucketName, GatewayId, GatewayState, LinkView, NodeLoss, RegionId, RegionView,
};
use antiphon_identity::ExpiryStage;
use schemars::JsonSchema;
use serde::Serialize;

pub use self::{find::usable_gateways, line::LineFault};
use crate::{
    BucketStatus, CaInUse, ListFault, SlowLookUp, StalledFile, Standby, UnappliedConfig, Use,
};

/// The advice that follows the name of a gateway that is refused for its release.
pub const OUTDATED: &str = "runs 0.10.0 or earlier: upgrade it to 0.11.0 first";

/// A fault that [`Report::faults`](crate::Report::faults) has found.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault<'a> {
    /// The gateway is not connected to its broker. `reason` is that of the last failed attempt.
    BrokerDown { lasted: Duration, reason: Option<&'a str> },
    /// The gateway is active and connected to its broker, but is not in the queue groups.
    NotJoined,
    /// The gateway is new, and takes no messages until it is known to need no policy.
    Standby(Standby),
    /// The gateway is starting or leaving.
    NotActive(GatewayState),
    /// A certificate of the gateway expires soon, or has expired.
    CertificateExpires { of: Use, left: Duration, stage: ExpiryStage },
    /// A CA that the gateway uses expires soon, or has expired.
    CaExpires { used: CaInUse<'a>, left: Duration, stage: ExpiryStage },
    /// The certificate of a peer is in its last day. The link closes when it expires.
    PeerCertificateExpires { peer: &'a GatewayId, left: Duration },
    /// The files of a certificate have changed, and cannot be used.
    CertificateUnused { of: Use, reason: &'a str },
    /// A renewed certificate is in use, although the gateway's own CAs reject it.
    CertificateUnverified { of: Use, reason: &'a str },
    /// Vault issues no new certificate. The old one is valid for the time `left`.
    NotRenewed { lasted: Duration, left: Duration, reason: &'a str },
    /// A revocation list is overdue, so later revocations are unknown.
    RevocationListExpired { issuer: &'a str, late: Duration },
    /// This host keeps dialling with a certificate of a trusted CA, but no region has its name.
    UnknownHost(&'a str),
    /// The peer at this address does not know the gateway's host, which is one of `region`.
    HostRejected { peer: &'a str, region: &'a RegionId },
    /// These links are not up.
    LinksDown(Vec<&'a LinkView>),
    /// This gateway is more than one release behind, so its links and adverts are refused.
    Outdated(&'a GatewayId),
    /// The network between the gateway and this peer has a fault.
    BadLine { peer: &'a GatewayId, fault: LineFault },
    /// The gateway's own queues could not take this number of commands, which is a bug.
    Overflows(u64),
    /// This number of messages was dropped on the way between regions in the last minute.
    RecentLosses(u64),
    /// The policy in this file cannot be read, so the old one stays in force.
    PolicyRefused(&'a str),
    /// The policy in force comes from this file, which was empty.
    PolicyEmpty(&'a str),
    /// The configuration file has changed, and is not in force.
    ConfigNotApplied { file: &'a str, changes: &'a UnappliedConfig },
    /// This policy file has changed, and is not in force.
    PolicyNotApplied(&'a str),
    /// Halts and other orders cannot be stored for the next start, for this reason.
    OrdersNotStored(&'a str),
    /// A peer has orders or entries of the list that the gateway has lacked for a minute.
    Disagreement(&'a antiphon_core::Disagreement),
    /// The gateway has not compared its orders and its list with any peer since it started.
    NotCompared,
    /// Only this gateway applies this halt, because it may have missed its lift.
    OutdatedHalt(&'a antiphon_core::OrderView),
    /// A halt of the gateway's own region is not in force there, because it has no valid signature.
    OwnHaltUnproven(&'a antiphon_core::OrderView),
    /// The list of regions needs attention.
    List(ListFault<'a>),
    /// The audit log cannot be written. Its lines wait in memory for a while.
    NotAudited { lasted: Duration, reason: &'a str },
    /// The name servers are slow, or do not answer.
    DnsSlow(&'a SlowLookUp),
    /// The log cannot be written. `lost` counts the lines that were lost since the start.
    LogNotWritten { reason: &'a str, lost: u64 },
    /// The disk of this file does not respond.
    DiskStalled(&'a StalledFile),
    /// This number of names is used by several nodes of the gateway's region.
    DuplicateNodes(u64),
    /// The audit log is full, so lines of this age were deleted before their time.
    AuditDisplaced(Duration),
    /// A bucket has not been copied for a while.
    BucketStalled(&'a BucketName, &'a BucketStatus),
    /// Some keys of a bucket are not copied.
    BucketDiffers(&'a BucketName, &'a BucketStatus),
    /// A client of the region has recently written to this key of a copy.
    BucketWrittenLocally(&'a BucketName, &'a str),
    /// This monitoring port has recently not answered a question about a service in time.
    MonitorSlow(&'a str),
    /// The gateway knows no other region, although its configuration admits some.
    NoOtherRegion,
    /// This region is lost: there is no route to it, or only one over a suspect link.
    NoRoute(&'a RegionView),
    /// Not all known gateways of another region can publish there.
    GatewaysMissing { region: &'a RegionId, usable: u64, known: u64 },
    /// The broker of this region may still hold the dead connection of a gateway.
    DeadConnection(&'a RegionView),
    /// The broker cluster of this region is split.
    ClusterSplit(&'a RegionView),
    /// This region has suddenly lost many of its nodes.
    NodesLost(&'a RegionView, NodeLoss),
    /// An alarm of the state machine, or a subscription that the broker denies.
    Alarm(&'a Alarm),
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Worth a look.
    Warning,
    /// Messages are lost, or soon will be.
    Problem,
}

impl Fault<'_> {
    /// All values of [`alarm_kind`](Self::alarm_kind).
    pub const ALARM_KINDS: &'static [&'static str] = &[
        "natively-joined",
        "two-clusters",
        "cluster-split",
        "dead-connection",
        "nodes-lost",
        "duplicate-gateway",
        "misplaced-gateway",
        "origin-unsigned",
        "peer-misbehaves",
        "permission-denied",
        "identity-in-two-regions",
        "halted",
        "link-ordered-down",
        "certificate-not-renewed",
        "audit-log-not-written",
        "audit-log-full",
        "dns-slow",
        "log-not-written",
        "disk-stalled",
        "region-list",
        "foreign-list",
        "monitor-slow",
        "disagreement",
    ];

    /// Returns its label in the metric `antiphon_alarms`, or `None` if it has a metric of its own.
    #[must_use]
    pub fn alarm_kind(&self) -> Option<&'static str> {
        match self {
            Self::Alarm(alarm) => Some(alarm.kind()),
            // The gateways of other regions would raise the same alert again.
            Self::DeadConnection(view) => view.ours.then_some("dead-connection"),
            Self::ClusterSplit(view) => view.ours.then_some("cluster-split"),
            Self::NodesLost(view, loss) => {
                (view.ours && loss.is_unannounced).then_some("nodes-lost")
            }
            Self::NotRenewed { .. } => Some("certificate-not-renewed"),
            Self::NotAudited { .. } => Some("audit-log-not-written"),
            Self::AuditDisplaced(_) => Some("audit-log-full"),
            Self::DnsSlow(_) => Some("dns-slow"),
            Self::LogNotWritten { .. } => Some("log-not-written"),
            Self::DiskStalled(_) => Some("disk-stalled"),
            Self::List(ListFault::Foreign(_)) => Some("foreign-list"),
            Self::Disagreement(about) if about.is_foreign_list => Some("foreign-list"),
            Self::List(_) => Some("region-list"),
            Self::MonitorSlow(_) => Some("monitor-slow"),
            Self::Disagreement(_) | Self::OutdatedHalt(_) | Self::OwnHaltUnproven(_) => {
                Some("disagreement")
            }
            Self::BrokerDown { .. }
            | Self::NotJoined
            | Self::Standby(_)
            | Self::NotActive(_)
            | Self::CertificateExpires { .. }
            | Self::CaExpires { .. }
            | Self::PeerCertificateExpires { .. }
            | Self::CertificateUnused { .. }
            | Self::CertificateUnverified { .. }
            | Self::RevocationListExpired { .. }
            | Self::UnknownHost(_)
            | Self::HostRejected { .. }
            | Self::LinksDown(_)
            | Self::Outdated(_)
            | Self::BadLine { .. }
            | Self::Overflows(_)
            | Self::RecentLosses(_)
            | Self::PolicyRefused(_)
            | Self::PolicyEmpty(_)
            | Self::ConfigNotApplied { .. }
            | Self::PolicyNotApplied(_)
            | Self::OrdersNotStored(_)
            | Self::NotCompared
            | Self::DuplicateNodes(_)
            | Self::BucketStalled(..)
            | Self::BucketDiffers(..)
            | Self::BucketWrittenLocally(..)
            | Self::NoOtherRegion
            | Self::NoRoute(_)
            | Self::GatewaysMissing { .. } => None,
        }
    }

    /// Returns true if it is only advice about a setup that works, which changes no exit code.
    #[must_use]
    pub const fn is_advice(&self) -> bool {
        matches!(
            self,
            Self::DnsSlow(SlowLookUp { answered_after: Some(_), .. })
                | Self::NodesLost(_, NodeLoss { is_unannounced: false, .. })
        )
    }

    /// Returns its severity for the gateway that has it.
    #[must_use]
    pub fn severity(&self) -> Severity {
        match self {
            Self::CertificateExpires { stage, .. } => (*stage).into(),
            Self::CaExpires { used, stage, .. } if used.needed => (*stage).into(),
            Self::DnsSlow(look_up) if !look_up.has_addresses => Severity::Problem,
            // A failing renewal becomes a problem when half of the time that was left has passed.
            Self::NotRenewed { lasted, left, .. } if lasted >= left => Severity::Problem,
            Self::Disagreement(it) if it.is_foreign_list => Severity::Warning,
            Self::NodesLost(_, loss) if !loss.is_unannounced => Severity::Warning,
            Self::BrokerDown { .. }
            | Self::NotJoined
            | Self::Standby(_)
            | Self::Outdated(_)
            | Self::NoRoute(_)
            | Self::DeadConnection(_)
            | Self::ClusterSplit(_)
            | Self::NodesLost(..)
            | Self::MonitorSlow(_)
            | Self::Disagreement(_)
            | Self::OwnHaltUnproven(_)
            | Self::List(
                ListFault::Excluded(_)
                | ListFault::OwnRejection(_)
                | ListFault::Disputed(..)
                | ListFault::SharedNames(_),
            )
            | Self::BucketStalled(..)
            | Self::Alarm(
                Alarm::NativelyJoined { .. }
                | Alarm::TwoClusters { .. }
                | Alarm::DuplicateGateway { .. }
                | Alarm::IdentityInTwoRegions { .. }
                | Alarm::PermissionDenied { .. }
                | Alarm::MisplacedGateway { .. },
            ) => Severity::Problem,
            Self::NotActive(_)
            | Self::CaExpires { .. }
            | Self::PeerCertificateExpires { .. }
            | Self::CertificateUnused { .. }
            | Self::CertificateUnverified { .. }
            | Self::NotRenewed { .. }
            | Self::RevocationListExpired { .. }
            | Self::UnknownHost(_)
            | Self::HostRejected { .. }
            | Self::LinksDown(_)
            | Self::BadLine { .. }
            | Self::Overflows(_)
            | Self::RecentLosses(_)
            | Self::PolicyRefused(_)
            | Self::PolicyEmpty(_)
            | Self::ConfigNotApplied { .. }
            | Self::PolicyNotApplied(_)
            | Self::OrdersNotStored(_)
            | Self::NotCompared
            | Self::OutdatedHalt(_)
            | Self::List(_)
            | Self::NotAudited { .. }
            | Self::DuplicateNodes(_)
            | Self::AuditDisplaced(_)
            | Self::DnsSlow(_)
            | Self::LogNotWritten { .. }
            | Self::DiskStalled(_)
            | Self::BucketDiffers(..)
            | Self::BucketWrittenLocally(..)
            | Self::NoOtherRegion
            | Self::GatewaysMissing { .. }
            | Self::Alarm(
                Alarm::OriginUnsigned { .. }
                | Alarm::PeerMisbehaves { .. }
                | Alarm::Halted { .. }
                | Alarm::LinkOrderedDown { .. },
            ) => Severity::Warning,
        }
    }
}

impl From<ExpiryStage> for Severity {
    fn from(stage: ExpiryStage) -> Self {
        match stage {
            ExpiryStage::Month | ExpiryStage::Week => Self::Warning,
            ExpiryStage::Day => Self::Problem,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_of_another_region_raises_only_its_own_warning() {
        let disagreement = antiphon_core::Disagreement {
            gateway: "us-1".parse().unwrap(),
            about: String::new(),
            reason: String::new(),
            more: 0,
            is_foreign_list: true,
        };
        for fault in [Fault::Disagreement(&disagreement), Fault::List(ListFault::Foreign(""))] {
            assert_eq!(fault.alarm_kind(), Some("foreign-list"));
            assert_eq!(fault.severity(), Severity::Warning);
        }
    }

    /// Without its row of zeros, an alert would miss the first alarm of a kind.
    #[test]
    fn alarm_kinds_include_every_alarm_of_the_core() {
        // The error for an unknown variant lists all variants, which are named like their kinds.
        let error = serde_json::from_str::<Alarm>(r#"{"alarm":"?"}"#).unwrap_err().to_string();
        let kinds: Vec<&str> = error.split('`').skip(3).step_by(2).collect();
        assert!(kinds.contains(&"halted"), "{error}");
        for kind in kinds {
            assert!(Fault::ALARM_KINDS.contains(&kind), "{kind}");
        }
    }
}
