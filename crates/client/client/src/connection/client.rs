//! A client: the caller's identity and a broker connection.

mod exchange;

use std::sync::Arc;
use std::time::Duration;

use antiphon_reach::{Origin, Thoroughness};
use antiphon_wire::{Filter, Transport};
use bytes::Bytes;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use exchange::Targets;
pub(crate) use exchange::{Exchange, ExchangeError, Next};
pub(crate) use exchange::{Heard, Sent};

use crate::config::sources::SourceSettings;
use crate::config::{AskGateways, Config, Profile};
use crate::connection::Connection;
use crate::connection::known_brokers::Memory;
use crate::connection::regions::Regions;
use crate::environment::fabric::Fabric;
use crate::environment::{Environment, Terminal};
use crate::job::{Job, JobSettings};
use crate::request::signer::Signer;

/// A caller with a broker connection. Only one exchange can be open at a time.
pub struct Client {
    /// The configuration.
    pub config: Config,
    /// The sources in which nodes can be found without asking them.
    pub sources: SourceSettings,
    pub(crate) fabric: Option<Arc<dyn Fabric>>,
    /// The client's own region, if it has a fabric and its configuration names the region.
    pub(crate) own_region: Option<String>,
    /// The region of the gateways on the client's broker, once they have reported it.
    pub(crate) gateway_region: Option<String>,
    /// True if the gateways were asked about a request, even if none has answered.
    pub(crate) has_asked_gateways: bool,
    /// `None` if commands neither leave out nodes nor store those that they have asked.
    pub job_settings: Option<JobSettings>,
    pub(crate) stores_unnamed_jobs: bool,
    /// The batch size that the configuration sets for `mco`.
    pub(crate) ignored_batch_size: Option<u64>,
    /// The job to which the current requests belong.
    pub(crate) job: Job,
    pub(crate) allow_missing_regions: Vec<String>,
    /// True if commands run as with `--strict`.
    pub(crate) is_strict: bool,
    pub(crate) ask_gateways: AskGateways,
    pub(crate) memory: Memory,
    /// The request of the latest exchange, once it is published.
    pub(crate) last_sent: Option<Sent>,
    require_filter: bool,
    signer: Signer,
    pub(crate) connection: Connection,
    pub(crate) regions: Regions,
    /// The terminal on standard output, if there is one.
    pub(crate) terminal: Option<Terminal>,
    /// Cancelled when the user interrupts the command.
    pub stop: CancellationToken,
}

impl Client {
    /// Creates a client on an established connection.
    pub fn new(
        profile: impl Into<Profile>,
        signer: Signer,
        connection: Connection,
        stop: CancellationToken,
    ) -> Self {
        let Profile {
            config,
            sources,
            require_filter,
            allow_missing_regions,
            ask_gateways,
            stores_unnamed_jobs,
            ignored_batch_size,
            ..
        } = profile.into();
        let regions = Regions::default();
        Self {
            config,
            sources,
            fabric: None,
            own_region: None,
            gateway_region: None,
            has_asked_gateways: false,
            job_settings: None,
            stores_unnamed_jobs,
            ignored_batch_size,
            job: Job::default(),
            is_strict: false,
            allow_missing_regions,
            ask_gateways,
            memory: Memory::default(),
            last_sent: None,
            require_filter,
            signer,
            connection,
            regions,
            terminal: None,
            stop,
        }
    }

    /// Sets the source from which commands learn of regions that they did not reach.
    pub fn set_fabric(&mut self, fabric: Arc<dyn Fabric>, own_region: Option<String>) {
        (self.fabric, self.own_region) = (Some(fabric), own_region);
    }

    /// Lets commands accept that these regions are missing, besides the configured ones.
    pub fn allow_missing_regions(&mut self, regions: &[String]) {
        self.allow_missing_regions.extend_from_slice(regions);
    }

    /// Returns true if it is a fault that no gateway replies.
    pub(crate) fn expects_gateways(&self) -> bool {
        match self.ask_gateways {
            AskGateways::Off => false,
            AskGateways::Required => true,
            AskGateways::Auto => !self.memory.entries().is_empty(),
        }
    }

    /// Returns the effort with which searches look for missed nodes.
    pub(crate) fn thoroughness(&self) -> Thoroughness {
        let has_named_job =
            self.job_settings.as_ref().is_some_and(|job| job.options().job.is_some());
        if self.is_strict || has_named_job { Thoroughness::Strict } else { Thoroughness::Names }
    }

    /// Lets commands leave out the nodes of `--except`, and store their jobs.
    pub fn keep_jobs(&mut self, environment: &Environment) {
        self.job_settings = Some(JobSettings::of(environment));
    }

    /// Applies `--allow-missing-regions`, `--strict` and the terminal of an environment.
    pub fn use_options(&mut self, environment: &Environment) {
        self.allow_missing_regions(&environment.options.allow_missing_regions);
        self.is_strict |= environment.options.strict;
        self.terminal = environment.terminal;
    }

    /// Checks that requests to the nodes of this filter are allowed.
    ///
    /// # Errors
    /// Returns [`ExchangeError::FilterRequired`] if the filter selects all nodes and the configuration
    /// forbids that.
    pub(crate) fn check_filter(&self, filter: &Filter) -> Result<(), ExchangeError> {
        match self.require_filter && is_empty(filter) {
            true => Err(ExchangeError::FilterRequired { path: self.config.origin.clone() }),
            false => Ok(()),
        }
    }

    /// Returns the signer, which also knows the caller's identity.
    pub fn signer(&self) -> &Signer {
        &self.signer
    }

    /// Returns the region from which a node last answered, as reported by the gateway that
    /// delivered the reply. `None` if the node answered from the client's own region or has not
    /// answered.
    pub fn region(&self, node: &str) -> Option<&str> {
        self.regions.of(node)
    }

    /// Returns true if a node has last answered without a gateway.
    pub(crate) fn is_local(&self, node: &str) -> bool {
        self.regions.is_local(node)
    }

    /// Decodes the reply of a node, and notes the region that it came from.
    pub(crate) fn read_reply(
        &mut self,
        at: Instant,
        payload: Bytes,
        origin: Option<&Origin>,
    ) -> Next {
        match Transport::decode(payload) {
            Ok(transport) => {
                let region = origin.map(|origin| origin.region.clone());
                self.regions.record(transport.sender().unwrap_or_default(), region);
                Next::Answer { at, transport: Box::new(transport) }
            }
            Err(error) => Next::Trouble(format!("a reply is not a Choria message: {error}")),
        }
    }

    /// Flushes and closes the connection.
    pub async fn close(self) {
        self.connection.close().await;
    }
}

/// Returns true if a filter selects all nodes. One agent does not count, because every request
/// names an agent (go-choria `message/message.go`).
pub(crate) fn is_empty(filter: &Filter) -> bool {
    filter.fact.is_empty()
        && filter.class.is_empty()
        && filter.identity.is_empty()
        && filter.compound.is_empty()
        && filter.agent.len() <= 1
}

/// Returns the time `duration` after `start`. A duration of more than a year counts as one year,
/// because adding it could overflow.
pub(crate) fn deadline(start: Instant, duration: Duration) -> Instant {
    const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
    start + duration.min(YEAR)
}
