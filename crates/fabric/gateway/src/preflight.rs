//! Tests whether a gateway could start with a configuration, without disturbing the region.
//!
//! Ports are bound and released again. The test logs in to the broker and checks the permissions
//! for each subject that the gateway will use, in a way that no node or client reacts to: see
//! [`subjects`]. It completes a TLS handshake with each seed, and disconnects. It has Vault sign a
//! certificate that expires after a minute, and discards it.

mod addresses;
mod broker;
mod files;
pub mod subjects;
mod trust;
mod vault;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::Duration,
};

use antiphon_admin::{ProcessFacts, Settings};
use antiphon_broker::TlsOptions;
use antiphon_core::{GatewayId, RegionId};

pub use self::trust::LocalList;
use crate::{
    clock::Clock,
    config::{self, Config},
    environment,
    shell::facts,
};

pub use addresses::{AdvertiseResult, ListenResult, SeedResult};
pub use broker::{BrokerResult, Denied, HeardBeacon, Server};
pub use files::CertificateResult;
pub use vault::VaultResult;

/// The results of all tests.
#[derive(Clone, Debug, Default)]
pub struct Preflight {
    /// Time of the test, since 1970-01-01 UTC.
    pub at: Duration,
    /// Problems of the configuration, one line each. If there are any, the other fields are empty.
    pub problems: Vec<String>,
    /// The names of the gateway that would start.
    pub names: Option<GatewayNames>,
    /// The configured settings.
    pub settings: Settings,
    /// Certificates and their keys.
    pub certificates: Vec<CertificateResult>,
    /// The CAs, by subject, whose certificates may name any region that has no CA of its own.
    pub general_cas: Vec<String>,
    /// The CAs, by subject, that `[identity] cas` binds to more than one region, with these regions.
    pub shared_cas: BTreeMap<String, BTreeSet<String>>,
    /// The answer of Vault; `None`: Vault is not configured.
    pub vault: Option<VaultResult>,
    /// The addresses to listen on.
    pub addresses: Vec<ListenResult>,
    /// The broker.
    pub broker: BrokerResult,
    /// The seeds.
    pub seeds: Vec<SeedResult>,
    /// True if a list of regions supplies further addresses to dial.
    pub has_list: bool,
    /// The address that other gateways will dial.
    pub advertise: AdvertiseResult,
    /// Resources and limits of this command's process. The gateway has the same limits if it is
    /// started in the same way.
    pub process: ProcessFacts,
    /// The largest message that becomes a frame, in bytes.
    pub frame_bytes_max: u64,
    /// TLS settings for monitoring ports that require TLS.
    pub monitor_tls: Option<TlsOptions>,
}

/// The names of a gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayNames {
    /// The fabric.
    pub fabric: RegionId,
    /// The region.
    pub region: RegionId,
    /// The gateway.
    pub gateway: GatewayId,
}

/// Runs all tests. Takes some seconds if a server does not answer.
pub async fn run(file: &Path) -> Preflight {
    let clock = Clock::system();
    let at = clock.now().unix;
    match config::check(file) {
        Ok(config) => try_all(&config, clock).await,
        Err(problems) => {
            let problems = problems.list().iter().map(ToString::to_string).collect();
            Preflight { at, problems, ..Preflight::default() }
        }
    }
}

/// Runs only the tests with the broker.
pub async fn try_broker(config: &Config) -> BrokerResult {
    Box::pin(broker::try_broker(config, Clock::system())).await
}

/// Runs only the tests of the seeds. The results have the order of the seeds.
pub async fn try_seeds(config: &Config) -> Vec<SeedResult> {
    addresses::seeds(config).await
}

async fn try_all(config: &Config, clock: Clock) -> Preflight {
    let at = clock.now().unix;
    let (addresses, broker, seeds, advertise, vault) = tokio::join!(
        addresses::listen(config),
        Box::pin(broker::try_broker(config, clock)),
        addresses::seeds(config),
        addresses::advertise(config),
        Box::pin(vault::try_vault(config)),
    );
    Preflight {
        at,
        problems: Vec::new(),
        names: Some(GatewayNames {
            fabric: config.fabric.clone(),
            region: config.region.clone(),
            gateway: config.gateway.clone(),
        }),
        settings: facts::settings(config),
        certificates: files::certificates(config, at),
        general_cas: files::general_cas(config),
        shared_cas: files::shared_cas(config),
        vault,
        addresses,
        broker,
        seeds,
        has_list: config.region_entries.is_some(),
        advertise,
        process: facts::process(),
        frame_bytes_max: config.limits.frame_bytes_max,
        monitor_tls: environment::monitor_tls(config).ok().flatten(),
    }
}
