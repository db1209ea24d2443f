//! Tests that no gateway sends frames with several replies while a gateway of the first release is
//! in the fabric, because it cannot read them.

use std::{cell::RefCell, collections::BTreeSet, time::Duration};

use antiphon_core::{Action, Config, Event, Gateway, LinkId, LinkOrder, Now, Snapshot};
use antiphon_sim::{BEGIN, Machine, Scenario, run};

const FILE: &str = "simulations/mixed-releases.toml";
const TEXT: &str = include_str!("../../../../simulations/mixed-releases.toml");

thread_local! {
    /// The seconds in which a frame with several replies was sent.
    static GROUPED: RefCell<BTreeSet<u64>> = const { RefCell::new(BTreeSet::new()) };
}

/// A gateway that records when it sends frames with several replies.
#[derive(Debug)]
struct Seen(Gateway);

impl Machine for Seen {
    fn handle(&mut self, event: Event, now: Now) -> Vec<Action> {
        let actions = self.0.handle(event, now);
        let grouped = |action: &Action| {
            matches!(action, Action::Link(LinkOrder::Send { sequenced, .. })
                if sequenced.frame.has_grouped_replies())
        };
        if actions.iter().any(grouped) {
            GROUPED.with_borrow_mut(|seen| seen.insert((now.unix - BEGIN).as_secs()));
        }
        actions
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.0.next_deadline()
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.0.snapshot(now)
    }

    fn gateway(&self) -> Option<&Gateway> {
        Some(&self.0)
    }

    fn round_trip(&self, link: LinkId) -> Option<Duration> {
        self.0.round_trip(link)
    }
}

fn seen(config: Config, seed: u64, now: Now) -> Box<dyn Machine> {
    Box::new(Seen(Gateway::new(config, seed, now)))
}

#[test]
fn replies_are_batched_only_while_every_gateway_can_read_batches() {
    let plan = Scenario::parse(FILE, TEXT).unwrap().plan(FILE, TEXT).unwrap();
    let outcome = run(&plan, 1, seen);
    assert!(outcome.is_good(), "{:?}", outcome.violations);
    let grouped = GROUPED.take();
    let within = |from: u64, until: u64| grouped.range(from..until).count();
    assert!(within(15, 40) > 10, "before the first release joins: {grouped:?}");
    assert_eq!(within(45, 100), 0, "while the first release is there: {grouped:?}");
    assert!(within(110, 145) > 10, "after the first release has left: {grouped:?}");
}
