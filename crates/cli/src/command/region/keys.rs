//! Operators' keys, and the signatures that they make.

use std::{
    collections::BTreeSet,
    fs::OpenOptions,
    io::{self, IsTerminal, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use antiphon_admin::regions::{
    self, EntryRefusal, OperatorKey, RegionList, Seed, SignedEntry, Signers, Source,
};
use antiphon_core::RegionId;
use anyhow::anyhow;

use super::files::invalid;
use crate::{
    Exit, Failure,
    output::{
        human,
        screen::{message, print},
        text::clean_line,
    },
    resource::region_list::changes,
};

/// The arguments of `antiphon region key`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The file to write the secret key to. Do not store it on a gateway
    file: PathBuf,
    /// Print the public key of an existing file
    #[arg(long)]
    show: bool,
}

/// The options of commands that sign.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct KeyArgs {
    /// Your secret key, from `antiphon region key`; may be repeated
    #[arg(long, value_name = "FILE", env = "ANTIPHON_OPERATOR_KEY", hide_env_values = true)]
    key: Vec<PathBuf>,
    /// The public key of another operator who may sign; may be repeated
    #[arg(long, value_name = "KEY")]
    signer: Vec<OperatorKey>,
    /// Do not ask any questions, as when there is no terminal
    #[arg(short, long)]
    yes: bool,
}

/// The keys with which a command signs.
pub(super) struct Keys {
    seeds: Vec<Seed>,
    /// The public keys of `--signer`.
    pub(super) accepted: BTreeSet<OperatorKey>,
    asks: bool,
}

pub(super) fn run(Args { file, show }: &Args) -> Result<Exit, Failure> {
    let seed = if *show { read(file)? } else { create(file)? };
    print(&format!("{}\n", regions::public_key(&seed)))?;
    Ok(Exit::Good)
}

/// Reads a secret key, and warns if other users can read it too.
fn read(file: &Path) -> Result<Seed, Failure> {
    let is_key = |word: &str| word.parse::<OperatorKey>().is_ok();
    let name = file.to_string_lossy();
    // The usual error would print the name.
    if !file.exists() && name.split(|c: char| !c.is_ascii_hexdigit()).any(is_key) {
        let text =
            "--key and ANTIPHON_OPERATOR_KEY take the name of a file, and not the key itself";
        return Err(Failure::usage(anyhow!(text)));
    }
    let seed = Seed::from_file(file).map_err(Failure::usage)?;
    let metadata = file.metadata().ok().filter(std::fs::Metadata::is_file);
    if metadata.is_some_and(|metadata| metadata.permissions().mode() & 0o077 != 0) {
        message(format_args!(
            "{name}: other users have access to this key: run chmod 600 (warning)"
        ));
    }
    Ok(seed)
}

fn create(file: &Path) -> Result<Seed, Failure> {
    let seed = Seed::generate().map_err(Failure::problem)?;
    let open = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    let written = open.and_then(|mut open| {
        writeln!(open, "{}", seed.reveal_hex())?;
        open.sync_all()
    });
    match written {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            return Err(invalid(file, "exists already; --show prints its public key"));
        }
        Err(error) => return Err(invalid(file, format_args!("cannot be written: {error}"))),
        Ok(()) => {}
    }
    message(format_args!("{}: back it up, and keep it off the gateways", file.display()));
    Ok(seed)
}

impl KeyArgs {
    /// Reads the keys, of which there may be none.
    pub(super) fn read_any(&self) -> Result<Keys, Failure> {
        let seeds: Result<_, _> = self.key.iter().map(|file| read(file)).collect();
        let asks = !self.yes && io::stdin().is_terminal() && io::stderr().is_terminal();
        let keys = Keys { seeds: seeds?, accepted: self.signer.iter().copied().collect(), asks };
        keys.require_public(self.signer.iter())?;
        Ok(keys)
    }

    /// Reads at least one key.
    pub(super) fn read(&self) -> Result<Keys, Failure> {
        if self.key.is_empty() {
            let text = "no key to sign with: add --key FILE, or set ANTIPHON_OPERATOR_KEY";
            return Err(Failure::usage(anyhow!(text)));
        }
        self.read_any()
    }
}

impl Keys {
    /// Returns the public keys.
    pub(super) fn public(&self) -> impl Iterator<Item = OperatorKey> {
        self.seeds.iter().map(regions::public_key)
    }

    /// Returns the public keys of `--key` and of `--signer`.
    pub(super) fn named(&self) -> impl Iterator<Item = OperatorKey> {
        self.public().chain(self.accepted.iter().copied())
    }

    /// Fails if one of these signers is the secret of a named key. Both look alike.
    pub(super) fn require_public<'a>(
        &self,
        mut signers: impl Iterator<Item = &'a OperatorKey>,
    ) -> Result<(), Failure> {
        let named: BTreeSet<_> = self.named().collect();
        if signers.any(|key| named.contains(&regions::public_key(&Seed::from_bytes(key.0)))) {
            return Err(Failure::usage(anyhow!(
                "a secret key is given as a signer: antiphon region key FILE --show prints the public \
                 one. If others have seen the secret, replace the key"
            )));
        }
        Ok(())
    }

    /// Asks the operator, and returns true for yes. Returns `None` without a terminal.
    pub(super) fn confirm(&self, question: &str) -> io::Result<Option<bool>> {
        if !self.asks {
            return Ok(None);
        }
        write!(io::stderr(), "{question} [y/N] ")?;
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        Ok(Some(["y", "yes"].contains(&answer.trim().to_lowercase().as_str())))
    }

    /// Returns true if one of the keys may sign for a region.
    pub(super) fn may_sign(&self, signers: &[Signers], region: &RegionId) -> bool {
        let applies =
            |group: &&Signers| group.regions.as_ref().is_none_or(|all| all.contains(region));
        signers
            .iter()
            .filter(applies)
            .any(|group| self.public().any(|key| group.keys.contains(&key)))
    }

    /// Returns the error for keys that may not sign `what`.
    pub(super) fn refusal(&self, what: impl std::fmt::Display) -> Failure {
        let keys = human::list(self.public());
        Failure::usage(anyhow!("the key {keys} may not sign {what}: see [[regions.signers]]"))
    }

    /// Shows what entries change, asks the operator at a terminal, and signs them. `base` contains
    /// the entries before them.
    pub(super) fn sign(
        &self,
        entries: Vec<&mut SignedEntry>,
        base: &[SignedEntry],
        signers: &[Signers],
    ) -> Result<(), Failure> {
        // An invented base could hide a part of the change.
        let base: Vec<_> = base.iter().filter(|it| refusal(signers, it).is_none()).collect();
        for signed in &entries {
            changes(signed, &base).iter().for_each(|line| message(clean_line(line)));
            message("");
        }
        let signs = !self.seeds.is_empty() && !entries.is_empty();
        if signs && self.confirm("Sign this?")? == Some(false) {
            return Err(Failure::usage(anyhow!("not signed; nothing has changed")));
        }
        for signed in entries {
            self.seeds.iter().for_each(|seed| regions::sign(signed, seed));
        }
        Ok(())
    }
}

/// Returns the reason why a gateway with these signers refuses an entry that is new to it.
pub(super) fn refusal(signers: &[Signers], signed: &SignedEntry) -> Option<EntryRefusal> {
    let mut empty = RegionList::new(signed.entry.fabric.clone(), signers.to_vec());
    let refused = empty.merge([signed.clone()], Source::Untrusted).refused;
    refused.into_iter().next().map(|(_, reason)| reason)
}
