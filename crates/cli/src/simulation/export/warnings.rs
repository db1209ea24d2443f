//! The ways in which an exported scenario differs from its fabric, or may differ.

use std::collections::BTreeSet;

use antiphon_admin::Report;
use antiphon_core::{MemberView, RegionView, policy::Direction};

use super::{
    fabric::KnownFabric,
    policy::is_personal,
    regions::{COLLECTIVE, Layout, host},
};
use crate::output::summary::names;

/// Returns one sentence for each kind of difference.
pub(super) fn of(fabric: &KnownFabric<'_>, layout: &Layout<'_>) -> Vec<String> {
    let found = [gateways(fabric), regions(fabric, layout), settings(fabric)].concat();
    found.into_iter().flatten().collect()
}

fn gateways(fabric: &KnownFabric<'_>) -> Vec<Option<String>> {
    let those = |is_meant: &dyn Fn(&MemberView) -> bool| {
        let all = fabric.regions.values().flatten();
        names(all.filter(|member| is_meant(member)).map(|member| &member.gateway))
    };
    vec![
        those(&|it| fabric.report(&it.gateway).is_none() && !fabric.is_down(it)).map(|gateways| {
            format!("could not ask {gateways}: transit rules and other settings may be missing")
        }),
        those(&|it| fabric.is_down(it)).map(|gateways| {
            format!("could not ask {gateways}: lost or stopped, so exported with running = false")
        }),
        those(&|it| host(fabric, &it.gateway) != it.gateway.as_str()).map(|gateways| {
            format!("gateways with the name of a region end in _gateway here: {gateways}")
        }),
    ]
}

fn regions(fabric: &KnownFabric<'_>, layout: &Layout<'_>) -> Vec<Option<String>> {
    let own = &fabric.own.core;
    let those = |is_meant: &dyn Fn(&RegionView) -> bool| {
        names(own.regions.iter().filter(|view| is_meant(view)).map(|view| &view.region))
    };
    let lacks_collective = |view: &RegionView| {
        let mut collectives = view.collectives.iter().chain(&view.observed);
        fabric.regions.contains_key(&view.region) && collectives.all(|name| name != COLLECTIVE)
    };
    let hubs = layout.hubs.iter().flat_map(|hub| fabric.reports(hub));
    let sites_of = |hub: &Report| -> Vec<bool> {
        fabric.sites.iter().map(|site| hub.core.spokes.contains(site)).collect()
    };
    let have_same_sites = hubs.map(sites_of).collect::<BTreeSet<_>>().len() <= 1;
    let is_at_site = fabric.sites.len() == 1 && fabric.sites.contains(&own.region);
    vec![
        is_at_site.then(|| {
            format!(
                "{} is a site, and knows no other sites: export at a hub to get them",
                own.region
            )
        }),
        those(&|view| view.is_away())
            .map(|sites| format!("sites that are away are left out: {sites}")),
        those(&|view| !view.is_away() && !fabric.regions.contains_key(&view.region))
            .map(|regions| format!("regions without a known gateway are left out: {regions}")),
        (!have_same_sites).then(|| {
            "the hubs name different sites, but simulated hubs all name the same ones".to_owned()
        }),
        those(&|view| view.native).map(|regions| {
            format!(
                "the broker of {} is joined with that of {regions}, which is not simulated",
                own.region
            )
        }),
        those(&lacks_collective).map(|regions| {
            format!(
                "simulated clients ask in {COLLECTIVE}, although it is not exported by {regions}"
            )
        }),
    ]
}

fn settings(fabric: &KnownFabric<'_>) -> Vec<Option<String>> {
    let those = |is_meant: fn(&Report) -> bool| {
        names(fabric.regions.keys().filter(|region| fabric.reports(region).any(is_meant)))
    };
    let has_personal_rules = |report: &Report| {
        let lists = Direction::ALL.map(|direction| report.core.policy.policy.rules(direction));
        lists.iter().flat_map(|list| &list.rules).any(is_personal)
    };
    let has_limits = |report: &Report| {
        let limits = &report.core.policy.policy.limits;
        limits.caller.is_some() || limits.region.is_some()
    };
    let has_halts = |report: &Report| {
        let mut own = report.core.orders.iter().filter(|view| view.region == report.core.region);
        own.any(|view| view.order.is_stop && view.order.stop.is_halt())
    };
    vec![
        those(|report| !report.daemon.settings.costs.is_empty()).map(|regions| {
            format!("[link] costs of {regions} cannot be simulated: routes follow the round trips, and may differ")
        }),
        those(has_personal_rules).map(|regions| {
            format!("rules of {regions} name callers or actions: simulated requests pass if any caller's would")
        }),
        those(has_limits).map(|regions| format!("the rate limits of {regions} are left out")),
        those(has_halts).map(|regions| format!("the halts of {regions} are left out")),
    ]
}
