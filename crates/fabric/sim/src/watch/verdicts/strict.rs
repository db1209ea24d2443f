//! The check of `--strict`: exit code 0 means that no known node was missed, whether it is connected or not.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use antiphon_core::RegionId;
use antiphon_reach::Thoroughness;
use antiphon_wire::{Identity, reach::NamesPage};

use super::{FinishedSearch, RESPONSE_MAX};
use crate::{
    watch::{SentRequest, Watch},
    world::World,
};

/// A node's departure from its broker without notice.
#[derive(Debug)]
pub(super) struct Departure {
    at: Duration,
    /// The searches to which a gateway has since reported the node as absent, by their first ping.
    reported_to: BTreeSet<u64>,
}

impl Departure {
    /// Returns true if the node has left during a search whose client got no report of that.
    fn is_hidden_from(&self, pings: &[u64], period: &Range<Duration>) -> bool {
        period.contains(&self.at) && !pings.iter().any(|ping| self.reported_to.contains(ping))
    }
}

impl FinishedSearch {
    /// Returns true if the command has the option `--strict`, and ends with exit code 0.
    pub fn is_strict_success(&self) -> bool {
        self.thoroughness == Thoroughness::Strict
            && self.is_success()
            && self.judgement.missing().away.is_empty()
            && self.judgement.missed().is_empty()
            && self.judgement.unlisted().is_empty()
            && !self.judgement.open_regions().is_empty()
    }
}

impl Watch {
    /// Records that a node has left its broker.
    pub(crate) fn node_left(&mut self, node: &Identity, at: Duration) {
        self.verdicts.early_ends.on_node_left(node);
        self.verdicts.vanished.insert(node.clone(), Departure { at, reported_to: BTreeSet::new() });
    }

    /// Records that the node which has just left has announced its stop.
    pub(crate) fn stop_announced(&mut self, node: &Identity) {
        self.verdicts.vanished.remove(node);
    }

    /// Records the absent nodes in a page that a search has received. `search` is its first ping.
    pub(crate) fn names_received(&mut self, search: u64, page: &NamesPage) {
        for name in page.disconnected.iter().chain(&page.stopped) {
            if let Ok(node) = Identity::try_from(name.as_str())
                && let Some(departure) = self.verdicts.vanished.get_mut(&node)
            {
                departure.reported_to.insert(search);
            }
        }
    }

    /// Returns true if a node has answered the ping without the filter, has left without notice before the
    /// filtered one arrived, and no gateway has reported it to the client as absent. Such a node looks like
    /// one that does not match.
    fn has_vanished_between_pings(&self, search: &FinishedSearch, node: &Identity) -> bool {
        let mut filtered = search.requests.iter().filter_map(|number| self.request(*number));
        search.judgement.unmatched().contains(node.as_str())
            && self
                .verdicts
                .vanished
                .get(node)
                .is_some_and(|departure| departure.is_hidden_from(&search.requests, &search.period))
            && !filtered.any(|ping| ping.heard.contains_key(node))
    }
}

impl World {
    /// Returns a description if a strict search ends with 0 without a node that a reading has shown before.
    pub(super) fn false_strict_success(&self, search: &FinishedSearch) -> Option<String> {
        let watch = self.watch();
        let ping = watch.first_ping(search).filter(|_| search.is_strict_success())?;
        let began = search.period.start;
        let unfound = watch.nodes.keys().filter(|node| !search.found.contains(node.as_str()));
        let mut placed = unfound.filter_map(|node| Some((node, watch.region_of(node)?)));
        let (node, region) = placed.find(|(node, region)| {
            // A list need not know that a node has gained the agent since that reading.
            self.first_read(region, node)
                .is_some_and(|read| read < began && watch.matches_since(search, node, read))
                && !watch.has_returned_since(node, began)
                && !watch.has_vanished_between_pings(search, node)
                && !watch.locations.moved_since(node, began)
                && watch.is_in_reach(ping, node, region)
                && (**region == search.region || !self.only_observes(search))
                && watch.policies.always_exported(&search.judged(ping, region))
                && !watch.has_malicious_hub(region)
                && self.must_expect(search, region)
        })?;
        Some(format!(
            "{} is strict, and ends with 0 without the known node {node} in {region}",
            search.describe()
        ))
    }

    /// Returns a description if a search in a calm world misses nodes in a region that `serves` it and has
    /// all its nodes, or if a strict one finds no list there.
    pub(super) fn false_miss_in_calm(
        &self,
        search: &FinishedSearch,
        ping: &SentRequest,
        serves: impl Fn(&RegionId) -> bool,
    ) -> Option<String> {
        let watch = self.watch();
        let is_found = |node: &Identity| search.found.contains(node.as_str());
        let is_healthy = |name: &str| {
            name.parse().is_ok_and(|region| {
                // A node that has moved away is still known in the region where a reading has shown it.
                let mut known =
                    watch.nodes.keys().filter(|node| self.first_read(&region, node).is_some());
                serves(&region)
                    && self.response_time(&region) <= RESPONSE_MAX
                    && watch.locations.is_monitored(&region)
                    && !watch.locations.lacks(&region, &ping.collective)
                    && known.all(is_found)
            })
        };
        let missed = search.judgement.missed();
        if let Some((region, nodes)) = missed.iter().find(|(region, _)| is_healthy(region)) {
            return Some(format!("it misses nodes in {region}: {nodes:?}"));
        }
        // No list has all nodes of brokers that are joined directly.
        let needs_lists = search.thoroughness == Thoroughness::Strict && watch.native.is_empty();
        let unlisted = search.judgement.unlisted();
        let region = unlisted.iter().find(|region| needs_lists && is_healthy(region))?;
        Some(format!("it finds no list in {region}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn departure_excuses_only_a_search_that_got_no_report_of_it() {
        let second = Duration::from_secs;
        let departure = Departure { at: second(5), reported_to: [7].into() };

        assert!(departure.is_hidden_from(&[3], &(second(4)..second(6))));
        assert!(!departure.is_hidden_from(&[7, 9], &(second(4)..second(6))));
        assert!(!departure.is_hidden_from(&[3], &(second(6)..second(8))));
    }
}
