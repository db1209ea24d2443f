//! Gateways with planted defects in the handling of halts.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{
    Action, Config, Control, Event, Gateway, LinkFact, LinkId, Now, OrderEntry, OrdersMessage,
    RegionId, Snapshot,
};
use antiphon_sim::{Machine, Make, Scenario, gateway, run, swarm};

/// The number of seeds within which each defect must be detected.
const SEEDS: u64 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    /// The gateway's own file is the truth about the orders of its region.
    TrustsItsFile,
    /// A peer supplies only the orders of its own region.
    AsksOnlyTheOrigin,
    /// Only the latest order of a region about a matter is stored, and a halt ends no other.
    OverwritesLifts,
    /// A new order is dated after all known ones, and is then dropped as too far ahead.
    DropsItsOwnHalt,
    /// Orders keep their first signature.
    SignsOnce,
    /// A lift also ends the halts that its region does not follow.
    LiftsWhatItIgnores,
}

#[derive(Debug)]
struct Mutant {
    defect: Defect,
    machine: Gateway,
    region: RegionId,
    peers: BTreeMap<LinkId, RegionId>,
}

impl Mutant {
    fn make(defect: Defect, config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
        let (region, peers) = (config.region.clone(), BTreeMap::new());
        Box::new(Self { defect, machine: Gateway::new(config, seed, now), region, peers })
    }

    /// Changes an event before the state machine handles it. Returns false to hide it.
    fn twist(&mut self, event: &mut Event, now: Now) -> bool {
        match (event, self.defect) {
            (Event::LinkUp { link, peer, .. }, _) => {
                drop(self.peers.insert(*link, peer.region.clone()))
            }
            (Event::OrdersRenewed { .. }, Defect::SignsOnce) => return false,
            (Event::OrdersRestored { orders }, Defect::OverwritesLifts) => overwrite(orders),
            (Event::Ordered { order }, Defect::DropsItsOwnHalt) => {
                let ahead = now.unix + Duration::from_secs(3600);
                let known = self.machine.orders();
                return !known
                    .iter()
                    .any(|it| it.order.stop == order.stop && it.order.made > ahead);
            }
            (
                Event::Link(LinkFact::FromPeer {
                    link,
                    message: Control::Orders(OrdersMessage::Entries { entries, .. }),
                }),
                defect,
            ) => match defect {
                Defect::TrustsItsFile => entries.retain(|entry| entry.region != self.region),
                Defect::AsksOnlyTheOrigin => {
                    entries.retain(|entry| Some(&entry.region) == self.peers.get(link));
                }
                Defect::OverwritesLifts
                | Defect::DropsItsOwnHalt
                | Defect::SignsOnce
                | Defect::LiftsWhatItIgnores => {}
            },
            _ => {}
        }
        true
    }
}

fn overwrite(orders: &mut Vec<OrderEntry>) {
    let latest: BTreeMap<_, _> = orders.drain(..).map(|entry| (entry.key(), entry)).collect();
    orders.extend(latest.into_values());
    for halt in orders.iter_mut().filter(|entry| entry.order.is_stop) {
        halt.order.ends = Some(Default::default());
    }
}

impl Machine for Mutant {
    fn handle(&mut self, mut event: Event, now: Now) -> Vec<Action> {
        if self.defect == Defect::LiftsWhatItIgnores && matches!(event, Event::Ordered { .. }) {
            let follow_all = Event::PolicyApplied { policy: Box::default() };
            let restore = Event::PolicyApplied { policy: Box::new(self.machine.policy().clone()) };
            return [follow_all, event, restore]
                .map(|event| self.machine.handle(event, now))
                .concat();
        }
        if self.twist(&mut event, now) { self.machine.handle(event, now) } else { Vec::new() }
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.machine.next_deadline()
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.machine.snapshot(now)
    }

    fn gateway(&self) -> Option<&Gateway> {
        Some(&self.machine)
    }
}

fn violations(seed: u64, make: Make) -> Vec<String> {
    let plan = swarm::scenario_with_halts(seed, &swarm::Shape::default()).plan("halted", "");
    run(&plan.unwrap(), seed, make).violations.iter().map(ToString::to_string).collect()
}

macro_rules! defects {
    ($($name:ident, $finding:literal;)*) => {
        [$((
            Defect::$name,
            (|config, seed, now| Mutant::make(Defect::$name, config, seed, now)) as Make,
            $finding,
        ),)*]
    };
}

#[test]
fn every_planted_defect_of_halts_is_caught() {
    for (defect, make, finding) in defects! {
        TrustsItsFile, "lacks the halt";
        AsksOnlyTheOrigin, "lacks the halt";
        OverwritesLifts, "has undone a lift";
        DropsItsOwnHalt, "without an effect";
    } {
        let reveals = |seed: &u64| violations(*seed, make).iter().any(|it| it.contains(finding));
        let seed =
            (1..=SEEDS).find(reveals).unwrap_or_else(|| panic!("{defect:?} is not detected"));
        println!("{defect:?}: seed {seed} violates halts");
        assert_eq!(violations(seed, gateway).first(), None, "seed {seed} without the defect");
    }
}

#[test]
fn model_finds_halts_that_end_or_return_wrongly() {
    for (defect, make, name) in defects! {
        SignsOnce, "halt-outlives-certificate";
        SignsOnce, "lift-outlives-certificate";
        LiftsWhatItIgnores, "lift-of-own-halt";
    } {
        let file = format!("{}/../../../simulations/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(file).unwrap();
        let plan = Scenario::parse(name, &text).unwrap().plan(name, &text).unwrap();
        let found = run(&plan, 1, make).violations;
        assert!(
            found.iter().any(|violation| violation.to_string().contains("the model expects")),
            "{defect:?} in {name}: {found:?}"
        );
        assert_eq!(run(&plan, 1, gateway).violations, [], "{name} without the defect");
    }
}
