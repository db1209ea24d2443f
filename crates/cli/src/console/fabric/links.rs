//! Merges the reports of both ends of a link.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{GatewayId, LinkView};

use super::Link;
use crate::{
    drawing::{LinkState, Topology},
    output::human,
    source::view::View,
};

/// The reporting gateway and its peer.
type End<'a> = (&'a GatewayId, &'a GatewayId);

/// A link in the report of one end, and the time of the report.
type EndReport<'a> = (&'a LinkView, Duration);

/// The frame counts of all links at one moment, from which rates are computed.
#[derive(Clone, Debug, Default)]
pub(in crate::console) struct Frames {
    /// Time of the first gateway's report.
    pub(in crate::console) at: Duration,
    /// Frame count and time of the report, by reporting gateway and peer.
    counts: BTreeMap<(GatewayId, GatewayId), (u64, Duration)>,
}

impl Frames {
    pub(in crate::console) fn of(view: &View) -> Self {
        let count = |((gateway, other), (link, at)): (End<'_>, EndReport<'_>)| {
            ((gateway.clone(), other.clone()), (frames(link), at))
        };
        Self { at: view.at(), counts: end_reports(view).into_iter().map(count).collect() }
    }
}

pub(super) fn links(topology: &Topology, now: &View, before: &Frames) -> Vec<Link> {
    let reports = end_reports(now);
    let link = |drawn: &crate::drawing::Link| {
        let [gateway, other] = &drawn.ends;
        let ends: [End<'_>; 2] = [(gateway, other), (other, gateway)];
        let views = || ends.iter().filter_map(|end| reports.get(end));
        let rates = ends.iter().filter_map(|end| {
            let earlier = before.counts.get(&(end.0.clone(), end.1.clone()))?;
            rate(reports.get(end)?, earlier)
        });
        let reason = views().map(|(view, _)| human::reason(&view.reason));
        let is_up = drawn.state == LinkState::Up;
        Link {
            ends: drawn.ends.clone(),
            regions: drawn.regions.clone(),
            state: drawn.state,
            is_unknown: false,
            round_trip: views().filter_map(|(view, _)| view.rtt).min().filter(|_| is_up),
            loss_permille: views()
                .filter_map(|(view, _)| view.line.loss_permille)
                .max()
                .filter(|loss| is_up && *loss > 0),
            rate: rates.reduce(f64::max).filter(|_| is_up),
            reason: reason.filter(|_| !is_up).find(|text| !text.is_empty()).unwrap_or_default(),
        }
    };
    topology.links.iter().map(link).collect()
}

fn end_reports(view: &View) -> BTreeMap<End<'_>, EndReport<'_>> {
    let reports = view.reports().flat_map(|report| {
        let gateway = &report.core.gateway;
        report.core.links.iter().map(move |link| ((gateway, &link.gateway), (link, report.at)))
    });
    reports.collect()
}

/// Returns the frames per second since the earlier count, or `None` if the link started to count
/// again in the meantime.
fn rate((now, at): &EndReport<'_>, (before, then): &(u64, Duration)) -> Option<f64> {
    let seconds = at.checked_sub(*then)?.as_secs_f64();
    let more = frames(now).checked_sub(*before)?;
    (seconds > 0.0).then(|| more as f64 / seconds)
}

fn frames(link: &LinkView) -> u64 {
    link.frames_in.saturating_add(link.frames_out)
}
