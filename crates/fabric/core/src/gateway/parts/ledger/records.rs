//! The one place where the outcomes of messages are recorded: for `antiphon requests`, for the
//! audit log, and for the counts of observed collectives. No decision depends on them.

use std::time::Duration;

use antiphon_wire::Subject;
use bytes::Bytes;

use super::Ledger;
use crate::{
    Action, AdvertContent, AdvertDraft, Body, Config, DropReason, EndToEnd, FromBroker, Now,
    ObservedView, RegionId, Target,
    delivery::{
        observations::{Observed, ObservedNews},
        records::{HintedMessage, MessageOutcome, RecordId, RequestMessage, Units},
    },
    gateway::{
        message::read::addressed,
        parts::{broker::queue_groups::Intake, rules::Rules, view::FabricView},
    },
    model::policy::CallerProof,
};

impl Ledger {
    /// Records the outcome of a message under the id of its request.
    pub(crate) fn record(&mut self, id: &str, outcome: MessageOutcome<'_>, now: Now) -> RecordId {
        let (record, news) = self.account.records_mut().add(id, outcome, now);
        if let MessageOutcome::Observed(collective, observed) = outcome {
            self.observations.add(collective, observed, news, now.mono);
        }
        record
    }

    /// Adds the circumstances of a decision to the record of its request.
    pub(crate) fn record_circumstances(
        &mut self,
        record: RecordId,
        hinted: HintedMessage,
        view: FabricView<'_>,
    ) {
        let siblings = view.adverts.database().gateways_of(view.region()).filter(|gateway| {
            **gateway != view.me.gateway
                && view.adverts.is_active_with_healthy_route(gateway, &view.fabric.routes)
        });
        let records = self.account.records_mut();
        records.shared_with(record, siblings.cloned());
        records.hinted(record, hinted);
    }

    /// Records the content of a client's request that is rejected before the decision.
    pub(crate) fn record_undecided(
        &mut self,
        subject: &str,
        request: &str,
        payload: &Bytes,
        now: Now,
    ) {
        let parsed = Subject::parse(subject);
        let is_federated = matches!(parsed, Ok(Subject::FederationRequest { .. }));
        let target = parsed.ok().and_then(|parsed| Some(addressed(&parsed).ok()?.1));
        // The targets of a federated request are inside it.
        let target = target.unwrap_or_else(|| Target::Broadcast { agent: String::new() });
        let message = RequestMessage {
            from: &self.me.region.clone(),
            target: &target,
            payload,
            is_federated,
            proof: CallerProof::Unasked,
        };
        self.record(request, MessageOutcome::Undecided(message), now);
    }

    /// Records a dropped message that has no readable request id. Only the audit log shows it.
    pub(crate) fn record_unreadable(&mut self, subject: &str, reason: DropReason, now: Now) {
        self.account.records_mut().audit_unreadable(subject, reason, now.mono);
    }

    /// Records a request that has the mark of the fabric. A sibling publishes such requests, but so
    /// can any client or node, and our nodes run them all. Only the audit log shows it.
    pub(crate) fn record_claim(&mut self, message: &FromBroker, config: &Config, now: Now) {
        let FromBroker { subject, mark, payload, .. } = message;
        let Some(mark) = mark.as_ref().filter(|_| config.audit.is_some()) else { return };
        let parsed = Subject::parse(subject).ok();
        let Some(target) = parsed.and_then(|parsed| Some(addressed(&parsed).ok()?.1)) else {
            return;
        };
        let message = RequestMessage {
            from: &self.me.region,
            target: &target,
            payload,
            is_federated: false,
            proof: CallerProof::Unasked,
        };
        let records = self.account.records_mut();
        if let Err(reason) = records.audit_claim(mark, message, now.mono) {
            self.record_unreadable(subject, reason, now);
        }
    }

