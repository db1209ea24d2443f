//! The outcome of a request: the regions that got it, their answers, and the messages that were
//! refused, lost or are in doubt.

mod named_nodes;

use std::{collections::BTreeMap, fmt, time::Duration};

use antiphon_core::{DropReason, RegionId, RequestView, RequestedNodes, Tally};

use super::{Merged, content::named, merged::add_tally};
use crate::{
    output::{human, summary},
    resource::{Total, add_count, drops::is_loss},
};

/// The age from which a request is late, if a region has neither confirmed it nor replied.
const LATE: Duration = Duration::from_secs(2);

/// The outcome of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The regions that were considered, by name.
    pub regions: BTreeMap<RegionId, RegionOutcome>,
    /// Messages that went to no region at all.
    pub refused: Vec<Problem>,
    /// The named nodes of other regions from which no reply came.
    pub unanswered: Option<Problem>,
    /// True if the request names nodes that gateways know neither to be in the client's region, nor to
    /// have replied.
    pub has_unseen_nodes: bool,
    /// The number of nodes that the request names.
    named: u64,
    /// Messages that would have been refused, if gateways did not only observe, by reason.
    pub refused_if_forwarded: BTreeMap<DropReason, u64>,
}

/// The outcome of a request in one region.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegionOutcome {
    /// True if the client published the request in this region.
    pub has_client: bool,
    /// True if nodes of this region got the request, or may have got it.
    pub is_reached: bool,
    /// The messages that the fabric carried to the region, if any.
    pub sent: Option<Sent>,
    /// The messages that would have gone to the region, if gateways did not only observe.
    pub observed: u64,
    /// The reason why the region did not get the request, for people.
    pub not_sent: Option<String>,
    /// The answers that came to the client from this region. `None` inside the client's own region,
    /// where gateways do not see them.
    pub answers: Option<u64>,
    /// Messages that were refused, lost or are in doubt.
    pub problems: Vec<Problem>,
    /// The reasons why the request did not get here, if all the nodes that it names were elsewhere.
    pub harmless: Vec<Problem>,
}

/// Messages for one region: one for a request to all nodes, one for each node that is named.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sent {
    /// All messages.
    pub all: u64,
    /// Messages that were published in the region.
    pub delivered: u64,
    /// Messages whose outcome is not known yet.
    pub pending: u64,
}

/// Messages that did not arrive, or may not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The kind of the messages.
    pub kind: ProblemKind,
    /// The number of messages.
    pub count: u64,
    /// The reason for which they were dropped; `None` if they are in doubt.
    pub reason: Option<DropReason>,
}

/// The kind of the messages that have a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemKind {
    /// Requests, of which there are this many for the region.
    RequestOf(u64),
    /// All messages for the region, of a request that names nodes. They show nothing about the
    /// region's share of these nodes: without its hints, a region is sent the message for every node.
    NotReached,
    /// The request, which was not sent because the region was lost.
    Unreachable,
    /// Requests that are still on their way long after they were sent.
    Late,
    /// Answers.
    Answer,
    /// Named nodes that have not replied, of this many.
    NoReplyOf(u64),
    /// Answers that a broker may have discarded before a gateway could count them.
    UncountedAnswers,
}

impl RegionOutcome {
    /// Returns true if all that the region missed was dropped because it was away.
    #[must_use]
    pub fn is_away(&self) -> bool {
        let is_away = |problem: &Problem| problem.reason == Some(DropReason::Away);
        !self.problems.is_empty() && self.problems.iter().all(is_away)
    }

