//! The regions that a request does not reach, and the program's way to ask for them if no gateway
//! answers on the broker.

use std::fmt::Debug;
use std::pin::Pin;
use std::time::Duration;

use antiphon_wire::Collective;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::text::clean_line;

/// The source of knowledge about other regions.
pub trait Fabric: Debug + Send + Sync {
    /// Returns the regions that should get a request, but do not. The error is a message that names
    /// the gateway that could not be asked. The future must end by itself.
    fn unreached(&self, query: ReachQuery) -> ReachFuture;

    /// Returns true if a region in the last answer is a site that may be off. The result of a command
    /// is complete without it.
    fn is_away(&self, _region: &str) -> bool {
        false
    }

    /// Returns the names of all regions at the time of the last answer; `None` if they are not known.
    fn regions(&self) -> Option<Vec<String>> {
        None
    }

    /// Returns true if, by the last answer, the gateways of the client's region answer questions on
    /// their broker, and false if one is too old or is denied that. `None` if it is not known.
    fn answers_clients(&self) -> Option<bool> {
        None
    }
}

/// The most sites that the line about them names.
const AWAY_NAMED_MAX: usize = 20;

/// Returns the line for people about the sites that are away; `None` if there are none.
pub fn away_line<T: ToString>(sites: impl IntoIterator<Item = T>) -> Option<String> {
    let sites: Vec<String> = sites.into_iter().map(|site| site.to_string()).collect();
    let (named, more) = sites.split_at(sites.len().min(AWAY_NAMED_MAX));
    let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
    let count = antiphon_output::human::count(sites.len() as u64, "site");
    (!sites.is_empty()).then(|| format!("{count} away: {}{more}", named.join(", ")))
}

/// The answer of [`Fabric::unreached`].
pub type ReachFuture = Pin<Box<dyn Future<Output = Result<Vec<MissingRegion>, String>> + Send>>;

/// A request to all nodes of a collective.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReachQuery {
    /// The client's own region, if its configuration names it.
    pub region: Option<String>,
    /// The caller's id.
    pub caller: String,
    /// The collective.
    pub collective: Collective,
    /// The agent.
    pub agent: String,
    /// The action. `None` for a discovery ping.
    pub action: Option<String>,
    /// The time for which the client waits for answers.
    pub timeout: Duration,
}

/// A region that was not reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MissingRegion {
    /// The name.
    pub region: String,
    /// The reason, for people.
    pub reason: String,
    /// True if the request may have arrived. The region is then not missing if a node answered from
    /// there.
    #[serde(skip)]
    pub is_in_doubt: bool,
}

/// The start of the reason for a region in doubt. Documents and stored runs have no field for that.
const IN_DOUBT: &str = "in doubt: ";

impl MissingRegion {
    pub(crate) fn new(region: &str, reason: &str) -> Self {
        Self {
            region: region.to_owned(),
            reason: clean_line(reason).into_owned(),
            is_in_doubt: false,
        }
    }

    pub(crate) fn in_doubt(region: &str, reason: &str) -> Self {
        Self { is_in_doubt: true, ..Self::new(region, &format!("{IN_DOUBT}{reason}")) }
    }

    /// Returns the line for people.
    pub(crate) fn sentence(&self) -> String {
        let Self { region, reason, .. } = self;
        if reason.starts_with(IN_DOUBT) {
            format!("region {region} is {reason}")
        } else {
            format!("region {region} was not reached: {reason}")
        }
    }
}

/// The parts that a result lacks. Documents have these fields only if something is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct Missing {
    /// The regions that were not reached. Left out if there are none.
    #[serde(rename = "missing_regions", skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub(crate) regions: Vec<MissingRegion>,
    /// The sites that were away, which their hub allows. Left out if there are none.
    #[serde(rename = "away_regions", skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    pub(crate) away: Vec<MissingRegion>,
    /// A text for people about each PuppetDB or gateway that could not be asked. Left out if there
    /// are none.
    #[serde(rename = "missing_sources", skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub(crate) sources: Vec<String>,
}

impl Missing {
    /// Adds the regions and sources that are not listed yet.
    pub(crate) fn add(&mut self, mut other: Self) {
        let lacks = |all: &[MissingRegion], new: &MissingRegion| {
            all.iter().all(|it| it.region != new.region)
        };
        other.regions.retain(|new| lacks(&self.regions, new));
        self.regions.append(&mut other.regions);
        other.away.retain(|new| lacks(&self.away, new));
        self.away.append(&mut other.away);
        // A site that was away at first may be lost by now.
        self.away.retain(|site| lacks(&self.regions, site));
        other.sources.retain(|new| !self.sources.contains(new));
        self.sources.append(&mut other.sources);
    }

    /// Adds the reason why it is not known which regions are missing.
    pub(crate) fn add_unknown(&mut self, why: &str) {
        self.sources.push(format!("cannot find out whether regions are missing: {why}"));
    }

    /// Returns the names of the regions, with a separator between them.
    pub(crate) fn region_names(&self, separator: &str) -> String {
        let names: Vec<_> = self.regions.iter().map(|missing| missing.region.as_str()).collect();
        names.join(separator)
    }

    /// Returns the line that follows the statistics of a request. Empty if no region is missing.
    pub(crate) fn footer(&self) -> String {
        if self.regions.is_empty() {
            return String::new();
        }
        let has_doubt = self.regions.iter().any(|missing| missing.reason.starts_with(IN_DOUBT));
        let state = if has_doubt { "not reached or in doubt" } else { "not reached" };
        format!("\nRegions {state}: {}\n", self.region_names(", "))
    }
}
