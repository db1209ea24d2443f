//! The limits of a server, and the check of a publication against them.

use crate::{
    port::{Publication, RefusedPublish},
    protocol::{Info, encoded_len, headers_are_legal, is_publishable},
};

/// The limits of one server for publications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// The largest size of headers and payload together, in bytes.
    pub(crate) max_payload: usize,
    pub(crate) takes_headers: bool,
}

impl Limits {
    pub(crate) fn of(info: &Info) -> Self {
        Self { max_payload: info.max_payload, takes_headers: info.headers }
    }

    /// Returns the reason why a message must not be sent to this server, if there is one.
    pub(crate) fn refusal(
        &self,
        publication: &Publication,
        reply: Option<&str>,
    ) -> Option<RefusedPublish> {
        let Publication { subject, headers, payload } = publication;
        if !is_publishable(subject) || !reply.is_none_or(is_publishable) {
            return Some(RefusedPublish::BadSubject);
        }
        if !headers.is_empty() && !self.takes_headers {
            return Some(RefusedPublish::NoHeaders);
        }
        if !headers_are_legal(headers) {
            return Some(RefusedPublish::BadHeaders);
        }
        let too_large = encoded_len(headers) + payload.len() > self.max_payload;
        too_large.then_some(RefusedPublish::TooLarge { max_payload: self.max_payload })
    }
}
