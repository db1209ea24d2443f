//! The other gateways: links and sessions with them, adverts, routes, and how this gateway leaves.

pub(crate) mod adverts;
pub(crate) mod comparisons;
pub(crate) mod drain;
pub(crate) mod duplicates;
pub(crate) mod exchange;
pub(crate) mod expected;
pub(crate) mod gossip;
pub(crate) mod health;
pub(crate) mod hints;
pub(crate) mod line;
pub(crate) mod links;
pub(crate) mod members;
pub(crate) mod names;
pub(crate) mod peer;
pub(crate) mod peers;
pub(crate) mod presence;
pub(crate) mod relay;
pub(crate) mod spoke_links;
pub(crate) mod spokes;
pub(crate) mod stamps;
pub(crate) mod start;
pub(crate) mod topology;

use std::time::Duration;

use self::{
    adverts::Adverts, comparisons::Comparisons, exchange::Renewals, names::ReservedNames,
    presence::Presences, stamps::Stamps, start::Start, topology::StaleTopology,
};
use crate::{
    Config,
    fabric::{damping::Damping, database::Database, routes::Routes},
};

/// The adverts of all gateways, and the routes that follow from them.
#[derive(Debug)]
pub(crate) struct Fabric {
    /// The adverts of all gateways.
    pub(crate) database: Database,
    /// The adverts of this gateway.
    pub(crate) adverts: Adverts,
    pub(crate) stamps: Stamps,
    /// The gateways that links lead to.
    pub(crate) presences: Presences,
    pub(crate) renewals: Renewals,
    pub(crate) comparisons: Comparisons,
    pub(crate) start: Start,
    pub(crate) reserved_names: ReservedNames,
    pub(crate) role: spokes::Role,
    pub(crate) routes: Routes,
    pub(crate) damping: Damping,
    /// Changes that the routes do not include yet.
    pub(crate) stale: StaleTopology,
}

impl Fabric {
    pub(crate) fn new(config: &Config, now: Duration) -> Self {
        let (limits, periods) = (&config.limits, &config.periods);
        Self {
            database: Database::new(config.region.clone(), limits.gateways_max, periods),
            adverts: Adverts::new(),
            stamps: Stamps::new(config.incarnation),
            presences: Presences::default(),
            renewals: Renewals::default(),
            comparisons: Comparisons::default(),
            start: Start::new(now),
            reserved_names: ReservedNames::default(),
            role: spokes::Role::new(),
            routes: Routes::default(),
            damping: Damping::new(limits, periods),
            stale: StaleTopology::at_start(),
        }
    }
}
