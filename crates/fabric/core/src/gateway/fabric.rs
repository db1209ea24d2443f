//! The other gateways: links and sessions with them, adverts, routes, and how this gateway leaves.
//!
//! Links and topology belong to `Gateway` itself, and not to two of its parts, because they change
//! each other within one event. An advert can end a session or make a link suspect. That changes
//! our next advert and the routes, which in turn moves frames and returns credit to peers. Two
//! parts would pass most of these steps back and forth through `Gateway`. What can be separated has
//! a type with tests of its own: `Peer`, `Adverts`, `Gossip`, `Roster` and `Routes`.

mod addresses;
pub(crate) mod advertising;
pub(crate) mod adverts;
pub(crate) mod clocks;
mod destroyed;
pub(crate) mod drain;
pub(crate) mod expectations;
pub(crate) mod expected;
pub(crate) mod gossip;
pub(crate) mod health;
pub(crate) mod line;
pub(crate) mod links;
pub(crate) mod names;
mod other_hubs;
pub(crate) mod peer;
pub(crate) mod peers;
pub(crate) mod profile;
pub(crate) mod quiet_sites;
pub(crate) mod relay;
pub(crate) mod spoke_links;
pub(crate) mod spokes;
pub(crate) mod stamps;
pub(crate) mod topology;

use self::{names::ReservedNames, topology::StaleTopology};
use crate::{
    Config,
    fabric::{damping::Damping, routes::Routes},
};

/// The routes that follow from the adverts, and the place of this gateway among the others.
#[derive(Debug)]
pub(crate) struct Fabric {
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
    pub(crate) fn new(config: &Config) -> Self {
        Self {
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
