//! The regions that a client's request does not reach, as a gateway's routes predict them. This serves
//! clients whose gateways do not answer on the broker.

use std::time::Duration;

use antiphon_admin::{AdvertQuery, Report, usable_gateways};
use antiphon_client::{MissingRegion, ReachQuery};
use antiphon_core::{
    CandidateView, DropReason, ExplainQuery, Explanation, NextStep, RegionId, RegionView,
    Rejection, Snapshot,
};
use futures_util::{StreamExt, stream};
use tokio::time::timeout;

use super::{
    absence,
    admin::{AdminConnection, QUESTIONS_MAX},
    target::Target,
};
use crate::output::human;

/// The regions that should get a request, by what the gateway's routes and rules show.
#[derive(Debug, Default)]
pub struct Assessment {
    /// The regions that do not get the request, or may not.
    pub missing: Vec<MissingRegion>,
    /// The regions to which the request is sent.
    pub routed: Vec<RegionId>,
    /// The regions from which the rules keep the request.
    pub excluded: Vec<RegionId>,
}

/// Returns the question about a client's request.
#[must_use]
pub fn question(core: &Snapshot, query: &ReachQuery) -> ExplainQuery {
    let is_own = |view: &&RegionView| {
        query.region.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(view.region.as_str()))
    };
    ExplainQuery {
        subject: format!("{}.broadcast.agent.{}", query.collective, query.agent),
        from: core.regions.iter().find(is_own).map(|view| view.region.clone()),
        caller: Some(query.caller.clone()),
        action: query.action.clone(),
        ..ExplainQuery::default()
    }
}

/// Returns true if the gateways of the client's region `from` answer questions on their broker, and
/// false if one cannot. `None` if the client may be on another broker than this gateway.
pub(crate) fn answers_clients(
    report: &Report,
    from: &RegionId,
    query: &ReachQuery,
) -> Option<bool> {
    let Report { core, daemon, .. } = report;
    if daemon.is_denied_clients && core.region == *from {
        return Some(false);
    }
    query.region.as_ref()?.eq_ignore_ascii_case(core.region.as_str()).then_some(true)
}

/// Sorts the regions that should get a request to all nodes of a collective.
#[must_use]
pub fn assess(core: &Snapshot, collective: &str, explanation: &Explanation) -> Assessment {
    let from = &explanation.from;
    let observes = |view: &RegionView| {
        view.region == *from && view.observed.iter().any(|name| name == collective)
    };
    let mut assessment = Assessment::default();
    if explanation.refused == Some(DropReason::NotExported) || core.regions.iter().any(observes) {
        return assessment;
    }
    for view in &core.regions {
        let is_joined = view.native && *from == core.region;
        if view.region == *from || is_joined || !may_have_nodes(core, view, collective) {
            continue;
        }
        let (reason, is_in_doubt) = match fate(core, view, explanation) {
            Fate::NotMeant => {
                assessment.excluded.push(view.region.clone());
                continue;
            }
            Fate::Sent => {
                assessment.routed.push(view.region.clone());
                continue;
            }
            Fate::InDoubt(reason) => (reason, true),
            Fate::Lost(reason) => (reason, false),
        };
        let region = view.region.to_string();
        assessment.missing.push(MissingRegion { region, reason, is_in_doubt });
    }
    assessment
}

/// Returns the regions with a gateway that does not answer within the client's timeout. Routes do not
/// show these yet, because a line that has just died counts as slow for some seconds.
pub(crate) async fn unanswering(
    asked: &AdminConnection,
    core: &Snapshot,
    regions: &[RegionId],
    patience: Duration,
) -> Vec<MissingRegion> {
    let members = usable_gateways(core)
        .filter(|member| member.gateway != core.gateway && regions.contains(&member.region));
    let mut asking = Vec::new();
    for target in members.map(Target::from).collect::<Vec<_>>() {
        asking.push(async move {
            // Only silence counts: a gateway that declines the question was reached.
            let answer = asked.ask(&target, &AdvertQuery, patience.saturating_mul(2));
            let is_silent = timeout(patience, answer).await.is_err();
            is_silent.then_some(target)
        });
    }
    // The time of a question begins only when it can be sent.
    let answers: Vec<_> = stream::iter(asking).buffer_unordered(QUESTIONS_MAX).collect().await;
    let silent: Vec<Target> = answers.into_iter().flatten().collect();
    let missing = |region: &RegionId| {
        let Target { gateway, .. } = silent.iter().find(|target| target.region == *region)?;
        let reason =
            format!("its gateway {gateway} did not answer within {}", human::span(patience));
        Some(MissingRegion { region: region.to_string(), reason, is_in_doubt: true })
    };
    regions.iter().filter_map(missing).collect()
}

