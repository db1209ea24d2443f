//! The verdict for each region, from the nodes' replies and the gateways' answers.
//!
//! A region is reached if one of its nodes has answered, or its broker has confirmed the request. A
//! reported loss wins over both. After a discovery, its [`replies`] must also be complete.

mod reasons;
mod replies;
mod uncounted;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_text::human;
use antiphon_text::printable::clean_line;
use antiphon_wire::Cluster;
use antiphon_wire::reach::{Count, Delivery, Nodes, ObstacleKind, RegionReport};

use self::reasons::{describe, dropped};
use self::uncounted::doubt_about_answers;
use crate::answers::{Answers, Region};
use crate::arrivals::Arrivals;
use crate::known::Statement;
use crate::{Audience, MissedNodes, Missing, MissingRegion, RequestKind, allows};

/// The reason for a region that got a request for all nodes, and stayed silent.
pub const NO_NODE_ANSWERED: &str = "none of its nodes answered";
/// The reason why gateways that are cut off cannot know which regions are missing.
pub const NO_REGION_REACHED: &str = "the gateways have reached no other region since their start";
/// The end of the reason for a lost region to which an action may be on its way.
const MAY_STILL_RUN: &str = "; the request may still run there";
/// The time after a region's loss in which the client waits for it, because its gateway may restart.
const RETURN_SECONDS: u64 = 5;

/// The client's own knowledge of a request.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    pub(crate) audience: Audience,
    pub(crate) kind: RequestKind,
    pub(crate) allow_missing: Vec<String>,
    pub(crate) ttl: Duration,
    pub(crate) is_federated: bool,
    /// True if even a region whose hints show no nodes has to prove that.
    pub(crate) is_strict: bool,
    /// The regions from which gateways have delivered replies.
    pub(crate) answered: BTreeSet<String>,
    /// The replies to the current ping.
    pub(crate) arrivals: Arrivals,
    /// The regions whose replies to an earlier ping were complete.
    pub(crate) whole: BTreeSet<String>,
    /// True if a reply came without passing a gateway.
    pub(crate) has_local_reply: bool,
    /// A gateway that may have carried the request, but cannot answer questions.
    pub(crate) mute_gateway: Option<String>,
}

/// The verdicts for all regions, if no further evidence arrives.
#[derive(Debug, Default)]
pub struct Judgement {
    /// The parts that the result lacks.
    pub missing: Missing,
    /// Remarks that change no exit code.
    pub notes: Vec<String>,
    /// The names of all regions that the gateways know.
    pub known_regions: BTreeSet<String>,
    /// The regions to which the gateways would send such a request at present.
    pub open_regions: BTreeSet<String>,
    /// True if a further region should get it, but is lost, away or halted.
    pub has_obstacle: bool,
    /// The client's region, if a gateway reports it.
    pub own_region: Option<String>,
    /// The regions whose nodes hear the client without a gateway, so that their replies name no region.
    pub local_regions: BTreeSet<String>,
    /// The regions from which an export rule of the client's region keeps the command.
    pub excluded_regions: BTreeSet<String>,
    /// The known nodes that a search has missed, for each addressed region that has some. They have the
    /// agent of its filter; other conditions are not applied.
    pub missed: BTreeMap<String, MissedNodes>,
    /// The addressed regions that have shown a search no list of all their nodes, or were not reached.
    pub unlisted: BTreeSet<String>,
    /// The nodes that are alive and do not match. Only a strict search with a filter finds them.
    pub unmatched: BTreeSet<String>,
    /// True if a region counts as reached only because there is a route to it.
    pub is_predicted: bool,
    /// True if one of the gateways cannot answer, so that silence does not mean that all are dead.
    pub has_mute_gateway: bool,
    /// The ways in which doubts may still be resolved.
    pub(crate) remedies: BTreeSet<Remedy>,
    /// The regions that were reached, and whose replies match their count.
    pub(crate) whole: BTreeSet<String>,
    /// The regions with [`Remedy::AwaitReplies`].
    pub(crate) awaited: BTreeSet<String>,
    /// The gateways' statements about the nodes of each addressed region.
    pub(crate) statements: BTreeMap<String, Statement>,
    /// The regions that have nodes, of which none has answered a search for an agent. Each has its
    /// [`RegionReport::federation`].
    pub(crate) silent: BTreeMap<String, Option<Cluster>>,
    /// True if only a ping without the filter can show whether the client's own region is whole.
    pub(crate) needs_companion: bool,
}

