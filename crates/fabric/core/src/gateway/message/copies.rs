//! The latest requests to single nodes, as they were parsed.
//!
//! A client publishes the same bytes once for each node. Parsing them takes longer than all other
//! steps of a copy, whether it is then sent, stays in the region or waits for its verification.

use std::collections::VecDeque;

use antiphon_wire::Subject;
use bytes::Bytes;

use crate::{
    Target,
    delivery::request_batches::{OPEN_MAX, PAYLOAD_BYTES_MAX, same},
    gateway::message::read::{IncomingRequest, MessageRejection, Reader},
};

/// Requests of which further copies may follow, the oldest first.
///
/// Limits: [`OPEN_MAX`] requests of [`PAYLOAD_BYTES_MAX`] bytes, while copies are gathered.
#[derive(Debug, Default)]
pub(crate) struct ParsedRequests(VecDeque<IncomingRequest>);

impl ParsedRequests {
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    fn find(&self, payload: &Bytes) -> Option<&IncomingRequest> {
        self.0.iter().rev().find(|request| same(&request.payload, payload))
    }

    fn add(&mut self, request: &IncomingRequest) {
        if request.payload.len() > PAYLOAD_BYTES_MAX {
            return;
        }
        if self.0.len() >= OPEN_MAX {
            self.0.pop_front();
        }
        self.0.push_back(request.clone());
    }

    /// Returns the result of [`Reader::request`], without parsing a copy of a recent request.
    pub(crate) fn read(
        &mut self,
        reader: Reader<'_>,
        subject: &Subject,
        payload: Bytes,
    ) -> Result<IncomingRequest, MessageRejection> {
        let Subject::Node { collective, identity } = subject else {
            return reader.request(subject, payload);
        };
        // These checks depend on the subject, or on state that may have changed since the first copy.
        let first = self.find(&payload).filter(|first| {
            first.head.collective == *collective
                && reader.check_exported(collective, &payload).is_ok()
                && reader.replays.check(&first.head, reader.now).is_ok()
        });
        if let Some(IncomingRequest { head, reply_to, payload, .. }) = first {
            return Ok(IncomingRequest {
                head: head.clone(),
                target: Target::Directed { identities: vec![identity.to_string()] },
                reply_to: reply_to.clone(),
                payload: payload.clone(),
            });
        }
        let request = reader.request(subject, payload)?;
        self.add(&request);
        Ok(request)
    }
}
