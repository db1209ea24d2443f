//! The third step: gets certificates, writes the files, and puts them into effect.

pub(super) mod enrol;
mod inherit;
mod service;
mod siblings;
mod standby;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use antiphon_admin::{Fault, ForgetGatewayQuery, ReloadOutcome, Report, ReportQuery, Severity};
use antiphon_core::{GatewayId, RegionId};
use antiphon_gateway::config::{self, Config};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::{
    copy::{put_all, read_all},
    folder::{self, Role, ca_name, crl_name, is_named_in},
    links::{self, Link, POLL},
    notes::Notes,
    plan::{Plan, Run},
    read::peering::Peering,
    removal::{hosts_by_region, plain_host},
    retired,
};
use crate::{
    Failure,
    source::{
        admin::{AdminConnection, who},
        target::Target,
    },
};

/// The time that a gateway gets to receive routes and halts after a change.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(8);
/// The time for the link of a removed host to end. A gateway first gives such a peer ten seconds to
/// present another certificate.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);
/// The time that another gateway gets to send its report.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// The files after a run.
pub(crate) struct Written {
    pub(crate) config: Config,
    /// The names of the copies that have changed.
    pub(crate) updated: Vec<String>,
}

/// The gateway, with the new configuration.
pub(crate) struct Running {
    pub(crate) report: Report,
    /// `None` if no running gateway was asked to reload.
    pub(crate) reload: Option<Reload>,
    /// The links with the gateways of `--peer`.
    pub(crate) links: Vec<Link>,
    /// The reports of the other gateways that have answered, by host. Empty without `--peer`.
    pub(crate) others: BTreeMap<String, Report>,
    /// The steps that let the gateway take messages, if it stays out.
    pub(crate) standby_steps: Option<String>,
}

/// A gateway's answer to a reload of valid files. If it has not accepted them, it is restarted, so the
/// changes that it lists take effect either way.
pub(crate) struct Reload {
    /// The report from before, because a reload makes a gateway forget the hosts that it has refused.
    pub(crate) before: Report,
    pub(crate) outcome: ReloadOutcome,
}

/// Checks the whole configuration, and writes all files.
pub(crate) fn write(plan: &Plan<'_>) -> Result<Written, Failure> {
    let folder = plan.folder;
    let text = plan.document.to_string();
    plan.check(text.clone())?;
    let contents = read_all(&plan.copies)?;

    retire_cas(plan)?;
    // The sources are first, because their service would undo the new copies.
    match &plan.sources {
        Some(sources) => folder.store(folder::SOURCES, sources)?,
        None => folder.remove(folder::SOURCES)?,
    }
    let updated = put_all(folder, &plan.copies, &contents)?;
    for request in &plan.requests {
        folder.remove(request.pending_certificate())?;
        folder.remove(request.pending_key())?;
    }
    // Before the configuration, with which a gateway could start.
    standby::begin(plan)?;
    write_config(plan, &text)?;
    let config = config::check(&folder.file(folder::CONFIG)).map_err(Failure::usage)?;
    inherit::note_defaults(plan, &config)?;
    Ok(Written { config, updated })
}

/// Saves the CRLs of the CAs that this run replaces or removes.
fn retire_cas(plan: &Plan<'_>) -> Result<(), Failure> {
    let Some(peering) = &plan.peering else { return Ok(()) };
    let replaced = peering.peer_cas.iter().filter(|peer| peer.is_new);
    let removed = peering.removal.regions.iter().map(String::as_str);
    let mut regions = replaced.map(|peer| peer.region.as_str()).chain(removed);
    regions.try_for_each(|region| retired::retire(plan.folder, region))
}

/// Writes configuration and record, in an order that lets the command resume after a crash.
fn write_config(plan: &Plan<'_>, text: &str) -> Result<(), Failure> {
    let folder = plan.folder;
    let store_record = || match &plan.peering {
        Some(peering) => folder.store(folder::RECORD, &peering.record()),
        None => folder.remove(folder::RECORD),
    };
    if plan.run == Run::First {
        // A configuration without a record would count as one without --peer.
        store_record()?;
        return folder.put(folder::CONFIG, text.as_bytes(), Role::Public).map(drop);
    }
    if plan.before.to_string() != text {
        if plan.run == Run::Afresh {
            folder.back_up()?;
        }
        folder.edit(folder::CONFIG, text)?;
    }
    // With the new record beside the old file, the changes would look as if undone by hand.
    store_record()
}

