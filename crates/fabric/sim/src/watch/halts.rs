//! The checks of halts and their lifts.

mod model;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{
    Action, Gateway, LinkView, Order, OrderEffect, OrderEntry, OrderGiven, OrderId, OrderView,
    RegionId, Snapshot, Stop, policy::Policy,
};
use antiphon_wire::Subject;

use self::model::{Command, Heard, Observer};
use super::{Invariant, Watch};
use crate::{
    message::CALLER,
    world::{Slot, World},
};

/// The time after which a working link has carried all orders, also over a bad line.
const COMPARED_AFTER: Duration = Duration::from_secs(20);

/// The history of the halts.
#[derive(Debug, Default)]
pub(crate) struct Halts {
    /// The halts and lifts that gateways have signed, in order.
    given: Vec<Command>,
    /// The state of each order at each host since its files were replaced, by position in `given`.
    seen: BTreeMap<(Slot, usize), Seen>,
    /// The halt that each host has accepted, and has not signed yet.
    unsigned: BTreeMap<Slot, Stop>,
    /// The commands that the latest order should end, until it is signed.
    ending: BTreeSet<OrderId>,
    /// The hosts that have had their own policy for halts. Only the model covers them.
    selective: BTreeSet<Slot>,
    /// The hosts that have learned their own role. They must know it until their files are replaced.
    informed: BTreeSet<Slot>,
    /// The sites that each host has learned of from a hub. It must know them for just as long.
    known_sites: BTreeMap<Slot, BTreeSet<RegionId>>,
    /// The regions that last lost files when no link had carried their latest signatures abroad.
    restored_alone: BTreeSet<RegionId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Seen {
    InForce,
    Lifted,
}

impl Halts {
    pub(crate) fn note_policy(&mut self, slot: Slot, policy: &Policy) {
        let usual = Policy::default();
        if policy.follow_halts != usual.follow_halts || policy.halts != usual.halts {
            self.selective.insert(slot);
        }
    }

    fn entries(&self) -> impl Iterator<Item = &OrderEntry> {
        self.given.iter().map(|command| &command.entry)
    }

    /// Returns the regions that have given an order which should end this halt.
    fn regions_ending(&self, halt: &OrderId, stop: &Stop) -> impl Iterator<Item = &RegionId> {
        let ends_halt = |it: &&Command| it.entry.order.stop == *stop && it.ends.contains(halt);
        self.given.iter().filter(ends_halt).map(|command| &command.entry.region)
    }

    /// Returns true if no operator has given an order that could end the one at this position.
    fn is_unchallenged(&self, position: usize, halt: &OrderEntry) -> bool {
        self.given.iter().skip(position + 1).all(|later| later.entry.order.stop != halt.order.stop)
    }
}

impl World {
    /// Notes an order that a gateway is about to accept.
    pub(crate) fn expect_order(&mut self, slot: Slot, given: &OrderGiven) {
        let observer = self.observer(slot, &given.stop, &self.copies([slot]));
        self.watch_mut().halts.ending =
            observer.map(|observer| observer.ended_by(given)).unwrap_or_default();
        let accepts = self.honest_gateway(slot).is_some_and(|it| it.may_order(given).is_ok());
        if accepts && given.is_stop && given.stop.is_halt() {
            self.watch_mut().halts.unsigned.insert(slot, given.stop.clone());
        }
    }

    /// Notes that the files of a host are about to be replaced.
    pub(crate) fn expect_old_files(&mut self, slot: Slot) {
        let region = self.config(slot).region.clone();
        let hosts = self.slots().filter(|host| self.config(*host).region == region);
        let is_linked = hosts
            .filter_map(|host| self.snapshot(host))
            .flat_map(|view| view.links)
            .any(|link| link.region != region && has_carried_orders(&link));
        let halts = &mut self.watch_mut().halts;
        halts.informed.remove(&slot);
        halts.known_sites.remove(&slot);
        halts.seen.retain(|(host, _), _| *host != slot);
        if is_linked {
            halts.restored_alone.remove(&region);
        } else {
            halts.restored_alone.insert(region);
        }
    }

    /// Checks that a new halt is in force at once, and that no halted request is published.
    pub(crate) fn inspect_halts_in(&mut self, slot: Slot, action: &Action) {
        if let Action::SignOrder { entry } = action {
            self.watch_mut().halts.unsigned.remove(&slot);
            let ends = std::mem::take(&mut self.watch_mut().halts.ending);
            self.watch_mut().halts.given.push(Command { entry: (**entry).clone(), ends });
            let effect = self.effect(slot, entry).filter(|_| entry.order.is_stop);
            if effect.is_some_and(|effect| effect != OrderEffect::InForce) {
                self.violate_halts(
                    slot,
                    &format!("does not apply its halt of {}", entry.order.stop),
                );
            }
        } else if let Action::Publish { subject, .. } = action {
            let is_in_force = |halt: &OrderEntry| {
                stops_clients(&halt.order) && self.effect(slot, halt) == Some(OrderEffect::InForce)
            };
            if self.watch().halts.entries().any(is_in_force)
                && matches!(
                    Subject::parse(subject),
                    Ok(Subject::Node { .. } | Subject::Broadcast { .. })
                )
            {
                self.violate_halts(slot, "publishes a request of a halted caller");
            }
        }
    }

