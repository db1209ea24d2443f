//! The queries to the gateways.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use antiphon_admin::{Address, Report, ReportQuery};
use antiphon_core::{AskFailure, GatewayId, Stamp};
use antiphon_lab::Manifest;
use anyhow::anyhow;
use tokio::{sync::Semaphore, task::JoinSet, time::Instant};

use super::unix;
use crate::{
    Failure,
    check::{
        Evidence,
        evidence::{GatewayAnswer, has_all_links},
    },
    source::{
        admin::{self, AdminArgs, QUESTIONS_MAX},
        patience::{first_hop, with_travel},
        spokes::hide_other_spokes,
        target::Target,
    },
};

/// The time that another gateway may take to answer through the connected one, besides the time on
/// the lines.
const PATIENCE: Duration = Duration::from_secs(2);
/// The time by which a line must be slower than expected, so that a late gateway is asked again.
const SLOWER: Duration = Duration::from_millis(500);

/// Queries the given gateway and, through it, all others. In a lab, queries each gateway directly.
/// Also returns a gateway that answered, for further queries.
pub(super) async fn ask(admin: &AdminArgs) -> Result<(Evidence, admin::AdminConnection), Failure> {
    let mut evidence = Evidence::default();
    match admin.lab() {
        None => {
            let (gateway, answer) = ask_address(admin, &admin.address()?).await?;
            let local = matches!(gateway.address(), Address::Unix(_));
            evidence.asked.push(GatewayAnswer { local, ..answer });
            others(&gateway, &mut evidence).await?;
            evidence.whole = true;
            evidence.set_aside_absent();
            Ok((evidence, gateway))
        }
        Some(dir) => {
            let gateway = lab(admin, dir, &mut evidence).await?;
            evidence.set_aside_absent();
            Ok((evidence, gateway))
        }
    }
}

/// Replaces the reports with newer ones, which show whether a gateway refused the pings that were
/// sent in the meantime. Keeps the old ones if no gateway answers any more.
pub(super) async fn renew(evidence: &mut Evidence, admin: &AdminArgs) {
    if let Ok((newer, _)) = ask(admin).await {
        (evidence.asked, evidence.silent) = (newer.asked, newer.silent);
        evidence.with_absent = newer.with_absent;
    }
}

/// Queries every other gateway that the connected one knows. The evidence has only its report.
async fn others(gateway: &admin::AdminConnection, evidence: &mut Evidence) -> Result<(), Failure> {
    let Some(core) = evidence.asked.first().map(|asked| &asked.report.core) else { return Ok(()) };
    let members = core.gateways.iter().filter(|member| member.gateway != core.gateway);
    let mut targets: Vec<_> =
        members.map(|member| (Target::from(member), first_hop(core, &member.gateway))).collect();
    let whole = core.gateways.iter().filter(|member| has_all_links(core, &member.region));
    let mut versions = whole.map(|member| (member.gateway.clone(), member.advert)).collect();
    ask_all(gateway, targets.clone(), &mut versions, evidence).await?;

    // The slow line may lie behind a sibling or a third region, which only their reports show.
    let (slowest, late) = (evidence.slowest_round_trip(), AskFailure::Late.to_string());
    targets.retain(|(target, allowed)| {
        let is_late = evidence.silent.get(target.gateway.as_str()) == Some(&late);
        is_late && slowest > allowed.saturating_add(SLOWER)
    });
    for (target, round_trip) in &mut targets {
        evidence.silent.remove(target.gateway.as_str());
        *round_trip = round_trip.saturating_add(slowest);
    }
    ask_all(gateway, targets, &mut versions, evidence).await?;
    if let Some((own, others)) = evidence.asked.split_first_mut() {
        for other in &mut *others {
            hide_other_spokes(&own.report.core, &mut other.report);
        }
        others.sort_by(|one, other| one.report.core.gateway.cmp(&other.report.core.gateway));
    }
    Ok(())
}

