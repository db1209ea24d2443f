//! Gives signed entries to a gateway, which passes them on: `antiphon region apply`.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use antiphon_admin::{
    Purpose, Report,
    regions::{Description, ListFile, RegionList, RegionState, SignedEntry, Source},
};
use antiphon_client::away_line;
use antiphon_core::{GatewayId, OrderView, RegionId, Snapshot};
use anyhow::anyhow;

use super::{confirmations, crl, files, source, unvouched};
use crate::{
    Exit, Failure,
    command::runtime,
    output::{human, screen::message, text::clean_line},
    source::admin::AdminArgs,
};

/// The arguments of `antiphon region apply`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// A saved change or a whole list; - means standard input
    file: PathBuf,
    #[command(flatten)]
    submit: SubmitArgs,
    #[command(flatten)]
    admin: AdminArgs,
}

/// The options for giving a change to the fabric.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct SubmitArgs {
    /// How long to wait for other gateways
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    wait: Duration,
    /// Apply the change even if it locks out a running gateway, or a site that is offline
    #[arg(long)]
    force: bool,
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let file = files::read_list(&args.file)?;
    let regions = file.entries.iter().map(|signed| signed.entry.region.clone()).collect();
    let (exit, _) = args.submit.send(&args.admin, &file, &regions)?;
    Ok(exit)
}

impl SubmitArgs {
    /// Submits entries, and waits until all gateways have what is in force for these regions. Returns
    /// the exit code, and the list of the connected gateway.
    pub(super) fn send(
        &self,
        admin: &AdminArgs,
        change: &ListFile,
        regions: &BTreeSet<RegionId>,
    ) -> Result<(Exit, ListFile), Failure> {
        runtime()?.block_on(async {
            let mut asked = admin.connect().await?;
            // Read first: the gateway forgets others when it stops trusting them.
            let mut report = asked.report().await?;
            if report.daemon.regions.as_ref().is_some_and(|list| list.lapsed) {
                // A gateway whose list does not count has not heard of the others, although they run.
                report.core.never_joined.clear();
            }
            let gateway = &report.core.gateway;
            let before = source::of_gateway(&asked, &report.core).await?.file.list();
            let mut planned = before.clone();
            planned.merge(change.entries.clone(), Source::Untrusted);
            require_bystander(&report.core, &planned)?;
            if !self.force && change.entries.iter().any(SignedEntry::is_admission) {
                let tried = asked.submit_regions(change, Purpose::Try).await?;
                require_trusted(&report.core, &tried.distrusted.unwrap_or_default())?;
                require_way_back(&report.core, &before, &planned)?;
            }
            let mut revoked = BTreeSet::new();
            if crl::is_among(&change.entries, &before) {
                let tried = asked.submit_regions(change, Purpose::Try).await?;
                revoked = tried.revoked.unwrap_or_default();
                revoked.retain(|gateway| is_running(&report.core, gateway));
                if !self.force {
                    crl::require_bystander(&report.core, &revoked)?;
                }
            }
            let submitted = asked.submit_regions(change, Purpose::Apply).await?;
            if !submitted.refused.is_empty() {
                return Err(refusal(gateway, submitted.refused));
            }
            crl::show_revoked(&revoked);
            for warning in &submitted.warnings {
                message(format_args!("{gateway}: {} (warning)", clean_line(warning)));
            }
            let loaded = source::of_gateway(&asked, &report.core).await?;
            let after = loaded.file.list();
            show_ended_orders(&report.core, &after);
            let conflicts = show_conflicts(&after, change, regions);
            // A gateway whose list was wrong has not heard of the others, although they run.
            let is_repaired =
                report.daemon.regions.as_ref().is_some_and(|list| list.lapsed || !list.has_list)
                    || (report.core.is_uncompared && regions.len() > 1);
            let running = if is_repaired { &after } else { &before };
            let targets = confirmations::targets(&report, running, &after, &loaded.refused);
            let expected =
                confirmations::Expected { entries: in_force(&after, regions), shut_out: revoked };
            let confirmed =
                confirmations::wait(&asked, &report.core, targets, expected, self.wait).await?;
            Box::pin(unvouched::at_gateways(&asked, &report, &before, &after))
                .await
                .iter()
                .for_each(message);
            if !change.entries.iter().all(SignedEntry::is_admission) {
                show_outdated_file(&asked.report().await?);
            }
            Ok((confirmed.max(conflicts), loaded.file))
        })
    }
}

