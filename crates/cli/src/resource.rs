//! The resources that operators read, such as links and routes. Each is a pure function of one
//! gateway's report and returns a table for people and a document for programs.

pub mod audit;
pub(crate) mod certificates;
pub mod collectives;
pub mod dependents;
pub mod document;
pub mod drops;
pub mod events;
pub mod explain;
pub mod finding;
pub mod gateways;
pub mod halts;
pub mod links;
pub mod nodes;
pub mod observe;
pub mod policy;
pub mod region_list;
pub mod regions;
pub mod requests;
pub mod routes;
pub mod status;
pub mod topology;
pub mod trace;
pub mod whereabouts;

use std::{borrow::Borrow, collections::BTreeMap, time::Duration};

use antiphon_admin::Report;
use antiphon_core::{GatewayId, RegionId, Route, Stamp};
use anyhow::anyhow;
use serde_json::{Map, Value};

use crate::{
    Exit, Failure,
    output::{
        document::sorted,
        human,
        screen::message,
        summary::{Detail, fold_alike},
        table::{Cell, Table, Tone},
    },
    source::{
        Extra, absence,
        view::{Scope, View},
    },
    suggest::did_you_mean,
};

/// The position of the state in the tables of gateways and of links.
const STATE_COLUMN: usize = 2;

/// A resource, with the options of its command.
#[derive(Clone, Debug)]
pub enum Resource {
    /// The state of the gateway itself.
    Status {
        /// True if warnings fail the command.
        strict: bool,
    },
    /// All regions.
    Regions,
    /// All gateways.
    Gateways,
    /// The gateway's links.
    Links,
    /// The routes to all regions, or to one.
    Routes {
        /// The region, if only one is shown.
        to: Option<RegionId>,
        /// True if all routes are shown, including those that are not used.
        all: bool,
    },
    /// All collectives.
    Collectives,
    /// Dropped messages.
    Drops {
        /// Number of examples to show.
        examples: usize,
    },
    /// The policy in force.
    Policy,
    /// Halts, and links that operators hold down.
    Halts,
    /// The same, and the halts that were lifted before their end.
    HaltsWithLifted,
    /// Collectives whose requests are only observed.
    Observe,
}

/// The version of our gateway's topology advert that each other gateway holds.
pub type Held = BTreeMap<GatewayId, Stamp>;

