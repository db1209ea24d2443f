//! Limits the size to which a gossip message may decompress.
//!
//! A message contains deltas in compressed blocks. Each block decompresses to at most 64 KiB,
//! however small it is on the wire, so a message of 64 KiB could fill 200 MB. Therefore the blocks
//! are counted before chitchat decompresses them.

/// Limit for the compressed blocks in one message: 16 MiB decompressed, which holds the keys of
/// several thousand members.
const BLOCKS_MAX: usize = 256;

/// Size of the header: magic number, version and kind.
const HEADER_BYTES: usize = 4;
const SYN_ACK: u8 = 1;
const ACK: u8 = 2;

/// Returns true if a message may be decoded. Truncated messages are allowed, because decoding them
/// fails early.
///
/// The layout is that of chitchat 0.11.2, `message.rs`, `digest.rs`, `delta.rs` and `serialize.rs`.
pub(super) fn is_within_limit(message: &[u8]) -> bool {
    let Some((header, body)) = message.split_at_checked(HEADER_BYTES) else { return true };
    let delta = match header.last() {
        Some(&SYN_ACK) => after_digest(body),
        Some(&ACK) => Some(body),
        // A SYN contains only a digest. Other kinds contain nothing.
        Some(_) | None => None,
    };
    delta.is_none_or(|delta| compressed_blocks(delta) <= BLOCKS_MAX)
}

/// Returns the bytes after the digest; `None` if it is truncated.
fn after_digest(body: &[u8]) -> Option<&[u8]> {
    const GENERATION_BYTES: usize = 8;
    const PORT_BYTES: usize = 2;
    /// Heartbeat, version of the last garbage collection, and newest version.
    const VERSIONS_BYTES: usize = 24;
    let (count, mut rest) = number(body)?;
    for _ in 0..count {
        let (name_bytes, after) = number(rest)?;
        let (version, after) = after.get(name_bytes + GENERATION_BYTES..)?.split_first()?;
        let address_bytes = if *version == 4 { 4 } else { 16 };
        rest = after.get(address_bytes + PORT_BYTES + VERSIONS_BYTES..)?;
    }
    Some(rest)
}

/// Counts the compressed blocks, up to the end of the delta or of the bytes.
fn compressed_blocks(mut delta: &[u8]) -> usize {
    const COMPRESSED: u8 = 1;
    const UNCOMPRESSED: u8 = 2;
    let mut count = 0;
    while let Some((&kind @ (COMPRESSED | UNCOMPRESSED), rest)) = delta.split_first() {
        count += usize::from(kind == COMPRESSED);
        let Some((bytes, rest)) = number(rest) else { break };
        let Some(rest) = rest.get(bytes..) else { break };
        delta = rest;
    }
    count
}

/// Reads a little-endian number of two bytes, and returns it with the remaining bytes.
fn number(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((usize::from(u16::from_le_bytes(*number)), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYN: u8 = 0;
    const ENDED: u8 = 0;

    fn message(kind: u8, digest: &[u8], blocks: usize) -> Vec<u8> {
        let block = [1, 3, 0, 7, 7, 7];
        [&[0x53, 0xb0, 0, kind], digest, &block.repeat(blocks), &[ENDED]].concat()
    }

    /// Returns a digest of two members, one with an IPv4 and one with an IPv6 address.
    fn digest() -> Vec<u8> {
        let member = |version: u8, address: usize| {
            [&[2, 0, b'e', b'u'][..], &[0; 8], &[version], &vec![1; address], &[0; 26]].concat()
        };
        [vec![2, 0], member(4, 4), member(6, 16)].concat()
    }

    #[test]
    fn blocks_are_counted_behind_the_digest() {
        assert!(is_within_limit(&message(ACK, &[], BLOCKS_MAX)));
        assert!(!is_within_limit(&message(ACK, &[], BLOCKS_MAX + 1)));
        assert!(is_within_limit(&message(SYN_ACK, &digest(), BLOCKS_MAX)));
        assert!(!is_within_limit(&message(SYN_ACK, &digest(), BLOCKS_MAX + 1)));
    }

    #[test]
    fn truncated_messages_and_those_without_delta_are_left_to_the_decoder() {
        let long = message(SYN_ACK, &digest(), 3);
        assert!((0..long.len()).all(|end| is_within_limit(&long[..end])));
        assert!(is_within_limit(&message(SYN, &[], BLOCKS_MAX + 1)));
    }
}
