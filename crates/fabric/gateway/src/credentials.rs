//! The gateway's certificates and keys: their renewal, and the signatures that depend on them.

pub(crate) mod callers;
pub(crate) mod certificates;
pub(crate) mod link_rules;
pub(crate) mod listed;
pub mod notary;
pub mod origin;
pub(crate) mod ownership;
pub(crate) mod renewal;
pub(crate) mod tls_files;
pub mod vouch;
