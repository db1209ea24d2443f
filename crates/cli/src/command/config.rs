//! `antiphon config`: creates and checks the configuration of gateways.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use antiphon_core::RegionId;
use antiphon_gateway::{
    config::{self, Config},
    preflight::LocalList,
};

use crate::{
    Exit, Failure,
    installer::{self, copy},
    output::{human, screen},
};

/// The subcommands of `antiphon config`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Install or configure a gateway, and add or remove regions
    New(Box<installer::Args>),
    /// Check gateway configurations, and report all their problems
    Check {
        /// Configuration files
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Copy renewed certificates for a gateway that was installed with `config new --install`
    CopyCertificates(copy::Args),
}

/// Runs the subcommand.
///
/// Fails if standard output cannot be written, or if values for a new configuration are missing. An
/// invalid file is not an error: all files are checked, and then the result is [`Exit::Usage`].
pub fn run(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::New(args) => installer::run(&args),
        Command::CopyCertificates(args) => copy::run(&args),
        Command::Check { files } => {
            let read: Vec<Option<Config>> =
                files.iter().map(|file| check(file)).collect::<Result<_, _>>()?;
            let valid: Vec<Config> = read.into_iter().flatten().collect();
            if let Some(regions) = cut_off(&valid) {
                let regions = human::list(regions);
                screen::message(format_args!(
                    "link.reach: regions {regions} cannot be dialled, so a third region must carry \
                     their traffic: set transit.allow, and no observe, in all its files (warning)"
                ));
            }
            Ok(if valid.len() == files.len() { Exit::Good } else { Exit::Usage })
        }
    }
}

/// Checks one file. Returns its configuration if that is valid.
fn check(file: &Path) -> Result<Option<Config>, Failure> {
    match config::check(file) {
        Ok(config) => {
            config
                .warnings
                .iter()
                .for_each(|warning| screen::message(format_args!("{warning} (warning)")));
            let list = LocalList::read(&config);
            if let Some(refusal) = list.own_uri_refusal() {
                list.warning.iter().for_each(screen::message);
                screen::message(format_args!(
                    "{}: link.tls.certificate: {refusal}",
                    file.display()
                ));
                return Ok(None);
            }
            screen::print(&format!("{}: {}\n", file.display(), good(&config)))?;
            Ok(Some(config))
        }
        Err(problems) => {
            problems.list().iter().for_each(screen::message);
            Ok(None)
        }
    }
}

/// Returns the regions that only open links themselves, if there are several and no other region in
/// these files carries their traffic. A region carries traffic only if all its gateways do.
fn cut_off(configs: &[Config]) -> Option<BTreeSet<&RegionId>> {
    let mut regions: BTreeMap<&RegionId, Vec<&Config>> = BTreeMap::new();
    for config in configs {
        regions.entry(&config.region).or_default().push(config);
    }
    let (closed, open): (BTreeMap<_, _>, BTreeMap<_, _>) = regions
        .into_iter()
        .partition(|(_, configs)| configs.iter().all(|config| !config.reach.is_all()));
    let forwards = |config: &Config| {
        config.observe.as_ref().is_none_or(|observed| !config.export.is_subset(observed))
    };
    // While the closed regions observe too, nothing has to be carried.
    let in_trial = !closed.values().flatten().any(|config| forwards(config));
    let carries = |config: &&Config| config.transit && (in_trial || forwards(config));
    let carried = open.values().any(|configs| configs.iter().all(carries));
    (closed.len() > 1 && !carried).then(|| closed.into_keys().collect())
}

fn good(config: &Config) -> String {
    let antiphon_core::Config { fabric, region, gateway, .. } = &config.core;
    format!("valid: gateway {gateway} of region {region} in fabric {fabric}")
}
