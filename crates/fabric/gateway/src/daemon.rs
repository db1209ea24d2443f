//! One gateway: starts all its parts, and stops them in order.

mod builder;

use std::{collections::BTreeMap, time::Duration};

use antiphon_identity::{CredentialsError, NamesError};
use tokio::{
    task::{Id, JoinError, JoinSet},
    time::timeout,
};
use tokio_util::sync::{CancellationToken, DropGuard};

use self::builder::{Builder, Restored};
use crate::{
    config::Config,
    credentials::{link_rules::LinkRules, notary::Notary},
    environment::{Environment, state_folder},
    link::LinkHandle,
    operator::{
        admin::{AdminListenError, AdminListener},
        http::{self, HttpError},
        policies::Policies,
    },
    shell::{
        OrderStorage, OrdersFile, OrdersFileError, Regions, RegionsFileError, Reloads, ShellError,
        ShellHandle,
    },
};

/// Time limit for closing connections after the gateway has left the fabric.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A running gateway. Dropping it stops the gateway at once, without a goodbye to its peers.
#[derive(Debug)]
pub struct Daemon {
    shell: ShellHandle,
    policies: Policies,
    reloads: Reloads,
    links: LinkHandle,
    tasks: JoinSet<Result<(), ShellError>>,
    names: BTreeMap<Id, &'static str>,
    cancelled: CancellationToken,
    /// Stops the links when the daemon is dropped.
    _guard: DropGuard,
}

/// The reason why a gateway did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The certificate for links cannot be used.
    #[error("link.tls")]
    Credentials(#[from] CredentialsError),
    /// The entries of `[identity] names` contradict each other.
    #[error("identity.names")]
    Names(#[from] NamesError),
    /// The stored orders of operators cannot be read.
    #[error(transparent)]
    Orders(#[from] OrdersFileError),
    /// The stored list of regions cannot be read.
    #[error(transparent)]
    Regions(#[from] RegionsFileError),
    /// The admin service cannot listen.
    #[error(transparent)]
    Admin(#[from] AdminListenError),
    /// The HTTP endpoints cannot listen.
    #[error(transparent)]
    Http(#[from] HttpError),
}

/// The reason why a running gateway failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DaemonError {
    /// The shell stopped because an adapter ended.
    #[error("the gateway's main loop failed")]
    Shell(#[from] ShellError),
    /// A task ended that should have kept running.
    #[error("task {name} exited unexpectedly")]
    TaskEnded {
        /// The name of the task.
        name: &'static str,
    },
    /// A task panicked. This is a bug.
    #[error("task {name} failed")]
    TaskFailed {
        /// The name of the task.
        name: &'static str,
        /// The panic.
        source: JoinError,
    },
}

const SHELL: &str = "shell";

impl Daemon {
    /// Builds all parts, binds the remaining sockets and starts the gateway. Must be called in a
    /// runtime.
    ///
    /// Returns a [`StartError`] if a part cannot be started. No other part keeps running then.
    pub async fn start(config: Config, environment: Environment) -> Result<Self, StartError> {
        let loaded = config.link.tls.credentials()?;
        let names = config.naming.to_names(&config.fabric)?;
        if config.naming.common_name {
            tracing::warn!(
                "identity.common_name is on: a Common Name counts as a host name; use certificates with URIs or DNS names, then turn it off"
            );
        }
        let file = environment.state.as_deref().map(|folder| OrdersFile::new(folder, &config));
        let (orders, storing) = OrderStorage::open(file)?;
        let (regions, storing_regions) = Regions::open(environment.state.as_deref(), &config)?;
        let admin = AdminListener::open(&config.admin, &environment.certificates).await?;
        let http = match config.http {
            Some(address) => Some(http::bind(address).await?),
            None => None,
        };
        // The list counts from the first handshake on.
        let credentials = regions.trust.apply(&loaded.credentials);
        let notary = Notary::new(config.fabric.clone(), names, credentials);
        let mut builder = Builder::new(config, environment.clock, loaded, notary);
        builder.spawn_for_shell("orders", storing);
        builder.spawn_for_shell("regions", storing_regions);
        Ok(builder.build(environment, Restored { orders, regions }, admin, http))
    }

    /// Returns the handle that queries and drains the gateway.
    pub fn shell(&self) -> &ShellHandle {
        &self.shell
    }

    /// Returns the handle that tries and applies policies.
    pub fn policies(&self) -> &Policies {
        &self.policies
    }

    /// Returns the handle that reloads the configuration.
    pub fn reloads(&self) -> &Reloads {
        &self.reloads
    }

    /// Waits until the gateway has left the fabric, after [`ShellHandle::drain`], then closes the
    /// remaining connections.
    pub async fn wait(&mut self) -> Result<(), DaemonError> {
        self.left().await?;
        self.cancelled.cancel();
        let closed = async {
            self.links.ended().await;
            while self.tasks.join_next().await.is_some() {}
        };
        if timeout(CLOSE_TIMEOUT, closed).await.is_err() {
            tracing::warn!(timeout = ?CLOSE_TIMEOUT, "some connections did not close in time");
        }
        Ok(())
    }

    /// Stops the gateway at once, and waits until its tasks have ended. A task that is accessing a
    /// file ends only after the disk has responded.
    pub(crate) async fn stop(mut self) {
        // Abort before cancelling, because a cancelled task would start its clean shutdown.
        self.tasks.abort_all();
        self.cancelled.cancel();
        self.tasks.shutdown().await;
    }

    /// Waits until the first task ends. Anything but the end of the shell, after a drain, is an
    /// error.
    async fn left(&mut self) -> Result<(), DaemonError> {
        let ended = self.tasks.join_next_with_id().await;
        let name_of = |id: &Id| self.names.get(id).copied().unwrap_or("unnamed");
        match ended {
            None => Err(DaemonError::TaskEnded { name: SHELL }),
            Some(Err(source)) => {
                Err(DaemonError::TaskFailed { name: name_of(&source.id()), source })
            }
            Some(Ok((_, Err(error)))) => Err(error.into()),
            Some(Ok((id, Ok(())))) if name_of(&id) == SHELL => Ok(()),
            Some(Ok((id, Ok(())))) => Err(DaemonError::TaskEnded { name: name_of(&id) }),
        }
    }
}

/// Returns the rules for the certificate of a gateway that need not be running, with its stored list
/// of regions. If that cannot be read, the configured list counts.
pub fn stored_link_rules(config: &Config) -> Result<LinkRules, StartError> {
    let stored = Regions::open(Some(&state_folder()), config);
    let (regions, _never_written) = stored.or_else(|_| Regions::open(None, config))?;
    Ok(config.link_rules(config.naming.to_names(&config.fabric)?, regions.trust))
}

#[cfg(test)]
mod tests;
