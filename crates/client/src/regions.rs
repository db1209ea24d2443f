//! The regions from which nodes answer.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_reach::Origin;

/// The header in which a gateway reports the origin of a message: `<region>.<gateway>`. Replies
/// from nodes of the client's own region do not have it.
const ORIGIN: &str = "Antiphon-Origin";

/// The maximum number of nodes to remember. Names in replies are not verified, so a sender could
/// invent any number of them.
const NODES_MAX: usize = 200_000;

/// The origins of the nodes that have answered.
#[derive(Debug, Default)]
pub(crate) struct Regions {
    /// The regions of the nodes whose replies have passed a gateway.
    remote: BTreeMap<String, String>,
    /// The other nodes.
    local: BTreeSet<String>,
}

impl Regions {
    /// Records the origin of a reply.
    pub(crate) fn record(&mut self, node: &str, region: Option<String>) {
        match region {
            None => {
                self.remote.remove(node);
                if self.local.len() < NODES_MAX && !self.local.contains(node) {
                    self.local.insert(node.to_owned());
                }
            }
            Some(region) if self.remote.len() < NODES_MAX || self.remote.contains_key(node) => {
                self.remote.insert(node.to_owned(), region);
            }
            Some(_) => {}
        }
    }

    pub(crate) fn is_local(&self, node: &str) -> bool {
        self.local.contains(node) && !self.remote.contains_key(node)
    }

    pub(crate) fn of(&self, node: &str) -> Option<&str> {
        self.remote.get(node).map(String::as_str)
    }
}

/// Returns the region and gateway that the headers of a message name.
pub(crate) fn origin(headers: &[(String, String)]) -> Option<Origin> {
    let (_, value) = headers.iter().find(|(name, _)| name.eq_ignore_ascii_case(ORIGIN))?;
    let (region, gateway) = value.split_once('.').unwrap_or((value.as_str(), ""));
    let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_');
    (!region.is_empty() && region.bytes().all(legal))
        .then(|| Origin { region: region.to_owned(), gateway: gateway.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(value: &str) -> Vec<(String, String)> {
        vec![("antiphon-origin".to_owned(), value.to_owned())]
    }

    #[test]
    fn the_mark_of_a_gateway_names_the_region() {
        let expected = Origin { region: "eu".to_owned(), gateway: "eu-1".to_owned() };
        assert_eq!(origin(&headers("eu.eu-1")), Some(expected));
        assert_eq!(origin(&headers("\u{1b}[2J.x")), None);
        assert_eq!(origin(&[]), None);
    }

    #[test]
    fn the_last_answer_counts() {
        let mut regions = Regions::default();
        regions.record("n1", Some("eu".to_owned()));
        assert_eq!(regions.of("n1"), Some("eu"));
        regions.record("n1", None);
        assert_eq!(regions.of("n1"), None);
    }
}
