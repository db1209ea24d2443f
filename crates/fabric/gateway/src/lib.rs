//! The gateway daemon, which runs the state machine of `antiphon-core` on real sockets and clocks.
//!
//! - [`config`]: the configuration file and its checks.
//! - [`Daemon`]: one gateway, from start to stop; [`Environment`] is its environment.
//! - [`shell`]: the loop that owns the state machine.
//! - [`link`]: authenticated connections to other gateways.
//! - [`gossip`]: discovery over those links.
//! - [`notary`]: signs our statements, and verifies those of other gateways.
//! - [`preflight`]: tests whether a gateway could start with a configuration.
//! - [`record`]: recordings of events and decisions, for replays.
//! - [`vouch`]: signs requests of callers that the region's nodes do not know.
//! - [`admin`]: the service that answers operators' commands. Its types are in `antiphon-admin`.
//!
//! The other modules are `run` (signals and the exit code), `operator` (reloads, metrics, health
//! checks and logs), `credentials` (certificates, their renewal, and the signatures that depend on
//! them), `audit` (the audit log), `nodes` (shares the node list between tasks, and keeps its file)
//! and `servers` (reads the settings and counters of the broker's servers, for `antiphon check`).

mod audit;
mod clock;
pub mod config;
mod credentials;
mod daemon;
mod environment;
pub mod gossip;
pub mod json;
pub mod link;
mod nodes;
mod operator;
pub mod preflight;
pub mod record;
mod run;
pub mod servers;
pub mod shell;
#[cfg(test)]
mod testing;
mod users;

pub use clock::Clock;
pub use credentials::{
    callers::{CallerTrust, Callers},
    certificates::OwnCertificates,
    link_rules::LinkRules,
    notary, origin,
    renewal::BrokerRenewal,
    tls_files::TlsFiles,
    vouch,
};
pub use daemon::{Daemon, DaemonError, StartError, stored_link_rules};
pub use environment::{Environment, EnvironmentError, LinkSource, real as real_environment};
pub use operator::{admin, http::HttpError, policies};
pub use run::{RunPurpose, run};
