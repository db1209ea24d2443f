//! The decision about each region that a request could go to, with its reason.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{DropReason, RegionId};

/// A region that was considered for a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    /// The region.
    pub region: RegionId,
    /// The decision about it.
    pub verdict: Verdict,
}

impl Candidate {
    /// Returns true if the region gets the request.
    #[must_use]
    pub fn is_accepted(&self) -> bool {
        self.verdict == Verdict::Accepted
    }
}

/// The decision about one region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The region gets the request.
    Accepted,
    /// The region does not get the request.
    Rejected(Rejection),
}

impl Verdict {
    /// Returns true if our policy was asked about this region.
    pub(crate) const fn has_asked_policy(&self) -> bool {
        match self {
            Self::Accepted => true,
            Self::Rejected(rejection) => rejection.depth() >= 2,
        }
    }
}

/// The reason why one region, or any region, does not get a request. The list is closed, and the
/// labels are stable.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "why", rename_all = "kebab-case")]
pub enum Rejection {
    /// The request was published in this region, so its nodes have it already.
    OwnRegion,
    /// No gateway of the region offers the collective.
    CollectiveNotHeld,
    /// The region does not want events of this kind from ours.
    EventNotWanted,
    /// The region's broker is joined with ours, so its nodes have received the request already.
    NativelyJoined,
    /// The region's broker is joined with the broker of another region that gets the request.
    HeardThrough {
        /// The other region.
        through: RegionId,
    },
    /// The region's hints are complete and do not list the node, and another region may have it.
    NotThere {
        /// The time when the region's brokers were last read, in whole seconds since 1970-01-01
        /// UTC.
        read: Duration,
    },
    /// The request is for a service, and a local service may have taken it: the brokers have not
    /// answered completely, or a local service has just stopped.
    ServiceInterestUnknown,
    /// Our policy does not allow the request to go to this region.
    PolicyExport {
        /// The rule that denies it; `None` if no rule matches and the default denies.
        rule: Option<String>,
    },
    /// A rule of our policy depends on the action, which is unknown. This happens only in
    /// explanations: the action of a real request is read.
    ActionUnknown,
    /// A rule of our policy names callers, and the signature does not prove this caller.
    CallerUnproved,
    /// The caller has exceeded its rate limit.
    RateLimited,
    /// A halt is in force for the collective, the caller, or requests between the two regions.
    Halted {
        /// The region whose operator gave the order.
        region: RegionId,
        /// The operator, and the gateway where the order was given.
        by: String,
        /// The reason that the operator gave.
        reason: String,
    },
    /// Our policy shuts the region out.
    ShutOut,
    /// Our policy assigns the node to another region.
    ForeignNode,
    /// The request is for a service, and a service in our own region took it.
    ServiceLocal,
    /// The configuration keeps service requests in our region.
    ServiceStays,
    /// The region is not known to have the service, or it cannot be reached.
    ServiceNotOffered {
        /// True if the region has the service and cannot be reached.
        #[serde(default)]
        is_unreachable: bool,
    },
    /// Another region has the service and is nearer.
    ServiceElsewhere {
        /// The nearer region.
        region: RegionId,
    },
}

