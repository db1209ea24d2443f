//! The second question: did all replies from the region return to the client?
//!
//! The proof is the count of the replies that the region's gateways have taken from their broker
//! or, before that count is due, the region's attendance. There is no count for an action, or if
//! the gateway that carried the discovery may not answer clients. The health of the return paths is
//! then used instead.

use antiphon_wire::reach::{Count, Delivery, ObstacleKind, RegionReport};

use super::RegionEvidence;
use crate::doubt::{Doubt, DoubtCause, DoubtRemedy};

/// Returns true if the client has all replies that the region's gateways have counted.
pub(crate) fn have_all_counted_replies_arrived(
    RegionEvidence { region, observed, .. }: &RegionEvidence<'_>,
) -> bool {
    matches!(&region.report.count, Some(Count::Taken(shares))
        if observed.arrivals.mismatch(region.name, shares).is_none())
}

/// Returns the doubts about the replies of a region that has received the request.
pub(super) fn doubts_about_replies(evidence: &RegionEvidence<'_>) -> Vec<Doubt> {
    let report = &evidence.region.report;
    let mut doubts = Vec::from_iter(doubt_from_broker_fault(report));
    // If the count is kept by a gateway that cannot answer clients, it will never arrive. Use the
    // fallback, because repeating the discovery may not help.
    let has_mute_gateway = evidence.observed.mute_gateway.is_some();
    match report.count.as_ref().filter(|count| !(has_mute_gateway && **count == Count::Elsewhere)) {
        Some(count) => doubts.extend(doubt_from_reply_count(evidence, count)),
        None => doubts.extend(
            doubt_from_overdue_gateway(report)
                .into_iter()
                .chain(doubt_if_forwarding_gateway_is_silent(evidence)),
        ),
    }
    doubts.extend(doubt_if_region_lost_after_receipt(evidence));
    doubts
}

/// Returns a doubt that applies even if the count matches. A fault of the broker can keep replies
/// from reaching any gateway, so that they are missing from the count too.
pub(super) fn doubt_from_broker_fault(report: &RegionReport) -> Option<Doubt> {
    Some(Doubt::Unproven(DoubtCause::Reported(report.doubt.clone()?), DoubtRemedy::None))
}

fn doubt_from_reply_count(
    RegionEvidence { region, observed, .. }: &RegionEvidence<'_>,
    count: &Count,
) -> Option<Doubt> {
    let (cause, remedy) = match count {
        Count::Elsewhere => (DoubtCause::CountElsewhere, DoubtRemedy::Repeat),
        Count::Failed(reason) => (DoubtCause::Reported(reason.clone()), DoubtRemedy::Repeat),
        Count::Awaited(_) if observed.has_all_replies => return None,
        Count::Awaited(gateway) => {
            let obstacle = region.report.obstacle.clone().map(DoubtCause::Obstacle);
            (
                obstacle.unwrap_or_else(|| DoubtCause::NoCount(gateway.clone())),
                DoubtRemedy::AwaitReplies,
            )
        }
        Count::Taken(shares) => {
            let mismatch = observed.arrivals.mismatch(region.name, shares)?;
            // If too few replies have arrived, the rest may be on their way. Otherwise, later
            // replies have taken the place of counted ones. A gateway's replies keep their order,
            // so the counted ones are lost, and only a repetition helps.
            let is_short = mismatch.arrived < mismatch.counted;
            let remedy = if is_short { DoubtRemedy::AwaitReplies } else { DoubtRemedy::Repeat };
            (DoubtCause::LostReplies(mismatch, region.report.loss.clone()), remedy)
        }
    };
    Some(Doubt::Unproven(cause, remedy))
}

pub(super) fn doubt_from_overdue_gateway(report: &RegionReport) -> Option<Doubt> {
    let cause = DoubtCause::OverdueGateway(report.overdue_gateway.clone()?);
    Some(Doubt::Unproven(cause, DoubtRemedy::AwaitLink))
}

/// Returns a doubt if the gateway that took the request has stopped answering. Replies return to that
/// gateway, so only the first may have arrived.
fn doubt_if_forwarding_gateway_is_silent(
    RegionEvidence { region, answers, .. }: &RegionEvidence<'_>,
) -> Option<Doubt> {
    (region.report.delivery == Some(Delivery::InDoubt) && answers.has_silent_carrier())
        .then_some(Doubt::Unproven(DoubtCause::SilentCarrier, DoubtRemedy::Repeat))
}

/// Returns a doubt if the region was lost between its receipt and its first answer.
fn doubt_if_region_lost_after_receipt(evidence: &RegionEvidence<'_>) -> Option<Doubt> {
    let obstacle = evidence.region.report.obstacle.as_ref()?;
    let is_suspect = obstacle.kind == ObstacleKind::Suspect;
    // A halt is an obstacle too, but does not block replies. Unlike a loss, it has no start time.
    let stops_answers = is_suspect || obstacle.since.is_some();
    let remedy = if is_suspect { DoubtRemedy::AwaitLink } else { DoubtRemedy::Repeat };
    (stops_answers
        && !evidence.has_any_node_replied()
        && !have_all_counted_replies_arrived(evidence))
    .then(|| Doubt::Unproven(DoubtCause::Obstacle(obstacle.clone()), remedy))
}
