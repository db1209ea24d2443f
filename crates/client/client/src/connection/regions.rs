//! The regions from which nodes answer.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_reach::Origin;

/// The header in which a gateway reports the origin of a message: `<region>.<gateway>`. Replies
/// from nodes of the client's own region do not have it.
const ORIGIN: &str = "Antiphon-Origin";

/// The maximum number of nodes to remember. Names in replies are not verified, so a sender could
/// invent any number of them.
const NODES_MAX: usize = 200_000;

/// The maximum number of regions to remember for one name.
const NAMESAKES_MAX: usize = 100;

/// The region from which a reply has come.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ReplyOrigin {
    /// The reply has passed no gateway.
    Own,
    Other(String),
    Unknown,
}

impl ReplyOrigin {
    /// Returns the name of the region, given that of the client's own.
    pub(crate) fn region<'a>(&'a self, own_region: &'a str) -> Option<&'a str> {
        match self {
            Self::Own => Some(own_region),
            Self::Other(region) => Some(region),
            Self::Unknown => None,
        }
    }
}

/// The origins of the nodes that have answered.
#[derive(Debug, Default)]
pub(crate) struct Regions {
    /// The regions of the nodes whose replies have passed a gateway.
    remote: BTreeMap<String, String>,
    /// The other nodes.
    local: BTreeSet<String>,
    /// The regions of the names that have answered from several.
    namesakes: BTreeMap<String, BTreeSet<ReplyOrigin>>,
}

impl Regions {
    /// Records the origin of a reply.
    pub(crate) fn record(&mut self, node: &str, region: Option<String>) {
        let is_same =
            region.as_deref().map_or_else(|| self.is_local(node), |new| self.of(node) == Some(new));
        if !is_same
            && let earlier @ (ReplyOrigin::Own | ReplyOrigin::Other(_)) = self.origin_of(node)
        {
            let origins = self.namesakes.entry(node.to_owned()).or_default();
            if origins.len() < NAMESAKES_MAX {
                origins
                    .extend([earlier, region.clone().map_or(ReplyOrigin::Own, ReplyOrigin::Other)]);
            }
        }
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

    /// Returns the origin of a node's latest reply.
    pub(crate) fn origin_of(&self, node: &str) -> ReplyOrigin {
        match self.of(node) {
            Some(region) => ReplyOrigin::Other(region.to_owned()),
            None if self.local.contains(node) => ReplyOrigin::Own,
            None => ReplyOrigin::Unknown,
        }
    }

    /// Returns the region of a node, unless it has not answered, or its name has answered from several.
    pub(crate) fn only_region<'a>(&'a self, node: &str, own_region: &'a str) -> Option<&'a str> {
        let own = || self.local.contains(node).then_some(own_region);
        self.of(node).or_else(own).filter(|_| !self.namesakes.contains_key(node))
    }

    /// Returns the regions of a name that has answered from several, and otherwise none.
    pub(crate) fn namesakes(&self, node: &str) -> impl Iterator<Item = &ReplyOrigin> {
        self.namesakes.get(node).into_iter().flatten()
    }

    /// Returns true if a reply has passed a gateway.
    pub(crate) fn has_remote(&self) -> bool {
        !self.remote.is_empty() || !self.namesakes.is_empty()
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
