//! Fits the names of nodes into a part of a line.

use std::collections::BTreeSet;

use crate::replies::grouping::{Ranges, common_domain};

/// The width that is kept free for the number of further nodes, as in ` +1234 more`.
const MORE_WIDTH: usize = 12;

/// Returns the whole names if they fit into `wanted` characters. Otherwise returns ranges without their common
/// domain, as in the table, and counts those beyond `limit` characters together with the `unnamed` nodes.
pub(super) fn fold(nodes: &BTreeSet<&str>, unnamed: u64, wanted: usize, limit: usize) -> String {
    let whole = Vec::from_iter(nodes.iter().copied()).join(", ");
    if unnamed == 0 && whole.len() <= wanted {
        return whole;
    }
    let domain = common_domain(nodes.iter().copied());
    let ranges = Ranges::of(nodes.iter().map(|name| name.strip_suffix(domain).unwrap_or(name)));
    let needed: usize = ranges.words(limit).map(|word| word.text.len() + 1).sum();
    let room =
        if unnamed == 0 && needed <= limit { limit } else { limit.saturating_sub(MORE_WIDTH) };
    let (mut words, mut width) = (Vec::new(), 0);
    let mut omitted = unnamed.saturating_add(nodes.len() as u64);
    for word in ranges.words(room) {
        width += word.text.len() + 1;
        if width > room && !words.is_empty() {
            break;
        }
        omitted -= word.count as u64;
        words.push(word.text);
    }
    words.extend((omitted > 0).then(|| format!("+{omitted} more")));
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_shortened_and_then_counted() {
        let nodes = ["db1.a.net", "db2.a.net", "db3.a.net", "mail.a.net", "proxy.a.net"].into();
        assert!(fold(&nodes, 0, 80, 80).starts_with("db1.a.net, db2.a.net, "));
        assert_eq!(fold(&nodes, 0, 20, 20), "db[1-3] mail proxy");
        assert_eq!(fold(&nodes, 2, 22, 22), "db[1-3] +4 more");
    }
}