    /// Checks that no gateway has lost a halt without an end, or its lift. The others depend on clocks.
    pub(crate) fn inspect_halts(&mut self) {
        for (slot, stop) in std::mem::take(&mut self.watch_mut().halts.unsigned) {
            self.violate_halts(slot, &format!("has accepted a halt of {stop} without an effect"));
        }
        self.note_informed_hosts();
        self.note_known_sites();
        let given: Vec<_> = self.watch().halts.entries().cloned().collect();
        for (position, halt) in given.iter().enumerate().filter(|(_, it)| it.order.is_stop) {
            for slot in self.slots() {
                self.inspect_halt(slot, position, halt);
            }
        }
    }

    /// Notes the hosts whose first start is over: they have heard their peers, and a site all its seeds.
    fn note_informed_hosts(&mut self) {
        for slot in self.slots() {
            let is_site = self.watch().spokes.contains(&self.config(slot).region);
            let is_informed = self.honest_gateway(slot).is_some_and(|gateway| {
                gateway.has_compared_list()
                    && (!is_site || gateway.knows_sites() || gateway.has_heard_all_seeds())
            });
            if is_informed {
                self.watch_mut().halts.informed.insert(slot);
            }
        }
    }

    /// Notes the sites that each host knows. Snapshots are expensive, so this waits for the first order.
    fn note_known_sites(&mut self) {
        if self.watch().spokes.is_empty() || self.watch().halts.given.is_empty() {
            return;
        }
        for slot in self.slots() {
            let regions = self.snapshot(slot).into_iter().flat_map(|view| view.regions);
            let sites = regions.filter(|view| view.spoke).map(|view| view.region);
            self.watch_mut().halts.known_sites.entry(slot).or_default().extend(sites);
        }
    }

    /// Returns true if a site has lifted this halt, and the host still takes that site for a data
    /// centre. The lift counts there until the host learns of the site, which takes a hub.
    fn is_lifted_by_unknown_site(&self, slot: Slot, halt: &OrderId, stop: &Stop) -> bool {
        let mut regions = self.watch().halts.regions_ending(halt, stop);
        regions.any(|region| *region != halt.region && self.is_unknown_site(slot, region))
    }

    /// Returns true if a host is in a data centre, and still takes this site for another one.
    fn is_unknown_site(&self, slot: Slot, region: &RegionId) -> bool {
        let Watch { halts, spokes, .. } = self.watch();
        let config = self.config(slot);
        spokes.contains(region)
            && !spokes.contains(&config.region)
            && !config.spokes.contains(region)
            && !halts.known_sites.get(&slot).is_some_and(|known| known.contains(region))
    }

    /// Returns true if a host is in a site, and neither its configuration nor its files can show that.
    fn is_unaware_site(&self, slot: Slot) -> bool {
        let config = self.config(slot);
        self.watch().spokes.contains(&config.region)
            && !config.is_site
            && !self.watch().halts.informed.contains(&slot)
    }

    fn inspect_halt(&mut self, slot: Slot, position: usize, halt: &OrderEntry) {
        let Some(effect) = self.effect(slot, halt) else { return };
        let is_site = |region| self.watch().spokes.contains(region);
        let ours = &self.config(slot).region;
        // A data centre follows a site only until it has learned the site's role. So does another site
        // that still takes itself for a data centre.
        let acts_as_data_centre = !is_site(ours) || self.is_unaware_site(slot);
        let is_passing = is_site(&halt.region) && halt.region != *ours && acts_as_data_centre;
        if !halt.order.is_forever()
            || is_passing
            || self.watch().halts.selective.contains(&slot)
            || self.depends_on_list(&halt.id(), &halt.order.stop)
        {
            return;
        }
        let is_ended = effect == OrderEffect::Ended
            && !self.has_only_namesake(slot, halt)
            && !self.is_lifted_by_unknown_site(slot, &halt.id(), &halt.order.stop);
        let Watch { halts, spokes, .. } = self.watch_mut();
        let is_lifted_by_site = halts.entries().any(|it| {
            !it.order.is_stop && it.order.stop == halt.order.stop && spokes.contains(&it.region)
        });
        let seen = halts.seen.get(&(slot, position)).copied();
        let is_unchallenged = halts.is_unchallenged(position, halt);
        let stop = &halt.order.stop;
        if effect == OrderEffect::InForce {
            halts.seen.insert((slot, position), Seen::InForce);
            if seen == Some(Seen::Lifted) {
                self.violate_halts(slot, &format!("has undone a lift of {stop}"));
            }
        } else if seen == Some(Seen::InForce) && is_unchallenged {
            halts.seen.remove(&(slot, position));
            self.violate_halts(slot, &format!("has lost the halt of {stop}"));
        } else if is_ended && (halts.informed.contains(&slot) || !is_lifted_by_site) {
            halts.seen.insert((slot, position), Seen::Lifted);
        }
    }