/// Returns the error for a change that the connected gateway has refused.
fn refusal(gateway: &GatewayId, mut reasons: Vec<String>) -> Failure {
    reasons.dedup();
    let reasons = reasons.join("; ");
    Failure::usage(anyhow!("{gateway} has changed nothing: {}", clean_line(&reasons)))
}

fn is_running(core: &Snapshot, gateway: &GatewayId) -> bool {
    *gateway == core.gateway
        || core.gateways.iter().any(|member| member.gateway == *gateway && member.route.is_some())
}

/// Fails if a change would distrust a gateway that is running.
fn require_trusted(
    core: &Snapshot,
    distrusted: &BTreeMap<GatewayId, String>,
) -> Result<(), Failure> {
    let cut_off = distrusted.iter().filter(|(gateway, _)| is_running(core, gateway));
    let Some((_, reason)) = cut_off.clone().next() else { return Ok(()) };
    Err(Failure::usage(anyhow!(
        "nothing has changed, because this would cut off {} ({}): first renew the certificates, as in \
         docs/certificates.md#change-the-ca, or add --force",
        human::list(cut_off.map(|(gateway, _)| gateway)),
        clean_line(reason)
    )))
}

/// Fails if a change may lock out a site that is away. Its certificate cannot be tried, so all that
/// its entry accepts has to stay. Its hub has to keep its CAs if the site may lack the newest one.
fn require_way_back(
    core: &Snapshot,
    before: &RegionList,
    after: &RegionList,
) -> Result<(), Failure> {
    let both =
        |region: &RegionId| before.member_description(region).zip(after.member_description(region));
    let hubs = core.regions.iter().filter(|it| it.ours || (core.spokes.is_empty() && !it.spoke));
    let hubs = hubs.filter(|hub| both(&hub.region).is_some_and(drops_ca));
    let changed = hubs.filter_map(|hub| Some(before.deciding_entry(&hub.region)?.entry.made)).max();
    let sites = core.regions.iter().filter(|view| view.is_away()).filter(|view| {
        both(&view.region).is_some_and(|both| drops_ca(both) || drops_name(both))
            || view.absence.map(|absence| absence.since.as_secs()) <= changed
    });
    let Some(sites) = away_line(sites.map(|view| &view.region)) else { return Ok(()) };
    Err(Failure::usage(anyhow!(
        "nothing has changed, because this drops a CA or a name that may still be needed by {sites}; \
         wait for their return, or add --force"
    )))
}

/// Returns true if a region's new description lacks a CA, or has it only as the root of another.
/// A CA that was renewed with its key is the same CA.
fn drops_ca((old, new): (&Description, &Description)) -> bool {
    [files::all_cas, files::issuing_cas].iter().any(|cas| {
        let kept = cas(&new.ca);
        !cas(&old.ca).iter().all(|ca| kept.contains(ca))
    })
}

/// Returns true if a region's new description lacks a DNS name. The host of a gateway that is no
/// longer listed does not count.
fn drops_name((old, new): (&Description, &Description)) -> bool {
    let staying = old.gateways.iter().filter(|(name, _)| new.gateways.contains_key(*name));
    let mut names = staying.filter_map(|(_, gateway)| gateway.host.as_ref()).chain(&old.names);
    names.any(|name| !new.host_names().any(|kept| kept == name))
}

/// Names the file with which a gateway that has lost its state would trust too much.
fn show_outdated_file(Report { core, daemon, .. }: &Report) {
    if let Some(file) = daemon.regions.as_ref().and_then(|list| list.outdated_file.as_ref()) {
        message(format_args!(
            "renew the file of [regions] list at all gateways ({} at {}) with antiphon region export, \
             and reload them: without its state directory, a gateway starts from that file",
            clean_line(file),
            core.gateway
        ));
    }
}

/// Fails if a change shuts out the connected gateway, which could then confirm nothing.
fn require_bystander(core: &Snapshot, after: &RegionList) -> Result<(), Failure> {
    let Snapshot { gateway, region, .. } = core;
    let advice = if after.is_removed(region) {
        "a gateway of another region"
    } else if after.all_revoked(region).gateways.contains(gateway) {
        "another gateway"
    } else {
        return Ok(());
    };
    let text =
        format!("with this change, {gateway} would block itself: give the change to {advice}");
    Err(Failure::usage(anyhow!(text)))
}

