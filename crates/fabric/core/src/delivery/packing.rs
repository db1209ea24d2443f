//! Replaces encoded text, such as base64, by its bytes, so that messages compress better.
//!
//! A Choria transport is JSON whose `data` is base64 of JSON, which contains base64 again. Base64
//! hides repetition from a compressor, because the same JSON looks different at another offset.
//! [`pack`] looks for encoded texts between the delimiters of JSON, tokens and subjects. It
//! replaces only texts in canonical form, because these can be restored exactly. [`unpack`]
//! reverses [`pack`] for any input.
//!
//! ```text
//! packed  = *( length literal kind length content ) length literal
//! kind    = encoding, and a bit that is set if the content is also packed
//! length  = LEB128, as in protobuf
//! ```

use std::{
    iter::{once, successors},
    ops::Range,
};

use base64_simd::{STANDARD, URL_SAFE_NO_PAD};
use memchr::memchr3;

/// Length of the shortest text that is replaced. For shorter texts, the length fields cost more
/// than is saved.
const TEXT_BYTES_MIN: usize = 24;
/// Deepest nesting of packed contents. Choria's messages have three levels: transport, secure reply
/// and reply.
const DEPTH_MAX: usize = 6;
/// Limit on the bytes of a length, which then has 63 bits.
const LENGTH_BYTES_MAX: usize = 9;
/// The bit in `kind` that is set if the content is also packed.
const NESTED: u8 = 0x10;

/// A buffer for the decoded content at each level of nesting. All texts of a level use it in turn.
type Levels = [Vec<u8>; DEPTH_MAX];

/// The error for bytes that [`pack`] did not create.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UnpackError {
    /// The input ends early, or contains an invalid length.
    #[error("packed data is truncated")]
    Truncated,
    /// The encoding is unknown, or the contents are nested too deeply.
    #[error("packed data has the unknown kind {kind:#04x}, or is nested too deeply")]
    Kind {
        /// The kind in the input.
        kind: u8,
    },
    /// The unpacked bytes exceed the caller's limit.
    #[error("unpacked data would exceed {bytes_max} bytes")]
    TooLong {
        /// The limit.
        bytes_max: usize,
    },
}

/// The encoding of bytes as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    /// Base64 with padding (RFC 4648, section 4).
    Base64 = 0,
    /// URL-safe base64 without padding (RFC 4648, section 5), as in JWTs.
    Base64Url = 1,
    /// Lower-case hexadecimal digits.
    Hex = 2,
}

/// Packs `plain` and appends the result to `packed`. The result is at most 10 bytes longer than
/// `plain`, and usually much shorter.
pub fn pack(plain: &[u8], packed: &mut Vec<u8>) {
    let rest = put_texts(plain, packed, &mut Levels::default());
    put(rest, packed);
}

/// Unpacks `packed` and appends the result to `plain`. Appends at most `bytes_max` bytes.
///
/// Returns an error if [`pack`] did not create `packed`, or if the result is too long. `plain` then
/// contains a part of the result.
pub fn unpack(packed: &[u8], plain: &mut Vec<u8>, bytes_max: usize) -> Result<(), UnpackError> {
    unpack_at(packed, plain, plain.len().saturating_add(bytes_max), &mut Levels::default())
}

/// Packs `plain` up to the end of its last encoded text, and returns the rest.
fn put_texts<'a>(plain: &'a [u8], packed: &mut Vec<u8>, levels: &mut [Vec<u8>]) -> &'a [u8] {
    let Some((bytes, deeper)) = levels.split_first_mut() else { return plain };
    let mut rest = plain;
    let mut from = 0;
    while let Some(text) = next_text(rest, from) {
        from = text.end;
        let Some(encoding) = rest.get(text.clone()).and_then(|text| decode(text, bytes)) else {
            continue;
        };
        let (before, after) = rest.split_at(text.start);
        put(before, packed);
        put_content(encoding, bytes, packed, deeper);
        rest = after.get(text.len()..).unwrap_or_default();
        from = 0;
    }
    rest
}

fn put(bytes: &[u8], packed: &mut Vec<u8>) {
    packed.extend(length_digits(bytes.len()));
    packed.extend_from_slice(bytes);
}

