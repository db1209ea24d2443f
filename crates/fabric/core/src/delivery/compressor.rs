//! Compresses the content of frames that wait in a queue.
//!
//! Frames leave their queue in any order, so each is compressed by itself. But the replies to one
//! request resemble each other, as the facts of two nodes do. So the first one that is compressed
//! serves as the *dictionary* of the later ones, which then take less memory and less time.

use std::{fmt, sync::Arc};

use zstd_safe::{CCtx, CDict, CompressionLevel, DCtx};

use super::packing::{pack, unpack};

/// The fastest regular level of zstd, because the gateway handles no event while it compresses.
const FAST_LEVEL: CompressionLevel = 1;
/// Size of the largest dictionary whose content fits into the tables of [`FAST_LEVEL`], in bytes.
const FAST_DICTIONARY_BYTES_MAX: usize = 64 << 10;
/// The level for larger dictionaries. It finds their content, and is therefore faster too.
const LARGE_DICTIONARY_LEVEL: CompressionLevel = 3;
/// Limit on the size of a dictionary, in bytes. Of a larger content, the beginning is used.
const DICTIONARY_BYTES_MAX: usize = 1 << 20;
/// Limit on the dictionaries. While all are in use, further flows are compressed without one.
const DICTIONARIES_MAX: usize = 8;

/// The state that is kept between the frames of a backlog.
///
/// Limit: [`DICTIONARIES_MAX`] dictionaries, each below 3 MiB with its tables.
#[derive(Default)]
pub(crate) struct Compressor {
    context: Option<CCtx<'static>>,
    /// The dictionaries, the oldest first.
    dictionaries: Vec<Dictionary>,
}

/// The packed content of an earlier frame.
struct Dictionary {
    flow: u64,
    /// Each [`CompressedBytes`] that needs it holds a reference.
    packed: Arc<[u8]>,
    /// The tables of zstd. They are built for the second frame, because many flows have only one.
    tables: Option<CDict<'static>>,
}

/// Bytes that were packed and then compressed.
#[derive(Debug)]
pub(crate) struct CompressedBytes {
    bytes: Box<[u8]>,
    dictionary: Option<Arc<[u8]>>,
    packed_len: usize,
    content_len: usize,
}

impl Compressor {
    /// Compresses `content`. Contents with the same `flow` are expected to resemble each other.
    /// Returns `None` if zstd fails, for example for lack of memory.
    pub(crate) fn compress(
        &mut self,
        content: &[u8],
        flow: Option<u64>,
    ) -> Option<CompressedBytes> {
        let mut packed = Vec::with_capacity(content.len());
        pack(content, &mut packed);
        let mut bytes = Vec::with_capacity(zstd_safe::compress_bound(packed.len()));
        if self.context.is_none() {
            self.context = CCtx::try_create();
        }
        let context = self.context.as_mut()?;
        let suits = |dictionary: &&mut Dictionary| dictionary.suits(flow, &packed);
        let dictionary = if let Some(dictionary) = self.dictionaries.iter_mut().rfind(suits) {
            context.compress_using_cdict(&mut bytes, &packed, dictionary.tables()?).ok()?;
            Some(Arc::clone(&dictionary.packed))
        } else {
            context.compress(&mut bytes, &packed, FAST_LEVEL).ok()?;
            if let Some(flow) = flow {
                self.add_dictionary(flow, &packed);
            }
            None
        };
        Some(CompressedBytes {
            bytes: bytes.as_slice().into(),
            dictionary,
            packed_len: packed.len(),
            content_len: content.len(),
        })
    }

    fn add_dictionary(&mut self, flow: u64, packed: &[u8]) {
        if self.dictionaries.len() == DICTIONARIES_MAX {
            // A dictionary that frames still need would stay in memory without being counted.
            let is_unused = |dictionary: &Dictionary| Arc::strong_count(&dictionary.packed) == 1;
            let Some(unused) = self.dictionaries.iter().position(is_unused) else { return };
            self.dictionaries.remove(unused);
        }
        let packed = packed.get(..DICTIONARY_BYTES_MAX).unwrap_or(packed).into();
        self.dictionaries.push(Dictionary { flow, packed, tables: None });
    }
}

