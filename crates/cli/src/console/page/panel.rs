//! The panel beside the map: details of the selected object, or an overview if none is selected.

use std::{cmp::Reverse, collections::BTreeMap};

use antiphon_core::GatewayId;
use maud::{Html, html};

use super::{change, command, fabric::rate, mark, table::table};
use crate::{
    console::{
        commands::Commands,
        fabric::{Fabric, Gateway, Link, Region},
        url::PageUrl,
    },
    drawing::{LinkState, Mark},
    output::{
        CommandLine, human,
        summary::{self, Detail},
    },
    resource::{links, status},
    source::view::View,
};

/// Most findings that are listed. The others are only counted.
const SHOWN_MAX: usize = 12;
/// Most gateways that are named with each finding.
const NAMED_MAX: usize = 3;

pub(super) fn panel(
    commands: &Commands,
    fabric: &Fabric,
    live: Option<&View>,
    url: &PageUrl,
) -> Html {
    let close = url.without("region").without("gateway").without("link");
    let gateway = url.get("gateway").and_then(|name| fabric.gateway(name));
    let region = url.get("region").and_then(|name| fabric.region(name));
    let link = url.get("link").and_then(|name| name.split_once('~'));
    let (title, inner) = match (gateway, region, link) {
        (Some((region, gateway)), ..) => (
            format!("Gateway {}", gateway.name),
            of_gateway(commands, fabric, (region, gateway), live),
        ),
        (_, Some(region), _) => {
            (format!("Region {}", region.name), of_region(commands, fabric, region, url))
        }
        (.., Some((region, other))) => {
            (format!("Links {region} – {other}"), of_links(commands, fabric, [region, other]))
        }
        _ => return whole(fabric, url),
    };
    html! {
        section class="panel" aria-label=(title) {
            div class="bar" { h2 id="chosen" tabindex="-1" { (title) } a class="close" href=(close) data-close="" aria-label="Close" { "×" } }
            (inner)
        }
    }
}

/// Returns the overview: the numbers of regions, gateways and links, and what is wrong.
fn whole(fabric: &Fabric, url: &PageUrl) -> Html {
    let gateways = fabric.gateways().count();
    let good = fabric.gateways().filter(|(_, gateway)| gateway.mark == Mark::Good).count();
    let reached = fabric.regions.iter().filter(|region| region.mark != Mark::Problem).count();
    let up = fabric.links.iter().filter(|link| link.state == LinkState::Up).count();
    let wrong = wrong(fabric);
    let is_unheard = |gateway: &&Gateway| gateway.mark == Mark::Good && gateway.silent.is_some();
    let unheard = fabric.gateways().map(|(_, gateway)| gateway).filter(is_unheard);
    let unheard = summary::names(unheard.map(|gateway| &gateway.name));
    html! {
        section class="panel" aria-label="Overview" {
            div class="bar" { h2 { "Overview" } }
            dl class="numbers" {
                div { dt { "regions" } dd { (reached) small { " of " (fabric.regions.len()) } } }
                div { dt { "gateways" } dd { (good) small { " of " (gateways) } } }
                div { dt { "links up" } dd { (up) small { " of " (fabric.links.len()) } } }
            }
            @for line in &fabric.absent { p class="none" { (line) } }
            @if let Some(names) = &unheard { p class="none" { "No report from " (names) "." } }
            @if wrong.is_empty() {
                p class="fine" { (mark(Mark::Good)) "No " @if unheard.is_some() { "other " } "gateway reports a problem." a href="/health" { "All checks" } }
            } @else {
                ul class="findings" {
                    @for ((Reverse(how), text), names) in wrong.iter().take(SHOWN_MAX) {
                        li { (mark(*how)) div {
                            @for (index, name) in names.iter().take(NAMED_MAX).enumerate() {
                                @if index > 0 { ", " }
                                a href=(url.with("gateway", name.as_str())) { (name) }
                            }
                            @if names.len() > NAMED_MAX { " and " (names.len() - NAMED_MAX) " more" }
                            ": " (text)
                        } }
                    }
                }
                @if wrong.len() > SHOWN_MAX { p class="none" { "and " (wrong.len() - SHOWN_MAX) " more" } }
                p { a href="/health" { "What to do about it" } }
            }
            p class="hint" { "Click a region, a gateway or a line to see its details." }
        }
    }
}

