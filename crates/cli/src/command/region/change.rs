//! `antiphon region add`, `update` and `remove`, and the steps that every change takes.

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal},
    path::PathBuf,
};

use antiphon_admin::regions::{
    self, Change, Description, EntryRefusal, ListFile, RegionList, Request, Signature, SignedEntry,
    Source,
};
use antiphon_core::{GatewayId, RegionId};
use antiphon_errors::with_sources;
use antiphon_gateway::Clock;
use anyhow::anyhow;

use super::{
    apply::SubmitArgs,
    describe::Facts,
    files::{self, invalid},
    keys::{self, KeyArgs},
    known::{Known, Purpose},
    neighbours, sign,
    source::{NoList, SourceArgs},
    unvouched,
};
use crate::{
    Exit, Failure,
    output::{human, screen::message},
    suggest::did_you_mean,
};

/// The options of every change.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct ChangeArgs {
    #[command(flatten)]
    keys: KeyArgs,
    /// Only write the change to this new file, so that other operators can sign it
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    #[command(flatten)]
    submit: SubmitArgs,
    #[command(flatten)]
    source: SourceArgs,
}

/// The arguments of `antiphon region add`.
#[derive(Clone, Debug, clap::Args)]
pub struct AddArgs {
    /// The file from `antiphon region request`
    request: PathBuf,
    /// Sign only if the request has this fingerprint
    #[arg(long, value_name = "TEXT")]
    fingerprint: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

/// The arguments of `antiphon region update`.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("gateway", |arg| arg.long("lab-gateway")))]
pub struct UpdateArgs {
    /// The region
    region: RegionId,
    #[command(flatten)]
    facts: Facts,
    /// Remove this gateway from the list; may be repeated
    #[arg(long, value_name = "NAME")]
    remove_gateway: Vec<GatewayId>,
    /// Remove this DNS name or pattern from the list; may be repeated
    #[arg(long, value_name = "DNS")]
    remove_name: Vec<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

/// The arguments of `antiphon region remove`.
#[derive(Clone, Debug, clap::Args)]
pub struct RemoveArgs {
    /// The region
    region: RegionId,
    /// Remove a region that is not in the list, but that the gateways trust
    #[arg(long)]
    unlisted: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

/// The result of a change.
pub(super) struct Changed {
    pub(super) exit: Exit,
    /// The list with the change; `None` if the change was only saved.
    pub(super) list: Option<ListFile>,
}

pub(super) fn add(args: &AddArgs) -> Result<Exit, Failure> {
    let request = files::read_request(&args.request)?;
    files::compare(&args.request, &request.fingerprint(), args.fingerprint.as_deref())?;
    let changed = args.change.make(&request.region, Purpose::Build, |list| {
        if *list.fabric_name() != request.fabric {
            let reason =
                format!("is for fabric {}, expected {}", request.fabric, list.fabric_name());
            return Err(invalid(&args.request, reason));
        }
        neighbours::fit(list, &request.region, request.description.clone()).map(Change::Add)
    })?;
    if args.change.source.list.is_some()
        && let Some(file) = &changed.list
    {
        unvouched::in_file(&file.list(), &request.region).into_iter().for_each(message);
    }
    match changed.list.filter(|_| !io::stdout().is_terminal()) {
        Some(list) => files::print_list(&list)?,
        None => message("for the join file, run antiphon region export > FILE after the change"),
    }
    Ok(changed.exit)
}

pub(super) fn update(args: &UpdateArgs) -> Result<Exit, Failure> {
    let region = &args.region;
    let changed = args.change.make(region, Purpose::Build, |list| {
        let mut description = described(list, region)?.clone();
        for gateway in &args.remove_gateway {
            require_gateway(&description, region, gateway)?;
            description.gateways.remove(gateway);
        }
        for name in &args.remove_name {
            if !description.names.remove(&name.to_ascii_lowercase()) {
                let known = human::list(&description.names);
                return Err(Failure::usage(anyhow!("{region} has no name {name}, only {known}")));
            }
        }
        let mut request =
            Request { fabric: list.fabric_name().clone(), region: region.clone(), description };
        args.facts.apply(&mut request)?;
        neighbours::fit(list, region, request.description).map(Change::Update)
    })?;
    Ok(changed.exit)
}

pub(super) fn remove(args: &RemoveArgs) -> Result<Exit, Failure> {
    let changed = args.change.make(&args.region, Purpose::Restrict, |list| {
        if !args.unlisted && !list.is_removed(&args.region) {
            described(list, &args.region).map_err(advise_unlisted)?;
        }
        let shared = list
            .latest_description(&args.region)
            .map(|it| neighbours::shared_cas(list, &args.region, it));
        let sharing: BTreeSet<_> =
            shared.into_iter().flatten().flat_map(|(_, others)| others).collect();
        if !sharing.is_empty() {
            message(format_args!(
                "a CA of {} is listed for {} too, and can still issue certificates in their name. \
                 If it is not to be trusted, run antiphon region update REGION --ca FILE (warning)",
                args.region,
                human::list(sharing)
            ));
        }
        Ok(Change::Remove)
    });
    changed.map(|changed| changed.exit).map_err(|failure| {
        let no_list = failure.error.downcast_ref::<NoList>();
        no_list.map(|no_list| no_list.for_removal(&args.region)).unwrap_or(failure)
    })
}

/// Returns the description of a region, or the error for a name that may be mistyped.
pub(super) fn described<'a>(
    list: &'a RegionList,
    region: &RegionId,
) -> Result<&'a Description, Failure> {
    list.latest_description(region).ok_or_else(|| unknown_region(list, region))
}

pub(super) fn unknown_region(list: &RegionList, region: &RegionId) -> Failure {
    let hint = did_you_mean(region.as_str(), list.regions().map(RegionId::as_str));
    Failure::usage(anyhow!("the list does not describe region {region}{hint}"))
}

/// Adds the option that overrides this error.
pub(super) fn advise_unlisted(failure: Failure) -> Failure {
    Failure::usage(anyhow!("{failure} (if it is no mistake, add --unlisted)"))
}

/// Fails if a description does not contain a gateway.
pub(super) fn require_gateway(
    description: &Description,
    region: &RegionId,
    gateway: &GatewayId,
) -> Result<(), Failure> {
    if description.gateways.contains_key(gateway) {
        return Ok(());
    }
    let known = human::list(description.gateways.keys());
    Err(Failure::usage(anyhow!("the list has no gateway {gateway} in {region}, only {known}")))
}

/// Returns the entry for a change, without a signature.
pub(super) fn draft(
    list: &RegionList,
    region: &RegionId,
    change: Change,
) -> Result<SignedEntry, Failure> {
    let entry = list.draft(region, change, Clock::system().now().unix).map_err(Failure::usage)?;
    regions::seal(entry)
        .map_err(|error| Failure::usage(anyhow!("region {region}: {}", with_sources(&error))))
}

/// Fails if the list has no room for these entries, so that the operators do not sign what gateways refuse.
fn require_room(list: &RegionList, entries: &[SignedEntry]) -> Result<(), Failure> {
    // Only signed entries count towards the limits. A merge does not verify signatures.
    let keys = list.signers().iter().flat_map(|group| &group.keys);
    let as_signed = entries.iter().cloned().map(|mut signed| {
        signed.sealed.signatures.extend(keys.clone().map(|key| (*key, Signature([0; 64]))));
        signed
    });
    let refused = list.clone().merge(as_signed, Source::Untrusted).refused;
    match refused.iter().find(|(_, reason)| matches!(reason, EntryRefusal::Full(_))) {
        Some((_, reason)) => Err(Failure::usage(anyhow!(
            "{reason}, so nothing has changed: see docs/reference/signed-list.md#room-for-revocations"
        ))),
        None => Ok(()),
    }
}

/// Returns the entries of the list that these replace or lift.
fn base_of(list: &RegionList, entries: &[SignedEntry]) -> Vec<SignedEntry> {
    let mut base = Vec::new();
    for SignedEntry { entry, .. } in entries.iter().filter(|signed| !signed.is_revocation()) {
        base.extend(list.deciding_entry(&entry.region).filter(|signed| signed.is_admission()));
        base.extend(
            list.active_removals_and_revocations(&entry.region)
                .filter(|it| entry.lifts.contains(&it.id)),
        );
    }
    base.into_iter().cloned().collect()
}

impl ChangeArgs {
    /// Signs the change that `plan` derives from the list, and saves or applies it.
    pub(super) fn make(
        &self,
        region: &RegionId,
        purpose: Purpose,
        plan: impl FnOnce(&RegionList) -> Result<Change, Failure>,
    ) -> Result<Changed, Failure> {
        self.make_all(region, purpose, |list| Ok(vec![draft(list, region, plan(list)?)?]))
    }

