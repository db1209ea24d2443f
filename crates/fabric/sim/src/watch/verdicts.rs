//! The check of the client's exit code. It compares the result of a search with the world and its
//! configuration, and never with the state of a gateway.

mod early;
mod strict;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use antiphon_core::RegionId;
use antiphon_reach::{Judgement, Missing, NO_REGION_REACHED, Thoroughness};
use antiphon_wire::Identity;
use serde::{Deserialize, Serialize};

use self::early::EarlyEnds;
use super::{Invariant, SentRequest, Watch, policies::Judged};
use crate::{
    message::CALLER,
    world::{Slot, World},
};

/// The time that nodes have to answer a search, as in the client's default configuration.
pub(crate) const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest response time of a node that counts as answering in time.
const RESPONSE_MAX: Duration = Duration::from_secs(1);

/// The filter of a search. Nodes match each unless they lack the agent, but the client cannot know that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SearchFilter {
    /// No filter.
    All,
    /// The name of one agent.
    Agent,
    /// A pattern for the names of nodes.
    Pattern,
}

/// A search with the client's verdict.
#[derive(Debug)]
pub struct FinishedSearch {
    /// The region of the client.
    pub region: RegionId,
    /// The nodes that it looked for.
    pub filter: SearchFilter,
    /// Its effort for the nodes that it misses.
    pub thoroughness: Thoroughness,
    /// The numbers of its pings.
    pub requests: Vec<u64>,
    /// The time from the first ping to the verdict.
    pub period: Range<Duration>,
    /// The names of the nodes that the client has found.
    pub found: BTreeSet<String>,
    /// The client's report on what is missing.
    pub judgement: Judgement,
}

/// The state of the check.
#[derive(Debug, Default)]
pub(crate) struct Verdicts {
    searches: Vec<FinishedSearch>,
    /// The time from which the broker of a region has run, if it was ever stopped.
    brokers: BTreeMap<RegionId, Duration>,
    /// Since when the gateway of a host must expect a region, because a search has found nodes there
    /// while that gateway ran.
    met: BTreeMap<(Slot, RegionId), Duration>,
    /// The time from which a node has had the searched agent, if it ever lacked that.
    agents: BTreeMap<Identity, Duration>,
    /// The last departure of a node from its broker, unless it announced that stop.
    vanished: BTreeMap<Identity, strict::Departure>,
    early_ends: EarlyEnds,
}

impl FinishedSearch {
    /// Returns true if the command ends with exit code 0.
    pub fn is_success(&self) -> bool {
        let Missing { regions, sources, .. } = &self.judgement.missing();
        regions.is_empty() && sources.is_empty()
    }

    /// Returns true if the client reports a region as missing or away.
    pub fn names(&self, region: &str) -> bool {
        let Missing { regions, away, .. } = &self.judgement.missing();
        regions.iter().chain(away).any(|missing| missing.region == region)
    }

    /// Returns a description if the search has taken longer than this.
    pub(crate) fn lateness(&self, within: Duration) -> Option<String> {
        let took = self.period.end.saturating_sub(self.period.start);
        (took > within)
            .then(|| format!("{} ends only after {} ms", self.describe(), took.as_millis()))
    }

    fn describe(&self) -> String {
        format!("the search in {} at {:.3} s", self.region, self.period.start.as_secs_f64())
    }

    fn judged<'a>(&self, ping: &'a SentRequest, to: &'a RegionId) -> Judged<'a> {
        Judged {
            from: &ping.region,
            to,
            collective: ping.collective.as_str(),
            agent: ping.whom.agent(),
            caller: CALLER,
            since: self.period.start,
            until: self.period.end,
        }
    }
}

impl Watch {
    /// Returns the searches that have ended, in that order.
    pub fn searches(&self) -> &[FinishedSearch] {
        &self.verdicts.searches
    }

    /// Records the false alarms that false drops have caused in the searches of a calm period.
    pub(crate) fn note_misled_searches(&mut self, period: Range<Duration>) {
        let mut found = Vec::new();
        for search in self.searches().iter().filter(|search| period.contains(&search.period.start))
        {
            for missing in &search.judgement.missing().regions {
                if self.false_drops.has_misled(search, missing) {
                    let what = format!(
                        "{} gives a false alarm: {}",
                        search.describe(),
                        missing.sentence()
                    );
                    found.push((search.period.end, what));
                }
            }
        }
        for (at, what) in found {
            self.violated_by_known_lie(at, Invariant::Verdict, what);
        }
    }

