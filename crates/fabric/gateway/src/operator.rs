//! The interfaces for operators and their tools.

pub mod admin;
pub(crate) mod http;
pub(crate) mod log;
pub(crate) mod metrics;
pub mod policies;
pub(crate) mod reload;
