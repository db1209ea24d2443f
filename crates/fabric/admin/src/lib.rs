//! The interface between gateways and the programs that operate them.
//!
//! - [`Topic`]: the questions that a gateway answers, and the [`Right`] that each needs.
//! - [`Report`]: the state of a gateway, and each [`Fault`] that it shows.
//! - [`audit`] and [`nodes`]: the audit log and the list of nodes, as gateways send them.
//! - [`servers`]: the servers of a region's broker.
//! - [`regions`]: the signed list of regions: signatures and files.
//! - [`Client`]: a connection to a gateway's admin service.

mod answer;
pub mod audit;
mod client;
mod fault;
mod forget;
pub mod nodes;
pub mod orders;
pub mod regions;
mod reload;
mod report;
mod rights;
pub mod servers;
mod topic;

pub use answer::{Answer, Reply};
pub use antiphon_buckets::{State as BucketState, Status as BucketStatus};
pub use client::{Address, AddressError, AdminError, Client, SUDO_NAME_PREFIX, SshAddress};
pub use fault::{Fault, LineFault, OUTDATED, Severity, usable_gateways};
pub use forget::{ForgetQuery, ForgetScope, ForgottenNodes};
pub use reload::{KeyChange, ReloadOutcome, ReloadQuery};
pub use report::*;
pub use rights::{Right, Rights};
pub use topic::*;