    /// Records that units of a frame were handed to our broker, or dropped here.
    pub(crate) fn record_units(&mut self, end: &EndToEnd, units: Units, now: Now) {
        let from = &end.creator.region;
        match (&end.body, units) {
            // The account records how our own units end.
            (Body::Request(_), Units::Dropped(..)) if end.creator.gateway == self.me.gateway => {}
            // Replies that were only to pass here are recorded by their creator, from the receipt.
            (Body::Reply(_), Units::Dropped(..)) if end.to != self.me.region => {}
            (Body::Reply(_), Units::Published(0)) | (Body::NodeEvent(_) | Body::Bucket(_), _) => {}
            (Body::Reply(reply), _) => {
                let outcome = MessageOutcome::Returned(from, units);
                self.record(&reply.request, outcome, now);
            }
            (Body::Request(request), _) => {
                let message = RequestMessage {
                    from,
                    target: &request.target,
                    payload: &request.payload,
                    is_federated: request.federated.is_some(),
                    proof: CallerProof::Unasked,
                };
                let outcome = MessageOutcome::Arrived(message, units);
                self.record(request.request.as_str(), outcome, now);
                if end.to == self.me.region {
                    let records = self.account.records_mut();
                    records.audit_received(&request.request, message, units, now.mono);
                }
            }
        }
    }

    /// Records what would have happened to a message. `id` is its request's, if it could be read.
    pub(crate) fn record_observed(
        &mut self,
        subject: &str,
        id: Option<&str>,
        what: Observed<'_>,
        view: FabricView<'_>,
    ) {
        let collective = subject.split('.').next().unwrap_or_default();
        let Some(collective) = view.config.export.get(collective) else { return };
        if let Some(id) = id {
            self.record(id, MessageOutcome::Observed(collective, what), view.now);
        } else {
            // The message may not be a request at all, so only its rejection is counted.
            let news = ObservedNews { is_new_request: false, is_new_outcome: true };
            self.observations.add(collective, what, news, view.now.mono);
        }
    }

    /// Passes the entries of the audit log that are due by this time to the driver.
    pub(crate) fn write_audit(&mut self, due_by: Duration, now: Now, actions: &mut Vec<Action>) {
        let entries = self.account.records_mut().take_audited(now.mono, due_by);
        actions.extend(entries.into_iter().map(|entry| Action::Audit(Box::new(entry))));
    }

    /// Returns the counts of each collective that this gateway only observes.
    pub(crate) fn observed_views(
        &self,
        now: Now,
        config: &Config,
        rules: &Rules,
    ) -> Vec<ObservedView> {
        let observed =
            config.export.iter().filter(|collective| !rules.forwards(collective, config));
        observed.map(|collective| self.observations.view(collective, now)).collect()
    }

    /// Marks the recent requests to a region: some of its answers may have been lost.
    pub(crate) fn doubt_answers_of(&mut self, region: &RegionId, view: FabricView<'_>) {
        let records = self.account.records_mut();
        records.doubt_answers_from(region, view.now);
        if *region == view.me.region {
            records.doubt_our_answers(region, view.now);
        }
    }

    /// Remembers in which collectives a region has nodes. After a restart of its broker or its gateways,
    /// hints show none until these return, but their silence must still be reported.
    pub(crate) fn note_nodes_in(&mut self, draft: &AdvertDraft, config: &Config, now: Now) {
        let AdvertContent::Hints(hints) = &draft.content else { return };
        for (collective, found) in &hints.collectives {
            if let Some(has_nodes) = found.shows_nodes()
                && config.export.contains(collective)
            {
                let records = self.account.records_mut();
                records.note_nodes(&draft.region, collective, has_nodes.then_some(now.mono));
            }
        }
    }

    /// Parses the recorded requests whose content has not been read yet.
    pub(crate) fn read_contents(&mut self) {
        self.account.records_mut().read_contents();
    }

    /// Counts a message that a gateway has published, and that has come back from the broker.
    pub(crate) fn on_marked(&mut self, message: &FromBroker, view: FabricView<'_>) {
        self.drops.marked += 1;
        self.record_claim(message, view.config, view.now);
    }

    /// Counts a message on our reply subjects that belongs to no request of this fabric.
    pub(crate) fn on_foreign_reply(&mut self) {
        self.drops.foreign += 1;
    }

    /// Begins or ends the counts of an observed collective, because the gateway has subscribed to an intake.
    pub(crate) fn on_subscribed(&mut self, intake: &Intake, now: Now) {
        match intake {
            Intake::ObservedRequests(collective) => {
                self.observations.begin(collective, now);
            }
            Intake::Requests(collective) => self.observations.end(collective),
            Intake::Events | Intake::Replies | Intake::FederatedRequests => {}
        }
    }
}
