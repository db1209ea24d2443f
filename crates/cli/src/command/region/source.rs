//! The list that a command starts from: that of a gateway, or a file.

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use antiphon_admin::{
    Setup,
    regions::{ListFile, RegionsQuery},
};
use antiphon_core::{GatewayId, RegionId, Snapshot};
use antiphon_errors::with_sources;
use anyhow::anyhow;

use super::{
    files,
    keys::KeyArgs,
    known::{Known, Purpose},
};
use crate::{
    Failure,
    command::runtime,
    output::{CommandLine, screen::message},
    source::{
        admin::{AdminArgs, AdminConnection},
        target::Target,
    },
};

/// The time that the connected gateway may take to send its list.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The options that select a list.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct SourceArgs {
    /// Use this file from `antiphon region export` instead of connecting to a gateway
    #[arg(long, value_name = "FILE", conflicts_with_all = ["admin", "lab"])]
    pub(super) list: Option<PathBuf>,
    #[command(flatten)]
    pub(super) admin: AdminArgs,
}

/// The options of commands that pass a list on, without signing.
#[derive(Clone, Debug, clap::Args)]
pub struct VerifiedArgs {
    #[command(flatten)]
    keys: KeyArgs,
    #[command(flatten)]
    source: SourceArgs,
}

/// A list, as a gateway or a file has it.
pub(super) struct Loaded {
    pub(super) file: ListFile,
    /// The regions that the gateway refuses, whatever the list contains.
    pub(super) refused: BTreeSet<RegionId>,
}

/// The error for a gateway that uses no list.
#[derive(Debug, thiserror::Error)]
#[error("{gateway} uses no list of regions: see docs/signed-list.md#convert-a-fabric")]
pub(super) struct NoList {
    gateway: GatewayId,
    setup: Setup,
}

impl NoList {
    /// Returns the error with the steps that remove a region from such a fabric.
    pub(super) fn for_removal(&self, region: &RegionId) -> Failure {
        let step = match self.setup {
            Setup::Installer => format!(
                "run this as root on each remaining broker of all regions: {}",
                CommandLine::new("antiphon config new --install").option("--remove", region)
            ),
            Setup::Chart => {
                "remove it from peers in the chart's values of all other regions".to_owned()
            }
            Setup::Manual => "edit gateway.toml in all other regions: see \
                docs/reference/manual-setup.md#add-rename-or-remove-a-region"
                .to_owned(),
        };
        Failure::problem(anyhow!(
            "{} uses no list of regions: to remove {region}, stop its gateways, and then {step}",
            self.gateway
        ))
    }
}

impl VerifiedArgs {
    /// Reads the list, and verifies it unless this machine has no key at all, like that of a gateway.
    pub(super) fn load(&self) -> Result<Loaded, Failure> {
        let keys = self.keys.read_any()?;
        let loaded = self.source.load()?;
        let known = Known::of(&loaded.file.fabric, self.source.admin.lab());
        if keys.named().next().is_none() && !known.exists() {
            message("nothing was verified, because no operator's key is known here: see --signer");
        } else {
            known.verify(&loaded.file, &keys, Purpose::Build)?;
        }
        Ok(loaded)
    }
}

impl SourceArgs {
    /// Reads the list, which is not empty.
    pub(super) fn load(&self) -> Result<Loaded, Failure> {
        if let Some(file) = &self.list {
            return Ok(Loaded { file: files::read_list(file)?, refused: BTreeSet::new() });
        }
        runtime()?.block_on(async {
            let mut asked = self.admin.connect().await?;
            let core = asked.report().await?.core;
            let loaded = of_gateway(&asked, &core).await?;
            if loaded.file.entries.is_empty() {
                let advice = "give it one with antiphon region apply FILE";
                return Err(Failure::problem(anyhow!(
                    "{} has no list yet: {advice}",
                    core.gateway
                )));
            }
            Ok(loaded)
        })
    }
}

/// Reads the list of the connected gateway, which made this snapshot.
pub(super) async fn of_gateway(
    asked: &AdminConnection,
    core: &Snapshot,
) -> Result<Loaded, Failure> {
    let gateway = &core.gateway;
    let query = RegionsQuery { region: None, entries: true };
    let view = match asked.ask(&Target::of(core), &query, TIMEOUT).await? {
        Ok(answer) => answer.content,
        Err(reason) => return Err(Failure::unanswered(anyhow!("{gateway}: {reason}"))),
    };
    let Some(settings) = &view.settings else {
        let setup = asked.clone().report().await?.daemon.settings.setup();
        return Err(Failure::problem(NoList { gateway: gateway.clone(), setup }));
    };
    let file = view.file(&core.fabric).map_err(|error| {
        Failure::problem(anyhow!("invalid list from {gateway}: {}", with_sources(&error)))
    })?;
    Ok(Loaded { file, refused: settings.refuse.clone() })
}