    /// Records the time from which the broker of a region runs.
    pub(crate) fn broker_runs(&mut self, region: &RegionId, from: Duration) {
        self.verdicts.brokers.insert(region.clone(), from);
    }

    /// Records the time from which a node has the searched agent.
    pub(crate) fn has_agent(&mut self, node: &Identity, from: Duration) {
        self.verdicts.agents.insert(node.clone(), from);
    }

    /// Returns true if a node has matched the filter of a search since before this time.
    fn matches_since(&self, search: &FinishedSearch, node: &Identity, time: Duration) -> bool {
        search.filter != SearchFilter::Agent || self.has_kept_agent(node, time)
    }

    /// Returns true if a node has had the searched agent since before this time.
    pub(crate) fn has_kept_agent(&self, node: &Identity, time: Duration) -> bool {
        self.verdicts.agents.get(node).is_none_or(|from| *from < time)
    }

    /// Records that a host has lost what its gateways have stored.
    pub(crate) fn files_lost(&mut self, slot: Slot) {
        self.verdicts.met.retain(|(host, _), _| *host != slot);
        self.deliveries.forget(slot);
    }

    /// Returns the nodes that were connected throughout a search and were not found, with their
    /// regions. Leaves out the regions that the client has named, and those that a rule excludes.
    fn unfound<'a>(
        &'a self,
        search: &'a FinishedSearch,
        ping: &'a SentRequest,
    ) -> impl Iterator<Item = (&'a Identity, &'a RegionId)> {
        let unfound = self.nodes.keys().filter(|node| !search.found.contains(node.as_str()));
        unfound.filter_map(|node| Some((node, self.region_of(node)?))).filter(|(node, region)| {
            !search.names(region.as_str())
                && self.is_meant(ping, node, region)
                && self.matches_since(search, node, ping.at)
                && self.verdicts.brokers.get(*region).is_none_or(|from| *from < ping.at)
                && self.policies.always_exported(&search.judged(ping, region))
                && !self.has_malicious_hub(region)
        })
    }

    fn first_ping(&self, search: &FinishedSearch) -> Option<&SentRequest> {
        let is_misled = self.is_malicious(&search.region) || self.has_malicious_hub(&search.region);
        self.request(*search.requests.first()?).filter(|_| !is_misled)
    }
}

impl World {
    /// Checks that a search which ends with 0 has found all nodes, and records it.
    pub(crate) fn inspect_search(&mut self, search: FinishedSearch) {
        if let Some(what) =
            self.false_success(&search).or_else(|| self.false_strict_success(&search))
        {
            self.watch_mut().violated(search.period.end, Invariant::Verdict, what);
        }
        let watch = self.watch();
        let found = watch.nodes.keys().filter(|node| {
            search.found.contains(node.as_str())
                && !watch.locations.moved_since(node, search.period.start)
        });
        let regions: BTreeSet<_> =
            found.filter_map(|node| watch.region_of(node)).cloned().collect();
        let hosts: Vec<_> = self.hosts_of(&search.region).collect();
        for slot in hosts {
            if self.has_run_since(slot, search.period.start) {
                for region in &regions {
                    // A search may end after the orderly stop of a region that has answered it.
                    let has_stopped = self.hosts_of(region).all(|host| self.is_leaving(host));
                    if has_stopped && !self.is_configured(slot, region) {
                        continue;
                    }
                    let met = &mut self.watch_mut().verdicts.met;
                    met.entry((slot, region.clone())).or_insert(search.period.end);
                }
            }
        }
        self.watch_mut().verdicts.searches.push(search);
        self.watch_mut().inspect_early_end();
    }

    /// Records that a gateway of a region stops in order. Only a configuration keeps it expected.
    pub(crate) fn note_orderly_stop(&mut self, region: &RegionId) {
        for slot in self.slots() {
            if !self.is_configured(slot, region) {
                self.watch_mut().verdicts.met.remove(&(slot, region.clone()));
            }
        }
    }

    /// Returns true if the configuration of a host has a region by name, as a seed or as a site.
    pub(super) fn is_configured(&self, slot: Slot, region: &RegionId) -> bool {
        let config = self.config(slot);
        let is_seed = |host| config.seeds.contains(&self.config(host).contact.endpoint);
        config.named_regions.contains(region)
            || config.spokes.contains(region)
            || self.hosts_of(region).any(is_seed)
    }

