//! The first question: did the request arrive in the region?
//!
//! The proof is the receipt from the region's broker, or a reply from one of its nodes. A drop or
//! an obstacle explains why that proof is missing. If the request may have passed a gateway that
//! cannot answer the client, a route to the region counts instead.

use antiphon_wire::reach::{Delivery, Obstacle, ObstacleKind};

use super::{RegionEvidence, replies};
use crate::doubt::{Doubt, DoubtCause, DoubtRemedy};
use crate::{Audience, RequestKind};

/// The time after a region's loss in which the client waits for it, because its gateway may restart.
const RETURN_SECONDS: u64 = 5;

/// Returns true if the request has to reach the region.
pub(crate) fn must_reach_region(evidence: &RegionEvidence<'_>) -> bool {
    let RegionEvidence { region, observed, .. } = evidence;
    let is_addressed = region.report.delivery != Some(Delivery::NotNeeded)
        || has_messages_unknown_to_gateways(evidence);
    match &observed.audience {
        Audience::All | Audience::WithAgent(_) | Audience::Selected => is_addressed,
        Audience::InRegions(regions) => is_addressed && regions.contains(region.name),
        // Gateways choose only among reachable regions, so an unreachable one may have the service
        // although it was not addressed.
        Audience::Service => is_addressed || region.report.obstacle.is_some(),
    }
}

/// Returns true if the request has arrived. A drop outweighs a reply, because a request may consist
/// of several messages, of which only some have arrived.
pub(super) fn is_arrival_proven(evidence: &RegionEvidence<'_>) -> bool {
    let report = &evidence.region.report;
    let is_confirmed =
        report.delivery == Some(Delivery::Confirmed) && !has_messages_unknown_to_gateways(evidence);
    !matches!(report.delivery, Some(Delivery::Dropped(_)))
        && (evidence.has_any_node_replied() || is_confirmed || report.is_local)
}

/// Returns the doubts about a request whose arrival is not proven.
pub(super) fn doubts_about_arrival(evidence: &RegionEvidence<'_>) -> Vec<Doubt> {
    let report = &evidence.region.report;
    let kind = evidence.observed.kind;
    let of_obstacle =
        report.obstacle.as_ref().map(|obstacle| doubt_from_obstacle(evidence, obstacle));
    let of_receipt = match &report.delivery {
        Some(Delivery::Pending) if report.is_quiet && kind == RequestKind::Discovery => {
            Doubt::Away(DoubtCause::QuietLinks)
        }
        Some(Delivery::Pending) => {
            Doubt::Unproven(DoubtCause::NoReceipt(kind), DoubtRemedy::AwaitReceipt)
        }
        Some(Delivery::InDoubt) => {
            Doubt::Unproven(DoubtCause::NoReceipt(kind), DoubtRemedy::Repeat)
        }
        Some(Delivery::Refused(reason) | Delivery::Dropped(reason)) => {
            Doubt::Missing(DoubtCause::Dropped(reason.clone()))
        }
        Some(Delivery::Confirmed | Delivery::NotNeeded) | None => {
            return of_obstacle
                .into_iter()
                .chain(doubts_if_no_gateway_reports_forwarding(evidence))
                .collect();
        }
    };
    of_obstacle.into_iter().chain([of_receipt]).collect()
}

/// Returns true if an action may have run at a site that is away, or may still do so.
pub(super) fn may_run_at_away_site(evidence: &RegionEvidence<'_>, absence: &Obstacle) -> bool {
    let RegionEvidence { region, answers, observed, messages } = evidence;
    if observed.kind == RequestKind::Discovery {
        return false;
    }
    match region.report.delivery {
        Some(Delivery::Confirmed | Delivery::Pending | Delivery::InDoubt) => true,
        // A drop hides the outcome of the request's other messages. These cannot be on a stalled link
        // if the site had left long before, which is the usual case.
        Some(Delivery::Dropped(_)) => {
            let age = answers.as_of().unwrap_or_default().saturating_sub(observed.sent_at);
            let is_recent =
                |since| region.unix.saturating_sub(since) <= (age + observed.ttl).as_secs();
            let was_heard = matches!(observed.audience, Audience::InRegions(_));
            was_heard || (*messages > 1 && absence.since.is_some_and(is_recent))
        }
        Some(Delivery::Refused(_) | Delivery::NotNeeded) | None => false,
    }
}

fn doubt_from_obstacle(evidence: &RegionEvidence<'_>, obstacle: &Obstacle) -> Doubt {
    let RegionEvidence { region, answers, observed, .. } = evidence;
    let delivery = &region.report.delivery;
    let is_dropped = matches!(delivery, Some(Delivery::Dropped(_)));
    // Gateways report one outcome for the whole request, so a drop hides that of its other
    // messages. These may still be on a stalled link.
    let may_be_on_its_way = matches!(delivery, Some(Delivery::Pending | Delivery::InDoubt))
        || (is_dropped && obstacle.since.is_some());
    let may_run = may_be_on_its_way && observed.kind != RequestKind::Discovery;
    let cause = if may_run { DoubtCause::Stalled } else { DoubtCause::Obstacle }(obstacle.clone());
    let may_return = obstacle.kind == ObstacleKind::Suspect
        || obstacle.since.is_some_and(|since| region.unix.abs_diff(since) <= RETURN_SECONDS);
    let is_lost = obstacle.kind == ObstacleKind::Blocked && obstacle.since.is_some();
    if may_return && *delivery == Some(Delivery::Pending) {
        Doubt::Late(cause)
    } else if is_lost && answers.are_all_starting() {
        // A gateway that is starting has not dialled the region yet, so the region may only seem
        // lost. A sibling that does not answer the client may have carried the request meanwhile.
        Doubt::Unproven(cause, DoubtRemedy::AwaitLink)
    } else {
        Doubt::Missing(cause)
    }
}

/// Returns the doubts for a request that the answering gateways have not carried, or only in part.
fn doubts_if_no_gateway_reports_forwarding(
    RegionEvidence { region, answers, observed, .. }: &RegionEvidence<'_>,
) -> Vec<Doubt> {
    if observed.mute_gateway.is_some() {
        let about_answers = [replies::doubt_from_broker_fault, replies::doubt_from_overdue_gateway];
        let doubts = about_answers.iter().filter_map(|doubt| doubt(&region.report));
        return doubts.chain([Doubt::Predicted]).collect();
    }
    let cause = match answers.silent_siblings().next() {
        Some(sibling) => DoubtCause::SilentSibling(sibling.gateway.clone()),
        // Choria's Federation Broker may have carried the request, and it sends no receipts.
        None if observed.runs_beside_federation_broker() => return vec![Doubt::Predicted],
        // Gateways forget the earlier batches of a long job, for example when they restart. The
        // command names the nodes that have not replied in any case.
        None if observed.kind == RequestKind::Batches => return Vec::new(),
        None => DoubtCause::NoRecord,
    };
    vec![Doubt::Unproven(cause, DoubtRemedy::Repeat)]
}

/// Returns true if some of the messages for the region are unknown to all gateways that answered.
fn has_messages_unknown_to_gateways(
    RegionEvidence { region, answers, observed, messages }: &RegionEvidence<'_>,
) -> bool {
    // Each message of a federated client is for one region, so only those for this region count.
    let carried = if observed.is_federated {
        answers.carried_to(region.name)
    } else {
        Some(answers.carried())
    };
    carried.is_some_and(|carried| carried < *messages)
}