/// Queries gateways in parallel. Each is given with the expected round trip to it.
async fn ask_all(
    gateway: &admin::AdminConnection,
    targets: Vec<(Target, Duration)>,
    versions: &mut BTreeMap<GatewayId, Option<Stamp>>,
    evidence: &mut Evidence,
) -> Result<(), Failure> {
    let mut asking = JoinSet::new();
    let places = Arc::new(Semaphore::new(QUESTIONS_MAX));
    for (target, round_trip) in targets {
        let (gateway, places) = (gateway.clone(), Arc::clone(&places));
        asking.spawn(async move {
            // The wait for a turn must not count as a slow answer, or as a wrong clock.
            let _place = places.acquire().await;
            let (begin, before) = (Instant::now(), unix());
            let answer =
                gateway.ask(&target, &ReportQuery, with_travel(PATIENCE, round_trip)).await;
            let took = begin.elapsed();
            (target.gateway.to_string(), answer, took, before + took / 2)
        });
    }
    while let Some(asked) = asking.join_next().await {
        let (name, answer, took, here) = asked.map_err(Failure::problem)?;
        let why = match answer {
            Ok(Ok(mut report)) => {
                shorten(&mut report, versions);
                let (took, here) = (Some(took), Some(here));
                evidence.asked.push(GatewayAnswer { report, local: false, took, here });
                continue;
            }
            Ok(Err(why)) => why,
            Err(failure) => failure.to_string(),
        };
        evidence.silent.insert(name, why);
    }
    Ok(())
}

/// Removes what no check uses: the alternative routes, and the links in adverts that are no newer
/// than those in `versions`. In a large fabric, these are most of a report.
fn shorten(report: &mut Report, versions: &mut BTreeMap<GatewayId, Option<Stamp>>) {
    report.ways = Vec::new();
    // A spoke's report is small, and must not replace a hub's whole list of links.
    if report.core.spokes.contains(&report.core.region) {
        return;
    }
    for member in &mut report.core.gateways {
        let known = versions.entry(member.gateway.clone()).or_default();
        if member.advert > *known {
            *known = member.advert;
        } else {
            member.adjacencies.clear();
        }
    }
}

/// Queries every gateway of a lab. The given one comes first, but the others count even if it does
/// not answer.
async fn lab(
    admin: &AdminArgs,
    dir: &Path,
    evidence: &mut Evidence,
) -> Result<admin::AdminConnection, Failure> {
    let first = admin.address()?;
    let manifest = Manifest::read(dir).map_err(Failure::usage)?;
    let gateways = manifest.regions.into_values().flat_map(|region| region.gateways);
    let mut asking = JoinSet::new();
    for (name, gateway) in gateways {
        let address: Address = gateway.admin.parse().map_err(Failure::usage)?;
        let admin = admin.clone();
        asking.spawn(async move { (name, address.clone(), ask_address(&admin, &address).await) });
    }
    let mut failure = None;
    let mut answered = Vec::new();
    while let Some(asked) = asking.join_next().await {
        let (name, address, asked) = asked.map_err(Failure::problem)?;
        match asked {
            Ok(asked) => answered.push((address != first, name, asked)),
            Err(why) => {
                evidence.silent.insert(name, why.to_string());
                failure = Some(why);
            }
        }
    }
    answered.sort_by(|one, other| (one.0, &one.1).cmp(&(other.0, &other.1)));
    evidence.whole = true;
    let gateway = answered.first().map(|(_, _, (gateway, _))| gateway.clone());
    evidence.asked = answered.into_iter().map(|(_, _, (_, asked))| asked).collect();
    let nobody = || Failure::usage(anyhow!("{}: the lab has no gateways", dir.display()));
    gateway.ok_or_else(|| failure.unwrap_or_else(nobody))
}

async fn ask_address(
    admin: &AdminArgs,
    address: &Address,
) -> Result<(admin::AdminConnection, GatewayAnswer), Failure> {
    let mut gateway = admin.connect_to(address).await?;
    let (begin, before) = (Instant::now(), unix());
    let report = gateway.report().await?;
    let took = begin.elapsed();
    let asked =
        GatewayAnswer { report, local: true, took: Some(took), here: Some(before + took / 2) };
    Ok((gateway, asked))
}
