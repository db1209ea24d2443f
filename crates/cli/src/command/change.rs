//! The commands with which operators change a gateway.

mod confirmations;
pub mod drain;
mod effect;
pub mod forget;
pub mod halt;
pub mod link;
pub mod log_level;
pub mod observe;
pub mod policy;
pub mod reload;
pub mod undrain;
