//! A scanner for JSON text that records the position of each value.
//!
//! The scanner reads like Go's `encoding/json`, and rejects what Go could read differently. It
//! reads objects by their known keys, and skips other members without recursion, so that deeply
//! nested values cannot overflow the stack. Callers check first that the text is UTF-8.

mod skip;
mod string;
mod write;

pub(crate) use string::RawText;
pub(crate) use write::{ObjectWriter, array, string};

use crate::fault::{DecodeError, Fault, Layer};

/// A range of bytes in the scanned text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) start: usize,
    pub(crate) end: usize,
}

impl Span {
    /// Returns the part of `text` at this range.
    pub(crate) fn of(self, text: &str) -> &str {
        text.get(self.start..self.end).expect("spans are used only on the text that they belong to")
    }
}

/// A member of an object.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Member<'a> {
    /// The key without its quotes, as written in the text.
    pub(crate) key: &'a str,
    /// The position of the value.
    pub(crate) value: Span,
}

/// The position of a member of an object.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    /// Offset of the key's opening quote.
    pub(crate) start: usize,
    pub(crate) value: Span,
}

/// A reader of consecutive JSON values.
///
/// It knows the layer that it reads, so that errors can name it.
pub(crate) struct Scanner<'a> {
    text: &'a str,
    at: usize,
    /// Offset of the opening quote of the latest key.
    key_at: usize,
    layer: Layer,
}

impl<'a> Scanner<'a> {
    /// Creates a scanner at the start of `text`, the text of `layer`.
    pub(crate) fn new(layer: Layer, text: &'a str) -> Self {
        Self::starting_at(layer, text, 0)
    }

    /// Creates a scanner at `offset` of `text`. Spans remain offsets into the whole text.
    pub(crate) fn starting_at(layer: Layer, text: &'a str, offset: usize) -> Self {
        Self { text, at: offset, key_at: offset, layer }
    }

    /// Calls `read` for a value that is a layer of its own, so that errors name that layer.
    pub(crate) fn within<T>(
        &mut self,
        layer: Layer,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        let outer = std::mem::replace(&mut self.layer, layer);
        let value = read(self)?;
        self.layer = outer;
        Ok(value)
    }

    /// Calls `read`, and returns to the current position if it fails.
    pub(crate) fn attempt<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Option<T> {
        let (at, layer) = (self.at, self.layer);
        let value = read(self).ok();
        if value.is_none() {
            (self.at, self.layer) = (at, layer);
        }
        value
    }

    /// Calls `read` for the value of the member whose key was just read. Also returns the position
    /// of that member.
    pub(crate) fn located<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<(T, Place), DecodeError> {
        self.peek(); // Skips white space.
        let (start, from) = (self.key_at, self.at);
        let value = read(self)?;
        Ok((value, Place { start, value: Span { start: from, end: self.at } }))
    }

    /// Returns an error in the current layer.
    pub(crate) fn error(&self, fault: Fault) -> DecodeError {
        fault.within(self.layer)
    }

    /// Ends reading, and returns an error if anything but white space follows.
    pub(crate) fn finish(mut self) -> Result<(), DecodeError> {
        match self.peek() {
            None => Ok(()),
            Some(_) => Err(self.error(Fault::TrailingBytes { at: self.at })),
        }
    }

    /// Reads an object and calls `on` for each member whose key is in `known`. `on` must read the
    /// value.
    ///
    /// Rejects a known key that appears twice, or in another spelling that Go would accept.
    pub(crate) fn object(
        &mut self,
        known: &'static [&'static str],
        mut on: impl FnMut(&'static str, &mut Self) -> Result<(), DecodeError>,
    ) -> Result<Span, DecodeError> {
        let mut seen = 0_u32;
        self.members(|key, scanner| {
            let Some(index) = key.find_in(known).map_err(|fault| scanner.error(fault))? else {
                return scanner.skip().map(drop);
            };
            let name = known.get(index).copied().unwrap_or_default();
            let bit = 1_u32 << index;
            if seen & bit != 0 {
                let at = key.span().start;
                return Err(scanner.error(Fault::AmbiguousKey { key: name, at }));
            }
            seen |= bit;
            on(name, scanner)
        })
    }

    /// Reads an array and calls `on` for each element. `on` must read the element.
    fn array(
        &mut self,
        mut on: impl FnMut(&mut Self) -> Result<(), DecodeError>,
    ) -> Result<Span, DecodeError> {
        let start = self.expect(b'[', "an array")?;
        if !self.take(b']') {
            loop {
                on(self)?;
                if !self.take(b',') {
                    break;
                }
            }
            self.expect(b']', "`,` or `]`")?;
        }
        Ok(Span { start, end: self.at })
    }

