//! The parts that a result lacks, as commands print and store them.

use antiphon_text::printable::clean_line;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
/// The end of the reason for a region to which an action may be on its way.
pub(crate) const MAY_STILL_RUN: &str = "; the request may still run there";
/// The drop reasons of a gateway's limits, which may refuse only some copies of a request.
pub(crate) const LIMITS: [&str; 2] = ["rate-limited", "verifier-busy"];

impl MissingRegion {
    /// Returns the entry for a region that is known to be missing.
    pub fn new(region: &str, reason: &str) -> Self {
        Self {
            region: clean_line(region).into_owned(),
            reason: clean_line(reason).into_owned(),
            is_in_doubt: false,
        }
    }

    /// Returns the entry for a region that may have got the request.
    pub fn in_doubt(region: &str, reason: &str) -> Self {
        Self { is_in_doubt: true, ..Self::new(region, &format!("{IN_DOUBT}{reason}")) }
    }

    /// Returns true if the region's link has failed while an action may have been on it.
    pub fn may_still_run(&self) -> bool {
        self.reason.ends_with(MAY_STILL_RUN)
    }

    /// Returns true if a limit has dropped the request, so that some of the region's nodes may have got it.
    pub fn is_limited(&self) -> bool {
        LIMITS.iter().any(|limit| self.reason.ends_with(&format!("({limit})")))
    }

    /// Returns the line for people.
    pub fn sentence(&self) -> String {
        let Self { region, reason, .. } = self;
        if reason.starts_with(IN_DOUBT) {
            format!("region {region} is {reason}")
        } else if self.is_limited() {
            format!("region {region} was not fully reached: {reason}")
        } else {
            format!("region {region} was not reached: {reason}")
        }
    }
}

/// The parts that a result lacks. Documents have these fields only if something is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Missing {
    /// The regions that were not reached. Left out if there are none.
    #[serde(rename = "missing_regions", skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub regions: Vec<MissingRegion>,
    /// The sites that were away, which their hub allows. Left out if there are none.
    #[serde(rename = "away_regions", skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    pub away: Vec<MissingRegion>,
    /// A text for people about each PuppetDB or gateway that could not be asked. Left out if there
    /// are none.
    #[serde(rename = "missing_sources", skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub sources: Vec<String>,
}

impl Missing {
    /// Adds the regions and sources that are not listed yet.
    pub fn add(&mut self, mut other: Self) {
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
    pub fn add_unknown(&mut self, why: &str) {
        self.sources.push(format!("cannot find out whether regions are missing: {why}"));
    }

    /// Returns the names of the regions, with a separator between them.
    pub fn region_names(&self, separator: &str) -> String {
        let names: Vec<_> = self.regions.iter().map(|missing| missing.region.as_str()).collect();
        names.join(separator)
    }

    /// Returns the line that follows the statistics of a request. Empty if no region is missing.
    pub fn footer(&self) -> String {
        if self.regions.is_empty() {
            return String::new();
        }
        let has_doubt = self.regions.iter().any(|missing| missing.reason.starts_with(IN_DOUBT));
        let state = if has_doubt {
            "not reached or in doubt"
        } else if self.regions.iter().any(MissingRegion::is_limited) {
            "not fully reached"
        } else {
            "not reached"
        };
        format!("\nRegions {state}: {}\n", self.region_names(", "))
    }
}

/// The name that allows every region to be missing, and a gateway that does not answer.
pub const ALL_REGIONS: &str = "all";

/// Returns true if a name or a pattern allows a region to be missing, in any case. `*` matches any
/// characters.
pub fn allows(pattern: &str, region: &str) -> bool {
    pattern.eq_ignore_ascii_case(ALL_REGIONS)
        || antiphon_wire::wildcard::matches_ignoring_case(pattern, region)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn region_behind_a_rate_limit_may_be_reached_in_part() {
        for (drop, state) in [("rate-limited", "not fully reached"), ("halted", "not reached")] {
            let reason = format!("the request was dropped ({drop})");
            let region = MissingRegion::new("us", &reason);

            assert_eq!(region.sentence(), format!("region us was {state}: {reason}"));
            let missing = Missing { regions: vec![region], ..Missing::default() };
            assert_eq!(missing.footer(), format!("\nRegions {state}: us\n"));
        }
    }
}