/// A way to resolve a doubt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Remedy {
    /// A receipt, or the first reply of a region that must answer, may be on its way.
    AwaitReceipt,
    /// A link is late, and will soon be heard or given up. Routes then avoid it, so a discovery can be
    /// sent again.
    AwaitLink,
    /// Replies or their count may be on their way. If they are not, a discovery can be sent again.
    AwaitReplies,
    /// The request has left no trace. A discovery can be sent again.
    Repeat,
    /// Nodes or answers may be missing, and a repetition would only hide that.
    None,
}

enum Verdict {
    Reached,
    Predicted,
    /// The region got a request for all nodes, but may have none.
    MayBeEmpty,
    /// The site is away, unless it is heard during the wait for receipts.
    Quiet,
    Missing(String),
    /// The region is missing, unless a route returns or replies arrive in the next seconds.
    Late(String),
    InDoubt(String, Remedy),
}

impl Verdict {
    fn remedy(&self) -> Option<Remedy> {
        match self {
            Self::Reached | Self::Predicted | Self::MayBeEmpty | Self::Missing(_) => None,
            Self::Quiet | Self::Late(_) => Some(Remedy::AwaitReceipt),
            Self::InDoubt(_, remedy) => Some(*remedy),
        }
    }
}

/// Judges a request that consists of this number of messages.
pub(crate) fn judge(answers: &Answers, observed: &Observed, messages: u64) -> Judgement {
    let judge = Judge { answers, observed, messages };
    let mut judgement = Judgement {
        known_regions: answers.known_regions(),
        excluded_regions: answers.excluded_regions(),
        own_region: answers.ranked().iter().find_map(|received| received.answer.region.clone()),
        has_mute_gateway: observed.mute_gateway.is_some(),
        ..Judgement::default()
    };
    for region in answers.regions() {
        if region.report.obstacle.is_some() {
            judgement.has_obstacle = true;
        } else {
            judgement.open_regions.insert(region.name.to_owned());
        }
        if region.report.is_local {
            judgement.local_regions.insert(region.name.to_owned());
        }
        if !judge.is_needed(&region) {
            continue;
        }
        judgement.add_statement(&region, judge.silent_sibling(&region));
        let verdict = judge.verdict(&region);
        if matches!(verdict, Verdict::Reached) && judge.may_only_lack_agent(&region) {
            judgement.silent.insert(region.name.to_owned(), region.report.federation.clone());
        }
        let remedy = verdict.remedy().filter(|_| !judge.is_given_up(&region));
        if judge.may_have_nodes(&region) {
            judgement.remedies.extend(remedy);
            if remedy == Some(Remedy::AwaitReplies) {
                judgement.awaited.insert(region.name.to_owned());
            } else if matches!(verdict, Verdict::Reached) && judge.is_whole(&region) {
                judgement.whole.insert(region.name.to_owned());
            }
            judgement.add(&region, verdict);
        } else if let Verdict::InDoubt(_, Remedy::AwaitReceipt | Remedy::Repeat) = verdict {
            // A region without nodes is never missing. But its first node may have just connected, so
            // the request should still get there.
            judgement.remedies.extend(remedy);
        }
    }
    judge.add_unknown_federations(&mut judgement);
    if let Some(gateway) = &observed.mute_gateway {
        judgement.notes.push(format!(
            "gateway {gateway} may not answer clients, so routes count instead of its receipts"
        ));
    }
    let is_cut_off = answers.as_of().is_some()
        && answers.ranked().iter().all(|received| received.answer.is_cut_off);
    if is_cut_off && observed.answered.is_empty() && observed.mute_gateway.is_none() {
        judgement.missing.add_unknown(NO_REGION_REACHED);
    }
    judgement
}

impl Judgement {
    /// Returns an empty judgement that has no evidence.
    pub fn predicted() -> Self {
        Self { is_predicted: true, ..Self::default() }
    }

    /// Returns true if the same discovery may have a better result.
    pub(crate) fn is_worth_repeating(&self) -> bool {
        let may_help = [Remedy::Repeat, Remedy::AwaitLink, Remedy::AwaitReplies]
            .iter()
            .any(|it| self.remedies.contains(it));
        may_help && !self.remedies.contains(&Remedy::None)
    }