/// Starts or reloads the gateway, and waits for its links. Returns `None` if it cannot be asked.
pub(crate) async fn start(
    plan: &Plan<'_>,
    config: &mut Config,
    notes: &mut Notes,
) -> Result<Option<Running>, Failure> {
    let reload = Box::pin(service::start(plan, config)).await?;
    delete_unused(plan, config)?;
    let mut gateway = match service::connect(config).await {
        Ok(gateway) => gateway,
        // Only with --peer does the exit code promise anything about links.
        Err(error) if plan.peering.is_none() && config.standby.is_none() => {
            notes.warn(error);
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    Box::pin(forget_removed(plan, &mut gateway, notes)).await?;
    let links = match &plan.peering {
        // With a list, `--peer` no longer decides which links there should be.
        Some(peering) if !plan.has_list() => {
            Box::pin(links::wait(peering, config, &mut gateway)).await?
        }
        Some(_) | None => Vec::new(),
    };
    Box::pin(settle(&mut gateway, &links)).await?;
    let mut steps = None;
    if config.standby.is_some() || inherit::is_pending(plan) {
        let siblings = Box::pin(siblings::ask(plan, config, &mut gateway)).await?;
        Box::pin(inherit::follow_siblings(plan, config, &siblings, &mut gateway, notes)).await?;
        steps = Box::pin(standby::review(plan, config, &siblings, &mut gateway)).await?;
        Box::pin(settle(&mut gateway, &links)).await?;
    }
    let report = gateway.report().await?;
    let others = match plan.peering.as_ref().filter(|_| !plan.has_list()) {
        Some(peering) => Box::pin(ask_others(peering, &report, &gateway)).await,
        None => BTreeMap::new(),
    };
    Ok(Some(Running { report, reload, links, others, standby_steps: steps }))
}

/// Returns the reports of the siblings and peers that answer. They only improve the advice, so a
/// failure is no error.
async fn ask_others(
    peering: &Peering,
    own: &Report,
    gateway: &AdminConnection,
) -> BTreeMap<String, Report> {
    let reached = own.core.gateways.iter().filter(|member| member.route.is_some());
    let asked = reached.map(|member| async move {
        let host = plain_host(&member.endpoint);
        // A gateway chooses its address itself, so it must not speak for a host of another region.
        peering.other_hosts().find(|named| *named == (&member.region, host.as_str()))?;
        let report = gateway.ask(&member.into(), &ReportQuery, ANSWER_TIMEOUT).await.ok()?.ok()?;
        Some((host, report))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Deletes the files of removed regions and the CRLs of replaced CAs, unless another setting uses them.
pub(super) fn delete_unused(plan: &Plan<'_>, config: &Config) -> Result<(), Failure> {
    let Some(peering) = &plan.peering else { return Ok(()) };
    let removed =
        peering.removal.regions.iter().flat_map(|region| [ca_name(region), crl_name(region)]);
    let without_crl = peering.peer_cas.iter().filter(|peer| peer.crl.is_none());
    let files = removed.chain(without_crl.map(|peer| crl_name(&peer.region)));
    files
        .filter(|name| !is_named_in(&config.text, name))
        .try_for_each(|name| plan.folder.remove(&name))
}

/// Waits until the links with hosts that are no longer admitted have ended, and has their gateways
/// forgotten.
async fn forget_removed(
    plan: &Plan<'_>,
    gateway: &mut AdminConnection,
    notes: &mut Notes,
) -> Result<(), Failure> {
    if plan.has_list() {
        return Ok(());
    }
    let [before, after] = [&plan.before, &plan.document]
        .map(|document| hosts_by_region(document).into_values().flatten().collect::<BTreeSet<_>>());
    let removed = &before - &after;
    let report = gateway.report().await?;
    let target = Target::of(&report.core);
    let start = Instant::now();
    for (name, region) in &gateways_on(&removed, &report) {
        let query = ForgetGatewayQuery { gateway: name.clone(), region: region.clone(), by: who() };
        // The gateway refuses while the link is still closing, and after it has forgotten by itself.
        while let Err(reason) = gateway.ask(&target, &query, SETTLE_TIMEOUT).await?
            && gateways_on(&removed, &gateway.report().await?).contains_key(name)
        {
            if start.elapsed() > CLOSE_TIMEOUT {
                notes.warn(format_args!(
                    "{name} is still expected ({reason}): run antiphon gateway forget {name}"
                ));
                break;
            }
            sleep(POLL).await;
        }
    }
    Ok(())
}

/// Returns the gateways on these hosts that are known or still linked, with their regions.
fn gateways_on(hosts: &BTreeSet<String>, report: &Report) -> BTreeMap<GatewayId, RegionId> {
    let core = &report.core;
    let known =
        core.gateways.iter().map(|member| (&member.endpoint, &member.gateway, &member.region));
    let linked = core.links.iter().map(|link| (&link.endpoint, &link.gateway, &link.region));
    let found = known.chain(linked).filter(|(address, ..)| hosts.contains(&plain_host(address)));
    found.map(|(_, name, region)| (name.clone(), region.clone())).collect()
}

/// Waits until the faults that follow each start have ended, or have shown that they last.
async fn settle(gateway: &mut AdminConnection, links: &[Link]) -> Result<(), Failure> {
    // Without its peers, a gateway has problems for which waiting does not help.
    let is_alone = !links.is_empty() && links.iter().all(|link| link.failure().is_some());
    let may_end = |fault: &Fault<'_>| {
        matches!(fault, Fault::BrokerDown { .. })
            || (!is_alone
                && (matches!(fault, Fault::NotCompared | Fault::NotActive(_))
                    || (fault.severity() == Severity::Problem
                        && !matches!(fault, Fault::Standby(_))
                        && links::awaited_region(fault, links).is_none())))
    };
    let start = Instant::now();
    loop {
        let report = gateway.report().await?;
        if !report.faults().iter().any(may_end) || start.elapsed() > SETTLE_TIMEOUT {
            return Ok(());
        }
        sleep(POLL).await;
    }
}