    /// Returns short texts that describe the outcome in this region.
    #[must_use]
    pub fn words(&self) -> Vec<String> {
        let sent = match &self.sent {
            Some(Sent { all, delivered, pending }) if *pending > 0 => {
                Some(format!("{delivered} of {all} delivered, {pending} on the way"))
            }
            Some(Sent { all: 1, delivered: 1, .. }) => Some("delivered".to_owned()),
            Some(Sent { all, delivered, .. }) => Some(format!("{delivered} of {all} delivered")),
            None => self.not_sent.clone(),
        };
        let client = self.has_client.then(|| "asked from here".to_owned());
        let observed = human::count(self.observed, "message");
        let observed = (self.observed > 0).then(|| format!("only observed: {observed} not sent"));
        let harmless = self.harmless.iter().map(ToString::to_string);
        client.into_iter().chain(sent).chain(observed).chain(harmless).collect()
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.kind, self.count) {
            (ProblemKind::RequestOf(0 | 1), 1) => {}
            (ProblemKind::RequestOf(all), count) => write!(f, "{count} of {} ", all.max(count))?,
            (ProblemKind::NotReached, _) => {
                return write!(f, "not reached ({})", self.reason.unwrap_or(DropReason::Unknown));
            }
            (ProblemKind::Unreachable, _) => return f.write_str("unreachable at the time"),
            (ProblemKind::NoReplyOf(1), _) => return f.write_str("no reply from the node"),
            (ProblemKind::NoReplyOf(all), count) => {
                return write!(f, "no reply from {count} of {all} nodes");
            }
            (ProblemKind::Late, _) => return f.write_str("not reached yet"),
            (ProblemKind::UncountedAnswers, _) => {
                return f.write_str("answers may be missing (a gateway lost its broker)");
            }
            (ProblemKind::Answer, count) => write!(f, "{} ", human::count(count, "answer"))?,
        }
        match self.reason {
            None => f.write_str("in doubt"),
            Some(DropReason::Away) => f.write_str("away"),
            Some(reason) if is_loss(reason) => write!(f, "lost ({reason})"),
            Some(reason) => write!(f, "refused ({reason})"),
        }
    }
}

impl Outcome {
    /// Determines the outcome of a request from the records of all gateways that answered.
    #[must_use]
    pub fn of(merged: &Merged) -> Self {
        let request = &merged.request;
        let mut outcome = Self { refused: refused(request), ..Self::default() };
        if let Some(observed) = &request.observed {
            outcome.refused_if_forwarded.clone_from(&observed.refused);
            for (region, messages) in &observed.accepted {
                outcome.regions.entry(region.clone()).or_default().observed = *messages;
            }
        }
        outcome.add_requests(merged);
        outcome.add_answers(merged);
        outcome.add_kept_from(request);
        outcome.note_unreached(merged);
        outcome.account_for_named_nodes(merged);
        if let Some(region) = merged.client_region() {
            let is_reached = may_have_own_nodes(request, outcome.answers());
            let own = outcome.regions.entry(region.clone()).or_default();
            own.has_client = true;
            own.is_reached |= is_reached;
        }
        outcome
    }

    /// Returns the regions whose nodes got the request, or may have got it.
    pub fn reached(&self) -> impl Iterator<Item = &RegionId> {
        self.regions.iter().filter(|(_, outcome)| outcome.is_reached).map(|(region, _)| region)
    }

    /// Returns the regions that would have got the request, if gateways did not only observe.
    pub fn observed(&self) -> impl Iterator<Item = &RegionId> {
        self.regions.iter().filter(|(_, outcome)| outcome.observed > 0).map(|(region, _)| region)
    }

    /// Returns the number of answers that crossed regions.
    #[must_use]
    pub fn answers(&self) -> u64 {
        self.regions.values().filter_map(|region| region.answers).total()
    }