fn length_digits(length: usize) -> impl Iterator<Item = u8> {
    successors(Some(length), |rest| (*rest >= 0x80).then_some(rest >> 7))
        .map(|rest| rest.to_le_bytes()[0] | if rest >= 0x80 { 0x80 } else { 0 })
}

/// Appends the kind, the length and the content of a decoded text.
fn put_content(encoding: Encoding, bytes: &[u8], packed: &mut Vec<u8>, deeper: &mut [Vec<u8>]) {
    let kind_at = packed.len();
    packed.push(encoding as u8);
    packed.extend(length_digits(bytes.len()));
    let content_at = packed.len();
    let rest = if encoding == Encoding::Hex { bytes } else { put_texts(bytes, packed, deeper) };
    if rest.len() == bytes.len() {
        return packed.extend_from_slice(bytes);
    }
    put(rest, packed);
    // Correcting the length afterwards saves a copy of the content at each level of nesting.
    let length = length_digits(packed.len() - content_at);
    packed.splice(kind_at..content_at, once(encoding as u8 | NESTED).chain(length));
}

/// Returns the next range from `from` that may be an encoded text: it follows a delimiter and
/// begins with enough letters.
fn next_text(bytes: &[u8], mut from: usize) -> Option<Range<usize>> {
    loop {
        // Search backwards from the end of the window. No text can begin before the last byte that
        // is not a letter, so most bytes are never read.
        let window = bytes.get(from..)?.get(..=TEXT_BYTES_MIN)?;
        let (start, searched) = (from + 1, from + window.len());
        from = match window.iter().rposition(|byte| !is_letter(*byte)) {
            Some(0) if matches!(window.first(), Some(b'"' | b'.')) => {
                // The decoders check the remaining bytes up to the next delimiter.
                let rest = bytes.get(searched..)?;
                return Some(start..searched + memchr3(b'"', b'\\', b'.', rest)?);
            }
            Some(0) | None => searched,
            Some(at) => from + at,
        };
    }
}

/// Returns true if one of the encodings uses this byte. A table is faster than comparisons, which
/// matters because every message is searched.
fn is_letter(byte: u8) -> bool {
    LETTERS.get(usize::from(byte)).is_some_and(|is| *is)
}

/// The bytes that any of the encodings uses.
const LETTERS: [bool; 256] = {
    let mut letters = [false; 256];
    let mut rest: &mut [bool] = &mut letters;
    let mut byte = 0_u8;
    while let Some((is, after)) = rest.split_first_mut() {
        *is = byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=' | b'-' | b'_');
        byte = byte.wrapping_add(1);
        rest = after;
    }
    letters
};

/// Replaces `bytes` with the decoded text if that is in canonical form, so that encoding returns the
/// same text. The decoders reject other forms (RFC 4648, section 3.5): wrong padding, letters of another
/// alphabet, and unused bits that are set.
fn decode(text: &[u8], bytes: &mut Vec<u8>) -> Option<Encoding> {
    let encoding =
        [Encoding::Hex, Encoding::Base64, Encoding::Base64Url].into_iter().find(|encoding| {
            bytes.clear();
            match encoding {
                Encoding::Hex => decode_hex(text, bytes).is_some(),
                Encoding::Base64 => STANDARD.decode_append(text, bytes).is_ok(),
                Encoding::Base64Url => URL_SAFE_NO_PAD.decode_append(text, bytes).is_ok(),
            }
        })?;
    debug_assert!(stands_for(text, encoding, bytes), "the decoder is strict");
    Some(encoding)
}

fn stands_for(text: &[u8], encoding: Encoding, bytes: &[u8]) -> bool {
    let mut letters = Vec::new();
    encode(encoding, bytes, &mut letters);
    letters == text
}

/// Returns the length of the text for this number of bytes, or `None` on overflow.
fn letters(encoding: Encoding, bytes: usize) -> Option<usize> {
    match encoding {
        Encoding::Base64 => bytes.div_ceil(3).checked_mul(4),
        Encoding::Base64Url => bytes.checked_mul(4).map(|bits| bits.div_ceil(3)),
        Encoding::Hex => bytes.checked_mul(2),
    }
}