/// The result of a request for one region.
enum Fate {
    /// The rules do not let the region get the request, so it lacks nothing.
    NotMeant,
    Sent,
    InDoubt(String),
    Lost(String),
}

/// Returns true if a region is expected, and may have nodes in the collective.
fn may_have_nodes(core: &Snapshot, view: &RegionView, collective: &str) -> bool {
    // A gateway does not know the collectives of a region that was lost before it started.
    let is_gone = view.usable == 0 || view.is_lost();
    let is_forgotten = is_gone && view.collectives.is_empty() && view.observed.is_empty();
    let is_empty = core.hints.iter().any(|hints| {
        let same = hints.region == view.region && hints.collective == collective;
        same && hints.complete && hints.identities == 0
    });
    let has_collective = view.collectives.iter().any(|name| name == collective);
    view.gateways > 0 && (has_collective || is_forgotten) && !is_empty
}

fn fate(core: &Snapshot, view: &RegionView, explanation: &Explanation) -> Fate {
    // The explanation has no candidates if the request itself is rejected, for example by a halt.
    if explanation.from == core.region && core.policy.policy.shut_out.contains(&view.region) {
        return Fate::NotMeant;
    }
    let candidate_of = |region: &RegionId| {
        explanation.candidates.iter().find(|candidate| candidate.region == *region)
    };
    let mut candidate = candidate_of(&view.region);
    if let Some(Rejection::HeardThrough { through }) = candidate.and_then(rejection) {
        candidate = candidate_of(through);
    }
    let Some(candidate) = candidate else {
        return match explanation.refused {
            Some(DropReason::Halted) => halted(),
            // The client's own request may have used up the rate.
            Some(DropReason::RateLimited) => {
                Fate::InDoubt("the caller's rate is used up".to_owned())
            }
            _ => unreachable(core, view),
        };
    };
    match rejection(candidate) {
        Some(Rejection::Halted { .. }) => return halted(),
        Some(_) => return Fate::NotMeant,
        None => {}
    }
    let from = &explanation.from;
    if !usable_gateways(core).any(|member| member.region == *from) {
        return Fate::Lost(format!("no gateway of {from} takes requests from its broker"));
    }
    match candidate.way.as_ref().map(|way| &way.next) {
        Some(NextStep::Drop { reason }) => Fate::Lost(format!("requests are dropped ({reason})")),
        Some(NextStep::Wait) | None => unreachable(core, view),
        Some(NextStep::Hop { .. } | NextStep::Publish) if view.suspect => {
            Fate::InDoubt(absence::describe(view))
        }
        Some(NextStep::Hop { .. } | NextStep::Publish) => Fate::Sent,
    }
}

fn rejection(candidate: &CandidateView) -> Option<&Rejection> {
    candidate.rejection.as_ref()
}

fn halted() -> Fate {
    Fate::Lost("requests are halted: see antiphon halt list".to_owned())
}

fn unreachable(core: &Snapshot, view: &RegionView) -> Fate {
    if view.absence.is_some() {
        return Fate::Lost(absence::describe(view));
    }
    let mut members = core.gateways.iter().filter(|member| member.region == view.region);
    let reason = if members.any(|member| member.route.is_some()) {
        "none of its gateways can publish on its broker"
    } else {
        "there is no route to it"
    };
    Fate::Lost(reason.to_owned())
}
