//! The explanation of events of nodes, with the functions that send them.

use antiphon_wire::EventSubject;

use super::{
    Asking, CheckOutcome, Explainer,
    checks::{check, passed},
    path::{EntryPoint, SampleMessage, transit_note},
};
use crate::{
    Arrival, CandidateView, CheckResult, DropReason, Explanation, Offer, RegionId, Rejection,
    gateway::{
        message::node_events::EventRouting,
        parts::{rules::node_events::as_request, siblings::joins::NativeJoins},
    },
    model::policy::{Direction, Effect, Verdict},
};

impl Explainer<'_> {
    /// Returns the subject if it is that of an event which our region may send or receive.
    pub(super) fn exchanged_event(&self, subject: &str, from: &RegionId) -> Option<EventSubject> {
        let subject = EventSubject::try_from(subject).ok()?;
        let is_sent = self.view.config.events.send.contains(&subject.kind());
        (is_sent || from != self.view.region()).then_some(subject)
    }

    pub(super) fn explain_event(
        &self,
        asking: Asking<'_>,
        subject: &EventSubject,
        explanation: &mut Explanation,
    ) -> CheckOutcome {
        let checks = &mut explanation.checks;
        let kind = subject.kind();
        passed(checks, "subject", format!("an event of a node, of the kind {}", kind.label()));
        if explanation.from != *self.view.region() {
            let detail = "only that region knows which events it sends: ask one of its gateways";
            checks.push(check("export", CheckResult::Unknown, detail.to_owned()));
            explanation.candidates = vec![self.explain_event_arrival(subject, explanation)];
            return Ok(());
        }
        let detail = format!("[events] send lists {}", kind.label());
        passed(checks, "export", detail);
        let entry_point = EntryPoint::new(asking.assumptions, explanation);
        let policy = asking.intent.policy;
        let routing = EventRouting { policy, table: Some(&entry_point.table) };
        let sample = SampleMessage::event(subject.clone());
        let offers = self.view.adverts.database().offers();
        let mut regions: Vec<&RegionId> = offers.map(|(region, _)| region).collect();
        regions.sort_unstable();
        regions.dedup();
        let view = |region: &RegionId| {
            let rejection = self.event_rejection(subject, region, routing);
            let way = rejection.is_none().then(|| self.path_to(&entry_point, &sample, region));
            let detail = match &rejection {
                None => "it wants such events".to_owned(),
                Some(Rejection::OwnRegion) => "the event was published there".to_owned(),
                Some(Rejection::HeardThrough { through }) => {
                    format!("its broker is joined with that of {through}, which gets the event")
                }
                Some(rejection) => rejection.to_string(),
            };
            let note = transit_note(
                self.view.adverts.database(),
                self.view.region(),
                region,
                way.as_ref(),
            );
            CandidateView { way, ..CandidateView::new(region, rejection, detail + &note) }
        };
        explanation.candidates = regions.into_iter().map(view).collect();
        let rejections =
            explanation.candidates.iter().map(|candidate| candidate.rejection.as_ref());
        let mut refused = DropReason::NoRegion;
        for rejection in rejections {
            match rejection {
                None => return Ok(()),
                Some(Rejection::PolicyExport { .. }) => refused = DropReason::PolicyExport,
                Some(_) => {}
            }
        }
        Err(refused)
    }

    /// Returns the reason why a region does not get an event of ours.
    fn event_rejection(
        &self,
        subject: &EventSubject,
        region: &RegionId,
        routing: EventRouting<'_>,
    ) -> Option<Rejection> {
        let ours = self.view.region();
        let wants =
            |(other, offer): (&RegionId, &Offer)| other == region && offer.wants(subject, ours);
        if region == ours {
            return Some(Rejection::OwnRegion);
        }
        if !self.view.adverts.database().offers().any(wants) {
            return Some(Rejection::EventNotWanted);
        }
        if routing.policy.shut_out.contains(region) {
            return Some(Rejection::ShutOut);
        }
        if self.siblings.is_native(region) {
            return Some(Rejection::NativelyJoined);
        }
        let (joins, regions) = (
            NativeJoins::of(self.view.adverts.database()),
            self.decider.event_destinations(subject, routing),
        );
        let is_heard = |other: &&RegionId| *other != region && joins.contains(other, region);
        if let Some(through) = regions.iter().find(is_heard) {
            return Some(Rejection::HeardThrough { through: through.clone() });
        }
        let asked = as_request(Direction::Export, ours, region, subject);
        match routing.policy.judge(&asked) {
            Verdict::Ruled(Effect::Deny, rule) => {
                Some(Rejection::PolicyExport { rule: rule.map(|rule| rule.name.clone()) })
            }
            Verdict::Ruled(Effect::Allow, _)
            | Verdict::WantsAction
            | Verdict::WantsProof
            | Verdict::Forged => None,
        }
    }

    /// Returns what our region decides about an event of another one.
    fn explain_event_arrival(
        &self,
        subject: &EventSubject,
        explanation: &Explanation,
    ) -> CandidateView {
        let (from, ours) = (&explanation.from, self.view.region());
        let (accepted, detail) = if self.rules.shuts_out(from) {
            (Err(DropReason::ShutOut), format!("its policy shuts out {from}"))
        } else if self.rules.wants_event(subject, from, self.view.config) {
            self.rules.judge_foreign(&as_request(Direction::Accept, from, ours, subject))
        } else {
            (Err(DropReason::NotAccepted), "it does not want such events".to_owned())
        };
        let arrival = Some(Arrival { refused: accepted.err(), detail });
        CandidateView { arrival, ..CandidateView::new(ours, None, String::new()) }
    }
}