    fn add_statement(
        &mut self,
        Region { name, report, tallies, .. }: &Region<'_>,
        silent_sibling: Option<String>,
    ) {
        let statement = Statement {
            is_local: report.is_local,
            tallies: tallies.clone(),
            is_tally_late: report.doubt.is_some()
                && tallies.is_empty()
                && matches!(report.count, Some(Count::Awaited(_))),
            disconnected: report.disconnected,
            lost_sibling: report.lost_sibling.clone(),
            silent_sibling,
        };
        self.statements.insert((*name).to_owned(), statement);
    }

    fn add(&mut self, region: &Region<'_>, verdict: Verdict) {
        let name = &clean_line(region.name);
        let away =
            region.report.obstacle.as_ref().filter(|obstacle| obstacle.kind == ObstacleKind::Away);
        match (verdict, away) {
            (Verdict::Reached, _) => {}
            (_, Some(away)) => self.missing.away.push(MissingRegion::new(name, &describe(away))),
            (Verdict::Predicted, None) => self.is_predicted = true,
            (Verdict::MayBeEmpty, None) => self.notes.push(format!(
                "no node of region {name} answered, and no monitor shows whether it has any"
            )),
            (Verdict::Quiet, None) => {
                let reason = "away: the links to it do not answer";
                self.missing.away.push(MissingRegion::new(name, reason));
            }
            (Verdict::Missing(reason) | Verdict::Late(reason), None) => {
                self.missing.regions.push(MissingRegion::new(name, &reason));
            }
            (Verdict::InDoubt(reason, _), None) => {
                self.missing.regions.push(MissingRegion::in_doubt(name, &reason));
            }
        }
    }
}

struct Judge<'a> {
    answers: &'a Answers,
    observed: &'a Observed,
    /// The number of the request's messages that each region should get.
    messages: u64,
}