/// Names the halts that end, because the orders of a removed region no longer count. The gateway
/// itself names the halts that return.
fn show_ended_orders(core: &Snapshot, list: &RegionList) {
    for OrderView { order, region, holds, followed, .. } in &core.orders {
        if *holds && *followed && list.is_removed(region) {
            let stop = &order.stop;
            message(format_args!("{stop}: the order of {region} has ended with it (warning)"));
        }
    }
}

/// Shows the conflicts of these regions. It is a problem if a submitted entry has lost one, or if
/// none is in force.
fn show_conflicts(list: &RegionList, change: &ListFile, regions: &BTreeSet<RegionId>) -> Exit {
    let mut exit = Exit::Good;
    for status in regions.iter().filter_map(|region| list.status(region)) {
        let is_ours = |id| change.entries.iter().any(|signed| signed.id == id);
        let has_lost =
            status.conflicts.iter().copied().any(is_ours) && !status.entry.is_some_and(is_ours);
        let region = &status.region;
        if has_lost {
            exit = Exit::Problem;
            message(format_args!(
                "another change of {region} wins over this one: see antiphon region list {region}"
            ));
        } else if !status.conflicts.is_empty() && status.state == RegionState::Member {
            message(format_args!(
                "another change of {region} has lost a conflict: see antiphon region list {region}"
            ));
        }
    }
    let counts = |SignedEntry { id, entry, .. }: &SignedEntry| {
        list.deciding_entry(&entry.region)
            .into_iter()
            .chain(list.active_removals_and_revocations(&entry.region))
            .any(|it| it.id == *id)
    };
    if exit == Exit::Good && !change.entries.is_empty() && !change.entries.iter().any(counts) {
        message(
            "this has no effect, because later changes have replaced it: see antiphon region list",
        );
        return Exit::Problem;
    }
    exit
}

/// Returns the entries that decide about these regions, and that other gateways would accept.
fn in_force(list: &RegionList, regions: &BTreeSet<RegionId>) -> Vec<SignedEntry> {
    let mut ids = BTreeSet::new();
    for status in regions.iter().filter_map(|region| list.status(region)) {
        let all = status.entry.into_iter().chain(status.revocations);
        ids.extend(all.filter(|id| !status.unsigned.contains(id)));
    }
    list.entries().filter(|signed| ids.contains(&signed.id)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use antiphon_admin::regions::ListedGateway;
    use antiphon_testkit::pki::Authority;

    use super::*;

    #[test]
    fn a_ca_is_dropped_unless_its_key_still_issues() {
        let (root, other) = (Authority::new("root"), Authority::new("other"));
        let (renewed, below) = (root.renewed("root"), root.intermediate("below"));
        let drops = |old: &[&Authority], new: &[&Authority]| {
            let [old, new] = [old, new].map(|cas| Description {
                ca: cas.iter().map(|ca| ca.pem()).collect(),
                ..Description::default()
            });
            drops_ca((&old, &new))
        };
        assert!(!drops(&[&root], &[&other, &root]));
        assert!(!drops(&[&root], &[&renewed]));
        assert!(drops(&[&root, &other], &[&other]));
        assert!(drops(&[&root], &[&root, &below]));
        assert!(drops(&[&root, &below], &[&below]));
    }

    #[test]
    fn a_name_is_dropped_unless_it_stays_as_a_host_or_a_further_name() {
        let with = |host: &str, names: &[&str]| {
            let gateway = ListedGateway { address: None, host: Some(host.to_owned()) };
            Description {
                gateways: BTreeMap::from([("eu-1".parse().unwrap(), gateway)]),
                names: names.iter().map(ToString::to_string).collect(),
                ..Description::default()
            }
        };
        assert!(drops_name((&with("a", &[]), &with("b", &[]))));
        assert!(drops_name((&with("a", &["b"]), &with("a", &[]))));
        assert!(!drops_name((&with("a", &["b"]), &with("b", &["a"]))));
        assert!(!drops_name((&with("a", &[]), &Description::default())));
    }
}