/// Returns the worst finding of each gateway. Findings with the same text are merged. For a lost
/// gateway, its state is returned instead, because its last report may be outdated.
fn wrong(fabric: &Fabric) -> BTreeMap<(Reverse<Mark>, &str), Vec<&GatewayId>> {
    let mut wrong: BTreeMap<_, Vec<&GatewayId>> = BTreeMap::new();
    for (_, gateway) in fabric.gateways() {
        let is_lost = gateway.silent.is_some() && gateway.mark == Mark::Problem;
        let findings = if is_lost { &[] } else { gateway.findings.as_slice() };
        let worst = findings.first().map(|(how, text)| (gateway.mark.max(*how), text.as_str()));
        let (how, text) = worst.unwrap_or((gateway.mark, &gateway.state));
        if how != Mark::Good {
            wrong.entry((Reverse(how), text)).or_default().push(&gateway.name);
        }
    }
    wrong
}

fn of_gateway(
    commands: &Commands,
    fabric: &Fabric,
    (region, gateway): (&Region, &Gateway),
    live: Option<&View>,
) -> Html {
    let report =
        live.and_then(|view| view.reports().find(|report| report.core.gateway == gateway.name));
    let its = |link: &&Link| link.ends.contains(&gateway.name);
    html! {
        p class="state" { (mark(gateway.mark)) (gateway.state) ", region " (region.name) }
        @if let Some(silent) = &gateway.silent { p class="problem" { "The gateway does not answer: " (silent) } }
        @if let Some(report) = report {
            @if gateway.silent.is_some() { h3 { "Its last report, " (human::span(fabric.at.saturating_sub(report.at))) " ago" } }
            (table(&status::rows_with(report, Detail::of(fabric.regions.len()))))
            @let links = narrow(links::rows(report));
            (table(&if fabric.is_large() { summary::fold(links, "link", summary::has_fault) } else { links }))
        } @else {
            (findings(&gateway.findings))
            dl class="pairs" {
                @if !gateway.version.is_empty() { dt { "version" } dd { (gateway.version) } }
                @if let Some(certificate) = &gateway.certificate {
                    dt { "certificate" } dd { (human::days(certificate.end.saturating_sub(fabric.at))) " left" }
                }
            }
            @let (listed, up) = without_healthy(fabric, fabric.links.iter().filter(its), |link| link.state.mark());
            (list(&listed))
            @if up > 0 { p class="none" { (up) " links are up" } }
        }
        (command(&commands.asking_of(CommandLine::new("antiphon status"), &gateway.name)))
        @if report.is_some() {
            (change("To take it out of service without losing messages", commands.changing(CommandLine::new("antiphon drain --wait"), [&gateway.name]).as_ref()))
        }
    }
}

/// Returns the items to list, and the number of healthy ones that are only counted.
fn without_healthy<T>(
    fabric: &Fabric,
    items: impl Iterator<Item = T>,
    mark: impl Fn(&T) -> Mark,
) -> (Vec<T>, usize) {
    let mut items: Vec<T> = items.collect();
    let all = items.len();
    if fabric.is_large() && all > SHOWN_MAX {
        items.retain(|item| mark(item) != Mark::Good);
    }
    let healthy = all - items.len();
    (items, healthy)
}

/// Removes less important columns, because there is little space beside the map.
fn narrow(mut table: crate::output::table::Table) -> crate::output::table::Table {
    const SHOWN: [&str; 4] = ["GATEWAY", "STATE", "RTT", "NOTES"];
    let keep: Vec<bool> = table.columns.iter().map(|column| SHOWN.contains(&column.name)).collect();
    let mut kept = keep.iter();
    table.columns.retain(|_| *kept.next().unwrap_or(&false));
    for row in &mut table.rows {
        let mut kept = keep.iter();
        row.retain(|_| *kept.next().unwrap_or(&false));
    }
    table
}

fn findings(findings: &[(Mark, String)]) -> Html {
    html! {
        @if !findings.is_empty() {
            ul class="findings" { @for (how, text) in findings { li { (mark(*how)) div { (text) } } } }
        }
    }
}

