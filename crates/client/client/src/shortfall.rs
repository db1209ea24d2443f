//! Everything that a command could not reach: regions, sources of nodes, and known nodes. Pure.

pub(crate) mod missed;

use std::collections::BTreeMap;

use antiphon_reach::{ALL_REGIONS, allows};
use serde::{Deserialize, Serialize};

use crate::environment::fabric::Missing;
use crate::shortfall::missed::{Missed, MissedInRegion};
use crate::text::some_nodes;

/// The maximum number of regions to name.
const NAMED: usize = 20;

/// The evidence that a change has missed a node that is offline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MissedChange {
    /// The command changes nothing, has a limit, or has missed no node that counts.
    #[default]
    None,
    /// A node is offline, and only that node could tell whether it matches the filter.
    Possible,
    /// The command was meant for a node that is offline or silent, or for a site that is away.
    Certain,
}

/// The gaps of a command. A playbook stores them with its run, for the command that resumes it. That needs
/// no names of regions, because a run only begins if the user accepts those that are missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shortfall {
    pub(crate) missed: Missed,
    /// True if the search was for all nodes, or for all with an agent.
    pub(crate) is_for_all: bool,
    /// `None` in the playbook runs of 0.10.0 and earlier, which thus end as they would have.
    #[serde(default)]
    pub(crate) missed_change: MissedChange,
    /// True if the command has made a search with `--strict`.
    pub(crate) is_strict: bool,
    /// True if a region, a site or a gateway is missing, even if the user accepts that.
    lacks_region: bool,
    /// True if no gateway has reported on the region of some nodes.
    pub(crate) is_unchecked: bool,
    /// The regions and sites that were not reached, and the gateways that could not be asked.
    #[serde(skip)]
    regions: Missing,
    /// A message for each source of nodes that did not answer, such as a PuppetDB.
    #[serde(skip)]
    pub(crate) silent_sources: Vec<String>,
    /// The names and patterns of the regions whose absence the user accepts.
    #[serde(skip)]
    pub(crate) allowed: Vec<String>,
    /// True if sites that are away count as missing, because a node that the user named may be in one.
    #[serde(skip)]
    pub(crate) needs_away: bool,
}

impl Shortfall {
    /// Returns the result of a search for all nodes, from the numbers that are not connected.
    pub(crate) fn of_numbers(disconnected: &BTreeMap<String, u64>) -> Self {
        let nodes = disconnected.iter().map(|(region, number)| {
            let nodes =
                MissedInRegion { unnamed_disconnected: *number, ..MissedInRegion::default() };
            (region.clone(), nodes)
        });
        let missed = Missed { nodes: nodes.collect(), ..Missed::default() };
        Self { missed, is_for_all: true, ..Self::default() }
    }

    /// Adds the result of another search of the same command.
    pub(crate) fn add(&mut self, other: Self) {
        self.is_for_all |= other.is_certain();
        self.missed_change = self.missed_change.max(other.missed_change);
        self.is_strict |= other.is_strict;
        self.is_unchecked |= other.is_unchecked;
        self.missed.add(other.missed);
        self.add_regions(other.regions);
        self.allowed.extend(other.allowed);
    }

    pub(crate) fn add_regions(&mut self, missing: Missing) {
        self.regions.add(missing);
        self.lacks_region = self.regions != Missing::default();
    }

    pub(crate) fn regions(&self) -> &Missing {
        &self.regions
    }

    /// Returns the missing regions and the silent sources, as documents show them.
    pub(crate) fn missing(&self) -> Missing {
        let mut missing = self.regions.clone();
        missing.sources.extend(self.silent_sources.iter().cloned());
        missing
    }

    /// Returns true if the user accepts that this region is missing.
    pub(crate) fn allows(&self, region: &str) -> bool {
        self.allowed.iter().any(|name| allows(name, region))
    }

    /// Returns the names of these missing regions that the user accepts. `all` is among them if the user also
    /// accepts the missing sources.
    pub(crate) fn allowed_among(&self, missing: &Missing) -> Vec<String> {
        let regions = missing.regions.iter().map(|lost| &lost.region).filter(|it| self.allows(it));
        let all = self.allowed.iter().find(|it| *it == ALL_REGIONS && !missing.sources.is_empty());
        regions.chain(all).cloned().collect()
    }

    /// Returns the missing regions and sources that none of these names and patterns accepts.
    pub(crate) fn refused(mut missing: Missing, allowed: &[String]) -> Missing {
        missing.regions.retain(|lost| !allowed.iter().any(|name| allows(name, &lost.region)));
        missing.sources.retain(|_| !allowed.iter().any(|name| name == ALL_REGIONS));
        missing
    }

    /// Returns true if a region is missing, or may be, and the user does not accept that.
    pub(crate) fn lacks_required_region(&self) -> bool {
        let mut away = self.regions.away.iter().filter(|_| self.needs_away);
        self.regions_to_allow().is_some() || away.any(|site| !self.allows(&site.region))
    }

    /// Returns the value of `--allow-missing-regions` that would accept the missing regions. Returns
    /// `None` if the user accepts them already.
    pub(crate) fn regions_to_allow(&self) -> Option<String> {
        if !self.regions.sources.is_empty() {
            let allows_all = self.allowed.iter().any(|name| name == ALL_REGIONS);
            return (!allows_all).then(|| ALL_REGIONS.to_owned());
        }
        let is_refused = self.regions.regions.iter().any(|lost| !self.allows(&lost.region));
        is_refused.then(|| self.regions.region_names(","))
    }

    /// Returns true if a later search may find further nodes, even if the user accepts their absence.
    pub(crate) fn has_gap(&self) -> bool {
        self.lacks_region || !self.silent_sources.is_empty() || self.must_report()
    }

    /// Returns true if missed nodes are reported even without a terminal, where any message makes cron
    /// send mail.
    pub(crate) fn must_report(&self) -> bool {
        self.is_certain()
            || self.missed_change == MissedChange::Certain
            || (self.is_strict && !self.missed.nodes.is_empty())
    }

    /// Returns true if a known node or a whole region was missed.
    pub(crate) fn lacks_nodes(&self) -> bool {
        !self.missed.nodes.is_empty() || self.lacks_region
    }

    /// Returns a text about the regions that have no list, among those that matter to the command.
    pub(crate) fn lack_of_lists(&self, matters: impl Fn(&str) -> bool) -> Option<String> {
        if self.is_unchecked {
            return Some("no gateway has provided a node list".to_owned());
        }
        let regions = self.missed.unlisted_regions.iter().map(String::as_str);
        let regions = some_nodes(regions.filter(|region| matters(region)), NAMED);
        (!regions.is_empty()).then(|| format!("there is no list of all nodes in {regions}"))
    }

    /// Returns true if a missed node was certainly meant. With a filter, it may not match. A silent one
    /// may never accept this caller.
    fn is_certain(&self) -> bool {
        self.is_for_all && self.missed.nodes.values().any(MissedInRegion::has_absent)
    }
}
