//! Operators' keys, and the signatures that they make.

use std::{
    fs::OpenOptions,
    io::{self, IsTerminal, Write},
    os::unix::fs::OpenOptionsExt,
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
    resource::region_list::Described,
};

/// The arguments of `antiphon region key`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The file for the secret key. Keep it off the gateways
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
    /// Sign without asking, as without a terminal
    #[arg(short, long)]
    yes: bool,
}

/// The keys with which a command signs.
pub(super) struct Keys {
    seeds: Vec<Seed>,
    asks: bool,
}

pub(super) fn run(Args { file, show }: &Args) -> Result<Exit, Failure> {
    let seed = if *show { Seed::from_file(file).map_err(Failure::usage)? } else { create(file)? };
    print(&format!("{}\n", regions::public_key(&seed)))?;
    Ok(Exit::Good)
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
        let seeds: Result<_, _> = self.key.iter().map(|file| Seed::from_file(file)).collect();
        let asks = !self.yes && io::stdin().is_terminal() && io::stderr().is_terminal();
        Ok(Keys { seeds: seeds.map_err(Failure::usage)?, asks })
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

    /// Shows entries, asks the operator at a terminal, and signs them.
    pub(super) fn sign(&self, entries: Vec<&mut SignedEntry>) -> Result<(), Failure> {
        for signed in &entries {
            for (name, value) in Described::from(&**signed).lines() {
                message(format_args!("{name:<11} {}", clean_line(&value)));
            }
            message("");
        }
        if self.asks && !self.seeds.is_empty() && !entries.is_empty() {
            write!(io::stderr(), "Sign this? [y/N] ")?;
            let mut answer = String::new();
            io::stdin().read_line(&mut answer)?;
            if !["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
                return Err(Failure::usage(anyhow!("not signed; nothing has changed")));
            }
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
