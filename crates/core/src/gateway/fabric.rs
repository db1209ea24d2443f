//! The other gateways: links and sessions with them, adverts, routes, and how this gateway leaves.

mod addresses;
pub(crate) mod advertising;
pub(crate) mod adverts;
mod agreement;
pub(crate) mod clocks;
pub(crate) mod comparisons;
mod destroyed;
pub(crate) mod drain;
pub(crate) mod duplicates;

pub(crate) mod expected;
pub(crate) mod gossip;
pub(crate) mod health;
pub(crate) mod hints;
pub(crate) mod line;
pub(crate) mod links;
pub(crate) mod members;
pub(crate) mod names;
mod other_hubs;
pub(crate) mod peer;
pub(crate) mod peers;
pub(crate) mod quiet_sites;

pub(crate) mod relay;
pub(crate) mod spoke_links;
pub(crate) mod spokes;
pub(crate) mod stamps;
pub(crate) mod start;
pub(crate) mod topology;

use std::time::Duration;

use self::{comparisons::Comparisons, names::ReservedNames, start::Start, topology::StaleTopology};
use crate::{
    Config,
    fabric::{damping::Damping, routes::Routes},
};

/// The routes that follow from the adverts, and the place of this gateway among the others.
#[derive(Debug)]
pub(crate) struct Fabric {
    pub(crate) comparisons: Comparisons,
    pub(crate) start: Start,
    pub(crate) reserved_names: ReservedNames,
    pub(crate) role: spokes::Role,
    pub(crate) routes: Routes,
    pub(crate) damping: Damping,
    pub(crate) clocks: clocks::Clocks,
    pub(crate) quiet_sites: quiet_sites::QuietSites,
    /// Changes that the routes do not include yet.
    pub(crate) stale: StaleTopology,
}

impl Fabric {
    pub(crate) fn new(config: &Config, now: Duration) -> Self {
        Self {
            comparisons: Comparisons::default(),
            start: Start::new(now),
            reserved_names: ReservedNames::default(),
            role: spokes::Role::default(),
            routes: Routes::default(),
            damping: Damping::new(&config.limits, &config.periods),
            clocks: clocks::Clocks::default(),
            quiet_sites: quiet_sites::QuietSites::default(),
            stale: StaleTopology::at_start(),
        }
    }
}
