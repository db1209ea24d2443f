//! Checks of the gateways' state: some at any time, others after the simulation has come to rest.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{GatewayId, RegionId, Snapshot, Spokes, TallyView, UnitKind};

use super::Invariant;
use crate::world::{Slot, World};

/// The scope of the checks after the simulation has come to rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// Routes and topology.
    Routes,
    /// Routes and topology, and that no unit is pending.
    Accounts,
}

impl World {
    /// Checks the invariants that hold at any time but cannot be checked for each event.
    pub fn inspect(&mut self) {
        let now = self.now().mono;
        let living = self.slots().filter_map(|slot| Some((slot, self.snapshot(slot)?)));
        let living: Vec<(Slot, Snapshot)> = living.collect();
        let honest = |(_, view): &&(Slot, Snapshot)| !self.watch().is_malicious(&view.region);
        let mut found = Vec::new();
        for (slot, view) in living.iter().filter(honest) {
            found.extend(conserved(view).into_iter().chain(bounded(self, *slot, view)));
        }
        found.extend(truthful(self, &living));
        for (invariant, what) in found {
            self.watch_mut().violated(now, invariant, what);
        }
        self.inspect_routes(&living);
        self.inspect_deliveries(&living);
        self.inspect_membership(&living);
        self.inspect_halts();
    }

    /// Returns true if an honest gateway waits for a receipt.
    pub(crate) fn has_pending_units(&self) -> bool {
        let honest = self.slots().filter(|slot| !self.watch().is_in_malicious_region(*slot));
        honest.filter_map(|slot| self.snapshot(slot)).any(|view| !nothing_pending(&view).is_empty())
    }

    /// Checks the invariants that hold some time after the last change.
    pub fn inspect_settled(&mut self, what: Settled) {
        let now = self.now().mono;
        // A gateway that is still paused cannot have learned of any change.
        let running = self.slots().filter(|slot| !self.is_paused(*slot));
        let views: Vec<_> = running.filter_map(|slot| self.snapshot(slot)).collect();
        let living = views.iter().map(|view| view.gateway.clone()).collect();
        let honest = |view: &Snapshot| !self.watch().is_malicious(&view.region);
        let views: Vec<_> = views.into_iter().filter(honest).collect();
        let mut found = live_routes(&living, &views);
        found.extend(agreed(self, &views));
        // A spoke learns from its hub which other regions are spokes.
        let informed = views.iter().filter(|view| !self.watch().has_malicious_hub(&view.region));
        found.extend(informed.filter_map(|view| knows_other_spoke(view, &self.watch().spokes)));
        if what == Settled::Accounts {
            found.extend(views.iter().flat_map(nothing_pending));
        }
        for (invariant, what) in found {
            self.watch_mut().violated(now, invariant, what);
        }
        self.inspect_agreement_of_lists();
        self.inspect_agreement_on_halts();
        self.inspect();
    }
}

type Found = (Invariant, String);

/// Returns the accounts of all units, including events.
fn tallies(view: &Snapshot) -> impl Iterator<Item = &TallyView> {
    view.tallies.iter().chain(&view.events)
}

fn conserved(view: &Snapshot) -> Vec<Found> {
    let ended = |entry: &TallyView| {
        entry.tally.delivered + entry.tally.dropped.values().sum::<u64>() + entry.tally.in_doubt
    };
    let wrong = tallies(view).filter(|entry| entry.tally.created != ended(entry) + entry.pending);
    wrong.map(|entry| (Invariant::Conservation, format!("{}: {entry:?}", view.gateway))).collect()
}

fn nothing_pending(view: &Snapshot) -> Vec<Found> {
    let open = tallies(view).filter(|entry| entry.pending > 0);
    open.map(|entry| {
        (Invariant::Conservation, format!("{} has pending units: {entry:?}", view.gateway))
    })
    .collect()
}

fn bounded(world: &World, slot: Slot, view: &Snapshot) -> Vec<Found> {
    let limits = &world.config(slot).limits;
    let mut found = Vec::new();
    let mut check = |name: &str, value: u64, bound: u64| {
        if value > bound {
            let what = format!("{}: {name}: {value}, limit {bound}", view.gateway);
            found.push((Invariant::Bounds, what));
        }
    };
    for queue in &view.queues {
        let bytes_max = queue.priority.queue_bytes_max(limits.queue_bytes_max);
        check("bytes in a queue", queue.bytes, bytes_max);
    }
    for link in &view.links {
        let retained = limits.retention_bytes_max.max(limits.frame_bytes_max * 2);
        check("bytes that a session retains", link.unacknowledged, retained);
    }
    let publishing = limits.publish_messages_max + antiphon_core::IDENTITIES_MAX as u64;
    check("unconfirmed messages", view.broker.unconfirmed, publishing);
    check("known gateways", view.gateways.len() as u64, 2 * limits.gateways_max as u64);
    found
}

