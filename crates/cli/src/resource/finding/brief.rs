//! The findings of a gateway in a large fabric, where one cause may show in hundreds of regions.

use std::{cmp::Reverse, mem::discriminant};

use antiphon_admin::{Fault, Report, Settings};

use super::Finding;
use crate::{
    output::summary::{names, shorten_lists},
    source::absence::state,
};

/// The most findings of one kind that are listed.
const LISTED_MAX: usize = 3;

/// Returns a few findings of each kind and the number of the others, the most severe first.
pub(crate) fn brief_findings(report: &Report) -> Vec<Finding> {
    let mut kinds: Vec<Vec<Fault<'_>>> = Vec::new();
    for fault in report.faults() {
        let is_alike = |other: &Fault<'_>| is_same_kind(&fault, other);
        match kinds.iter_mut().find(|kind| kind.first().is_some_and(is_alike)) {
            Some(kind) => kind.push(fault),
            None => kinds.push(vec![fault]),
        }
    }
    let mut all: Vec<Finding> =
        kinds.iter().flat_map(|faults| of_kind(faults, &report.daemon.settings)).collect();
    all.sort_by_key(|finding| Reverse(finding.severity));
    all
}

fn is_same_kind(fault: &Fault<'_>, other: &Fault<'_>) -> bool {
    discriminant(fault) == discriminant(other)
        && fault.severity() == other.severity()
        && fault.alarm_kind() == other.alarm_kind()
}

fn of_kind(faults: &[Fault<'_>], settings: &Settings) -> Vec<Finding> {
    let listed = faults.iter().take(LISTED_MAX).map(|fault| Finding::at(fault, settings));
    let listed = listed.map(|finding| Finding { text: shorten_lists(&finding.text), ..finding });
    let Some(next) = faults.get(LISTED_MAX) else { return listed.collect() };
    let lost = faults.iter().filter_map(|fault| {
        let Fault::NoRoute(view) = fault else { return None };
        Some(*view)
    });
    if let Some(first) = lost.clone().min_by_key(|view| view.absence.map(|it| it.since)) {
        let regions = names(lost.map(|view| &view.region)).unwrap_or_default();
        let text = format!("{} regions are {}: {regions}", faults.len(), state(first));
        return vec![Finding::new(next.severity(), text)];
    }
    let more = format!("{} more of this kind", faults.len() - LISTED_MAX);
    listed.chain([Finding::new(next.severity(), more)]).collect()
}
