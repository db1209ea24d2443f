//! The first step: reads what is installed, and finds the values for the gateway.

pub(super) mod answers;
pub(super) mod choria;
pub(super) mod join;
mod listen;
pub(super) mod peer_ca;
pub(super) mod peering;
mod prompt;
mod puppet;
mod siblings;
pub(super) mod site;
pub(super) mod teams;

use antiphon_text::{FileKind, Text};
use toml_edit::DocumentMut;

use self::{answers::Answers, join::Join, peering::Peering};
use super::{
    Args,
    args::PeerArgs,
    copy::Sources,
    folder::{self, Folder},
    is_there,
    notes::Notes,
    record::Record,
    removal::hosts_by_region,
    stop,
};
use crate::Failure;

/// The sections that `--force` keeps.
pub(super) const KEPT: [&str; 4] = ["policy", "audit", "transit", "nodes"];

/// The inputs of a plan.
pub(crate) struct Machine {
    /// The installed configuration.
    pub(crate) before: Option<DocumentMut>,
    /// The originals of the installed copies.
    pub(crate) sources: Option<Sources>,
    pub(crate) values: Values,
    /// The list of `--join`, unless the values contain it.
    pub(crate) join: Option<Join>,
}

/// The source of the gateway's values.
pub(crate) enum Values {
    /// Choria's and Puppet's files, and the options of all runs: `--peer`, `--join`, or `--region` alone.
    Peering(Box<Peering>),
    /// The options of a first run with `--seed`, or with `--join` and without files to detect.
    Given(Box<Answers>),
    /// The installed configuration, in a later run for a gateway without `--peer`.
    Installed,
}

impl Machine {
    /// Finds the values, and adds the choice about teams to `args` if they lack it.
    pub(crate) async fn read(
        args: &mut Args,
        folder: &Folder,
        notes: &mut Notes,
    ) -> Result<Self, Failure> {
        let file = folder.file(folder::CONFIG);
        let before = installed(args, folder, notes)?;
        let continued = before.as_ref().filter(|_| !args.force);
        let mut previous = None;
        if continued.is_some() && folder.file(folder::RECORD).exists() {
            previous = folder.load::<Record>(folder::RECORD)?;
        }
        let sources = match folder.load(folder::SOURCES) {
            Err(_) if continued.is_none() || !folder.file(folder::SOURCES).exists() => None,
            loaded => loaded?,
        };

        // Without a broker here, the command asks for the values instead.
        let detects = if args.join.is_some() {
            !args.names_all_files()
        } else {
            args.region.is_some() && args.certificate.is_none() && !args.joins_without_peer()
        };
        let is_on_broker = continued.is_none() && detects && choria::has_broker_file();
        let is_peering = previous.is_some() || args.peers != PeerArgs::default() || is_on_broker;
        let mut join = None;
        if let Some(list) = &args.join
            && (is_peering || continued.is_some())
        {
            join = Some(Join::read(list.clone(), args.fingerprint.as_deref())?);
        }
        let values = if is_peering {
            if join.is_none() && args.joins_without_peer() {
                return Err(if previous.is_some() {
                    is_there(&file)
                } else {
                    stop(
                        "--seed and --hub cannot be used with the options for Choria's broker, unless you add --join",
                    )
                });
            }
            if continued.is_some() && previous.is_none() {
                return Err(lacks_peering(args, folder));
            }
            if let Some(before) = &before
                && args.force
                && join.is_none()
            {
                require_peers_again(args, before)?;
            }
            folder.require_protected()?;
            teams::choose(args, before.as_ref().unwrap_or(&DocumentMut::new()), previous.as_ref())?;
            let peering = Box::pin(Peering::read(
                args,
                folder,
                previous.zip(continued),
                join.as_ref(),
                notes,
            ))
            .await?;
            Values::Peering(Box::new(peering))
        } else if continued.is_some() {
            Values::Installed
        } else {
            let mut answers = Answers::gather(Args { file, ..args.clone() })?;
            answers.follow_choria(args)?;
            answers.needs_ipv6 = listen::address(&answers.advertise).await.is_ipv6();
            Values::Given(Box::new(answers))
        };
        Ok(Self { before, sources, values, join })
    }
}

/// Reads the configuration. With `--force`, a damaged one counts as empty, unless that may lose a
/// section that must be kept.
fn installed(
    args: &Args,
    folder: &Folder,
    notes: &mut Notes,
) -> Result<Option<DocumentMut>, Failure> {
    let file = folder.file(folder::CONFIG);
    if !file.exists() {
        return Ok(None);
    }
    let content = folder::read_as(&file, FileKind::Settings)?;
    // Even --force stops here, because the sections that it keeps could not be found.
    let decoded =
        Text::parse(&content).map_err(|error| stop(format_args!("{}: {error}", file.display())))?;
    let text = decoded.clone().sound();
    let error = match text
        .and_then(|text| text.parse::<DocumentMut>().map_err(|error| error.to_string()))
    {
        Ok(document) => return Ok(Some(document)),
        Err(error) => format!("{}: {}", file.display(), error.trim_end()),
    };
    if !args.force {
        return Err(stop(error));
    }
    let text = decoded.content;
    let starts = || text.lines().map(|line| line.trim_start_matches([' ', '\t', '[', '"', '\'']));
    if let Some(section) = KEPT.iter().find(|name| starts().any(|line| line.starts_with(**name))) {
        return Err(stop(format_args!(
            "{error}\n--force keeps [{section}]: correct the file, or move it away to start without that"
        )));
    }
    notes.warn(format_args!(
        "{} is not valid TOML, so all its settings are dropped",
        file.display()
    ));
    Ok(Some(DocumentMut::new()))
}

/// Fails if `--force` would cut the region off, because the operator has left out every `--peer`.
fn require_peers_again(args: &Args, before: &DocumentMut) -> Result<(), Failure> {
    let has_others = hosts_by_region(before).len() > 1 || before.contains_key("regions");
    if args.peers.peer.is_empty() && has_others {
        return Err(stop(
            "missing: --peer REGION=HOST, because --force forgets the other regions. To leave them, \
             use --remove REGION without --force",
        ));
    }
    Ok(())
}

/// Returns the error for an option that needs an installation with `--peer`.
fn lacks_peering(args: &Args, folder: &Folder) -> Failure {
    let given = &args.peers;
    let cure = if given.renew_vouch {
        "give the new files with --vouch-certificate and --vouch-key"
    } else if given.own_certificate || given.renew_certificate {
        "give the new files with --certificate and --key"
    } else if !given.remove.is_empty() {
        "edit it, or change its list with antiphon region remove or update"
    } else {
        "edit it, or use --force to replace it"
    };
    let file = folder.file(folder::CONFIG);
    stop(format_args!("{} exists already, and was not written with --peer: {cure}", file.display()))
}