/// Compares the units that gateways report with the messages that brokers received.
fn truthful(world: &mut World, living: &[(Slot, Snapshot)]) -> Vec<Found> {
    let now = world.now().mono;
    let watch = world.watch_mut();
    let mut claimed: BTreeMap<(RegionId, UnitKind), (u64, u64)> = BTreeMap::new();
    for (_, view) in living.iter().chain(&watch.retired) {
        if watch.is_malicious(&view.region) {
            continue;
        }
        for entry in tallies(view) {
            let key = (entry.key.to.clone(), entry.key.kind);
            let (delivered, perhaps) = claimed.entry(key).or_default();
            *delivered += entry.tally.delivered;
            *perhaps += entry.tally.delivered + entry.tally.in_doubt + entry.pending;
        }
    }
    let mut found = Vec::new();
    for ((region, kind), (delivered, perhaps)) in claimed {
        if watch.is_malicious(&region) {
            continue;
        }
        let published = watch.published_in(&region, kind);
        if delivered > published {
            let what = format!(
                "{delivered} units ({kind:?}) for {region} are reported as delivered, but {published} were"
            );
            found.push((Invariant::Truthful, what));
        }
        if published > perhaps {
            let what = format!(
                "{published} units ({kind:?}) were published in {region}, but all except {perhaps} are reported as dropped"
            );
            if published <= perhaps + watch.false_drops.unrefuted(&region, kind, now) {
                watch.violated_by_known_lie(now, Invariant::Truthful, what);
            } else {
                found.push((Invariant::Truthful, what));
            }
        }
    }
    found
}

fn live_routes(living: &BTreeSet<GatewayId>, views: &[Snapshot]) -> Vec<Found> {
    let mut found = Vec::new();
    for view in views {
        let up = |hop: &GatewayId| {
            view.links
                .iter()
                .any(|link| link.gateway == *hop && link.state.is_up() && !link.held_down)
        };
        for region in &view.regions {
            let Some(route) = &region.route else { continue };
            let dead = route.ends.iter().find(|end| !living.contains(*end));
            let down = route.next_hops.iter().find(|hop| !up(hop));
            for (gateway, why) in dead
                .map(|end| (end, "is not running"))
                .into_iter()
                .chain(down.map(|hop| (hop, "has no link")))
            {
                let what = format!(
                    "{}: the route to {} leads to {gateway}, which {why}",
                    view.gateway, region.region
                );
                found.push((Invariant::LiveRoutes, what));
            }
        }
    }
    found
}

/// Checks that a spoke has neither heard of another spoke, nor misses one.
fn knows_other_spoke(view: &Snapshot, spokes: &Spokes) -> Option<Found> {
    let regions = view.regions.iter().map(|region| &region.region);
    let hints = view.hints.iter().map(|hints| &hints.region);
    let links = view.links.iter().map(|link| &link.region);
    let other = regions.chain(hints).chain(links).find(|it| spokes.separates(&view.region, it))?;
    Some((Invariant::Agreement, format!("{} knows the spoke {other}", view.gateway)))
}

/// Checks that each gateway knows the latest links of all gateways that it can reach.
fn agreed(world: &World, views: &[Snapshot]) -> Vec<Found> {
    let watch = world.watch();
    let regions: BTreeMap<_, _> = views.iter().map(|view| (&view.gateway, &view.region)).collect();
    let mut found = Vec::new();
    for truth in views {
        let Some(own) = truth.gateways.iter().find(|member| member.gateway == truth.gateway) else {
            continue;
        };
        for view in views {
            let reached = |member: &&antiphon_core::MemberView| {
                member.gateway == truth.gateway
                    && (member.route.is_some() || member.gateway == view.gateway)
            };
            let Some(seen) = view.gateways.iter().find(reached) else { continue };
            // A malicious region has taken this name. The real gateway cannot get it back, because
            // its adverts are refused or withheld.
            let is_withheld = truth.region != view.region
                && (watch.has_malicious_hub(&truth.region)
                    || watch.has_malicious_hub(&view.region));
            if watch.is_malicious(&seen.region) && (is_withheld || world.is_shut_out(truth)) {
                continue;
            }
            // A spoke infers a hub's links with it from those that it uses itself, and it uses
            // none with a hub that it shuts out.
            if watch.spokes.contains(&view.region)
                && view.policy.policy.shuts_out(&truth.region, &view.region)
            {
                continue;
            }
            // A spoke does not know the links of other spokes.
            let is_shown = |peer: &&GatewayId| {
                regions.get(peer).is_none_or(|its| !watch.spokes.separates(&view.region, its))
            };
            let shown = seen.adjacencies.keys().filter(is_shown);
            let same = shown.eq(own.adjacencies.keys().filter(is_shown))
                && seen.state == own.state
                && seen.broker == own.broker;
            if !same {
                let what = format!(
                    "{} assumes that {} has links with {:?}, but it has links with {:?}",
                    view.gateway,
                    truth.gateway,
                    seen.adjacencies.keys().collect::<Vec<_>>(),
                    own.adjacencies.keys().collect::<Vec<_>>()
                );
                found.push((Invariant::Agreement, what));
            }
        }
    }
    found
}