impl fmt::Debug for Compressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flows: Vec<u64> = self.dictionaries.iter().map(|dictionary| dictionary.flow).collect();
        f.debug_struct("Compressor").field("flows", &flows).finish_non_exhaustive()
    }
}

impl Dictionary {
    /// Returns true if this dictionary is of the same flow, and not much shorter than `packed`. The
    /// first reply may be a short error, which does not resemble the others.
    fn suits(&self, flow: Option<u64>, packed: &[u8]) -> bool {
        flow == Some(self.flow) && self.packed.len() * 2 >= packed.len().min(DICTIONARY_BYTES_MAX)
    }

    fn tables(&mut self) -> Option<&CDict<'static>> {
        if self.tables.is_none() {
            let is_small = self.packed.len() <= FAST_DICTIONARY_BYTES_MAX;
            let level = if is_small { FAST_LEVEL } else { LARGE_DICTIONARY_LEVEL };
            self.tables = CDict::try_create(&self.packed, level);
        }
        self.tables.as_ref()
    }
}

impl CompressedBytes {
    /// Returns the memory that the bytes take, without their dictionary.
    pub(crate) fn size(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Returns the original content, or `None` if zstd fails.
    pub(crate) fn expand(&self) -> Option<Vec<u8>> {
        let dictionary = self.dictionary.as_deref().unwrap_or_default();
        let mut packed = Vec::with_capacity(self.packed_len);
        DCtx::try_create()?.decompress_using_dict(&mut packed, &self.bytes, dictionary).ok()?;
        let mut content = Vec::with_capacity(self.content_len);
        unpack(&packed, &mut content, self.content_len).ok()?;
        (content.len() == self.content_len).then_some(content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::noise;

    /// Returns the facts of a node: `shared` bytes that all nodes have, and 100 of its own.
    fn facts(node: u64, shared: usize) -> Vec<u8> {
        [noise(node, 50), noise(0, shared), noise(node + 1000, 50)].concat()
    }

    #[test]
    fn later_replies_take_only_their_new_content() {
        for shared in [20_000, 200_000] {
            let mut compressor = Compressor::default();
            let first = compressor.compress(&facts(1, shared), Some(7)).unwrap();
            let second = compressor.compress(&facts(2, shared), Some(7)).unwrap();
            drop(compressor);
            assert!(first.size() > shared as u64 && second.size() < 1000, "{}", second.size());
            assert_eq!(first.expand().unwrap(), facts(1, shared));
            assert_eq!(second.expand().unwrap(), facts(2, shared));
        }
    }

    #[test]
    fn short_first_reply_is_replaced_as_the_dictionary() {
        let mut compressor = Compressor::default();
        compressor.compress(&noise(99, 3000), Some(7)).unwrap();
        compressor.compress(&facts(1, 20_000), Some(7)).unwrap();
        assert!(compressor.compress(&facts(2, 20_000), Some(7)).unwrap().size() < 1000);
    }

    #[test]
    fn dictionaries_in_use_are_limited_and_freed() {
        let mut compressor = Compressor::default();
        let mut second_of = |flow| {
            compressor.compress(&facts(1, 5000), Some(flow)).unwrap();
            compressor.compress(&facts(2, 5000), Some(flow)).unwrap()
        };
        let mut waiting: Vec<_> = (0..DICTIONARIES_MAX as u64).map(&mut second_of).collect();
        assert!(waiting.iter().all(|bytes| bytes.dictionary.is_some()));
        assert!(second_of(100).dictionary.is_none());
        waiting.pop();
        assert!(second_of(101).dictionary.is_some());
    }

    #[test]
    fn content_that_looks_like_a_trained_dictionary_is_never_misread() {
        // Packed, it begins with its length, and so with the magic number 37 a4 30 ec of zstd.
        let content = [&[0xa4, 0x30, 0xec][..], &[b' '; 0x34]].concat();
        let mut compressor = Compressor::default();
        for _ in 0..2 {
            if let Some(compressed) = compressor.compress(&content, Some(7)) {
                assert_eq!(compressed.expand().unwrap(), content);
            }
        }
    }
}