impl Judge<'_> {
    /// Returns true if some of the messages for a region are unknown to all gateways that answered.
    fn lacks_messages(&self, region: &str) -> bool {
        // The messages of a federated client are for one region each, so their sum shows nothing.
        let carried = if self.observed.is_federated {
            self.answers.carried_to(region)
        } else {
            Some(self.answers.carried())
        };
        carried.is_some_and(|carried| carried < self.messages)
    }

    fn is_needed(&self, Region { name, report, .. }: &Region<'_>) -> bool {
        let is_addressed =
            report.delivery != Some(Delivery::NotNeeded) || self.lacks_messages(name);
        match &self.observed.audience {
            Audience::All | Audience::WithAgent(_) | Audience::Selected => is_addressed,
            Audience::InRegions(regions) => is_addressed && regions.contains(*name),
            // Gateways choose among the regions that they reach, so a lost one may have it.
            Audience::Service => is_addressed || report.obstacle.is_some(),
        }
    }

    /// Returns true if a region is known to be absent, and the result is accepted without it. One that
    /// is only slow is still awaited.
    fn is_given_up(&self, Region { name, report, .. }: &Region<'_>) -> bool {
        let is_allowed = self.observed.allow_missing.iter().any(|pattern| allows(pattern, name));
        match &report.obstacle {
            Some(obstacle) => is_allowed || obstacle.kind == ObstacleKind::Away,
            None => is_allowed && report.is_quiet,
        }
    }

    /// Returns false if a region has no nodes, and none that could have returned since its broker was read.
    /// A new node announces its start, but a known one reconnects without notice.
    fn may_have_nodes(&self, region: &Region<'_>) -> bool {
        region.report.nodes != Nodes::Absent
            || region.report.disconnected > 0
            || region.lists_connected_nodes()
            || self.has_answered(region)
            || self.observed.is_strict
    }

    /// Returns true if a region is silent in a search for an agent, although it has nodes.
    fn may_only_lack_agent(&self, region: &Region<'_>) -> bool {
        self.observed.audience.agent().is_some()
            && region.nodes() == Nodes::Present
            && !self.has_answered(region)
    }

    fn silent_sibling(&self, region: &Region<'_>) -> Option<String> {
        if !region.report.is_local || self.observed.mute_gateway.is_some() {
            return None;
        }
        self.answers.silent_siblings().next().map(|sibling| sibling.gateway.clone())
    }

    fn has_answered(&self, region: &Region<'_>) -> bool {
        self.observed.answered.contains(region.name)
            || (region.report.is_local && self.observed.has_local_reply)
    }

    fn verdict(&self, region: &Region<'_>) -> Verdict {
        let report = &region.report;
        if self.observed.whole.contains(region.name) && report.doubt.is_none() {
            return Verdict::Reached;
        }
        if let Some(Delivery::Dropped(reason)) = &report.delivery {
            let Some(obstacle) = &report.obstacle else {
                return Verdict::Missing(dropped(region.name, reason));
            };
            // A drop hides the outcome of the request's other messages, which may be on a stalled line.
            let is_action = self.observed.kind != RequestKind::Discovery;
            let may_run = if is_action && obstacle.since.is_some() { MAY_STILL_RUN } else { "" };
            return Verdict::Missing(describe(obstacle) + may_run);
        }
        let has_answered = self.has_answered(region);
        let is_confirmed =
            report.delivery == Some(Delivery::Confirmed) && !self.lacks_messages(region.name);
        if !(has_answered || is_confirmed || report.is_local) {
            return self.without_receipt(region);
        }
        if let Some(verdict) = self.lost_replies(region) {
            return verdict;
        }
        if has_answered { Verdict::Reached } else { self.without_reply(region) }
    }

    /// Judges a region of which there is no sign that the request has arrived.
    fn without_receipt(&self, Region { name, report, unix, .. }: &Region<'_>) -> Verdict {
        let is_pending = report.delivery == Some(Delivery::Pending);
        let is_action = self.observed.kind != RequestKind::Discovery;
        if let Some(obstacle) = &report.obstacle {
            let mut reason = describe(obstacle);
            if is_action && (is_pending || report.delivery == Some(Delivery::InDoubt)) {
                reason.push_str(MAY_STILL_RUN);
            }
            let is_recent =
                obstacle.since.is_some_and(|since| unix.abs_diff(since) <= RETURN_SECONDS);
            if is_pending && (is_recent || obstacle.kind == ObstacleKind::Suspect) {
                return Verdict::Late(reason);
            }
            // A gateway that is starting has not dialled the region yet. A sibling of 0.3.0, which
            // answers no questions, may have carried the request meanwhile.
            if obstacle.kind == ObstacleKind::Blocked
                && obstacle.since.is_some()
                && self.answers.are_all_starting()
            {
                return Verdict::InDoubt(reason, Remedy::AwaitLink);
            }
            return Verdict::Missing(reason);
        }
        let request = if is_action { "request, which may still run" } else { "discovery" };
        let unconfirmed = || format!("its broker has not confirmed the {request}");
        match &report.delivery {
            Some(Delivery::Pending) if report.is_quiet && !is_action => Verdict::Quiet,
            Some(Delivery::Pending) => Verdict::InDoubt(unconfirmed(), Remedy::AwaitReceipt),
            Some(Delivery::InDoubt) => Verdict::InDoubt(unconfirmed(), Remedy::Repeat),
            Some(Delivery::Refused(reason) | Delivery::Dropped(reason)) => {
                Verdict::Missing(dropped(name, reason))
            }
            Some(Delivery::Confirmed | Delivery::NotNeeded) | None => self.without_carrier(report),
        }
    }

    /// Judges a region for which no gateway that answers has taken the whole request.
    fn without_carrier(&self, report: &RegionReport) -> Verdict {
        if self.observed.mute_gateway.is_some() {
            return doubt_about_answers(report).unwrap_or(Verdict::Predicted);
        }
        let reason = match self.answers.silent_siblings().next() {
            Some(sibling) => {
                format!(
                    "the request may have gone to gateway {}, which does not answer",
                    sibling.gateway
                )
            }
            None if self.has_federation_broker() => return Verdict::Predicted,
            // Gateways forget the earlier batches of a long job, for example when they restart. The
            // command names the nodes that have not replied in any case.
            None if self.observed.kind == RequestKind::Batches => return Verdict::Reached,
            None => "no gateway has a record of the request".to_owned(),
        };
        Verdict::InDoubt(reason, Remedy::Repeat)
    }

    /// Judges a region whose broker has the request, and whose nodes are silent.
    fn without_reply(&self, region: &Region<'_>) -> Verdict {
        let Region { report, unix, .. } = region;
        match report.obstacle.as_ref().filter(|_| !self.is_whole(region)) {
            Some(obstacle) if obstacle.kind == ObstacleKind::Suspect => {
                return Verdict::InDoubt(describe(obstacle), Remedy::AwaitLink);
            }
            // The region was lost between its receipt and its answers. A halt has no date, and stops
            // no answer.
            Some(obstacle) if obstacle.since.is_some() => {
                return Verdict::InDoubt(describe(obstacle), Remedy::Repeat);
            }
            Some(_) | None => {}
        }
        if let Some(clock) = report.clock {
            let ahead = clock.earliest.saturating_sub(*unix);
            let offset = Duration::from_secs(ahead.max(unix.saturating_sub(clock.latest)));
            if offset >= self.observed.ttl {
                let side = if ahead > 0 { "ahead of" } else { "behind" };
                let offset = human::span(offset);
                let reason = format!(
                    "its clock is {offset} {side} this machine's, so its nodes drop requests"
                );
                return Verdict::InDoubt(reason, Remedy::None);
            }
        }
        let must_answer = match self.observed.audience {
            Audience::All => true,
            Audience::WithAgent(_) => region.lists_connected_nodes() || report.has_agent,
            Audience::Selected | Audience::InRegions(_) | Audience::Service => false,
        };
        if !must_answer || region.nodes() == Nodes::Absent {
            Verdict::Reached
        } else if region.nodes() == Nodes::Unknown {
            Verdict::MayBeEmpty
        } else if report.is_local {
            Verdict::Missing(NO_NODE_ANSWERED.to_owned())
        } else {
            // Receipts have a connection of their own, so on a full line they overtake the replies.
            Verdict::Late(NO_NODE_ANSWERED.to_owned())
        }
    }

    /// Returns true if Choria's Federation Broker runs beside the gateways. Its replies name no region.
    fn has_federation_broker(&self) -> bool {
        self.observed.is_federated && self.observed.has_local_reply
    }

    fn add_unknown_federations(&self, judgement: &mut Judgement) {
        if self.has_federation_broker() {
            let note = "a Federation Broker answered: the regions behind it are not checked";
            return judgement.notes.push(note.to_owned());
        }
        let ranked = self.answers.ranked();
        let mut lists = ranked.iter().map(|received| &received.answer.unknown_federations);
        for name in lists.next().into_iter().flatten() {
            if lists.clone().all(|unknown| unknown.contains(name)) {
                let name = clean_line(name);
                let reason = "no gateway has this name in [federation] names";
                judgement.missing.regions.push(MissingRegion::new(&name, reason));
                judgement.known_regions.insert(name.into_owned());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use antiphon_wire::reach::{Obstacle, ReachAnswer, Sibling};

    use super::*;
    use crate::answers::Received;

    #[test]
    fn loss_that_only_a_starting_gateway_reports_is_waited_out() {
        let observed = Observed {
            audience: Audience::Selected,
            ttl: Duration::from_secs(60),
            is_federated: false,
            answered: BTreeSet::new(),
            has_local_reply: true,
            ..Observed::default()
        };
        let lost = Obstacle { kind: ObstacleKind::Blocked, since: Some(0), cause: String::new() };
        for is_ready in [false, true] {
            let report = RegionReport { obstacle: Some(lost.clone()), ..RegionReport::default() };
            let regions = [("us".to_owned(), report)].into();
            let answer = ReachAnswer { is_ready, regions, ..ReachAnswer::default() };
            let mut answers = Answers::default();
            answers.add(Received { answer, asked: Duration::ZERO, unix: 0 });

            let judgement = judge(&answers, &observed, 1);
            assert_eq!(judgement.missing.regions.len(), 1);
            assert_eq!(judgement.remedies.contains(&Remedy::AwaitLink), !is_ready);
        }
    }

    #[test]
    fn federation_broker_does_not_excuse_a_dead_gateway() {
        let observed = Observed {
            audience: Audience::All,
            ttl: Duration::from_secs(60),
            is_federated: true,
            answered: BTreeSet::new(),
            has_local_reply: true,
            ..Observed::default()
        };
        let dead = Sibling { gateway: "eu-2".to_owned(), is_older: false, heard_ms: None };
        for (siblings, missing) in [(Vec::new(), 0), (vec![dead], 1)] {
            let regions = [("us".to_owned(), RegionReport::default())].into();
            let answer = ReachAnswer { siblings, regions, ..ReachAnswer::default() };
            let mut answers = Answers::default();
            answers.add(Received { answer, asked: Duration::ZERO, unix: 0 });

            assert_eq!(judge(&answers, &observed, 1).missing.regions.len(), missing);
        }
    }
}
