//! `antiphon region sign`: further signatures for the entries in a file.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use antiphon_admin::regions::{ListFile, SIGNATURES_MAX, SignedEntry};
use antiphon_core::RegionId;

use super::{
    files,
    keys::{self, KeyArgs},
    known::{Known, Purpose},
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
    /// Also sign entries that already have enough signatures, so that another key can be withdrawn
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
    // No command makes such a revocation, and its signer would not expect the second effect.
    let has_more = |it: &&SignedEntry| it.is_revocation() && !it.entry.replaces.is_empty();
    if let Some(SignedEntry { entry, .. }) = file.entries.iter().find(has_more) {
        let reason = format_args!("a revocation also replaces the admission of {}", entry.region);
        return Err(files::invalid(&args.file, reason));
    }
    // A saved removal or revocation is never held up.
    let admits = file.entries.iter().any(SignedEntry::is_admission);
    let purpose = if admits { Purpose::Sign } else { Purpose::Restrict };
    Known::of(&file.fabric, None).verify(&file, &keys, purpose)?;
    // A list also keeps entries that have no effect, such as those of a withdrawn key. A signature
    // would put them in force, although `region list` has never shown them.
    let list = file.list();
    let in_force = |region| {
        list.deciding_entry(region).into_iter().chain(list.active_removals_and_revocations(region))
    };
    let shown: BTreeSet<_> = list.regions().flat_map(in_force).map(|signed| signed.id).collect();
    let ListFile { signers, entries, base, .. } = &mut file;
    let is_wanted = |signed: &&mut SignedEntry| {
        shown.contains(&signed.id)
            && (args.region.is_empty() || args.region.contains(&signed.entry.region))
            && (args.all || keys::refusal(signers, signed).is_some())
    };
    let wanted = entries.iter_mut().filter(is_wanted);
    let (mut allowed, others): (Vec<_>, Vec<_>) =
        wanted.partition(|signed| keys.may_sign(signers, &signed.entry.region));
    if let Some(signed) = others.first().filter(|_| allowed.is_empty()) {
        return Err(keys.refusal(format_args!("for region {}", signed.entry.region)));
    }
    allowed.retain(|signed| keys.public().any(|key| !signed.sealed.signatures.contains_key(&key)));
    for signatures in allowed.iter_mut().map(|signed| &mut signed.sealed.signatures) {
        // Any gateway can fill an entry with signatures of invented keys.
        if signatures.len() + keys.public().count() > SIGNATURES_MAX {
            signatures.retain(|key, _| signers.iter().any(|group| group.keys.contains(key)));
        }
        if signatures.len() + keys.public().count() > SIGNATURES_MAX {
            let reason = format_args!("an entry can have at most {SIGNATURES_MAX} signatures");
            return Err(files::invalid(&args.file, reason));
        }
    }
    if allowed.is_empty() {
        message("no entry waits for your signature");
    } else {
        keys.sign(allowed, base, signers)?;
    }
    save(&args.file, &file)?;
    Ok(Exit::Good)
}

/// Writes entries to a file, and shows what has to happen to them next.
pub(super) fn save(path: &Path, file: &ListFile) -> Result<(), Failure> {
    files::write(path, &file.to_text())?;
    let name = path.display();
    message(format_args!("fingerprint of {name}: {}", file.fingerprint()));
    let unsigned: Vec<_> = file.list().statuses().flat_map(|status| status.unsigned).collect();
    let mut lacking = file.entries.iter().filter(|signed| unsigned.contains(&signed.id));
    match lacking.find_map(|signed| keys::refusal(&file.signers, signed)) {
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
