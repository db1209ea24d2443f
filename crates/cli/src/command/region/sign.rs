//! `antiphon region sign`: further signatures for the entries in a file.

use std::path::{Path, PathBuf};

use antiphon_admin::regions::{ListFile, SignedEntry};
use antiphon_core::RegionId;

use super::{
    files,
    keys::{self, KeyArgs},
};
use crate::{
    Exit, Failure,
    output::{CommandLine, screen::message},
};

/// The arguments of `antiphon region sign`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// A saved change or a list. Your signatures are added to this file
    file: PathBuf,
    /// Also sign what has enough signatures, so that another key can be withdrawn
    #[arg(long)]
    all: bool,
    /// Sign only the entries of this region; may be repeated
    #[arg(long, value_name = "NAME")]
    region: Vec<RegionId>,
    #[command(flatten)]
    keys: KeyArgs,
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let keys = args.keys.read()?;
    let mut file = files::read_list(&args.file)?;
    let ListFile { signers, entries, .. } = &mut file;
    let is_wanted = |signed: &&mut SignedEntry| {
        (args.region.is_empty() || args.region.contains(&signed.entry.region))
            && (args.all || keys::refusal(signers, signed).is_some())
    };
    let wanted = entries.iter_mut().filter(is_wanted);
    let (mut allowed, others): (Vec<_>, Vec<_>) =
        wanted.partition(|signed| keys.may_sign(signers, &signed.entry.region));
    if let Some(signed) = others.first().filter(|_| allowed.is_empty()) {
        return Err(keys.refusal(format_args!("for region {}", signed.entry.region)));
    }
    allowed.retain(|signed| keys.public().any(|key| !signed.sealed.signatures.contains_key(&key)));
    if allowed.is_empty() {
        message("no entry waits for your signature");
    } else {
        keys.sign(allowed)?;
    }
    save(&args.file, &file)?;
    Ok(Exit::Good)
}

/// Writes entries to a file, and shows what has to happen to them next.
pub(super) fn save(path: &Path, file: &ListFile) -> Result<(), Failure> {
    files::write(path, &file.to_text())?;
    let name = path.display();
    message(format_args!("fingerprint of {name}: {}", file.fingerprint()));
    match file.entries.iter().find_map(|signed| keys::refusal(&file.signers, signed)) {
        Some(reason) => {
            let next = CommandLine::new("antiphon region sign").value(&name);
            message(format_args!("{reason}. Next, another operator runs: {next}"));
        }
        None => {
            let next = CommandLine::new("antiphon region apply").value(&name);
            message(format_args!(
                "It has enough signatures. To give it to a running fabric: {next}"
            ));
        }
    }
    Ok(())
}
