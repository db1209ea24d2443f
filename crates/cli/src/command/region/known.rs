//! The signers that the operator's machine knows for a fabric, as `ssh` knows hosts.
//!
//! A list comes from a gateway, with that gateway's signers. The thief of a gateway could add a key
//! or an entry, and the operator's next command would sign it or pass it on.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use antiphon_admin::regions::{ListFile, OperatorKey, SignedEntry, Signers};
use antiphon_core::RegionId;
use anyhow::anyhow;

use super::{
    files::invalid,
    keys::{self, Keys},
};
use crate::{
    Failure,
    context::Contexts,
    output::{human, screen::message},
};

/// The record of a fabric's signers.
pub(super) struct Known {
    /// The file; `None` if the user has no configuration folder.
    file: Option<PathBuf>,
}

/// The use that a command makes of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// It derives an admission from it, or passes it on.
    Build,
    /// It shows entries and signs them. These may lack signatures.
    Sign,
    /// It removes or revokes, which must be possible whatever a thief has done.
    Restrict,
}

/// The parts of a list that the record does not account for.
#[derive(Default)]
struct Doubts {
    /// The descriptions, for the operator.
    reasons: Vec<String>,
    /// The keys with which `--signer` accepts them.
    keys: BTreeSet<OperatorKey>,
}

impl Known {
    /// Returns the record for a fabric. A lab has its own, because all labs have the same name.
    pub(super) fn of(fabric: &RegionId, lab: Option<&Path>) -> Self {
        let of_user = || Some(Contexts::file().ok()?.parent()?.to_owned());
        let folder = lab.map(|lab| lab.join("antiphon")).or_else(of_user);
        Self { file: folder.map(|folder| folder.join(format!("signers/{fabric}.json"))) }
    }

    pub(super) fn exists(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.exists())
    }

    /// Records the signers of a new list. Those of a running fabric with the same name stay.
    pub(super) fn begin(&self, signers: &[Signers]) {
        match self.read() {
            Ok(Some(recorded)) if recorded != signers => {
                message("this machine knows other signers for a fabric of this name (warning)");
            }
            _ => self.record(signers),
        }
    }

    /// Replaces the record, and shows it. If that fails, the command still does its work.
    fn record(&self, signers: &[Signers]) {
        let write = |file: &PathBuf| {
            file.parent().map_or(Ok(()), fs::create_dir_all)?;
            antiphon_text::replace_file(file, &serde_json::to_vec_pretty(signers)?)
        };
        let Some(file) = &self.file else {
            return message("the signers are not recorded: set XDG_CONFIG_HOME or HOME (warning)");
        };
        let name = file.display();
        if let Err(error) = write(file) {
            return message(format_args!("cannot record the signers in {name}: {error} (warning)"));
        }
        signers.iter().for_each(|it| message(format_args!("recorded in {name}: {}", describe(it))));
    }

    /// Checks the signers of a list, and the entries in force, against the record. Asks the operator
    /// about anything new, and records the signers once they are accepted.
    pub(super) fn verify(
        &self,
        file: &ListFile,
        keys: &Keys,
        purpose: Purpose,
    ) -> Result<(), Failure> {
        match self.accept(file, keys, purpose) {
            Err(failure) if purpose == Purpose::Restrict => {
                message(format_args!("{failure} (warning)"));
                Ok(())
            }
            result => result,
        }
    }

    fn accept(&self, file: &ListFile, keys: &Keys, purpose: Purpose) -> Result<(), Failure> {
        keys.require_public(file.signers.iter().flat_map(|group| &group.keys))?;
        let recorded = self.read()?;
        let mut doubts = Doubts::default();
        // At the first use, only `--signer` can tell which keys are right.
        if recorded.is_some() || !keys.accepted.is_empty() {
            for group in &file.signers {
                doubts.check_group(group, recorded.as_deref().unwrap_or_default(), keys);
            }
        }
        let groups = file.signers.iter().chain(recorded.iter().flatten());
        let known = groups.flat_map(|group| &group.keys).copied().chain(keys.named()).collect();
        let list = file.list();
        let mut needs_record = false;
        for region in list.regions() {
            let admission = list.deciding_entry(region).filter(|signed| signed.is_admission());
            let in_force =
                admission.into_iter().chain(list.active_removals_and_revocations(region));
            for signed in in_force.filter(|it| keys::refusal(&file.signers, it).is_some()) {
                doubts.check_entry(signed, &known, purpose)?;
                // Only the record shows that its key was ours, until it is signed again.
                needs_record |= recorded.is_some();
            }
        }
        needs_record &= doubts.reasons.is_empty() && keys.accepted.is_empty();
        doubts.settle(keys, purpose)?;
        if recorded.as_ref() != Some(&file.signers) && !needs_record {
            self.record(&file.signers);
        }
        Ok(())
    }

    fn read(&self) -> Result<Option<Vec<Signers>>, Failure> {
        let Some(file) = &self.file else { return Ok(None) };
        let read = fs::read(file).and_then(|text| Ok(serde_json::from_slice(&text)?));
        match read {
            Ok(signers) => Ok(Some(signers)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(invalid(
                file,
                format_args!("cannot read the known signers: {error}; remove it, and add --signer"),
            )),
        }
    }
}

