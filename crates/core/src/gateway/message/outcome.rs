//! The one place where the outcomes of messages are recorded: for `antiphon requests`, for the
//! audit log, and for the counts of observed collectives. No decision depends on them.

use std::time::Duration;

use antiphon_wire::Subject;
use bytes::Bytes;

use crate::{
    Action, Body, Config, DropReason, EndToEnd, FromBroker, Gateway, Now, ObservedView,
    RequestsQuery, RequestsView, Target,
    delivery::{
        observations::{Observed, ObservedNews},
        records::{MessageOutcome, RecordId, RequestMessage, Units},
    },
    gateway::message::{Traffic, read::addressed},
    model::policy::CallerProof,
};

impl Traffic {
    /// Records the outcome of a message under the id of its request.
    pub(crate) fn record(&mut self, id: &str, outcome: MessageOutcome<'_>, now: Now) -> RecordId {
        let (record, news) = self.account.records_mut().add(id, outcome, now);
        if let MessageOutcome::Observed(collective, observed) = outcome {
            self.observations.add(collective, observed, news, now.mono);
        }
        record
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
}

impl Gateway {
    /// Records what would have happened to a message. `id` is its request's, if it could be read.
    pub(crate) fn record_observed(&mut self, subject: &str, id: Option<&str>, what: Observed<'_>) {
        let collective = subject.split('.').next().unwrap_or_default();
        let Some(collective) = self.config.export.get(collective) else { return };
        if let Some(id) = id {
            self.traffic.record(id, MessageOutcome::Observed(collective, what), self.now);
        } else {
            // The message may not be a request at all, so only its rejection is counted.
            let news = ObservedNews { is_new_request: false, is_new_outcome: true };
            self.traffic.observations.add(collective, what, news, self.now.mono);
        }
    }

    /// Passes the entries of the audit log that are due by this time to the driver.
    pub(crate) fn write_audit(&mut self, due_by: Duration) {
        let entries = self.traffic.account.records_mut().take_audited(self.now.mono, due_by);
        self.actions.extend(entries.into_iter().map(|entry| Action::Audit(Box::new(entry))));
    }

    /// Returns this gateway's records of requests, the latest first.
    #[must_use]
    pub fn requests(&self, wanted: &RequestsQuery, now: Now) -> RequestsView {
        self.traffic.account.records().views(wanted, now.mono)
    }

    /// Returns the counts of each collective that this gateway only observes.
    pub(crate) fn observed_views(&self, now: Now) -> Vec<ObservedView> {
        let observed = self.config.export.iter().filter(|collective| !self.forwards(collective));
        observed.map(|collective| self.traffic.observations.view(collective, now)).collect()
    }
}
