//! Tests that a violation is known only if a false report of a drop has caused it.

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::{Action, Config, Control, Event, Gateway, LinkOrder, Now, Snapshot};
use antiphon_sim::{Machine, Make, Outcome, Scenario, ViolationReport, run};

use crate::{DROPPED, Defect, mutant, with_deniers, with_liars};

/// A gateway that is not malicious, but reports its deliveries as drops.
#[derive(Debug)]
struct WrongReceipts(Gateway);

impl Machine for WrongReceipts {
    fn handle(&mut self, event: Event, now: Now) -> Vec<Action> {
        let mut actions = self.0.handle(event, now);
        for action in &mut actions {
            if let Action::Link(LinkOrder::Control { message: Control::Receipts(sent), .. }) =
                action
            {
                sent.receipts.iter_mut().for_each(|receipt| receipt.outcome = DROPPED);
            }
        }
        actions
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.0.next_deadline()
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.0.snapshot(now)
    }
}

fn with_wrong_receipts(config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
    match config.region.as_str() {
        "r3" => Box::new(WrongReceipts(Gateway::new(config, seed, now))),
        _ => with_liars(config, seed, now),
    }
}

fn try_slow_receipts(make: Make) -> Outcome {
    let text = include_str!("slow-receipts.toml");
    let scenario: Scenario = toml::from_str(text).unwrap();
    run(&scenario.plan("slow-receipts.toml", text).unwrap(), 1, make)
}

fn invariants(violations: &[ViolationReport]) -> BTreeSet<&'static str> {
    violations.iter().map(|violation| violation.invariant).collect()
}

#[test]
fn false_drop_is_known_until_the_true_receipt_arrives() {
    let outcome = try_slow_receipts(with_deniers);

    assert_eq!(outcome.violations, []);
    assert_eq!(invariants(&outcome.known), ["truthful", "verdict"].into());
}

#[test]
fn false_drop_is_reported_if_it_outlasts_the_true_receipt() {
    let outcome =
        try_slow_receipts(|config, seed, now| mutant(Defect::BelievesDrops, config, seed, now));

    assert!(invariants(&outcome.violations).contains("truthful"));
}

#[test]
fn false_drop_is_reported_if_no_liar_has_claimed_it() {
    let outcome = try_slow_receipts(with_wrong_receipts);

    assert_eq!(outcome.known, []);
    assert_eq!(invariants(&outcome.violations), ["truthful", "verdict"].into());
}
