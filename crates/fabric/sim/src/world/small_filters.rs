//! Filters of a single byte, which match many names that they do not contain.

use std::sync::Arc;

use antiphon_core::{AdvertContent, Filter};
use bytes::Bytes;

/// Shrinks the filters in an advert to one byte each. They still match all their members.
pub(super) fn shrink(content: &mut AdvertContent) {
    let AdvertContent::HintsPart(part) = content else { return };
    for slice in &mut Arc::make_mut(part).slices {
        // A probe's position grows in proportion to the size of the filter, so each bit of the
        // small one covers an eighth of the large one.
        let bytes = slice.filter.bytes();
        let is_set =
            |bit: &usize| bytes.get(bit / 8).is_some_and(|byte| byte & (1 << (bit % 8)) != 0);
        let set = (0..bytes.len() * 8).filter(is_set);
        let byte = set.fold(0_u8, |byte, bit| byte | (1 << (bit / bytes.len())));
        slice.filter = Filter::from_bytes(Bytes::from(vec![byte]));
    }
}
