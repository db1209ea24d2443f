//! Changes the caller and the time to live of a request, so that a gateway can sign it again.

use std::time::Duration;

use bytes::Bytes;

use super::Request;
use crate::fault::Layer;
use crate::id::CallerId;
use crate::json::{Scanner, Span, string};
use crate::version::Version;

impl Request {
    /// Returns the text to sign for the same request by another caller. A time to live above
    /// `ttl_max` is shortened to it. All other bytes stay as the client wrote them, including
    /// unknown members.
    pub fn renamed(&self, caller: &CallerId, ttl_max: Duration) -> Bytes {
        let signed = &self.proof.signed;
        let text = std::str::from_utf8(signed).unwrap_or_default();
        let Some(place) = self.head_member(text, "callerid", "caller") else {
            debug_assert!(false, "every decoded request has a caller");
            return Bytes::new();
        };
        let mut name = Vec::new();
        string(caller.as_str(), &mut name);
        let mut edits = vec![(place, name)];
        if self.head.ttl > ttl_max {
            let ttl = self.head_member(text, "ttl", "ttl");
            edits.extend(ttl.map(|place| (place, ttl_max.as_secs().to_string().into_bytes())));
        }
        edits.sort_by_key(|(place, _)| place.start);
        let mut out = Vec::with_capacity(signed.len() + caller.as_str().len());
        let mut copied = 0;
        for (place, value) in edits {
            out.extend_from_slice(signed.get(copied..place.start).unwrap_or_default());
            out.extend_from_slice(&value);
            copied = place.end;
        }
        out.extend_from_slice(signed.get(copied..).unwrap_or_default());
        out.into()
    }

    /// Returns the position of the value of a main member in the signed text. Its key differs
    /// between the versions.
    fn head_member(&self, text: &str, v1: &str, v2: &str) -> Option<Span> {
        let whole = Span { start: 0, end: text.len() };
        match self.head.version {
            Version::V1 => member(text, member(text, whole, "envelope")?, v1),
            Version::V2 => member(text, whole, v2),
        }
    }
}

/// Returns the position of a member's value in the object at `object`. Other spellings of `key`
/// cannot occur, because reading the request has rejected them.
fn member(text: &str, object: Span, key: &str) -> Option<Span> {
    let mut scanner = Scanner::starting_at(Layer::Request, text, object.start);
    let members = scanner.list_members().ok()?;
    members.iter().find(|member| member.key == key).map(|member| member.value)
}
