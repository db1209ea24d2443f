//! Groups of nodes that get the same signed message.
//!
//! A signature covers the filter of a request, but not the subject on which it is published. So the
//! names of the targets go into the filter. Otherwise each target could publish the message again, for
//! any other node.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::{Filter, Identity};

use crate::connection::regions::Regions;

/// The maximum number of nodes in a group. Each message carries all their names, and each group costs
/// a signature.
pub(crate) const GROUP_MAX: usize = 100;

/// Divides nodes into groups, each of one region as far as earlier answers have shown the regions.
pub(crate) fn groups(nodes: &[Identity], regions: &Regions) -> Vec<Vec<Identity>> {
    let mut by_region = BTreeMap::<_, Vec<_>>::new();
    let mut seen = BTreeSet::new();
    for node in nodes.iter().filter(|node| seen.insert(*node)) {
        by_region.entry(regions.of(node.as_str())).or_default().push(node.clone());
    }
    by_region.values().flat_map(|nodes| nodes.chunks(GROUP_MAX)).map(<[_]>::to_vec).collect()
}

/// Returns a filter that only nodes of the group match.
///
/// Of several identities in a filter, one is enough. So the names cannot narrow a filter that has
/// identities already, and replacing those could widen it.
pub(crate) fn only_for(group: &[Identity], filter: &Filter) -> Filter {
    if !filter.identity.is_empty() {
        return filter.clone();
    }
    Filter { identity: group.iter().map(literal).collect(), ..filter.clone() }
}

/// Returns the entry of a filter that matches exactly this name. A node may call itself `/./`, which
/// nodes would read as a regular expression that matches all of them.
fn literal(node: &Identity) -> String {
    let name = node.as_str();
    if name.starts_with('/') { format!("/^{}$/", regex::escape(name)) } else { name.to_owned() }
}