/// Appends the encoded text of these bytes.
fn encode(encoding: Encoding, bytes: &[u8], text: &mut Vec<u8>) {
    match encoding {
        Encoding::Base64 => STANDARD.encode_append(bytes, text),
        Encoding::Base64Url => URL_SAFE_NO_PAD.encode_append(bytes, text),
        Encoding::Hex => {
            text.extend(bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]).map(digit));
        }
    }
}

fn decode_hex(text: &[u8], bytes: &mut Vec<u8>) -> Option<()> {
    let (pairs, []) = text.as_chunks() else { return None };
    for [high, low] in pairs {
        bytes.push(nibble(*high)? << 4 | nibble(*low)?);
    }
    Some(())
}

fn nibble(digit: u8) -> Option<u8> {
    match digit {
        b'0'..=b'9' => Some(digit - b'0'),
        b'a'..=b'f' => Some(digit - b'a' + 10),
        _ => None,
    }
}

fn digit(nibble: u8) -> u8 {
    if nibble < 10 { b'0' + nibble } else { b'a' + nibble - 10 }
}

fn unpack_at(
    mut packed: &[u8],
    plain: &mut Vec<u8>,
    len_max: usize,
    levels: &mut [Vec<u8>],
) -> Result<(), UnpackError> {
    loop {
        put_bounded(take(&mut packed)?, plain, len_max)?;
        let Some((kind, rest)) = packed.split_first() else { return Ok(()) };
        packed = rest;
        let content = take(&mut packed)?;
        let encoding = Encoding::try_from(kind & !NESTED)?;
        if kind & NESTED == 0 {
            put_text(encoding, content, plain, len_max)?;
        } else if let Some((bytes, deeper)) = levels.split_first_mut()
            && !deeper.is_empty()
        {
            bytes.clear();
            // Base64 in the content makes the result longer.
            bytes.reserve(content.len() * 4 / 3);
            unpack_at(content, bytes, len_max.saturating_sub(plain.len()), deeper)?;
            put_text(encoding, bytes, plain, len_max)?;
        } else {
            return Err(UnpackError::Kind { kind: *kind });
        }
    }
}

fn take<'a>(packed: &mut &'a [u8]) -> Result<&'a [u8], UnpackError> {
    let last = packed.iter().take(LENGTH_BYTES_MAX).position(|byte| *byte < 0x80);
    let (digits, rest) = packed.split_at(last.ok_or(UnpackError::Truncated)? + 1);
    let length = digits.iter().rfold(0_u64, |length, byte| length << 7 | u64::from(byte & 0x7f));
    let length = usize::try_from(length).map_err(|_| UnpackError::Truncated)?;
    let (bytes, rest) = rest.split_at_checked(length).ok_or(UnpackError::Truncated)?;
    *packed = rest;
    Ok(bytes)
}

fn put_text(
    encoding: Encoding,
    bytes: &[u8],
    plain: &mut Vec<u8>,
    len_max: usize,
) -> Result<(), UnpackError> {
    let room = len_max.saturating_sub(plain.len());
    if letters(encoding, bytes.len()).is_none_or(|letters| letters > room) {
        return Err(UnpackError::TooLong { bytes_max: len_max });
    }
    encode(encoding, bytes, plain);
    Ok(())
}

fn put_bounded(bytes: &[u8], plain: &mut Vec<u8>, len_max: usize) -> Result<(), UnpackError> {
    if bytes.len() > len_max.saturating_sub(plain.len()) {
        return Err(UnpackError::TooLong { bytes_max: len_max });
    }
    plain.extend_from_slice(bytes);
    Ok(())
}

impl TryFrom<u8> for Encoding {
    type Error = UnpackError;

    fn try_from(kind: u8) -> Result<Self, UnpackError> {
        match kind {
            0 => Ok(Self::Base64),
            1 => Ok(Self::Base64Url),
            2 => Ok(Self::Hex),
            _ => Err(UnpackError::Kind { kind }),
        }
    }
}

#[cfg(test)]
mod tests;
