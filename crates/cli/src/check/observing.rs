//! Checks of gateways that only observe.

use std::collections::BTreeMap;

use antiphon_admin::Report;
use antiphon_core::{GatewayId, ObservedView, Stop};

use super::{Advice, Check, Evidence, Finding, Outcome, Test};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[Check {
    code: "POLI-019",
    title: "Gateways forward the same collectives after a restart",
    meaning: "An operator has turned on forwarding with antiphon observe off, but a gateway's \
                  configuration still has observe. That gateway will stop forwarding the \
                  collective when it restarts. Once all the region's gateways have restarted, its \
                  clients will reach only local nodes.",
    next: Advice::hint(
        "remove the collective from observe in its configuration (observe = true means all), \
         and reload the gateway",
    ),
    test: Test::Running(until_restart),
}];

/// Reports collectives that gateways forward only until a restart, or no longer since one.
fn until_restart(evidence: &Evidence) -> Outcome {
    let mut findings = Vec::new();
    for places in by_gateways(evidence, turned_on) {
        findings.push(Finding::warning(format!("requests of {places} are forwarded only until a restart, because observe is still configured")));
    }
    for places in by_gateways(evidence, turned_back) {
        let text = format!(
            "requests of {places} were turned on, but are only observed again since a restart"
        );
        let next =
            "remove it from observe there and reload; to keep observing, run antiphon observe on";
        findings.push(Finding::warning(text).next(next));
    }
    Outcome::of(findings, evidence.gateways_asked())
}

/// Returns the collectives that `of` finds, with their gateways, as text: `mcollective at eu-1`.
fn by_gateways(evidence: &Evidence, of: fn(&Report) -> Vec<&str>) -> Vec<String> {
    let mut gateways: BTreeMap<Vec<&str>, Vec<&GatewayId>> = BTreeMap::new();
    for report in evidence.reports() {
        let collectives = of(report);
        if !collectives.is_empty() {
            gateways.entry(collectives).or_default().push(&report.core.gateway);
        }
    }
    let texts = gateways.iter().map(|(collectives, names)| {
        let (collectives, names) = (human::list(collectives), human::list(names));
        format!("{collectives} at {names}")
    });
    texts.collect()
}

/// Returns the collectives that a gateway forwards, although its configuration contains `observe`.
fn turned_on(report: &Report) -> Vec<&str> {
    let is_observed = |name: &String| {
        report.core.observed.iter().any(|view| view.collective.as_str() == name.as_str())
    };
    let configured = report.daemon.settings.observe.iter();
    configured.filter(|name| !is_observed(name)).map(String::as_str).collect()
}

/// Returns the collectives that a gateway only observes, although an operator of its region has
/// turned them on: the gateway has started since, with `observe` in its configuration.
fn turned_back(report: &Report) -> Vec<&str> {
    let core = &report.core;
    let is_turned_on = |view: &&ObservedView| {
        let stop = Stop::Forwarding { collective: view.collective.clone() };
        let mut ours = core.orders.iter().filter(|known| known.region == core.region);
        ours.any(|known| known.order.stop == stop && !known.order.is_stop)
    };
    let observed = core.observed.iter().filter(is_turned_on);
    observed.map(|view| view.collective.as_str()).collect()
}
