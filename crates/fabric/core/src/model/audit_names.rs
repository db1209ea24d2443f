//! The names of nodes in an entry of the audit log. The first are plain text, and the others are
//! compressed, so that a request to a whole fleet takes little space.

use base64_simd::STANDARD;

use crate::{AUDITED_NODES_MAX, AuditedRequest, AuditedTarget};

/// Limit on the text in one item of [`AuditedRequest::more_nodes`], in bytes.
const PACKED_BYTES_MAX: usize = 4 << 20;
/// Longest name, in characters. No node has a longer one.
const NAME_MAX: usize = 255;
const LEVEL: i32 = 3;

impl AuditedRequest {
    /// Returns the number of nodes that the request names, with repetitions.
    #[must_use]
    pub fn named(&self) -> u64 {
        if self.node_count > 0 {
            return self.node_count;
        }
        let is_named = self.content.as_ref().is_some_and(|all| all.target == AuditedTarget::Named);
        (self.nodes.len() as u64).max(if is_named { self.messages } else { 0 })
    }

    /// Returns true if names may be missing, because a gateway of 0.1.0 wrote the entry.
    #[must_use]
    pub fn lacks_names(&self) -> bool {
        let listed = self.nodes.len();
        listed >= AUDITED_NODES_MAX && self.node_count == 0 && self.messages != listed as u64
    }

    /// Returns true if a name of a node satisfies the condition. An item of `more_nodes` that cannot
    /// be read counts as a match, so that a search hides nothing.
    pub fn has_node(&self, wanted: impl Fn(&str) -> bool) -> bool {
        let in_item = |item: &String| unpack(item).is_none_or(|text| text.lines().any(&wanted));
        self.nodes.iter().any(|name| wanted(name)) || self.more_nodes.iter().any(in_item)
    }

    /// Adds names. `count` is the number of all names afterwards, or zero if that is unknown.
    pub fn add_nodes(&mut self, names: Vec<String>, count: u64) {
        let mut names = names.into_iter();
        let room = AUDITED_NODES_MAX.saturating_sub(self.nodes.len());
        self.nodes.extend(names.by_ref().take(room));
        let mut more: Vec<String> = names.collect();
        // In this order, numbered names differ from the one before only in their last digits.
        more.sort_unstable_by(|name, other| (name.len(), name).cmp(&(other.len(), other)));
        let mut text = String::new();
        for name in more {
            if text.len() + name.len() >= PACKED_BYTES_MAX {
                self.more_nodes.extend(pack(&std::mem::take(&mut text)));
            }
            text.extend([name.as_str(), "\n"]);
        }
        self.more_nodes.extend(pack(&text));
        if self.nodes.len() >= AUDITED_NODES_MAX {
            self.node_count = count;
        }
    }
}

/// Returns a name from a request in the form that an entry can contain.
pub(crate) fn node_name(text: &str) -> String {
    text.chars().take(NAME_MAX).map(|c| if c.is_control() { '?' } else { c }).collect()
}

fn pack(text: &str) -> Option<String> {
    if text.is_empty() {
        return None;
    }
    let mut packed = Vec::with_capacity(zstd_safe::compress_bound(text.len()));
    zstd_safe::compress(&mut packed, text.as_bytes(), LEVEL).expect("the buffer has the bound");
    Some(STANDARD.encode_to_string(packed))
}

fn unpack(item: &str) -> Option<String> {
    let packed = STANDARD.decode_to_vec(item).ok()?;
    let size = usize::try_from(zstd_safe::get_frame_content_size(&packed).ok()??).ok()?;
    let mut text = Vec::with_capacity(size.min(PACKED_BYTES_MAX));
    zstd_safe::decompress(&mut text, &packed).ok()?;
    String::from_utf8(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_a_fleet_are_all_kept_in_little_space() {
        let name = |number: u64| format!("web-{}.eu.example.net", number * 7919 % 50_000);
        let mut entry = AuditedRequest::default();
        entry.add_nodes((0..50_000).map(name).collect(), 50_000);

        let bytes = serde_json::to_vec(&entry).unwrap().len();
        assert!(bytes < 100_000, "{bytes} bytes");
        let more = entry.more_nodes.iter().map(|item| unpack(item).unwrap().lines().count());
        assert_eq!((entry.nodes.len(), more.sum::<usize>()), (100, 49_900));
        assert!(entry.has_node(|name| name == "web-317.eu.example.net"));
        assert!(!entry.has_node(|name| name == "web-50000.eu.example.net"));
        assert_eq!((entry.named(), entry.lacks_names()), (50_000, false));
    }

    #[test]
    fn damaged_names_match_every_search() {
        let entry = AuditedRequest { more_nodes: vec!["AAAA".to_owned()], ..Default::default() };
        assert!(entry.has_node(|_| false));
    }
}