    /// Returns the members of an object.
    pub(crate) fn list_members(&mut self) -> Result<Vec<Member<'a>>, DecodeError> {
        let mut members = Vec::with_capacity(8);
        self.members(|key, scanner| {
            members.push(Member { key: key.body(), value: scanner.skip()? });
            Ok(())
        })?;
        Ok(members)
    }

    /// Reads the value of member `key`: a string or null.
    pub(crate) fn text(&mut self, key: &'static str) -> Result<Option<RawText<'a>>, DecodeError> {
        match self.peek() {
            Some(b'"') => self.string().map(Some),
            _ => self.null_or(key, "a string"),
        }
    }

    /// Reads the value of member `key`: an integer of at least 0, or null.
    pub(crate) fn integer(&mut self, key: &'static str) -> Result<Option<u64>, DecodeError> {
        const WANTED: &str = "an integer from 0 to 9223372036854775807";
        if !matches!(self.peek(), Some(b'0'..=b'9' | b'-')) {
            return self.null_or(key, WANTED);
        }
        let digits = self.skip()?.of(self.text);
        match digits.parse::<i64>().map(u64::try_from) {
            Ok(Ok(number)) => Ok(Some(number)),
            _ => Err(self.error(Fault::Invalid { key, expected: WANTED })),
        }
    }

    /// Reads the value of member `key`: an array, whose elements `on` reads, or null. Returns
    /// `None` for null.
    pub(crate) fn list(
        &mut self,
        key: &'static str,
        on: impl FnMut(&mut Self) -> Result<(), DecodeError>,
    ) -> Result<Option<Span>, DecodeError> {
        match self.peek() {
            Some(b'[') => self.array(on).map(Some),
            _ => self.null_or(key, "an array"),
        }
    }

    /// Reads the value of member `key`: an array of strings, or null. A null element counts as an
    /// empty string, as in Go.
    pub(crate) fn texts(
        &mut self,
        key: &'static str,
        mut on: impl FnMut(RawText<'a>),
    ) -> Result<Option<Span>, DecodeError> {
        self.list(key, |element| {
            on(element.text(key)?.unwrap_or_default());
            Ok(())
        })
    }

    /// Returns true if an object comes next.
    pub(crate) fn at_object(&mut self) -> bool {
        self.peek() == Some(b'{')
    }

    /// Returns true if a string comes next.
    pub(crate) fn at_text(&mut self) -> bool {
        self.peek() == Some(b'"')
    }

    /// Reads null as the value of `key`. Returns an error that names the `expected` type for
    /// anything else.
    pub(crate) fn null_or<T>(
        &mut self,
        key: &'static str,
        expected: &'static str,
    ) -> Result<Option<T>, DecodeError> {
        match self.peek() {
            Some(b'n') => self.word("null").map(|()| None),
            _ => Err(self.error(Fault::Invalid { key, expected })),
        }
    }

    /// Reads an object and calls `on` after each key. `on` must read the value.
    fn members(
        &mut self,
        mut on: impl FnMut(RawText<'a>, &mut Self) -> Result<(), DecodeError>,
    ) -> Result<Span, DecodeError> {
        let start = self.expect(b'{', "an object")?;
        if !self.take(b'}') {
            loop {
                let key = self.key()?;
                on(key, self)?;
                if !self.take(b',') {
                    break;
                }
            }
            self.expect(b'}', "`,` or `}`")?;
        }
        Ok(Span { start, end: self.at })
    }

    /// Reads a key and the following colon.
    fn key(&mut self) -> Result<RawText<'a>, DecodeError> {
        if self.peek() != Some(b'"') {
            return Err(self.not_json("a key"));
        }
        self.key_at = self.at;
        let key = self.string()?;
        self.expect(b':', "`:`")?;
        Ok(key)
    }

    /// Reads a string, whose opening quote must come next.
    fn string(&mut self) -> Result<RawText<'a>, DecodeError> {
        let text = RawText::scan(self.text, self.at).map_err(|fault| self.error(fault))?;
        self.at = text.span().end + 1;
        Ok(text)
    }

    /// Reads a literal such as `null`.
    fn word(&mut self, word: &'static str) -> Result<(), DecodeError> {
        if !self.rest().starts_with(word.as_bytes()) {
            return Err(self.not_json(word));
        }
        self.at += word.len();
        Ok(())
    }

    /// Reads `byte`, after any white space, and returns its offset.
    fn expect(&mut self, byte: u8, expected: &'static str) -> Result<usize, DecodeError> {
        if !self.take(byte) {
            return Err(self.not_json(expected));
        }
        Ok(self.at - 1)
    }

    /// Reads `byte` if it comes next, after any white space. Returns true if it did.
    fn take(&mut self, byte: u8) -> bool {
        self.peek();
        self.take_now(byte)
    }

    /// Reads `byte` if it comes next, without white space before it. Returns true if it did.
    fn take_now(&mut self, byte: u8) -> bool {
        let found = self.rest().first() == Some(&byte);
        self.at += usize::from(found);
        found
    }

    /// Skips white space and returns the next byte without reading it.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.rest().first() {
                Some(b' ' | b'\t' | b'\r' | b'\n') => self.at += 1,
                other => return other.copied(),
            }
        }
    }

    fn rest(&self) -> &'a [u8] {
        self.text.as_bytes().get(self.at..).unwrap_or_default()
    }

    fn not_json(&self, expected: &'static str) -> DecodeError {
        self.error(Fault::NotJson { at: self.at, expected })
    }
}

#[cfg(test)]
mod tests;
