//! `--peer`: installs a gateway on a machine that runs Choria's broker, with the values of Choria's
//! and Puppet's files.
//!
//! The command first makes a [`Plan`] and tests it against the broker and the peers, which writes
//! nothing. Then it gets a certificate to vouch with if it needs one, writes the files, starts or
//! reloads the gateway, and reports its links. A later run adds to the options of the earlier ones.

mod advice;
mod args;
mod choria;
mod links;
mod merge;
mod options;
mod peer_ca;
mod plan;
mod puppet;
mod running;
mod siblings;
mod site;
#[cfg(test)]
mod tests;
mod text;
mod vouch;

use std::{fmt::Display, net::TcpListener, path::Path};

use antiphon_gateway::{config::Config, preflight};

pub(super) use self::args::PeerArgs;
use self::plan::Plan;
use super::Args;
use crate::{
    Exit, Failure,
    installer::folder::{self, Folder},
    output::screen::message,
};

/// Returns true if the command line installs a gateway with `--peer`, or changes such a gateway.
pub(super) fn is_meant(args: &Args) -> bool {
    let starts_otherwise = args.force
        || args.join.is_some()
        || !args.seed.is_empty()
        || !args.hub.is_empty()
        || !args.names.is_empty();
    let is_installed = || Path::new(folder::PATH).join(folder::RECORD).exists();
    args.peers != PeerArgs::default() || (args.install && !starts_otherwise && is_installed())
}

/// Installs or changes the gateway. A peer that runs no gateway yet is not an error, because one
/// region has to be the first.
pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    folder::require_root()?;
    let folder = Folder::of_service()?;
    folder.require_protected()?;
    tokio::runtime::Runtime::new()?.block_on(Box::pin(install(args, &folder)))
}

async fn install(args: &Args, folder: &Folder) -> Result<Exit, Failure> {
    let plan = Box::pin(Plan::make(args, folder)).await?;
    let draft = plan.check_without_vouching()?;
    links::require_new_peers(&plan, &draft).await?;
    if plan.is_first() || !args.broker.is_empty() {
        require_broker(&draft).await?;
    }
    if !folder.file(folder::CONFIG).exists() {
        require_ports(&draft)?;
    }

    let vouch = Box::pin(vouch::obtain(args, &plan)).await?;
    let config = plan.write(vouch.as_ref())?;
    let gateway = Box::pin(running::apply(&config)).await?;
    message(format_args!(
        "\n{}: gateway {} of region {} runs, and follows renewals of its certificate.",
        config.file.display(),
        config.gateway,
        config.region
    ));
    for paragraph in advice::consequences(&plan, &config) {
        message(format_args!("\n{paragraph}"));
    }
    Box::pin(links::report(&plan, &config, gateway)).await
}

async fn require_broker(config: &Config) -> Result<(), Failure> {
    let tried = preflight::try_broker(config).await;
    if let Some(error) = tried.error {
        return Err(stop(format_args!(
            "cannot use the broker: {error}: start it with systemctl start choria-broker, or give \
             its address with --broker HOST:PORT"
        )));
    }
    match tried.denied.iter().find(|denied| denied.certain) {
        Some(denied) => Err(stop(format_args!(
            "the broker does not let the gateway {} on {}: see docs/install.md#what-the-broker-must-allow",
            denied.operation, denied.subject
        ))),
        None => Ok(()),
    }
}

fn require_ports(config: &Config) -> Result<(), Failure> {
    for address in [config.link.listen].into_iter().chain(config.http) {
        TcpListener::bind(address).map_err(|error| {
            stop(format_args!(
                "cannot listen on {address}: {error}: stop the program that uses the port, or choose \
                 another one with --advertise HOST:PORT"
            ))
        })?;
    }
    Ok(())
}

/// Returns the error for a value that the operator must give or correct.
fn stop(reason: impl Display) -> Failure {
    Failure::usage(anyhow::anyhow!("{reason}"))
}
