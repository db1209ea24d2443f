//! Explanations of what would happen to a message. They use the functions that handle real
//! messages: `Reader::request`, `Decider::decide`, `Reader::federated`,
//! `Decider::read_target`, `Reader::reply` and
//! [`next_routing_step`](crate::fabric::routes::next_routing_step).

mod arrival;
mod assumptions;
mod checks;
mod events;
mod federated;
mod path;
mod reply;

use std::time::Duration;

use antiphon_wire::{CallerId, Collective, RequestHead, RequestId, Subject, Transport, Version};
use bytes::Bytes;

use self::{
    assumptions::Assumptions,
    checks::{check, describe, failed, hint_detail, malformed, no_message, passed, rules, unheard},
    path::{EntryPoint, SampleMessage, ruled_carriers},
};
use crate::{
    CandidateView, CheckResult, DropReason, ExplainError, ExplainQuery, Explanation, Gateway,
    IdentityHash, Interest, MessageKind, NodeHint, Now, RegionId, Rejection, STARTUP_SUBJECT,
    Target, Verdict,
    gateway::{
        message::{
            Traffic,
            create::flow_of,
            decide::{Decider, DecisionInput, OperatorIntent},
            read::{IncomingRequest, SignedRequest, addressed},
        },
        parts::{
            broker::Broker,
            hints::Hinting,
            rules::{
                Rules,
                facts::{CallerCheck, RequestFacts},
                verification::FlowKey,
            },
            siblings::Siblings,
            view::FabricView,
        },
    },
    model::policy::{CallerProof, Policy},
};

/// Values for what the operator has not given.
const AGENT: &str = "discovery";
const CALLER: &str = "choria=unknown";
/// Placeholder for the unknown reply subject. It affects only the choice among equal next hops.
const REPLY_TO: &str = "mcollective.reply.unknown";

/// The question of the operator, and what it assumes.
#[derive(Clone, Copy, Debug)]
struct Asking<'a> {
    asked: &'a ExplainQuery,
    parsed: &'a Subject,
    assumptions: &'a Assumptions<'a>,
    /// The assumed policy and orders, or else those in force.
    intent: OperatorIntent<'a>,
    now: Now,
}

/// The result of the checks: `Ok`, or the reason why the message would be dropped.
type CheckOutcome = Result<(), DropReason>;

impl Gateway {
    /// Explains step by step what would happen to a message that is published on this subject, with
    /// the functions that decide it. Changes nothing.
    ///
    /// If the decision would wait for an answer (about a signature, or from the brokers about a
    /// local service), a check reports that, and the explanation goes on as if the answer were
    /// favourable. So it is too optimistic for a request with a forged signature.
    ///
    /// For a message of another region the explanation depends on adverts, because the rules and
    /// queues of that region are not known here. To be certain, ask a gateway of that region. In
    /// the same way, only a gateway of a region that gets the message can explain whether that
    /// region accepts it.
    ///
    /// Returns an error for a name that no gateway has advertised, and for a text that is invalid
    /// in its place.
    pub fn explain(&self, asked: &ExplainQuery, now: Now) -> Result<Explanation, ExplainError> {
        self.explainer().explain(asked, now)
    }

    pub(crate) fn explainer(&self) -> Explainer<'_> {
        Explainer {
            view: self.view(),
            decider: self.decider(),
            rules: &self.rules,
            hints: &self.hints,
            siblings: &self.siblings,
            broker: &self.broker,
            traffic: &self.traffic,
        }
    }
}