impl Resource {
    /// Returns the resource's name, as used in the document's schema.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Status { .. } => "status",
            Self::Regions => "regions",
            Self::Gateways => "gateways",
            Self::Links => "links",
            Self::Routes { .. } => "routes",
            Self::Collectives => "collectives",
            Self::Drops { .. } => "drops",
            Self::Policy => "policy",
            Self::Halts | Self::HaltsWithLifted => "halts",
            Self::Observe => "observe",
        }
    }

    /// Returns what the resource needs in addition to the report.
    #[must_use]
    pub const fn extra(&self) -> Extra {
        if matches!(self, Self::Gateways) { Extra::Held } else { Extra::None }
    }

    /// Returns the tables for people.
    #[must_use]
    pub fn tables(&self, report: &Report, held: &Held) -> Vec<Table> {
        let core = &report.core;
        match self {
            Self::Status { .. } => vec![status::rows(report)],
            Self::Regions => vec![regions::rows(core)],
            Self::Gateways => vec![gateways::rows(report, held)],
            Self::Links => vec![links::rows(report)],
            Self::Routes { to, all: true } => vec![routes::rows_all(report, to.as_ref())],
            Self::Routes { to: None, all: false } => vec![routes::rows(core)],
            Self::Routes { to: Some(region), all: false } => vec![routes::rows_to(core, region)],
            Self::Collectives => vec![collectives::rows(report)],
            Self::Policy => policy::tables(report),
            Self::Halts => vec![halts::rows(report)],
            Self::HaltsWithLifted => vec![halts::rows(report), halts::lifted::rows(report)],
            Self::Observe => observe::tables(report),
            Self::Drops { examples: 0 } => vec![drops::rows(core)],
            Self::Drops { examples } => {
                vec![drops::rows(core), drops::example_rows(report, *examples)]
            }
        }
    }

    /// Returns a summary of several gateways, if the resource has one. Otherwise the tables of all
    /// gateways are shown one after the other.
    #[must_use]
    pub fn summary(&self, view: &View) -> Option<Vec<Table>> {
        match self {
            Self::Status { .. } => Some(vec![status::summary(view)]),
            Self::Observe => Some(vec![observe::by_region(view)]),
            Self::Regions
            | Self::Gateways
            | Self::Links
            | Self::Routes { .. }
            | Self::Collectives
            | Self::Policy
            | Self::Halts
            | Self::HaltsWithLifted
            | Self::Drops { .. } => None,
        }
    }

    /// Returns the short table for a large fabric, if this is one and the resource has such a table.
    #[must_use]
    pub fn brief(&self, view: &View) -> Option<Table> {
        let report = view.reports().next().filter(|_| view.detail() == Detail::Summary)?;
        match (self, view.scope) {
            (Self::Status { .. }, Scope::One) => Some(status::rows_with(report, Detail::Summary)),
            (Self::Status { .. }, Scope::All) => Some(status::brief_summary(view)),
            (Self::Regions, Scope::One) => Some(regions::brief(&report.core)),
            (Self::Gateways, Scope::One) => {
                Some(fold_alike(gateways::rows(report, &view.held), "gateway", STATE_COLUMN))
            }
            (Self::Links, Scope::One) => {
                Some(fold_alike(links::rows(report), "link", STATE_COLUMN))
            }
            (Self::Regions | Self::Gateways | Self::Links, Scope::All)
            | (
                Self::Routes { .. }
                | Self::Collectives
                | Self::Policy
                | Self::Halts
                | Self::HaltsWithLifted
                | Self::Observe
                | Self::Drops { .. },
                _,
            ) => None,
        }
    }

    /// Returns the fields of the document for programs.
    #[must_use]
    pub fn document(&self, report: &Report, held: &Held) -> Map<String, Value> {
        match self {
            Self::Status { .. } => sorted(&status::document(report)),
            Self::Regions => sorted(&regions::document(report)),
            Self::Gateways => sorted(&gateways::document(report, held)),
            Self::Links => sorted(&links::document(report)),
            Self::Routes { to, .. } => sorted(&routes::document(report, to.as_ref())),
            Self::Collectives => sorted(&collectives::document(report)),
            Self::Drops { .. } => sorted(&drops::document(report)),
            Self::Policy => sorted(&policy::document(report)),
            Self::Halts | Self::HaltsWithLifted => sorted(&halts::document(report)),
            Self::Observe => sorted(&observe::document(report)),
        }
    }

    /// Returns the exit code. A list always succeeds, a status fails on problems, and a single
    /// route fails if its region cannot be reached.
    pub fn judge(&self, view: &View) -> Result<Exit, Failure> {
        let mut worst = Exit::Good;
        for report in view.reports() {
            worst = worst.max(self.judge_one(report)?);
        }
        Ok(worst)
    }

    fn judge_one(&self, report: &Report) -> Result<Exit, Failure> {
        match self {
            Self::Status { strict } => Ok(finding::exit(&finding::findings(report), *strict)),
            Self::Routes { to: Some(region), .. } => {
                match routes::is_reachable(&report.core, region) {
                    Some(true) => Ok(Exit::Good),
                    Some(false) => {
                        let gateway = &report.core.gateway;
                        message(format_args!("no route from {gateway} to region {region}"));
                        Ok(Exit::Problem)
                    }
                    None => Err(Failure::problem(unknown(region, report))),
                }
            }
            Self::Regions
            | Self::Gateways
            | Self::Links
            | Self::Routes { to: None, .. }
            | Self::Collectives
            | Self::Policy
            | Self::Halts
            | Self::HaltsWithLifted
            | Self::Observe
            | Self::Drops { .. } => Ok(Exit::Good),
        }
    }
}

fn unknown(region: &RegionId, report: &Report) -> anyhow::Error {
    let known = human::list(report.core.regions.iter().map(|view| &view.region));
    let hint =
        did_you_mean(region.as_str(), report.core.regions.iter().map(|view| view.region.as_str()));
    anyhow!("{} does not know region {region}; it knows {known}{hint}", report.core.gateway)
}

/// Adds up counts that gateways report. Gateways of other regions may report any number, so a sum
/// that is too large becomes the largest number.
pub(crate) trait Total {
    /// Returns the sum.
    fn total(self) -> u64;
}

impl<T: Borrow<u64>, I: Iterator<Item = T>> Total for I {
    fn total(self) -> u64 {
        self.fold(0, |sum, count| sum.saturating_add(*count.borrow()))
    }
}

/// Adds a count that a gateway reports, as [`Total`] does.
pub(crate) fn add_count(sum: &mut u64, count: u64) {
    *sum = sum.saturating_add(count);
}

/// Returns whole milliseconds.
pub(crate) fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// Returns whole microseconds.
pub(crate) fn micros(span: Duration) -> u64 {
    u64::try_from(span.as_micros()).unwrap_or(u64::MAX)
}

/// Returns `None` for an empty text, which stands for an unknown value.
fn some(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// Returns a cost for people. That of a suspect link is too large to mean anything.
fn cost_text(cost: impl Into<u64>) -> String {
    let cost = cost.into();
    if cost >= u64::from(antiphon_core::SUSPECT_COST) {
        "suspect".to_owned()
    } else {
        cost.to_string()
    }
}

/// Returns the cost and the next hops of the route to a region.
fn region_route_cells(region: &antiphon_core::RegionView) -> [Cell; 2] {
    if region.is_away() || region.is_lost() {
        let tone = if region.is_away() { Tone::Plain } else { Tone::Problem };
        return ["-".into(), Cell::from(absence::state(region)).tone(tone)];
    }
    route_cells(region.route.as_ref())
}

/// Returns the cells for a route's cost and next hops.
fn route_cells(route: Option<&Route>) -> [Cell; 2] {
    match route {
        Some(route) => [u64::from(route.cost).into(), human::list(&route.next_hops).into()],
        None => ["-".into(), Cell::from("no route").tone(Tone::Problem)],
    }
}
