//! Changes headers in place. All other bytes stay the same, so that signatures remain valid and
//! unknown members are kept.
//!
//! Decoding has found the positions of the known headers. An edit does not read the payload again,
//! except for the commas and white space around a header.

use bytes::{Bytes, BytesMut};

use super::Transport;
use crate::federation::Federation;
use crate::json::{ObjectWriter, Place, Span, array, string};

/// Changes to the headers of a [`Transport`]. [`finish`](Edit::finish) applies them.
///
/// Existing members are replaced or removed at their position. New members are added after the last
/// one. Unknown members, white space and order stay the same. Strings are written like Go writes
/// them. An edit followed by its reverse therefore returns the original bytes, if the original
/// strings were also written this way.
#[derive(Clone, Debug)]
pub struct Edit<'a> {
    transport: &'a Transport,
    reply_to: Change<&'a str>,
    federation: Change<&'a Federation>,
    hops: Vec<[&'a str; 3]>,
}

/// The change to one header.
#[derive(Clone, Copy, Debug)]
enum Change<T> {
    Keep,
    Set(T),
    Remove,
}

impl<T> Change<T> {
    fn to(value: Option<T>) -> Self {
        value.map_or(Self::Remove, Self::Set)
    }
}

impl<'a> Edit<'a> {
    pub(super) fn new(transport: &'a Transport) -> Self {
        Self { transport, reply_to: Change::Keep, federation: Change::Keep, hops: Vec::new() }
    }

    /// Sets the subject for replies, or removes it if `subject` is `None`.
    pub fn reply_to(mut self, subject: Option<&'a str>) -> Self {
        self.reply_to = Change::to(subject);
        self
    }

    /// Sets the whole `federation` header, or removes it. Unknown members of the old header are
    /// lost, as they are when a node copies it.
    pub fn federation(mut self, federation: Option<&'a Federation>) -> Self {
        self.federation = Change::to(federation);
        self
    }

