//! The state behind policies: operator orders, use of rate limits, and recent requests. And the
//! shares of regions in common limits.

pub(crate) mod arrivals;
pub(crate) mod orders;
pub(crate) mod rates;
pub(crate) mod recent;
pub(crate) mod share;
pub(crate) mod verifying;
