//! Unpacks gzip (RFC 1952) with a limit on the work.

use miniz_oxide::inflate::{
    TINFLStatus,
    core::{DecompressorOxide, decompress, inflate_flags},
};

/// The start of gzip without optional fields, as Choria writes it.
const MAGIC: [u8; 4] = [0x1f, 0x8b, 8, 0];
const HEADER_BYTES: usize = 10;
/// The work for a block, in bytes of content. A block of two bytes makes the decoder build its
/// tables again, so a limit on the content is not enough.
const BLOCK_WORK: u64 = 2048;

/// The work of unpacking, in bytes of content.
#[derive(Debug)]
pub(super) struct Work {
    pub(super) done: u64,
    pub(super) max: u64,
}

impl Work {
    /// Counts work that is about to be done. Returns `None` if it would exceed the limit.
    fn add(&mut self, work: u64) -> Option<()> {
        self.done = Some(self.done + work).filter(|done| *done <= self.max)?;
        Some(())
    }
}

/// Returns the content, or `None` if it is invalid or takes too much work.
pub(super) fn unpack(packed: &[u8], work: &mut Work) -> Option<Vec<u8>> {
    let (rest, length) = packed.split_last_chunk()?;
    let mut input = rest.get(HEADER_BYTES..).filter(|_| rest.starts_with(&MAGIC))?;
    let length = u32::from_le_bytes(*length);
    work.add(length.into())?;
    let mut content = vec![0; usize::try_from(length).ok()?];
    let mut decoder = Box::new(DecompressorOxide::new());
    let flags = inflate_flags::TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF
        | inflate_flags::TINFL_FLAG_STOP_ON_BLOCK_BOUNDARY;
    let mut filled = 0;
    loop {
        work.add(BLOCK_WORK)?;
        let (status, read, written) = decompress(&mut decoder, input, &mut content, filled, flags);
        input = input.get(read..)?;
        filled += written;
        if status != TINFLStatus::BlockBoundary {
            return (status == TINFLStatus::Done && filled == content.len()).then_some(content);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::{Compression, write::GzEncoder};

    use super::*;

    /// Returns gzip in which each part ends a block.
    fn gzip(parts: &[&[u8]]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        for part in parts {
            encoder.write_all(part).unwrap();
            encoder.flush().unwrap();
        }
        encoder.finish().unwrap()
    }

    fn within(packed: &[u8], max: u64) -> (Option<Vec<u8>>, u64) {
        let mut work = Work { done: 0, max };
        (unpack(packed, &mut work), work.done)
    }

    #[test]
    fn gzip_with_several_blocks_is_unpacked() {
        let (content, _) = within(&gzip(&[b"one, ", b"one, ", b"two"]), 1 << 20);
        assert_eq!(content.unwrap(), b"one, one, two");
    }

    #[test]
    fn gzip_with_too_much_content_causes_no_work() {
        assert_eq!(within(&gzip(&[&[0; 100_000]]), 99_999), (None, 0));
    }

    #[test]
    fn gzip_that_understates_its_length_is_refused() {
        let mut packed = gzip(&[&[0; 100_000]]);
        packed.truncate(packed.len() - 4);
        packed.extend(10_u32.to_le_bytes());
        assert_eq!(within(&packed, 1 << 20), (None, 10 + BLOCK_WORK));
    }

    #[test]
    fn gzip_with_many_tiny_blocks_is_refused() {
        let packed = gzip(&[b"x".as_slice(); 100]);
        assert!(within(&packed, 1 << 20).0.is_some());
        assert_eq!(within(&packed, 50 * BLOCK_WORK).0, None);
    }
}