impl Explainer<'_> {
    /// Explains step by step what would happen to a message that is published on this subject, with
    /// the functions that decide it. Changes nothing.
    fn explain(&self, asked: &ExplainQuery, now: Now) -> Result<Explanation, ExplainError> {
        let from = asked.from.clone().unwrap_or_else(|| self.view.region().clone());
        let orders = |policy: &Policy| self.rules.orders().under(policy);
        let assumptions = Assumptions::new(
            self.view.fabric.routes.graph(),
            self.view.region(),
            &asked.what_if,
            orders,
        )?;
        let entry = assumptions.entry(&from, self.view.me)?;
        let parsed = Subject::parse(&asked.subject);
        let parsed = parsed.map_err(|error| ExplainError::Illegal(error.to_string()))?;
        let (caller, request) = named_in(asked);
        let mut explanation = Explanation {
            subject: asked.subject.clone(),
            kind: self.kind(&asked.subject, &parsed, &from),
            caller,
            request,
            first_hand: entry == self.view.me.gateway,
            table_version: self.view.fabric.routes.graph_version(),
            checks: Vec::new(),
            candidates: Vec::new(),
            refused: None,
            hold: self.view.config.periods.hold,
            away: Vec::new(),
            from,
            entry,
        };
        let intent = assumptions.assumed_intent().unwrap_or(self.rules.intent());
        let asking = Asking { asked, parsed: &parsed, assumptions: &assumptions, intent, now };
        let came = match explanation.kind {
            MessageKind::Request => self.explain_request(asking, &mut explanation)?,
            MessageKind::Federated => self.explain_federated(asking, &mut explanation)?,
            MessageKind::Reply => self.explain_reply(asking, &mut explanation),
        };
        explanation.refused = came.err();
        let waiting = explanation.candidates.iter().filter(|candidate| {
            candidate.way.as_ref().is_some_and(|way| way.next == crate::NextStep::Wait)
        });
        let holds = waiting.map(|candidate| self.traffic.hold_for(&candidate.region, self.view));
        explanation.hold = holds.fold(explanation.hold, Ord::max);
        let accepted = explanation.candidates.iter().filter(|it| it.rejection.is_none());
        let away = accepted.map(|candidate| &candidate.region).filter(|it| self.view.is_away(it));
        explanation.away = away.cloned().collect();
        Ok(explanation)
    }

    fn kind(&self, subject: &str, parsed: &Subject, from: &RegionId) -> MessageKind {
        match parsed {
            Subject::FederationReply { .. } if from != self.view.region() => MessageKind::Reply,
            _ if from == self.view.region() && self.broker.is_reply_subject(subject) => {
                MessageKind::Reply
            }
            Subject::FederationRequest { .. } => MessageKind::Federated,
            Subject::Broadcast { .. }
            | Subject::Service { .. }
            | Subject::Node { .. }
            | Subject::Reply(_)
            | Subject::FederationReply { .. }
            | Subject::Lifecycle { .. }
            | Subject::Other(_) => MessageKind::Request,
        }
    }

    fn explain_request(
        &self,
        asking: Asking<'_>,
        explanation: &mut Explanation,
    ) -> Result<CheckOutcome, ExplainError> {
        if let Some(event) = self.exchanged_event(&asking.asked.subject, &explanation.from) {
            return Ok(self.explain_event(asking, &event, explanation));
        }
        if asking.asked.subject == STARTUP_SUBJECT {
            let detail = "a node has started; gateways do not forward this message";
            passed(&mut explanation.checks, "subject", detail.to_owned());
            return Ok(Ok(()));
        }
        let entering = match self.read_request(asking, explanation)? {
            Ok(entering) => entering,
            Err(reason) => return Ok(Err(reason)),
        };
        Ok(match self.request_facts(asking, &entering, explanation) {
            Ok(facts) => self.explain_decision(asking, &entering, &facts, explanation),
            Err(reason) => Err(failed(&mut explanation.checks, "rules", "", reason)),
        })
    }

    /// Adds the checks that come before the decision.
    fn read_request(
        &self,
        asking: Asking<'_>,
        explanation: &mut Explanation,
    ) -> Result<Result<IncomingRequest, DropReason>, ExplainError> {
        let Asking { asked, parsed, .. } = asking;
        let checks = &mut explanation.checks;
        let (collective, target) = match addressed(parsed) {
            Ok(addressed) => addressed,
            Err(reason) => return Ok(Err(failed(checks, "subject", unheard(parsed), reason))),
        };
        passed(checks, "subject", describe(collective, &target));
        let from = &explanation.from;
        if !self.exports(from, collective) {
            let detail = format!("region {from} does not export the collective {collective}");
            return Ok(Err(failed(checks, "export", &detail, DropReason::NotExported)));
        }
        if from == self.view.region() && !self.rules.forwards(collective, self.view.config) {
            let detail = format!(
                "this gateway only observes the collective {collective} and forwards nothing; this is \
                 what follows after `antiphon observe off`"
            );
            checks.push(check("observe", CheckResult::Unknown, detail));
        }
        passed(checks, "export", format!("region {from} exports the collective {collective}"));
        let Some(payload) = &asked.payload else {
            checks.push(no_message());
            return assumed_request(asked, collective, target).map(Ok);
        };
        Ok(match self.traffic.reader(self.view).request(parsed, payload.clone()) {
            Ok(entering) => {
                passed(checks, "message", "a well-formed request".to_owned());
                Ok(entering)
            }
            Err(rejection) => {
                Err(malformed(checks, payload, self.view.config.limits.frame_bytes_max, &rejection))
            }
        })
    }

    /// Returns the facts about a request that are not in its head. If there is no message, the
    /// caller and the action are those that the operator has given.
    fn request_facts(
        &self,
        asking: Asking<'_>,
        entering: &IncomingRequest,
        explanation: &mut Explanation,
    ) -> Result<RequestFacts, DropReason> {
        let Asking { asked, now, .. } = asking;
        let ours = explanation.from == *self.view.region();
        let to = self.rules.holding(&entering.head.collective, self.view).filter(|_| ours);
        let checks = &mut explanation.checks;
        let mut facts = self.rule_facts(asking, entering.signed(), to, checks)?;
        let service = matches!(entering.target, Target::Service { .. }) && ours;
        facts.service = self.broker.known_interest(&asked.subject, now.mono, self.view);
        if service
            && self.broker.asks_brokers(&asked.subject, &entering.payload, now.mono, self.view)
        {
            facts.service = Some(Interest::Absent);
            let detail = "the brokers would be asked for a local service; this is what follows \
                where there is none";
            checks.push(check("service", CheckResult::Unknown, detail.to_owned()));
        }
        Ok(facts)
    }

    /// Finds out what the rules need to know about a request for these regions.
    fn rule_facts<'r>(
        &self,
        asking: Asking<'_>,
        request: SignedRequest<'_>,
        to: impl Iterator<Item = &'r RegionId> + Clone,
        checks: &mut Vec<crate::Check>,
    ) -> Result<RequestFacts, DropReason> {
        let Asking { asked, now, .. } = asking;
        let policy = asking.intent.policy;
        let mut unproved = |detail: String| {
            checks.push(check("signature", CheckResult::Unknown, detail));
        };
        if asked.payload.is_none() {
            let proof =
                if asked.caller.is_some() { CallerProof::Verified } else { CallerProof::Refused };
            if policy.export.rules.iter().any(|rule| !rule.callers.is_empty()) {
                unproved(match &asked.caller {
                    Some(caller) => format!("assumed to prove the caller {caller}"),
                    None => "no caller was given: assumed to prove none".to_owned(),
                });
            }
            return Ok(RequestFacts {
                action: Some(asked.action.clone()),
                ..RequestFacts::head(proof, now)
            });
        }
        let flow =
            FlowKey { creator: None, flow: flow_of(&self.view.me.gateway, request.reply_to) };
        let proof = self.rules.verification().recall(&flow, request.payload, now.mono);
        let mut facts = RequestFacts::head(proof, now);
        if facts.gather_for_export(policy, request, self.view.region(), to.clone())?
            == CallerCheck::Needed
        {
            unproved(format!(
                "it would be verified first: assumed to prove the caller {}",
                request.head.caller
            ));
            facts.proof = CallerProof::Verified;
            facts.gather_for_export(policy, request, self.view.region(), to)?;
        }
        Ok(facts)
    }

    fn exports(&self, region: &RegionId, collective: &Collective) -> bool {
        if region == self.view.region() {
            return self.view.config.export.contains(collective);
        }
        let mut offers = self.view.adverts.database().offers();
        offers.any(|(other, offer)| {
            other == region && self.rules.is_held(offer, collective, self.view.config)
        })
    }

    fn explain_decision(
        &self,
        asking: Asking<'_>,
        entering: &IncomingRequest,
        facts: &RequestFacts,
        explanation: &mut Explanation,
    ) -> CheckOutcome {
        let Asking { assumptions, now, .. } = asking;
        let (head, target) = (&entering.head, &entering.target);
        let origin = explanation.from.clone();
        let entry_point = EntryPoint::new(assumptions, explanation);
        let (intent, table) = (asking.intent, Some(&entry_point.table));
        let asked = DecisionInput { head, origin: &origin, target, facts, intent, table };
        let decision = self.decider.decide(&asked);
        let ours = origin == *self.view.region();
        let rejected = decision.rejected.as_ref();
        explanation.checks.extend(rules(rejected, &asked, ours.then_some(self.rules.start())));
        let sample = SampleMessage::request(head, target.clone(), &entering.reply_to);
        let view = |region: &RegionId, verdict: &Verdict| {
            let hint = self.node_hint(region, head, target, now);
            let rejection = match verdict {
                Verdict::Accepted => None,
                Verdict::Rejected(rejection) => Some(rejection.clone()),
            };
            let detail = match &rejection {
                Some(Rejection::NotThere { .. }) => hint_detail(hint),
                Some(rejection) => rejection.to_string(),
                None if ours => asked.export_reason(region),
                None => "it exports the collective".to_owned(),
            };
            let way = rejection.is_none().then(|| self.path_to(&entry_point, &sample, region));
            let arrives = way.is_some() && !ours && region == self.view.region();
            let arrival = arrives.then(|| self.explain_arrival(asking, entering, &origin));
            let database = self.view.adverts.database();
            let ruled_by = ruled_carriers(database, &origin, region, way.as_ref());
            let is_between = !ours && ![&origin, self.view.region()].contains(&region);
            let transit =
                is_between.then(|| self.explain_transit(asking, entering, &origin, region));
            let view = CandidateView::new(region, rejection, detail);
            CandidateView { hint, way, arrival, ruled_by, transit, ..view }
        };
        let views = decision.candidates.iter().map(|it| view(&it.region, &it.verdict));
        explanation.candidates = views.collect();
        decision.reason_if_not_forwarded().map_or(Ok(()), Err)
    }

    /// Returns what the hints report about the requested node.
    fn node_hint(
        &self,
        region: &RegionId,
        head: &RequestHead,
        target: &Target,
        now: Now,
    ) -> Option<NodeHint> {
        let Target::Directed { identities } = target else { return None };
        let [identity] = identities.as_slice() else { return None };
        let hint =
            self.hints.hint_of(region, &head.collective, IdentityHash::of(identity), self.view);
        let age = (!hint.read.is_zero()).then(|| now.unix.saturating_sub(hint.read));
        Some(NodeHint { holding: hint.holding, age })
    }
}