impl Rejection {
    /// Returns the word used in tables and documentation.
    #[must_use]
    pub const fn label(&self) -> &'static str {
        match self {
            Self::OwnRegion => "own-region",
            Self::CollectiveNotHeld => "collective-not-held",
            Self::EventNotWanted => "event-not-wanted",
            Self::NativelyJoined => "natively-joined",
            Self::HeardThrough { .. } => "heard-through",
            Self::NotThere { .. } => "not-there",
            Self::ServiceInterestUnknown => "service-interest-unknown",
            Self::PolicyExport { .. } => "policy-export",
            Self::ActionUnknown => "action-unknown",
            Self::CallerUnproved => "caller-unproved",
            Self::RateLimited => "rate-limited",
            Self::Halted { .. } => "halted",
            Self::ShutOut => "shut-out",
            Self::ForeignNode => "foreign-node",
            Self::ServiceLocal => "service-local",
            Self::ServiceStays => "service-stays",
            Self::ServiceNotOffered { .. } => "service-not-offered",
            Self::ServiceElsewhere { .. } => "service-elsewhere",
        }
    }

    /// Returns the drop reason for a request that goes nowhere because of this rejection.
    #[must_use]
    pub const fn reason(&self) -> DropReason {
        match self {
            Self::OwnRegion
            | Self::CollectiveNotHeld
            | Self::EventNotWanted
            | Self::ForeignNode => DropReason::NoRegion,
            Self::NativelyJoined | Self::HeardThrough { .. } => DropReason::NativelyJoined,
            Self::NotThere { .. } => DropReason::LocalNode,
            Self::ServiceInterestUnknown => DropReason::ServiceInterestUnknown,
            Self::PolicyExport { .. } | Self::ActionUnknown => DropReason::PolicyExport,
            Self::CallerUnproved => DropReason::CallerUnproved,
            Self::RateLimited => DropReason::RateLimited,
            Self::Halted { .. } => DropReason::Halted,
            Self::ShutOut => DropReason::ShutOut,
            Self::ServiceLocal => DropReason::ServiceLocal,
            Self::ServiceStays => DropReason::ServiceStays,
            Self::ServiceNotOffered { is_unreachable: true } => DropReason::NoRoute,
            Self::ServiceNotOffered { is_unreachable: false } | Self::ServiceElsewhere { .. } => {
                DropReason::ServiceNowhere
            }
        }
    }

    /// Returns true if only hints keep the request from the region. It may still get the request if
    /// they turn out to be wrong.
    pub(crate) const fn is_by_hints(&self) -> bool {
        matches!(self, Self::NotThere { .. } | Self::ServiceElsewhere { .. })
    }

    /// Returns how many stages of the decision the region passed. If all regions are rejected, the
    /// rejection with the greatest depth explains best why the request goes nowhere.
    pub(crate) const fn depth(&self) -> u8 {
        match self {
            Self::OwnRegion
            | Self::CollectiveNotHeld
            | Self::EventNotWanted
            | Self::ForeignNode => 0,
            Self::NativelyJoined | Self::Halted { .. } | Self::ShutOut => 1,
            Self::PolicyExport { .. } | Self::ActionUnknown | Self::CallerUnproved => 2,
            Self::HeardThrough { .. } | Self::RateLimited => 3,
            Self::NotThere { .. }
            | Self::ServiceInterestUnknown
            | Self::ServiceLocal
            | Self::ServiceStays
            | Self::ServiceNotOffered { is_unreachable: false }
            | Self::ServiceElsewhere { .. } => 4,
            Self::ServiceNotOffered { is_unreachable: true } => 5,
        }
    }
}

impl std::fmt::Display for Rejection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::OwnRegion => f.write_str("the request was published there: its nodes have it"),
            Self::CollectiveNotHeld => f.write_str("it does not export the collective"),
            Self::EventNotWanted => f.write_str("it does not want such events"),
            Self::NativelyJoined => {
                f.write_str("its broker is joined with ours: its nodes have received it")
            }
            Self::HeardThrough { through } => {
                write!(f, "its broker is joined with that of {through}, which is asked")
            }
            Self::ServiceInterestUnknown => {
                f.write_str("nothing shows that no local service took the request")
            }
            Self::PolicyExport { rule: Some(rule) } => {
                write!(f, "our export rule {rule} denies it")
            }
            Self::PolicyExport { rule: None } => {
                f.write_str("no export rule of this region matches, so the request stays here")
            }
            Self::ActionUnknown => {
                f.write_str("an export rule of this region depends on the action")
            }
            Self::CallerUnproved => f.write_str(
                "an export rule of this region names callers, and this one is not verified",
            ),
            Self::Halted { region, by, reason } if reason.is_empty() => {
                write!(f, "halted by {by} of region {region}")
            }
            Self::Halted { region, by, reason } => {
                write!(f, "halted by {by} of region {region}: {reason}")
            }
            Self::RateLimited => f.write_str("the caller exceeds its rate limit"),
            // The age of the hints depends on when this text is shown, so it is not part of it.
            Self::NotThere { .. } => f.write_str("its hints are complete and do not list the node"),
            Self::ShutOut => f.write_str("our policy shuts it out"),
            Self::ForeignNode => f.write_str("our policy assigns the node to another region"),
            Self::ServiceLocal => f.write_str("a service of our own region took the request"),
            Self::ServiceStays => f.write_str("service requests are not to leave our region"),
            Self::ServiceNotOffered { is_unreachable: false } => {
                f.write_str("it is not known to have the service")
            }
            Self::ServiceNotOffered { is_unreachable: true } => {
                f.write_str("it has the service and cannot be reached")
            }
            Self::ServiceElsewhere { region } => {
                write!(f, "{region}, which is nearer, has the service")
            }
        }
    }
}
