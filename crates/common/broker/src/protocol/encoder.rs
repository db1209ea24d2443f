//! Encoder for the operations that we send.

use core::fmt::NumBuffer;
use std::fmt::Write as _;

use bytes::{Buf, BytesMut};
use serde::Serialize;

use super::{Pattern, headers};
use crate::port::Publication;

/// The content of CONNECT. The field names are those of the protocol.
#[derive(Debug, Serialize)]
pub struct Connect<'a> {
    /// If true, the server answers each operation with +OK. Always false.
    pub verbose: bool,
    /// If true, the server also checks subjects. Not needed, because we check them ourselves.
    pub pedantic: bool,
    /// True if TLS is in use.
    pub tls_required: bool,
    /// The connection's name.
    pub name: &'a str,
    /// The language of the client.
    pub lang: &'a str,
    /// The client's version.
    pub version: &'a str,
    /// 1: we accept INFO at any time.
    pub protocol: u8,
    /// If true, our subscriptions also receive our own messages.
    pub echo: bool,
    /// True if we support HMSG.
    pub headers: bool,
    /// If true, the server answers requests that have no subscribers.
    pub no_responders: bool,
    /// The user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<&'a str>,
    /// The password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pass: Option<&'a str>,
    /// The token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_token: Option<&'a str>,
    /// The user's JWT.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jwt: Option<&'a str>,
    /// The public nkey.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nkey: Option<&'a str>,
    /// The signature over the nonce.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sig: Option<&'a str>,
}

/// A buffer that gathers operations for one write. Written bytes are removed from its front through
/// [`Buf`].
#[derive(Debug, Default)]
pub struct Encoder {
    buffer: BytesMut,
}

impl Encoder {
    /// Appends a CONNECT.
    pub fn connect(&mut self, connect: &Connect<'_>) {
        let json = serde_json::to_string(connect)
            .expect("a struct of strings and flags can be serialised");
        self.line(format_args!("CONNECT {json}"));
    }

    /// Appends a PING.
    pub fn ping(&mut self) {
        self.buffer.extend_from_slice(b"PING\r\n");
    }

    /// Appends a PONG.
    pub fn pong(&mut self) {
        self.buffer.extend_from_slice(b"PONG\r\n");
    }

    /// Appends a SUB.
    pub fn subscribe(&mut self, sid: u64, pattern: &Pattern) {
        match (pattern.subject(), pattern.group()) {
            (subject, None) => self.line(format_args!("SUB {subject} {sid}")),
            (subject, Some(group)) => self.line(format_args!("SUB {subject} {group} {sid}")),
        }
    }

    /// Appends an UNSUB.
    pub fn unsubscribe(&mut self, sid: u64) {
        self.line(format_args!("UNSUB {sid}"));
    }

    /// Appends a PUB, or an HPUB if there are headers. The caller has checked the subject and
    /// headers.
    pub fn publish(&mut self, publication: &Publication) {
        let Publication { subject, headers, payload } = publication;
        let header_bytes = headers::encoded_len(headers);
        let total_bytes = header_bytes + payload.len();
        self.buffer.reserve(subject.len() + total_bytes + 64);
        // This line is written for every message, and `line` would take several times as long.
        self.buffer.extend_from_slice(if header_bytes == 0 { b"PUB " } else { b"HPUB " });
        self.buffer.extend_from_slice(subject.as_bytes());
        if header_bytes > 0 {
            self.argument(header_bytes);
        }
        self.argument(total_bytes);
        self.buffer.extend_from_slice(b"\r\n");
        headers::encode(headers, &mut self.buffer);
        self.buffer.extend_from_slice(payload);
        self.buffer.extend_from_slice(b"\r\n");
    }

    /// Appends a PUB with a reply subject. The caller has checked both subjects.
    pub fn request(&mut self, subject: &str, reply: &str, payload: &[u8]) {
        self.line(format_args!("PUB {subject} {reply} {}", payload.len()));
        self.buffer.extend_from_slice(payload);
        self.buffer.extend_from_slice(b"\r\n");
    }

    fn argument(&mut self, number: usize) {
        self.buffer.extend_from_slice(b" ");
        self.buffer.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes());
    }

    fn line(&mut self, line: std::fmt::Arguments<'_>) {
        self.buffer.write_fmt(line).expect("writing to a buffer cannot fail");
        self.buffer.extend_from_slice(b"\r\n");
    }
}

impl Buf for Encoder {
    fn remaining(&self) -> usize {
        self.buffer.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.buffer.chunk()
    }

    fn advance(&mut self, count: usize) {
        self.buffer.advance(count);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn written(write: impl FnOnce(&mut Encoder)) -> String {
        let mut encoder = Encoder::default();
        write(&mut encoder);
        String::from_utf8(encoder.chunk().to_vec()).unwrap()
    }

    fn publication(headers: Vec<(String, String)>) -> Publication {
        Publication {
            subject: "a.b".to_owned(),
            headers: headers.into(),
            payload: Bytes::from_static(b"hello"),
        }
    }

    #[test]
    fn subscriptions_are_lines() {
        let plain = Pattern::new("a.>".to_owned(), None).unwrap();
        assert_eq!(written(|encoder| encoder.subscribe(7, &plain)), "SUB a.> 7\r\n");
        let grouped = Pattern::new("a".to_owned(), Some("g".to_owned())).unwrap();
        assert_eq!(written(|encoder| encoder.subscribe(8, &grouped)), "SUB a g 8\r\n");
        assert_eq!(written(|encoder| encoder.unsubscribe(8)), "UNSUB 8\r\n");
    }

    #[test]
    fn a_publication_is_plain_or_with_headers() {
        let plain = written(|encoder| encoder.publish(&publication(Vec::new())));
        assert_eq!(plain, "PUB a.b 5\r\nhello\r\n");
        let headers = vec![("K".to_owned(), "v".to_owned())];
        let with_headers = written(|encoder| encoder.publish(&publication(headers)));
        assert_eq!(with_headers, "HPUB a.b 18 23\r\nNATS/1.0\r\nK: v\r\n\r\nhello\r\n");
    }
}
