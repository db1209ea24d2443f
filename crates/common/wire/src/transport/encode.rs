//! Builds transports.

use bytes::Bytes;

use crate::federation::Federation;
use crate::json::{ObjectWriter, array, string};
use crate::version::Version;

/// A transport that a client or node publishes.
#[derive(Clone, Copy, Debug)]
pub struct NewTransport<'a> {
    /// The protocol version.
    pub version: Version,
    /// The JSON of the secure request or secure reply. It is sent as base64.
    pub data: &'a [u8],
    /// The subject for replies. Requests need one, replies have none.
    pub reply_to: Option<&'a str>,
    /// The name of the publishing host. Clients read the names of discovered nodes from this
    /// header.
    pub sender: &'a str,
    /// The hops. The last is the publisher's own `[broker, identity, broker]`. A node puts the hops
    /// of the request before its own only if it also copies `federation`.
    pub seen_by: &'a [Vec<String>],
    /// The `federation` header. A node copies it from the request.
    pub federation: Option<&'a Federation>,
}

impl NewTransport<'_> {
    /// Returns the payload, with the members in Choria's order.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.data.len() * 4 / 3 + 512);
        let mut object = ObjectWriter::open(&mut out);
        object.text("protocol", self.version.transport_protocol());
        object.base64("data", self.data);
        object.member("headers", |out| self.write_headers(out));
        object.close();
        Bytes::from(out)
    }

    fn write_headers(&self, out: &mut Vec<u8>) {
        let keys = self.version.header_keys();
        let mut headers = ObjectWriter::open(out);
        headers.text_if_any(keys.reply_to, self.reply_to.unwrap_or_default());
        headers.text_if_any(keys.sender, self.sender);
        if !self.seen_by.is_empty() {
            headers.list(keys.seen_by, self.seen_by, |hop, out| {
                array(hop, out, |part, out| string(part, out));
            });
        }
        if let Some(federation) = self.federation {
            headers.member(keys.federation, |out| federation.write(&keys.in_federation, out));
        }
        headers.close();
    }
}
