//! `antiphon region add`, `update` and `remove`, and the steps that every change takes.

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal},
    path::PathBuf,
};

use antiphon_admin::regions::{
    self, Change, Description, ListFile, RegionList, Request, SignedEntry, Source,
};
use antiphon_core::{GatewayId, RegionId};
use antiphon_errors::with_sources;
use antiphon_gateway::Clock;
use anyhow::anyhow;

use super::{
    apply::{self, WaitArgs},
    describe::Facts,
    files::{self, invalid},
    keys::{self, KeyArgs},
    sign,
    source::SourceArgs,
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
    /// Only write the change to this new file, for further signatures
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    #[command(flatten)]
    wait: WaitArgs,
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
    /// Take this gateway off the list; may be repeated
    #[arg(long, value_name = "NAME")]
    remove_gateway: Vec<GatewayId>,
    /// Take this DNS name or pattern off the list; may be repeated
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
    /// Remove a region that gateways trust although it is not in the list
    #[arg(long)]
    unlisted: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

/// The result of a change.
pub(super) struct Changed {
    pub(super) exit: Exit,
    /// The list with the change; `None` if the change was only saved.
    list: Option<ListFile>,
}

pub(super) fn add(args: &AddArgs) -> Result<Exit, Failure> {
    let request = files::read_request(&args.request)?;
    files::compare(&args.request, &request.fingerprint(), args.fingerprint.as_deref())?;
    let changed = args.change.make(&request.region, |list| {
        if *list.fabric() != request.fabric {
            let reason = format!("is for fabric {}, expected {}", request.fabric, list.fabric());
            return Err(invalid(&args.request, reason));
        }
        Ok(vec![Change::Add(request.description.clone())])
    })?;
    match changed.list.filter(|_| !io::stdout().is_terminal()) {
        Some(list) => files::print_list(&list)?,
        None => message("for the join file, run antiphon region export > FILE after the change"),
    }
    Ok(changed.exit)
}

pub(super) fn update(args: &UpdateArgs) -> Result<Exit, Failure> {
    let region = &args.region;
    let changed = args.change.make(region, |list| {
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
            Request { fabric: list.fabric().clone(), region: region.clone(), description };
        args.facts.apply(&mut request)?;
        Ok(vec![Change::Update(request.description)])
    })?;
    Ok(changed.exit)
}

pub(super) fn remove(args: &RemoveArgs) -> Result<Exit, Failure> {
    let changed = args.change.make(&args.region, |list| {
        if !args.unlisted && !list.is_removed(&args.region) {
            described(list, &args.region).map_err(advise_unlisted)?;
        }
        let sharing = sharing_a_ca(list, &args.region);
        if !sharing.is_empty() {
            message(format_args!(
                "a CA of {} is listed for {} too, and can still issue certificates in their name. \
                 If it is not to be trusted, run antiphon region update REGION --ca FILE (warning)",
                args.region,
                human::list(sharing)
            ));
        }
        Ok(vec![Change::Remove])
    })?;
    Ok(changed.exit)
}

/// Returns the other members for which a CA of this region may issue certificates.
fn sharing_a_ca<'a>(list: &'a RegionList, region: &RegionId) -> Vec<&'a RegionId> {
    let issuers = |description: &Description| -> BTreeSet<_> {
        let texts = description.callers_ca.iter().chain([&description.ca]);
        texts.flat_map(|pem| files::issuing_cas(pem)).collect()
    };
    let ours = list.description(region).map(issuers).unwrap_or_default();
    let shares = |other: &&RegionId| {
        *other != region && list.member(other).is_some_and(|it| !issuers(it).is_disjoint(&ours))
    };
    list.regions().filter(shares).collect()
}

/// Returns the description of a region, or the error for a name that may be mistyped.
pub(super) fn described<'a>(
    list: &'a RegionList,
    region: &RegionId,
) -> Result<&'a Description, Failure> {
    list.description(region).ok_or_else(|| unknown_region(list, region))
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

/// Fails if a host name of a region's description belongs to another member, because gateways could
/// not tell the two regions apart.
fn require_own_hosts(list: &RegionList, signed: &SignedEntry) -> Result<(), Failure> {
    let described = signed.entry.content.description().filter(|_| signed.is_admission());
    let ours: Vec<&str> = described.into_iter().flat_map(Description::host_names).collect();
    for other in list.regions().filter(|other| **other != signed.entry.region) {
        let mut theirs = list.member(other).into_iter().flat_map(Description::host_names);
        if let Some(host) = theirs.find(|host| !host.contains('*') && ours.contains(host)) {
            return Err(Failure::usage(anyhow!("{host} is a gateway of region {other} already")));
        }
    }
    Ok(())
}

impl ChangeArgs {
    /// Signs the changes that `plan` derives from the list, and saves or applies them.
    pub(super) fn make(
        &self,
        region: &RegionId,
        plan: impl FnOnce(&RegionList) -> Result<Vec<Change>, Failure>,
    ) -> Result<Changed, Failure> {
        if let Some(file) = self.save.as_ref().filter(|file| file.exists()) {
            return Err(invalid(file, "exists already"));
        }
        let keys = self.keys.read()?;
        let file = self.source.load()?.file;
        if !keys.may_sign(&file.signers, region) {
            return Err(keys.refusal(format_args!("for region {region}")));
        }
        let mut list = file.list();
        let drafts = plan(&list)?.into_iter().map(|change| draft(&list, region, change));
        let mut entries = drafts.collect::<Result<Vec<_>, _>>()?;
        entries.iter().try_for_each(|signed| require_own_hosts(&list, signed))?;
        keys.sign(entries.iter_mut().collect())?;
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
        let (exit, list) = apply::submit(&self.source.admin, &change, [region].into(), &self.wait)?;
        Ok(Changed { exit, list: Some(list) })
    }
}
