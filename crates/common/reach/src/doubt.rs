//! The doubts about a region: their causes, their effect on the result, and their texts.

use std::time::Duration;

use antiphon_text::human;
use antiphon_wire::reach::{Obstacle, ObstacleKind};

use crate::arrivals::Mismatch;
use crate::missing::MAY_STILL_RUN;
use crate::{Missing, MissingRegion, RequestKind};

/// The reason for a region that got a request for all nodes, and stayed silent.
pub const NO_NODE_ANSWERED: &str = "none of its nodes answered";
/// The last second of the year 9999. Later dates cannot be printed.
const DATE_SECONDS_MAX: u64 = 253_402_300_799;
/// The reason for a drop by the policy of the nodes' region.
const POLICY_ACCEPT: &str = "policy-accept";

/// A gap in the proof that a region was reached. The variant decides how it affects the result.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// The region counts as reached, but only because there is a route to it.
    Predicted,
    /// The region got a request for all nodes, but may have none. The user gets a note.
    MayBeEmpty,
    /// The region is a site that is permitted to be away. It is listed as away, unless it is heard
    /// while the client waits for receipts.
    Away(DoubtCause),
    /// The region is missing, and waiting would not change that.
    Missing(DoubtCause),
    /// The region is missing, unless a route returns or replies arrive in the next seconds.
    Late(DoubtCause),
    /// The region counts as missing, although its nodes may have received the request.
    Unproven(DoubtCause, DoubtRemedy),
}

/// The step by which the client may resolve a doubt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DoubtRemedy {
    /// A receipt, or the first reply of a region that must answer, may be on its way.
    AwaitReceipt,
    /// A link is overdue, and will soon either recover or be declared down. Routes then avoid it,
    /// so a discovery can be sent again.
    AwaitLink,
    /// Replies or their count may be on their way. If they are not, a discovery can be sent again.
    AwaitReplies,
    /// The request has left no trace. A discovery can be sent again.
    Repeat,
    /// Nodes or answers may be missing, and a repetition would only hide that.
    None,
}

/// The cause of a doubt. [`DoubtCause::text_for_user`] describes each.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DoubtCause {
    Obstacle(Obstacle),
    /// An obstacle at which an action may be stuck, so that it could still run later.
    Stalled(Obstacle),
    Dropped(String),
    QuietLinks,
    NoReceipt(RequestKind),
    SilentSibling(String),
    NoRecord,
    /// A fault for which a gateway has supplied the text.
    Reported(String),
    OverdueGateway(String),
    SilentCarrier,
    CountElsewhere,
    NoCount(Option<String>),
    /// A difference between the replies and their count, with a description of its likely cause.
    LostReplies(Mismatch, Option<String>),
    ClockAhead(Duration),
    ClockBehind(Duration),
    NoNodeAnswered,
    /// The region's gateways have shut down cleanly, and no configuration or list expects them
    /// back.
    Stopped,
    DeadSibling(String),
}

impl Doubt {
    pub(crate) fn remedy(&self) -> Option<DoubtRemedy> {
        match self {
            Self::Predicted | Self::MayBeEmpty | Self::Missing(_) => None,
            Self::Away(_) | Self::Late(_) => Some(DoubtRemedy::AwaitReceipt),
            Self::Unproven(_, remedy) => Some(*remedy),
        }
    }

    /// Lists the region as missing or away, if this doubt has that effect.
    pub(crate) fn list_region_as_missing_or_away(&self, missing: &mut Missing, region: &str) {
        match self {
            Self::Predicted | Self::MayBeEmpty => {}
            Self::Away(cause) => {
                missing.away.push(MissingRegion::new(region, &cause.text_for_user(region)))
            }
            Self::Missing(cause) | Self::Late(cause) => {
                missing.regions.push(MissingRegion::new(region, &cause.text_for_user(region)));
            }
            Self::Unproven(cause, _) => {
                missing.regions.push(MissingRegion::in_doubt(region, &cause.text_for_user(region)));
            }
        }
    }
}

impl DoubtCause {
    /// Returns the text that the user reads after the name of the region.
    fn text_for_user(&self, region: &str) -> String {
        const NO_COUNT: &str = "not reported the number of answers";
        let clock = |offset: &Duration, side| {
            let offset = human::span(*offset);
            format!("its clock is {offset} {side} this machine's, so its nodes drop requests")
        };
        match self {
            Self::Obstacle(obstacle) => describe_obstacle(obstacle),
            Self::Stalled(obstacle) => describe_obstacle(obstacle) + MAY_STILL_RUN,
            Self::Dropped(reason) if reason == POLICY_ACCEPT => format!(
                "the request was dropped ({reason}); if that is intended, ask an operator of your \
                 region to deny the same requests, with an [[export]] rule that has \
                 to = [\"{region}\"] and effect = \"deny\""
            ),
            Self::Dropped(reason) => format!("the request was dropped ({reason})"),
            Self::QuietLinks => "away: the links to it do not answer".to_owned(),
            Self::NoReceipt(RequestKind::Discovery) => {
                "its broker has not confirmed the discovery".to_owned()
            }
            Self::NoReceipt(RequestKind::Action | RequestKind::Batches) => {
                "its broker has not confirmed the request, which may still run".to_owned()
            }
            Self::SilentSibling(gateway) => {
                format!("the request may have gone to gateway {gateway}, which does not answer")
            }
            Self::NoRecord => "no gateway has a record of the request".to_owned(),
            Self::Reported(text) => text.clone(),
            Self::OverdueGateway(gateway) => format!(
                "its answers may be going to gateway {gateway}, which is silent or has restarted"
            ),
            Self::SilentCarrier => "its answers go to a gateway that has stopped answering".into(),
            Self::CountElsewhere => format!("the gateway that took the discovery has {NO_COUNT}"),
            Self::NoCount(Some(gateway)) => format!("its gateway {gateway} has {NO_COUNT}"),
            Self::NoCount(None) => format!("its gateways have {NO_COUNT}"),
            Self::LostReplies(mismatch, None) => mismatch.text(),
            Self::LostReplies(mismatch, Some(loss)) => format!("{}: {loss}", mismatch.text()),
            Self::ClockAhead(offset) => clock(offset, "ahead of"),
            Self::ClockBehind(offset) => clock(offset, "behind"),
            Self::NoNodeAnswered => NO_NODE_ANSWERED.to_owned(),
            Self::Stopped => "its gateways have stopped".to_owned(),
            Self::DeadSibling(gateway) => format!(
                "its gateway {gateway} has died, perhaps with a broker whose nodes have not \
                 reconnected yet; try again in a few minutes"
            ),
        }
    }
}

fn describe_obstacle(Obstacle { kind, since, cause }: &Obstacle) -> String {
    let Some(since) = since.filter(|since| *since <= DATE_SECONDS_MAX) else {
        return cause.clone();
    };
    let state = if *kind == ObstacleKind::Away { "away" } else { "lost" };
    let since = human::moment(Duration::from_secs(since)).replace(".000Z", "Z");
    format!("{state} since {since}: {cause}")
}
