//! Directed requests: copies of one request are gathered, and sent as one frame for each region.
//!
//! Each copy is decided separately, because hints may send it to different regions.

use antiphon_wire::RequestHead;

use crate::{
    Gateway, RegionId, Target,
    delivery::{
        records::RecordId,
        request_batches::{CopyId, RequestBatch, RequestBatches, RequestCopy},
    },
    gateway::message::{Traffic, create::OutgoingRequest, read::IncomingRequest},
};

/// The content that was parsed from the first copy.
#[derive(Debug)]
pub(crate) struct FirstCopy {
    head: RequestHead,
    reply_to: String,
    record: RecordId,
}

impl Gateway {
    /// Gathers a request for one node, and sends any other request to these regions. Requests that
    /// arrived earlier with the same reply subject are sent first.
    pub(crate) fn batch_or_send(
        &mut self,
        request: IncomingRequest,
        regions: &[RegionId],
        record: RecordId,
        kept: Option<CopyId>,
    ) {
        if let Target::Directed { identities } = &request.target
            && let [identity] = identities.as_slice()
            && RequestBatches::<FirstCopy>::accepts(&request.payload)
        {
            let IncomingRequest { head, reply_to, payload, .. } = &request;
            let copy = RequestCopy { payload: payload.clone(), reply_to, identity, regions, kept };
            let read = || FirstCopy { head: head.clone(), reply_to: reply_to.clone(), record };
            let batches = &mut self.traffic.request_batches;
            for batch in batches.add(&copy, self.now.mono, read).into_iter().flatten() {
                self.send_batch(batch);
            }
            return;
        }
        self.send_request_batch_of(&request.reply_to);
        let mut outgoing = OutgoingRequest::new(request, self.now.mono, record);
        outgoing.kept.extend(kept.map(|copy| (0, copy)));
        for region in regions {
            self.send_request(outgoing.clone(), region.clone());
        }
    }

    /// Sends the gathered requests with this reply subject.
    pub(crate) fn send_request_batch_of(&mut self, reply_to: &str) {
        if let Some(batch) = self.traffic.request_batches.close(reply_to) {
            self.send_batch(batch);
        }
    }

    /// Sends all gathered requests, because no further copies are waiting.
    pub(crate) fn send_request_batches(&mut self) {
        self.traffic.parsed_requests.clear();
        while let Some(batch) = self.traffic.request_batches.close_next() {
            self.send_batch(batch);
        }
    }

    /// Sends the requests that have been gathered for long enough.
    pub(crate) fn send_due_request_batches(&mut self) {
        while let Some(batch) = self.traffic.request_batches.close_due(self.now.mono) {
            self.traffic.parsed_requests.clear();
            self.send_batch(batch);
        }
    }

    fn send_batch(&mut self, mut batch: RequestBatch<FirstCopy>) {
        let FirstCopy { head, reply_to, record } = batch.read;
        for (region, identities) in batch.identities {
            let request = IncomingRequest {
                head: head.clone(),
                target: Target::Directed { identities },
                reply_to: reply_to.clone(),
                payload: batch.payload.clone(),
            };
            let mut outgoing = OutgoingRequest::new(request, batch.since, record);
            outgoing.kept = batch.kept.remove(&region).unwrap_or_default();
            self.send_request(outgoing, region);
        }
    }
}

impl Traffic {
    /// Returns the regions for which copies of a request are gathered, and not yet in the account.
    pub(crate) fn gathers_for(&self, request: &str) -> impl Iterator<Item = &RegionId> {
        let batches = self.request_batches.iter();
        let batches = batches.filter(move |batch| batch.read.head.id.as_str() == request);
        batches.flat_map(|batch| batch.identities.keys())
    }
}