impl Doubts {
    /// Notes a group of signers with a new key, or that needs fewer signatures or may sign for more
    /// regions than the recorded ones.
    fn check_group(&mut self, group: &Signers, recorded: &[Signers], keys: &Keys) {
        let is_as_strict = |known: &&Signers| {
            let is_within = |all| group.regions.as_ref().is_some_and(|ours| ours.is_subset(all));
            group.required >= known.required && known.regions.as_ref().is_none_or(is_within)
        };
        let named: BTreeSet<_> = keys.named().collect();
        let new_keys = |known: &Signers| &(&group.keys - &known.keys) - &named;
        let new = recorded.iter().filter(is_as_strict).map(new_keys).min_by_key(BTreeSet::len);
        let (new, reason) = match new {
            Some(new) => (new, "have a key that this machine does not know"),
            None if recorded.is_empty() => {
                (&group.keys - &named, "have a key that you did not name")
            }
            None => (&group.keys - &keys.accepted, "may do more than this machine has recorded"),
        };
        if !new.is_empty() {
            self.reasons.push(format!("the list's signers {reason}: {}", describe(group)));
            self.keys.extend(new);
        }
    }

    /// Notes an entry in force that lacks signatures, unless a known key has signed it.
    fn check_entry(
        &mut self,
        signed: &SignedEntry,
        known: &BTreeSet<OperatorKey>,
        purpose: Purpose,
    ) -> Result<(), Failure> {
        let what = format!("the {} of {}", signed.entry.content.kind(), signed.entry.region);
        let signers = signed.sealed.signatures.keys();
        if signers.len() == 0 && purpose == Purpose::Build {
            let text = format!("{what} has no signature: first check it with antiphon region sign");
            return Err(Failure::usage(anyhow!(text)));
        }
        if signers.len() > 0 && !signers.clone().any(|key| known.contains(key)) {
            let keys = human::list(signers.clone());
            self.reasons.push(format!("{what} is signed only by the unknown key {keys}"));
            self.keys.extend(signers);
        } else if purpose == Purpose::Build {
            message(format_args!("{what} has too few signatures of today's keys (warning)"));
        }
        Ok(())
    }

    /// Fails if there are doubts, unless the operator accepts them at a terminal.
    fn settle(self, keys: &Keys, purpose: Purpose) -> Result<(), Failure> {
        if self.reasons.is_empty() {
            return Ok(());
        }
        self.reasons.iter().for_each(message);
        if purpose != Purpose::Restrict && keys.confirm("Accept this?")? == Some(true) {
            return Ok(());
        }
        let options: Vec<_> = self.keys.iter().map(|key| format!("--signer {key}")).collect();
        Err(Failure::usage(anyhow!(
            "a thief may have changed the list or the file of its gateway: ask another gateway. If \
             the operators have made this change, add {}",
            options.join(" ")
        )))
    }
}

fn describe(Signers { keys, required, regions }: &Signers) -> String {
    let regions = regions.as_ref().map(|all| format!(" for {}", human::list(all)));
    format!("{required} of the keys {}{}", human::list(keys), regions.unwrap_or_default())
}
