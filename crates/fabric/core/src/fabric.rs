//! Knowledge about other gateways and their regions, and the routes computed from it.

pub(crate) mod comparison;
pub(crate) mod damping;
pub(crate) mod database;
pub(crate) mod dialer;
pub(crate) mod discovery;
pub(crate) mod hints;
mod origin_keys;
pub(crate) mod roster;
pub(crate) mod routes;
pub(crate) mod seeds;
