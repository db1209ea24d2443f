//! The Fabric page: a map of the current state or of an earlier one.

use std::time::Duration;

use antiphon_core::RegionId;
use maud::html;

use super::{Page, clock, outage, panel, regions::regions, timeline};
use crate::{
    console::{
        fabric::{Fabric, Link},
        poller::{Now, Poller},
        traffic::Traffic,
        url::PageUrl,
    },
    drawing::{LinkState, Mark, map},
    output::human,
};

/// Returns the page: the map, the panel about the selected object, and the timeline.
pub(super) fn page(poller: &Poller, now: &Now, url: &PageUrl) -> Page {
    let then = url.get("at").and_then(|at| at.parse().ok()).map(Duration::from_millis);
    let past = then.and_then(|then| poller.history().at(then));
    let unknown = match (then, &past) {
        (Some(then), None) => Some(html! {
            section class="panel" aria-label="No data" {
                div class="bar" { h2 { "No data for " (clock(then)) " UTC" } }
                p class="hint" { "The console has no state of the fabric from that time." }
            }
        }),
        (None, _) if now.trouble.is_some() => Some(outage(now)),
        (None, _) | (Some(_), Some(_)) => None,
    };
    let timeline = ("timeline", timeline::timeline(&poller.history(), url));
    if let Some(unknown) = unknown {
        return Page::new("Fabric", vec![("map", unknown), ("panel", html! {}), timeline]);
    }
    let fabric = past.as_ref().unwrap_or(&now.fabric);
    let traffic = past.is_none().then_some(&now.traffic);
    let drawn = html! {
        (map(fabric, traffic, url).condensed().svg())
        (legend())
        @if fabric.is_large() { (regions(fabric, url)) }
    };
    let live = past.is_none().then_some(&now.view);
    let parts =
        vec![("map", drawn), ("panel", panel::panel(&now.commands, fabric, live, url)), timeline];
    Page::new("Fabric", parts)
}

/// Returns the map. Each object on it links to its details.
pub(super) fn map(fabric: &Fabric, traffic: Option<&Traffic>, url: &PageUrl) -> map::Map {
    let base = url.without("region").without("gateway").without("link");
    let is = |key: &str, name: &str| url.get(key) == Some(name);
    let regions = fabric.regions.iter().map(|region| map::Region {
        name: region.name.to_string(),
        note: String::new(),
        mark: region.mark,
        gateways: region
            .gateways
            .iter()
            .map(|gateway| map::Gateway {
                name: gateway.name.to_string(),
                mark: gateway.mark,
                state: gateway.state.clone(),
                link: Some(base.with("gateway", gateway.name.as_str()).to_string()),
                chosen: is("gateway", gateway.name.as_str()),
            })
            .collect(),
        link: Some(base.with("region", region.name.as_str()).to_string()),
        chosen: is("region", region.name.as_str()),
    });
    let bundles = fabric.bundles();
    let lines = pairs(fabric).into_iter().map(|(between, [region, other])| {
        let line = line(bundles.get(&[region, other]).map_or(&[], Vec::as_slice));
        let lost = traffic.map(|traffic| loss(traffic.lately([region, other])));
        let name = format!("{region}~{other}");
        map::Line {
            between,
            mark: line.mark,
            label: line.label(lost.as_deref()),
            title: format!("{region} – {other}: {}", line.words(lost.as_deref())),
            chosen: is("link", &name),
            link: Some(base.with("link", &name).to_string()),
        }
    });
    map::Map {
        title: format!("Map of fabric {}", fabric.name),
        regions: regions.collect(),
        lines: lines.collect(),
    }
}

/// Returns the pairs of different regions that have links with each other, with their positions in
/// the list of regions.
pub(super) fn pairs(fabric: &Fabric) -> Vec<([usize; 2], [&RegionId; 2])> {
    let pairs = fabric.bundles().into_keys().filter(|[region, other]| region != other);
    let index =
        |name: &RegionId| fabric.regions.binary_search_by(|region| region.name.cmp(name)).ok();
    pairs.filter_map(|pair| Some(([index(pair[0])?, index(pair[1])?], pair))).collect()
}