/// Returns the caller and the request id that a message names, even if the message is invalid.
fn named_in(asked: &ExplainQuery) -> (Option<String>, Option<String>) {
    let Some(payload) = &asked.payload else { return (asked.caller.clone(), None) };
    let head =
        Transport::decode(payload.clone()).ok().and_then(|transport| transport.request_head().ok());
    let head = head.map(|head| (head.caller.to_string(), head.id.to_string()));
    head.unzip()
}

/// Returns a well-formed request on a subject, with the properties that the operator has given.
fn assumed_request(
    asked: &ExplainQuery,
    collective: &Collective,
    target: Target,
) -> Result<IncomingRequest, ExplainError> {
    let illegal = |error: antiphon_wire::IdError| ExplainError::Illegal(error.to_string());
    let agent = match &target {
        Target::Broadcast { agent } | Target::Service { agent } => agent.as_str(),
        Target::Directed { .. } => asked.agent.as_deref().unwrap_or(AGENT),
    };
    let caller = asked.caller.as_deref().unwrap_or(CALLER);
    let head = RequestHead {
        version: Version::V1,
        id: RequestId::try_from("0".repeat(32)).map_err(illegal)?,
        caller: CallerId::try_from(caller).map_err(illegal)?,
        collective: collective.clone(),
        agent: agent.parse().map_err(illegal)?,
        ttl: Duration::from_secs(60),
        time: Duration::ZERO,
        fingerprint: antiphon_wire::Fingerprint::default(),
    };
    Ok(IncomingRequest { head, target, reply_to: REPLY_TO.to_owned(), payload: Bytes::new() })
}

/// The state that an explanation reads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Explainer<'a> {
    view: FabricView<'a>,
    decider: Decider<'a>,
    rules: &'a Rules,
    hints: &'a Hinting,
    siblings: &'a Siblings,
    broker: &'a Broker,
    traffic: &'a Traffic,
}