    /// Returns what is wrong with the verdict of a search in a calm world. The client must name the
    /// regions whose nodes refuse it, as far as their silence shows that, and none that serves it.
    pub(crate) fn wrong_in_calm(&self, search: &FinishedSearch) -> Option<String> {
        let watch = self.watch();
        let ping = watch.first_ping(search)?;
        let refuses = |region: &RegionId| watch.trust.seen_as(ping.client(), region).is_none();
        let mut silent = watch.unfound(search, ping).map(|(_, region)| region);
        if search.filter != SearchFilter::Pattern
            && let Some(region) =
                silent.find(|region| refuses(region) && watch.locations.is_monitored(region))
        {
            return Some(format!("{} does not name {region}, which refuses it", search.describe()));
        }
        let serves = |region: &RegionId| {
            !refuses(region)
                && watch.nodes_of(region) > 0
                && watch.policies.always_allowed(&search.judged(ping, region))
                && !watch.membership.changed.contains(region)
                && !watch.is_malicious(region)
                && !watch.has_malicious_hub(region)
        };
        let Missing { regions, away, sources } = &search.judgement.missing();
        let mut named = regions
            .iter()
            .chain(away)
            .filter(|missing| !watch.false_drops.has_misled(search, missing));
        let alarm = named.find(|missing| missing.region.parse().is_ok_and(|id| serves(&id)));
        let source = sources.iter().find(|source| !self.is_cut_off_by_malice(search, source));
        let alarm = alarm.map(|missing| missing.sentence()).or_else(|| source.cloned());
        let alarm = alarm.or_else(|| self.false_miss_in_calm(search, ping, serves))?;
        Some(format!("{} gives a false alarm: {alarm}", search.describe()))
    }

    /// Returns true if a client reports that its region reaches no other, while all others that run
    /// are malicious. That alarm is correct, because these may refuse every link.
    fn is_cut_off_by_malice(&self, search: &FinishedSearch, report: &str) -> bool {
        let running = self.slots().filter(|slot| self.is_healthy(*slot));
        let others: Vec<_> =
            running.filter(|slot| self.config(*slot).region != search.region).collect();
        report.ends_with(NO_REGION_REACHED)
            && !others.is_empty()
            && others.iter().all(|slot| self.watch().is_in_malicious_region(*slot))
    }

    fn false_success(&self, search: &FinishedSearch) -> Option<String> {
        let watch = self.watch();
        let ping = watch.first_ping(search).filter(|_| search.is_success())?;
        if self.only_observes(search) {
            return None;
        }
        let pings = search.requests.iter().filter_map(|number| watch.request(*number));
        let was_asked = |node: &Identity| pings.clone().any(|ping| ping.heard.contains_key(node));
        let (node, region) = watch.unfound(search, ping).find(|(_, region)| {
            watch.trust.seen_as(ping.client(), region).is_some()
                && self.response_time(region) <= RESPONSE_MAX
                && self.must_expect(search, region)
        })?;
        let fate = if was_asked(node) { "has answered" } else { "was not asked" };
        Some(format!("{} ends with 0 without {node} in {region}, which {fate}", search.describe()))
    }

    /// Returns true if the client's region has an observer, and no other gateway ran throughout a
    /// search. Requests stay in a region that only observes.
    fn only_observes(&self, search: &FinishedSearch) -> bool {
        let (observers, others): (Vec<_>, Vec<_>) =
            self.hosts_of(&search.region).partition(|slot| self.config(*slot).observe.is_some());
        !observers.is_empty()
            && !others.iter().any(|slot| self.has_run_since(*slot, search.period.start))
    }

    /// Returns true if the gateways of a client can know that a region exists.
    fn must_expect(&self, search: &FinishedSearch, region: &RegionId) -> bool {
        self.hosts_of(&search.region).all(|slot| {
            let met = self.watch().verdicts.met.get(&(slot, region.clone()));
            self.config(slot).named_regions.contains(region)
                || *region == search.region
                || met.is_some_and(|since| *since < search.period.start)
        })
    }

    fn hosts_of(&self, region: &RegionId) -> impl Iterator<Item = Slot> {
        self.slots().filter(move |slot| self.config(*slot).region == *region)
    }
}
