//! Events of the fabric: the differences between two of its states, in words.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::RegionId;

use super::fabric::{Fabric, Gateway, Link};
use crate::{
    drawing::{LinkState, Mark},
    output::human,
};

/// A change in the fabric or of its nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Event {
    /// Time of the change, since 1970-01-01 UTC.
    pub(super) at: Duration,
    /// The severity. `Good` marks recoveries and expected changes.
    pub(super) mark: Mark,
    pub(super) text: String,
}

/// Returns the faults in the first state that the console sees. They began at an unknown time.
pub(super) fn at_start(fabric: &Fabric) -> Vec<Event> {
    // A region that has been lost for some time has no gateways left that could show it.
    let regions = fabric.regions.iter().filter(|region| region.gateways.is_empty());
    let regions = regions.map(|region| (region.mark, format!("{}: no gateway", region.name)));
    let gateways = fabric
        .gateways()
        .map(|(_, gateway)| (gateway.mark, format!("{}: {}", gateway.name, gateway.state)));
    let alarms = fabric.alarms.iter().map(|(text, mark)| (*mark, text.clone()));
    let faults = regions.chain(gateways).chain(alarms).filter(|(mark, _)| *mark != Mark::Good);
    faults
        .map(|(mark, text)| Event {
            at: fabric.at,
            mark,
            text: format!("{text} (before the console started)"),
        })
        .collect()
}

/// Returns the changes of gateways and links from `before` to `now`.
pub(super) fn between(before: &Fabric, now: &Fabric) -> Vec<Event> {
    let mut texts = gateways(before, now);
    texts.extend(links(before, now));
    texts.into_iter().map(|(mark, text)| Event { at: now.at, mark, text }).collect()
}

fn gateways(before: &Fabric, now: &Fabric) -> Vec<(Mark, String)> {
    let earlier: BTreeMap<&str, &Gateway> =
        before.gateways().map(|(_, gateway)| (gateway.name.as_str(), gateway)).collect();
    let mut texts = Vec::new();
    for (_, gateway) in now.gateways() {
        let name = &gateway.name;
        let Some(then) = earlier.get(name.as_str()) else {
            texts.push((Mark::Good, format!("{name} joined the fabric")));
            continue;
        };
        if then.state != gateway.state {
            texts.push((gateway.mark, format!("{name}: {}", gateway.state)));
        } else if then.incarnation.zip(gateway.incarnation).is_some_and(|(old, new)| old != new) {
            texts.push((Mark::Warning, format!("{name} was restarted")));
        }
        if let (Some(old), Some(new)) = (&then.certificate, &gateway.certificate)
            && old.fingerprint != new.fingerprint
        {
            let left = human::days(new.end.saturating_sub(now.at));
            texts.push((Mark::Good, format!("{name} has a new certificate, valid for {left}")));
        }
    }
    let left = earlier.keys().filter(|name| now.gateway(name).is_none());
    texts.extend(left.map(|name| (Mark::Warning, format!("{name} is no longer known"))));
    texts
}

/// Returns one line for each pair of regions whose links changed.
fn links(before: &Fabric, now: &Fabric) -> Vec<(Mark, String)> {
    let earlier = before.bundles();
    let changed = now.bundles().into_iter().filter_map(|(pair, links)| {
        let state = describe_links(pair, &links);
        let is_news = match earlier.get(&pair) {
            // It is no recovery if only the links of a forgotten gateway have gone from the list.
            Some(then) => {
                let is_changed = |link: &&Link| {
                    let old = then.iter().find(|old| old.ends == link.ends);
                    old.is_none_or(|old| {
                        old.state != link.state || old.is_unknown != link.is_unknown
                    })
                };
                links.iter().any(is_changed) && describe_links(pair, then) != state
            }
            None => {
                state.0 == Mark::Problem
                    && pair.iter().all(|it| before.region(it.as_str()).is_some())
            }
        };
        is_news.then_some(state)
    });
    changed.collect()
}

fn describe_links([region, other]: [&RegionId; 2], all: &[&Link]) -> (Mark, String) {
    let up = all.iter().filter(|link| link.state == LinkState::Up).count();
    let held = all.iter().any(|link| link.state == LinkState::Held);
    let what =
        if region == other { format!("inside {region}") } else { format!("{region} – {other}") };
    match up {
        0 if held => (Mark::Warning, format!("{what}: links held down by an operator")),
        0 if all.iter().all(|link| link.is_unknown) => {
            (Mark::Warning, format!("{what}: links unknown, because both ends are lost"))
        }
        0 => (Mark::Problem, format!("{what}: all links lost")),
        up if up == all.len() => (Mark::Good, format!("{what}: all links up")),
        up => (Mark::Warning, format!("{what}: {up} of {} links up", all.len())),
    }
}

#[cfg(test)]
mod tests;