    /// Checks that linked gateways halt the same, and report no disagreement.
    pub(super) fn inspect_agreement_on_halts(&mut self) {
        let current = self.slots().filter(|slot| self.honest_gateway(*slot).is_some());
        let views: Vec<_> = current.filter_map(|slot| Some((slot, self.snapshot(slot)?))).collect();
        let spokes = self.watch().spokes.clone();
        for (slot, ours) in &views {
            let links = ours.links.iter().filter(|link| has_carried_orders(link));
            let peers =
                links.filter_map(|link| views.iter().find(|it| it.1.gateway == link.gateway));
            self.compare_with_model(*slot, ours, peers.clone().map(|(peer, _)| *peer));
            for (peer, theirs) in peers {
                if [slot, peer].iter().any(|end| self.watch().halts.selective.contains(end)) {
                    continue;
                }
                // The halts of a spoke do not reach the other spokes. It applies its own lifts only
                // until it has learned its role.
                let is_lifted = |stop: &Stop| {
                    let mut own = ours.orders.iter().filter(|it| it.region == ours.region);
                    self.is_unaware_site(*slot)
                        && own.any(|it| it.order.stop == *stop && !it.order.is_stop)
                };
                let is_shared = |it: &&OrderView| {
                    !spokes.contains(&it.region)
                        && !is_lifted(&it.order.stop)
                        && !self.depends_on_list(&it.id(), &it.order.stop)
                };
                let mut missing = holding(theirs).filter(is_shared).map(|view| &view.order.stop);
                if let Some(stop) =
                    missing.find(|it| !holding(ours).any(|our| our.order.stop == **it))
                {
                    self.violate_halts(
                        *slot,
                        &format!("lacks the halt of {stop} of {}", theirs.gateway),
                    );
                }
            }
            // A peer that forges entries is rightly reported.
            let forges =
                |gateway| views.iter().any(|it| it.1.gateway == gateway && self.forges(it.0));
            if let Some(first) = ours.disagreements.iter().find(|it| !forges(it.gateway.clone())) {
                self.violate_halts(*slot, &format!("still reports {first:?}"));
            }
        }
    }

    /// Checks that a gateway applies what follows from the commands that it or its peers have.
    fn compare_with_model(
        &mut self,
        slot: Slot,
        view: &Snapshot,
        peers: impl Iterator<Item = Slot>,
    ) {
        let mut known = self.copies(peers);
        known.retain(|(_, entry)| !self.watch().spokes.separates(&view.region, &entry.region));
        known.extend(self.copies([slot]));
        let mut reached = view.regions.iter().filter(|region| region.route.is_some());
        let reaches_hub = reached.any(|reached| self.watch().hubs.contains(&reached.region));
        let subjects: BTreeSet<_> = known.iter().map(|(_, entry)| &entry.order.stop).collect();
        for stop in subjects.into_iter().filter(|stop| stop.is_halt()) {
            let Some(observer) = self.observer(slot, stop, &known) else { continue };
            let lasting =
                holding(view).filter(|halt| halt.order.stop == *stop && halt.order.is_forever());
            let found: BTreeSet<_> = lasting.map(OrderView::id).collect();
            let mut expected = observer.in_force();
            // A gateway that is cut off from all hubs, as after its revocation, learns of no new site.
            if !reaches_hub {
                expected.retain(|halt| {
                    found.contains(halt) || !self.is_lifted_by_unknown_site(slot, halt, stop)
                });
            }
            // A data centre follows a site while no hub names it as one. A malicious hub can withhold that.
            let passes_for_data_centre = |site| {
                if self.watch().has_malicious_hub(site) {
                    !self.watch().spokes.contains(&view.region) && !view.is_site(site)
                } else {
                    !reaches_hub && self.is_unknown_site(slot, site)
                }
            };
            let of_sites = found.iter().filter(|halt| passes_for_data_centre(&halt.region));
            expected.extend(of_sites.cloned());
            if found != expected && !observer.is_undecided() {
                self.violate_halts(
                    slot,
                    &format!("halts {stop} for {found:?}, but the model expects {expected:?}"),
                );
            }
        }
    }