    /// Returns the problems as texts, each with its region.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let refused = self.refused.iter().chain(&self.unanswered).map(ToString::to_string);
        let would = self.refused_if_forwarded.keys();
        let refused = refused.chain(would.map(|reason| format!("would be refused ({reason})")));
        let regions =
            self.regions.iter().filter(|(_, it)| !it.problems.is_empty() && !it.is_away());
        let regions =
            regions.map(|(name, outcome)| format!("{name}: {}", human::list(&outcome.problems)));
        refused.chain(regions).collect()
    }

    /// Returns the regions that did not get the request, although that is not a problem of this request.
    #[must_use]
    pub fn notes(&self) -> Option<String> {
        let away = self.regions.iter().filter(|(_, it)| it.is_away()).map(|(site, _)| site);
        let mut notes: Vec<String> = antiphon_client::away_line(away).into_iter().collect();
        // A list of names often comes from a discovery, which has then missed these regions too.
        if self.named > 1 {
            let missed = self.regions.iter().filter(|(_, it)| !it.harmless.is_empty());
            notes.extend(summary::names(
                missed.map(|(name, it)| format!("{name}: {}", human::list(&it.harmless))),
            ));
        }
        if notes.is_empty() { None } else { Some(notes.join("; ")) }
    }

    fn add_requests(&mut self, merged: &Merged) {
        for units in &merged.request.sent {
            let Tally { created, delivered, dropped, in_doubt, .. } = &units.tally;
            let sent = Sent { all: *created, delivered: *delivered, pending: units.pending };
            self.add_sent(&units.region, sent, dropped, *in_doubt);
        }
        if !merged.request.sent.is_empty() {
            return;
        }
        // The gateway where the request entered did not answer, or was not asked.
        for part in &merged.parts {
            for published in &part.record.published {
                let all = published.dropped.values().chain([&published.count]).total();
                let sent = Sent { all, delivered: published.count, pending: 0 };
                self.add_sent(&part.region, sent, &published.dropped, 0);
            }
        }
    }

    fn add_sent(
        &mut self,
        region: &RegionId,
        sent: Sent,
        dropped: &BTreeMap<DropReason, u64>,
        in_doubt: u64,
    ) {
        let outcome = self.regions.entry(region.clone()).or_default();
        let known = outcome.sent.get_or_insert_with(Sent::default);
        add_count(&mut known.all, sent.all);
        add_count(&mut known.delivered, sent.delivered);
        add_count(&mut known.pending, sent.pending);
        outcome.is_reached |= sent.delivered > 0 || sent.pending > 0 || in_doubt > 0;
        outcome.problems.extend(problems(ProblemKind::RequestOf(sent.all), dropped, in_doubt));
    }

    fn add_answers(&mut self, merged: &Merged) {
        for (region, answers) in answers(merged) {
            let outcome = self.regions.entry(region).or_default();
            outcome.answers = Some(answers.delivered);
            let problems = problems(ProblemKind::Answer, &answers.dropped, answers.in_doubt);
            outcome.problems.extend(problems);
        }
        for region in &merged.request.answers_in_doubt {
            let problem = Problem { kind: ProblemKind::UncountedAnswers, count: 0, reason: None };
            self.regions.entry(region.clone()).or_default().problems.push(problem);
        }
        let client = merged.client_region();
        for (region, outcome) in &mut self.regions {
            if outcome.sent.is_some() && client != Some(region) {
                outcome.answers.get_or_insert(0);
            }
        }
    }

    /// Adds the regions that did not get the request, or some of its messages.
    fn add_kept_from(&mut self, request: &RequestView) {
        for kept in &request.kept_from {
            let outcome = self.regions.entry(kept.region.clone()).or_default();
            let refusal = DropReason::from_label(&kept.why).filter(|reason| !reason.is_local());
            if refusal.is_some() || outcome.not_sent.is_none() {
                outcome.not_sent = Some(not_sent(&kept.why));
            }
            // A policy may exclude a region that does not have the named nodes anyway. That is its
            // normal work, whereas a halt is an exception that every user should see.
            let is_harmless = (is_named(request) || outcome.sent.is_some())
                && refusal != Some(DropReason::Halted);
            let is_known = request.refused.iter().any(|rejected| Some(rejected.reason) == refusal);
            if refusal.is_some() && !is_harmless && !is_known && request.observed.is_none() {
                let kind = ProblemKind::RequestOf(request.messages);
                outcome.problems.push(Problem { kind, count: kept.count, reason: refusal });
            }
        }
        for (region, absence) in &request.unreachable {
            let outcome = self.regions.entry(region.clone()).or_default();
            if absence.is_away {
                outcome.not_sent = Some("not sent: it was away".to_owned());
            } else if outcome.problems.is_empty() {
                outcome.not_sent = Some("not sent".to_owned());
                let kind = ProblemKind::Unreachable;
                outcome.problems.push(Problem { kind, count: 0, reason: None });
            }
        }
    }

    /// Marks the regions to which messages were sent, but which show no sign of any of them.
    fn note_unreached(&mut self, merged: &Merged) {
        for outcome in self.regions.values_mut() {
            let has_answered = outcome.answers.is_some_and(|answers| answers > 0);
            outcome.is_reached |= has_answered;
            let Some(sent) = outcome.sent.filter(|sent| sent.delivered == 0 && !has_answered)
            else {
                continue;
            };
            if sent.pending == sent.all && sent.pending > 0 {
                outcome.is_reached = false;
                if merged.age >= LATE {
                    let kind = ProblemKind::Late;
                    outcome.problems.push(Problem { kind, count: sent.pending, reason: None });
                }
            } else if !outcome.is_reached && is_named(&merged.request) {
                let losses =
                    outcome.problems.iter_mut().filter(|it| it.reason.is_some_and(is_loss));
                losses.for_each(|problem| problem.kind = ProblemKind::NotReached);
            }
        }
    }
}

