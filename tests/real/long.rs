//! Tests under a load that two processors carry only if the core is optimised.

mod reload;
mod renewal;
pub(crate) mod rolling;