    fn observer(
        &self,
        slot: Slot,
        stop: &Stop,
        known: &[(Slot, OrderEntry)],
    ) -> Option<Observer<'_>> {
        let mut heard = Vec::new();
        for (holder, copy) in known.iter().filter(|(_, copy)| copy.order.stop == *stop) {
            let commands = self.watch().halts.given.iter().filter(|it| is_same(&it.entry, copy));
            heard.extend(
                commands.map(|command| Heard { command, suppliers: self.suppliers(*holder, copy) }),
            );
        }
        let gateway = self.gateway(slot)?.0;
        let list = gateway.region_list();
        Some(Observer {
            region: &self.config(slot).region,
            policy: gateway.policy(),
            removed: list.regions().filter(|region| list.is_removed(region)).collect(),
            sites: &self.watch().spokes,
            is_unaware_site: self.is_unaware_site(slot),
            heard,
        })
    }

    /// Returns the regions that must be followed for a host's copy of an order to count. There are none
    /// unless the order is orphaned, because all others must keep a valid signature.
    fn suppliers(&self, holder: Slot, copy: &OrderEntry) -> Vec<RegionId> {
        let is_proved = copy.suppliers.is_empty() && !self.has_expired(copy);
        if is_proved || !self.is_orphaned(copy) {
            return Vec::new();
        }
        copy.suppliers.iter().chain([&self.config(holder).region]).cloned().collect()
    }

    /// Returns true if a region could not spread the new signature of an order, and has lost the order.
    fn is_orphaned(&self, entry: &OrderEntry) -> bool {
        let gateways = self.slots().filter_map(|slot| self.gateway(slot));
        let mut originals = gateways.flat_map(|(gateway, _)| gateway.own_orders());
        self.watch().halts.restored_alone.contains(&entry.region)
            && !originals.any(|original| is_same(&original, entry))
    }

    /// Returns the orders of these hosts, each with its host.
    fn copies(&self, hosts: impl IntoIterator<Item = Slot>) -> Vec<(Slot, OrderEntry)> {
        let orders_of = |host| self.stored_orders(host).into_iter().map(move |entry| (host, entry));
        hosts.into_iter().flat_map(orders_of).collect()
    }

    /// Returns true if a region that was removed from the list gave or lifted a halt. The halt then ends
    /// and returns with the list, so only the model covers it.
    fn depends_on_list(&self, halt: &OrderId, stop: &Stop) -> bool {
        let Watch { halts, membership, .. } = self.watch();
        membership.was_removed(&halt.region)
            || halts.regions_ending(halt, stop).any(|region| membership.was_removed(region))
    }

    /// Returns true if a halt has not reached a gateway, but another order with its id has. A region
    /// that has lost its files can use an id again.
    fn has_only_namesake(&self, slot: Slot, halt: &OrderEntry) -> bool {
        let mut stored = self.stored_orders(slot);
        stored.retain(|entry| entry.order.stop == halt.order.stop && entry.id() == halt.id());
        !stored.is_empty() && stored.iter().all(|entry| entry.order != halt.order)
    }

    fn stored_orders(&self, slot: Slot) -> Vec<OrderEntry> {
        self.gateway(slot).map(|(gateway, _)| gateway.stored_orders()).unwrap_or_default()
    }

    /// Returns the gateway of a host, if it is honest.
    fn honest_gateway(&self, slot: Slot) -> Option<&Gateway> {
        let config = self.config(slot);
        let counts = !self.watch().is_malicious(&config.region);
        self.gateway(slot).filter(|_| counts).map(|(gateway, _)| gateway)
    }

    fn effect(&self, slot: Slot, entry: &OrderEntry) -> Option<OrderEffect> {
        let is_counted = entry.order.stop.is_halt();
        let gateway = self.honest_gateway(slot).filter(|_| is_counted)?;
        Some(gateway.order_effect(&entry.order.stop, &entry.id()))
    }

    fn violate_halts(&mut self, slot: Slot, what: &str) {
        let (now, what) = (self.now().mono, format!("{} {what}", self.name(slot)));
        self.watch_mut().violated(now, Invariant::Halts, what);
    }
}

fn has_carried_orders(link: &LinkView) -> bool {
    link.state.is_up() && link.since > COMPARED_AFTER
}

/// Returns true if two entries have the same order, whatever their signatures are.
fn is_same(one: &OrderEntry, other: &OrderEntry) -> bool {
    one.region == other.region && one.order == other.order
}

fn stops_clients(order: &Order) -> bool {
    order.is_stop && matches!(&order.stop, Stop::Caller { caller } if caller.matches(CALLER))
}

fn holding(view: &Snapshot) -> impl Iterator<Item = &OrderView> {
    view.orders.iter().filter(|view| view.holds && view.order.stop.is_halt())
}