    /// Does the same for any number of entries, also of further regions.
    pub(super) fn make_all(
        &self,
        region: &RegionId,
        purpose: Purpose,
        plan: impl FnOnce(&RegionList) -> Result<Vec<SignedEntry>, Failure>,
    ) -> Result<Changed, Failure> {
        if let Some(file) = self.save.as_ref().filter(|file| file.exists()) {
            return Err(invalid(file, "exists already"));
        }
        let keys = self.keys.read().map_err(|failure| {
            // A fabric without a list has no operator's key either, and a new key would not help.
            self.source.load().err().filter(|other| other.error.is::<NoList>()).unwrap_or(failure)
        })?;
        let file = self.source.load()?.file;
        let known = Known::of(&file.fabric, self.source.admin.lab());
        known.verify(&file, &keys, purpose)?;
        let mut list = file.list();
        let mut entries = plan(&list)?;
        let changed = entries.iter().map(|signed| signed.entry.region.clone());
        let regions: BTreeSet<_> = changed.chain([region.clone()]).collect();
        if let Some(region) = regions.iter().find(|it| !keys.may_sign(&file.signers, it)) {
            return Err(keys.refusal(format_args!("for region {region}")));
        }
        require_room(&list, &entries)?;
        let file = ListFile { base: base_of(&list, &entries), ..file };
        keys.sign(entries.iter_mut().collect(), &file.base, &file.signers)?;
        let lacking = entries.iter().find_map(|signed| keys::refusal(&file.signers, signed));
        let change = ListFile { entries, ..file };
        if let Some(path) = &self.save {
            sign::save(path, &change)?;
            return Ok(Changed { exit: Exit::Good, list: None });
        }
        if let Some(reason) = lacking {
            let advice = "add --save FILE, and let another operator run antiphon region sign FILE";
            return Err(Failure::usage(anyhow!("{reason}: {advice}")));
        }
        if let Some(path) = &self.source.list {
            list.merge(change.entries, Source::Stored);
            let whole = ListFile::of(&list);
            sign::save(path, &whole)?;
            return Ok(Changed { exit: Exit::Good, list: Some(whole) });
        }
        let (exit, held) = self.submit.send(&self.source.admin, &change, &regions)?;
        // The gateway's answer is not verified, so only its signed entries are passed on.
        list.merge(change.entries.into_iter().chain(held.entries), Source::Untrusted);
        Ok(Changed { exit, list: Some(ListFile::of(&list)) })
    }
}