fn is_named(request: &RequestView) -> bool {
    let nodes = request.content.as_ref().map(|content| &content.nodes);
    matches!(nodes, Some(RequestedNodes::Named { .. }))
}

/// Returns why a region did not get a request, from the label of the rejection.
fn not_sent(why: &str) -> String {
    match why {
        "natively-joined" | "heard-through" => "reached through a joined broker".to_owned(),
        "not-there" => "not sent: it does not have these nodes".to_owned(),
        "service-not-offered" => "not sent: it does not have the service".to_owned(),
        "service-elsewhere" => "not sent: a nearer region has the service".to_owned(),
        other => format!("not sent: {other}"),
    }
}

/// Returns the messages that went to no region at all.
fn refused(request: &RequestView) -> Vec<Problem> {
    let kind = ProblemKind::RequestOf(request.messages);
    let problem = |rejected: &antiphon_core::RejectedMessages| Problem {
        kind,
        count: rejected.count,
        reason: Some(rejected.reason),
    };
    request.refused.iter().map(problem).collect()
}

fn problems(kind: ProblemKind, dropped: &BTreeMap<DropReason, u64>, in_doubt: u64) -> Vec<Problem> {
    let dropped = dropped.iter().map(|(reason, count)| (Some(*reason), *count));
    let all = dropped.chain([(None, in_doubt)]).filter(|(_, count)| *count > 0);
    all.map(|(reason, count)| Problem { kind, count, reason }).collect()
}

/// Returns true if nodes of the client's own region may have got the request. If the request names
/// nodes, this is assumed unless answers or hints show that all of them are in other regions.
fn may_have_own_nodes(request: &RequestView, answers: u64) -> bool {
    let Some(content) = &request.content else { return !request.local.is_empty() };
    let may_have = match content.nodes {
        RequestedNodes::All => true,
        RequestedNodes::Named { count, .. } => {
            count.unwrap_or_else(|| named(request)).max(1) > answers.max(request.for_other_regions)
        }
        RequestedNodes::Service => false,
    };
    !content.is_federated && (may_have || !request.local.is_empty())
}

/// Returns the answers from each region. Both the gateway that sent an answer and the one that
/// published it for the client may have recorded it, so it is not counted twice.
fn answers(merged: &Merged) -> BTreeMap<RegionId, Tally> {
    let mut all: BTreeMap<RegionId, Tally> = BTreeMap::new();
    for part in &merged.parts {
        for units in &part.record.answered {
            add_tally(all.entry(part.region.clone()).or_default(), &units.tally);
        }
    }
    for returned in &merged.request.returned {
        let sum = all.entry(returned.region.clone()).or_default();
        sum.delivered = sum.delivered.max(returned.published);
        for (reason, count) in &returned.dropped {
            let known = sum.dropped.entry(*reason).or_default();
            *known = (*known).max(*count);
        }
    }
    all
}
