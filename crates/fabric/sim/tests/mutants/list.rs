//! Gateways with planted defects in the handling of the signed list of regions.

use std::{sync::Arc, time::Duration};

use antiphon_core::{
    Action, Config, Control, Event, Gateway, LinkFact, Now, Snapshot,
    regions::{ListComparisonMessage, RegionList, Signature, Source},
};
use antiphon_sim::{Machine, Make, OPERATOR, gateway, run, swarm};

/// The number of seeds within which each defect must be detected, and that the gateway must pass.
const SEEDS: u64 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    /// The stored list is not read.
    ForgetsTheList,
    /// Every key may sign.
    TrustsAnyKey,
    /// Lists are not compared when a link comes up.
    NeverCatchesUp,
    /// Removals are stored, but have no effect.
    ServesRemovedRegions,
    /// The last admission that arrives is in force.
    AcceptsOldEntries,
}

#[derive(Debug)]
struct Mutant {
    defect: Defect,
    machine: Gateway,
    /// The list that the gateway reports, for the defects that hide entries from the machine.
    shown: RegionList,
}

impl Mutant {
    fn make(defect: Defect, config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
        let machine = Gateway::new(config, seed, now);
        Box::new(Self { defect, shown: machine.region_list().clone(), machine })
    }

    /// Changes an event before the state machine handles it. Returns false to hide it.
    fn twist(&mut self, event: &mut Event) -> bool {
        let entries = match event {
            Event::Listed { source: Source::Stored, .. }
                if self.defect == Defect::ForgetsTheList =>
            {
                return false;
            }
            Event::Listed { entries, .. } => entries,
            Event::Link(LinkFact::FromPeer { message: Control::List(message), .. }) => {
                match message {
                    ListComparisonMessage::Entries { entries, .. } => entries,
                    ListComparisonMessage::Offer { is_whole: true, .. } => {
                        return self.defect != Defect::NeverCatchesUp;
                    }
                    _ => return true,
                }
            }
            _ => return true,
        };
        match self.defect {
            Defect::TrustsAnyKey => entries.iter_mut().for_each(|signed| {
                Arc::make_mut(signed).sealed.signatures.insert(OPERATOR, Signature([0; 64]));
            }),
            Defect::ServesRemovedRegions => {
                self.shown.merge(entries.clone(), Source::Untrusted);
                entries.retain(|signed| !signed.is_removal());
            }
            Defect::AcceptsOldEntries => {
                let new: Vec<_> = entries.iter().map(|it| &it.entry.region).collect();
                let others = self.shown.entries().filter(|it| !new.contains(&&it.entry.region));
                let kept = others.cloned().map(Arc::new).chain(entries.clone()).collect::<Vec<_>>();
                self.shown =
                    RegionList::new(self.shown.fabric_name().clone(), self.shown.signers().into());
                self.shown.merge(kept, Source::Untrusted);
            }
            Defect::ForgetsTheList | Defect::NeverCatchesUp => {}
        }
        true
    }
}

impl Machine for Mutant {
    fn handle(&mut self, mut event: Event, now: Now) -> Vec<Action> {
        if self.twist(&mut event) { self.machine.handle(event, now) } else { Vec::new() }
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.machine.next_deadline()
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.machine.snapshot(now)
    }

    fn region_list(&self) -> Option<&RegionList> {
        let hides = matches!(self.defect, Defect::ServesRemovedRegions | Defect::AcceptsOldEntries);
        Some(if hides { &self.shown } else { self.machine.region_list() })
    }
}

fn violations(seed: u64, make: Make) -> Vec<String> {
    let plan = swarm::scenario_with_list(seed, &swarm::Shape::default()).plan("listed", "");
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
fn every_planted_defect_of_the_list_is_caught() {
    for (defect, make, finding) in defects! {
        ForgetsTheList, "has undone entry";
        TrustsAnyKey, "has accepted a forged entry";
        NeverCatchesUp, "have different lists";
        ServesRemovedRegions, "which it knows as removed";
        AcceptsOldEntries, "has undone entry";
    } {
        let reveals = |seed: &u64| violations(*seed, make).iter().any(|it| it.contains(finding));
        let seed = (1..=SEEDS).find(reveals);
        println!("{defect:?}: seed {seed:?} violates membership");
        assert!(seed.is_some(), "{defect:?} is not detected");
    }
}

#[test]
fn the_machine_without_a_defect_keeps_the_list_with_the_same_seeds() {
    for seed in 1..=SEEDS {
        assert_eq!(violations(seed, gateway).first(), None, "seed {seed}");
    }
}