fn of_region(commands: &Commands, fabric: &Fabric, region: &Region, url: &PageUrl) -> Html {
    let bundles = fabric.bundles().into_iter().filter(|(ends, _)| ends.contains(&&region.name));
    let others = bundles.filter_map(|(ends, links)| {
        let other = ends.into_iter().find(|end| **end != region.name)?;
        Some((other, format!("{}~{}", ends[0], ends[1]), super::fabric::line(&links)))
    });
    let (others, up) = without_healthy(fabric, others, |(.., sum)| sum.mark);
    let url = url.without("region");
    html! {
        p class="state" { (mark(region.mark)) (human::count(region.gateways.len() as u64, "gateway")) ", collectives " (human::list(&region.collectives)) }
        ul class="findings" {
            @for gateway in &region.gateways {
                li { (mark(gateway.mark)) div { a href=(url.with("gateway", gateway.name.as_str())) { (gateway.name) } ": " (gateway.state) } }
            }
        }
        h3 { "Links with" }
        ul class="findings" {
            @for (other, name, sum) in others {
                li { (mark(sum.mark)) div { a href=(url.with("link", &name)) { (other) } " " (sum.words(None)) } }
            }
            @if up > 0 { li { (mark(Mark::Good)) div { (human::count(up as u64, "region")) ": all links up" } } }
        }
        (command(&commands.asking(CommandLine::new("antiphon routes").value(&region.name).words("--all"))))
    }
}

fn of_links(commands: &Commands, fabric: &Fabric, [region, other]: [&str; 2]) -> Html {
    let links = fabric.between(region, other);
    let down = |at: &str, with: &str| {
        let at = fabric.running(&fabric.region(at)?.name);
        commands.changing(CommandLine::new("antiphon link down").value(with).words("--for 1h"), at)
    };
    // The gateways of either region can hold the links down. One that can be reached from here is
    // preferred.
    let down =
        down(region, other).filter(|command| command.on.is_none()).or_else(|| down(other, region));
    html! {
        (list(&links))
        @if links.iter().any(|link| link.state == LinkState::Held) {
            p { a href="/health" { "See who holds these links down, and how to use them again" } }
        } @else {
            (change("To keep messages off these links for an hour", down.as_ref()))
        }
        p { a href=(PageUrl::new("/explain").with("from", region).with("to", other)) { "How messages get from " (region) " to " (other) } }
    }
}

fn list(links: &[&Link]) -> Html {
    html! {
        ul class="findings" {
            @for link in links {
                @let [gateway, other] = &link.ends;
                li { (mark(link.state.mark())) div {
                    b { (gateway) " – " (other) } " "
                    @if link.is_unknown { "unknown" } @else { (link.state.label()) }
                    @if let Some(round_trip) = link.round_trip { ", " (human::round_trip(round_trip)) }
                    @if let Some(loss) = link.loss_permille { ", " (human::permille(loss)) " packet loss" }
                    @if let Some(frames) = link.rate { ", " (rate(frames)) }
                    @if !link.reason.is_empty() { ": " (link.reason) }
                } }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_shows_round_trip_and_packet_loss() {
        let link = Link {
            ends: ["eu-1", "us-1"].map(|name| name.parse().unwrap()),
            regions: ["eu", "us"].map(|name| name.parse().unwrap()),
            state: crate::drawing::LinkState::Up,
            is_unknown: false,
            round_trip: Some(std::time::Duration::from_millis(80)),
            loss_permille: Some(100),
            rate: None,
            reason: String::new(),
        };
        let on_map = crate::console::page::fabric::line(&[&link]).words(None);
        for text in [list(&[&link]).into_string(), on_map] {
            assert!(text.contains("80ms, 10% packet loss"), "{text}");
        }
    }

    #[test]
    fn a_lost_gateway_is_listed_with_its_state_and_not_with_what_it_last_reported() {
        let mut gateway = Gateway {
            name: "us-1".parse().unwrap(),
            mark: Mark::Problem,
            state: "lost".to_owned(),
            version: String::new(),
            incarnation: Some(1),
            certificate: None,
            findings: vec![(Mark::Warning, "halted".to_owned())],
            alarms: None,
            silent: None,
        };
        let listed = |gateway: &Gateway| {
            let region = Region {
                name: "us".parse().unwrap(),
                mark: Mark::Problem,
                collectives: Vec::new(),
                gateways: vec![gateway.clone()],
            };
            let fabric = Fabric { regions: vec![region], ..Fabric::default() };
            wrong(&fabric).into_keys().map(|(_, text)| text.to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(listed(&gateway), ["halted"]);
        gateway.silent = Some("no route to it".to_owned());
        assert_eq!(listed(&gateway), ["lost"]);
    }
}