    /// Appends `[broker in, processor, broker out]` to the hops.
    pub fn append_seen_by(mut self, hop: [&'a str; 3]) -> Self {
        self.hops.push(hop);
        self
    }

    /// Returns the payload with the changes applied.
    pub fn finish(self) -> Bytes {
        self.splices().apply(self.transport.payload.clone())
    }

    pub(super) fn splices(&self) -> Splices {
        let places = &self.transport.headers.places;
        let mut splices = Splices::default();
        if let (Some(place), Change::Set(subject)) = (places.reply_to, self.reply_to) {
            splices.replace(place.value, |out| string(subject, out));
        }
        if let (Some(place), Change::Set(federation)) = (places.federation, self.federation) {
            let keys = &self.transport.keys().in_federation;
            splices.replace(place.value, |out| federation.write(keys, out));
        }
        if let (Some(place), false) = (places.seen_by, self.hops.is_empty()) {
            self.extend_hops(place.value, &mut splices);
        }
        let any_left = self.remove_members(&mut splices);
        self.append_new(any_left, &mut splices);
        splices
    }

    /// Adds the hops to the list at `value`, or replaces an empty list or null.
    fn extend_hops(&self, value: Span, splices: &mut Splices) {
        let text = &self.transport.payload;
        let last_end = end_before(text, value.end - 1);
        let has_hops = text.get(value.end - 1) == Some(&b']') && last_end > value.start + 1;
        if has_hops {
            splices.insert(last_end, |out| {
                for hop in &self.hops {
                    out.push(b',');
                    write_hop(hop, out);
                }
            });
        } else {
            splices.replace(value, |out| array(&self.hops, out, write_hop));
        }
    }

    /// Removes members, each with the comma before it. If no member before it is left, removes the
    /// comma after it instead. Returns true if any member is left.
    fn remove_members(&self, splices: &mut Splices) -> bool {
        let (text, headers) = (&self.transport.payload, &self.transport.headers);
        let mut removed = [
            headers.places.reply_to.filter(|_| matches!(self.reply_to, Change::Remove)),
            headers.places.federation.filter(|_| matches!(self.federation, Change::Remove)),
        ];
        removed.sort_unstable_by_key(|place| place.map(|place| place.start));
        // The start of the first member that is left.
        let mut first = start_after(text, headers.span.start + 1);
        for Place { start, value: Span { end, .. } } in removed.into_iter().flatten() {
            if start == first {
                let after = start_after(text, end);
                let is_last = text.get(after) != Some(&b',');
                first = if is_last { end } else { start_after(text, after + 1) };
                splices.remove(Span { start, end: first });
            } else {
                let comma = end_before(text, start) - 1;
                splices.remove(Span { start: end_before(text, comma), end });
            }
        }
        text.get(first) == Some(&b'"')
    }

    /// Adds new members after the last one.
    fn append_new(&self, any_left: bool, splices: &mut Splices) {
        let (keys, headers) = (self.transport.keys(), &self.transport.headers);
        let places = &headers.places;
        splices.insert(end_before(&self.transport.payload, headers.span.end - 1), |out| {
            let mut object = ObjectWriter::resume(out, any_left);
            if let (None, Change::Set(subject)) = (places.reply_to, self.reply_to) {
                object.text(keys.reply_to, subject);
            }
            if places.seen_by.is_none() && !self.hops.is_empty() {
                object.list(keys.seen_by, &self.hops, write_hop);
            }
            if let (None, Change::Set(federation)) = (places.federation, self.federation) {
                object.member(keys.federation, |out| federation.write(&keys.in_federation, out));
            }
        });
    }
}

fn write_hop(hop: &[&str; 3], out: &mut Vec<u8>) {
    array(hop, out, |part, out| string(part, out));
}

/// Returns the position of the first byte from `at` on that is not white space.
fn start_after(text: &[u8], at: usize) -> usize {
    text.len() - text.get(at..).unwrap_or_default().trim_ascii_start().len()
}

/// Returns the position after the last byte before `at` that is not white space.
fn end_before(text: &[u8], at: usize) -> usize {
    text.get(..at).unwrap_or_default().trim_ascii_end().len()
}

/// Replacements of parts of a text, which do not overlap.
#[derive(Default)]
pub(super) struct Splices {
    /// The new text of all replacements, joined.
    new: Vec<u8>,
    /// At most one for each known header, and one for new members.
    parts: Vec<Splice>,
}

/// The position of a replaced part, and that of its new text in [`Splices::new`].
struct Splice {
    old: Span,
    new: Span,
}

impl Splices {
    fn remove(&mut self, old: Span) {
        self.replace(old, |_| {});
    }

    fn insert(&mut self, at: usize, write: impl FnOnce(&mut Vec<u8>)) {
        self.replace(Span { start: at, end: at }, write);
    }

    fn replace(&mut self, old: Span, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.new.len();
        write(&mut self.new);
        let new = Span { start, end: self.new.len() };
        if old.start < old.end || new.start < new.end {
            self.parts.push(Splice { old, new });
        }
    }

    /// Returns the changed text. Parts are removed in place if no one else holds the text.
    pub(super) fn apply(mut self, text: Bytes) -> Bytes {
        if self.parts.is_empty() {
            return text;
        }
        self.parts.sort_unstable_by_key(|splice| splice.old.start);
        if !self.new.is_empty() {
            return self.copy(&text);
        }
        match text.try_into_mut() {
            Ok(text) => self.shorten(text),
            Err(text) => self.copy(&text),
        }
    }

    fn copy(&self, text: &Bytes) -> Bytes {
        let removed: usize = self.parts.iter().map(|part| part.old.end - part.old.start).sum();
        let mut out = Vec::with_capacity(text.len() + self.new.len() - removed);
        let mut at = 0;
        for Splice { old, new } in &self.parts {
            out.extend_from_slice(text.get(at..old.start).unwrap_or_default());
            out.extend_from_slice(self.new.get(new.start..new.end).unwrap_or_default());
            at = old.end;
        }
        out.extend_from_slice(text.get(at..).unwrap_or_default());
        Bytes::from(out)
    }

    /// Removes the parts, the last one first, so that the positions of the others stay valid.
    fn shorten(&self, mut text: BytesMut) -> Bytes {
        for Splice { old, .. } in self.parts.iter().rev() {
            text.copy_within(old.end.., old.start);
            text.truncate(text.len() - (old.end - old.start));
        }
        text.freeze()
    }
}