/// A summary of all links between two regions.
pub(super) struct Sum {
    pub(super) mark: Mark,
    up: usize,
    known: usize,
    held: bool,
    is_unknown: bool,
    round_trip: Option<Duration>,
    loss_permille: Option<u32>,
    rate: f64,
}

pub(super) fn line(links: &[&Link]) -> Sum {
    let up = links.iter().filter(|link| link.state == LinkState::Up).count();
    let held = links.iter().any(|link| link.state == LinkState::Held);
    let mark = match up {
        0 if held => Mark::Warning,
        0 => Mark::Problem,
        up if up < links.len() => Mark::Warning,
        _ => Mark::Good,
    };
    Sum {
        mark,
        up,
        known: links.len(),
        held,
        is_unknown: !links.is_empty() && links.iter().all(|link| link.is_unknown),
        round_trip: links.iter().filter_map(|link| link.round_trip).min(),
        loss_permille: links.iter().filter_map(|link| link.loss_permille).max(),
        rate: links.iter().filter_map(|link| link.rate).sum(),
    }
}

impl Sum {
    fn state(&self) -> &'static str {
        match self.up {
            0 if self.held => "held down",
            0 if self.is_unknown => "unknown",
            0 => "down",
            _ => "up",
        }
    }

    fn label(&self, lost: Option<&str>) -> [String; 2] {
        let Some(round_trip) = self.round_trip.filter(|_| self.up > 0) else {
            return [self.state().to_owned(), String::new()];
        };
        let part = if self.up < self.known {
            format!(" {}/{}", self.up, self.known)
        } else {
            String::new()
        };
        let lost = lost.map(|lost| format!(" · {lost}")).unwrap_or_default();
        [format!("{}{part}", human::round_trip(round_trip)), format!("{}{lost}", rate(self.rate))]
    }

    pub(super) fn words(&self, lost: Option<&str>) -> String {
        if self.is_unknown {
            return self.state().to_owned();
        }
        let count = format!("{} of {} links up", self.up, self.known);
        let Some(round_trip) = self.round_trip.filter(|_| self.up > 0) else { return count };
        let (round_trip, rate) = (human::round_trip(round_trip), rate(self.rate));
        let lost = lost.map(|lost| format!(", {lost} lost in the last minute")).unwrap_or_default();
        let loss =
            self.loss_permille.map(|loss| format!(", {} packet loss", human::permille(loss)));
        let loss = loss.unwrap_or_default();
        format!("{count}, round trip {round_trip}{loss}, frames {rate}{lost}")
    }
}

/// Formats a number of frames per second.
pub(super) fn rate(rate: f64) -> String {
    match rate {
        0.0 => "0/s".to_owned(),
        rate if rate < 10.0 => format!("{rate:.1}/s"),
        rate if rate < 10_000.0 => format!("{rate:.0}/s"),
        rate => format!("{:.0}k/s", rate / 1000.0),
    }
}

/// Formats the share of lost messages.
pub(super) fn loss([sent, lost]: [u64; 2]) -> String {
    match (sent, lost) {
        (_, 0) => "0%".to_owned(),
        (sent, lost) if lost >= sent => "100%".to_owned(),
        (sent, lost) => format!("{:.1}%", lost as f64 / sent as f64 * 100.0),
    }
}

fn legend() -> maud::Html {
    html! {
        ul class="legend" {
            li { (super::mark(Mark::Good)) "good" }
            li { (super::mark(Mark::Warning)) "partly down, or held down by an operator" }
            li { (super::mark(Mark::Problem)) "down" }
            li { "labels: round trip, frames per second, loss in the last minute" }
        }
    }
}
