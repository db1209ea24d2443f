//! Comparison of updated tables with tables computed from scratch.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::plan::{Plan, REGIONS, graph_of, name, plans, region};
use crate::{
    GatewayId, GatewayState, RegionId, Topology,
    fabric::routes::{Graph, Routes, Table},
};

/// The topology advert of one gateway.
type Said = (GatewayId, RegionId, Topology);

/// A change in the advert of one gateway.
#[derive(Clone, Debug)]
enum Happening {
    /// The gateway advertises a link at this cost: a new one, or a known one.
    Says(usize, usize, u32),
    /// The gateway no longer advertises this link.
    Loses(usize, usize),
    /// Both gateways advertise their link, each at its own cost.
    Links(usize, usize, u32, u32),
    Broker(usize),
    State(usize, GatewayState),
    Transit(usize),
    /// The advert of the gateway expires. Its next one has no links yet.
    Expires(usize),
    Returns(usize),
}

fn happenings() -> impl Strategy<Value = Happening> {
    let (gateway, cost) = (|| 0..12usize, || 1..9u32);
    let state = prop::sample::select(vec![
        GatewayState::Starting,
        GatewayState::Active,
        GatewayState::Draining,
        GatewayState::Left,
    ]);
    prop_oneof![
        6 => (gateway(), gateway(), cost()).prop_map(|(a, b, cost)| Happening::Says(a, b, cost)),
        2 => (gateway(), gateway()).prop_map(|(a, b)| Happening::Loses(a, b)),
        6 => (gateway(), gateway(), cost(), cost())
            .prop_map(|(a, b, c, d)| Happening::Links(a, b, c, d)),
        2 => gateway().prop_map(Happening::Broker),
        1 => (gateway(), state).prop_map(|(a, state)| Happening::State(a, state)),
        1 => gateway().prop_map(Happening::Transit),
        1 => gateway().prop_map(Happening::Expires),
        2 => gateway().prop_map(Happening::Returns),
    ]
}

/// The adverts of all gateways, and the numbers of those that are known.
#[derive(Clone, Debug)]
struct Told {
    all: Vec<Said>,
    known: BTreeSet<usize>,
}

impl Told {
    fn new(plan: &Plan) -> Self {
        Self { all: plan.topologies(), known: (0..plan.count()).collect() }
    }

    /// Applies a change. Returns the gateways whose adverts change.
    fn happen(&mut self, happening: &Happening) -> Vec<usize> {
        let count = self.all.len();
        let at = |gateway: &usize| gateway % count;
        match happening {
            Happening::Says(a, b, cost) => self.says(at(a), at(b), Some(*cost)),
            Happening::Loses(a, b) => self.says(at(a), at(b), None),
            Happening::Links(a, b, there, back) => {
                self.says(at(a), at(b), Some(*there));
                self.says(at(b), at(a), Some(*back));
                return vec![at(a), at(b)];
            }
            Happening::Broker(a) => self.all[at(a)].2.broker ^= true,
            Happening::State(a, state) => self.all[at(a)].2.state = *state,
            Happening::Transit(a) => self.all[at(a)].2.transit ^= true,
            Happening::Expires(a) => {
                self.known.remove(&at(a));
                self.all[at(a)].2.adjacencies.clear();
            }
            Happening::Returns(a) => {
                self.known.insert(at(a));
            }
        }
        let (Happening::Says(a, ..)
        | Happening::Loses(a, _)
        | Happening::Links(a, ..)
        | Happening::Broker(a)
        | Happening::State(a, _)
        | Happening::Transit(a)
        | Happening::Expires(a)
        | Happening::Returns(a)) = happening;
        vec![at(a)]
    }

    fn says(&mut self, a: usize, b: usize, cost: Option<u32>) {
        let adjacencies = &mut self.all[a].2.adjacencies;
        let _before = match cost {
            Some(cost) => adjacencies.insert(name(b), cost),
            None => adjacencies.remove(&name(b)),
        };
    }

    fn graph(&self) -> Graph {
        let known: Vec<Said> = self.known.iter().map(|index| self.all[*index].clone()).collect();
        graph_of(&known)
    }

    /// Updates the routes as a gateway does after changes in these adverts. Returns false if the
    /// graph had to be built again.
    fn tell(&self, routes: &mut Routes, changed: &[usize]) -> bool {
        let gone = changed.iter().any(|index| !self.known.contains(index));
        let places = changed.iter().map(|index| &self.all[*index]).map(|(a, b, c)| (a, b, c));
        let kept = if gone { None } else { routes.apply_topology_changes(places) };
        kept.is_some() || {
            routes.replace_graph(self.graph());
            false
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    /// This holds for all changes, and for any number of changes at once.
    #[test]
    fn updated_tables_equal_tables_computed_from_scratch(
        plan in plans(),
        me in 0..12usize,
        turns in prop::collection::vec(prop::collection::vec(happenings(), 1..4), 1..24),
        asked in prop::collection::vec(0..REGIONS, 1..4),
    ) {
        let me = name(me % plan.count());
        let mut told = Told::new(&plan);
        let mut routes = Routes::default();
        routes.replace_graph(told.graph());
        for (index, turn) in turns.iter().enumerate() {
            let changed: BTreeSet<usize> =
                turn.iter().flat_map(|happening| told.happen(happening)).collect();
            told.tell(&mut routes, &changed.into_iter().collect::<Vec<_>>());
            let scratch = told.graph();
            prop_assert_eq!(routes.graph(), &scratch, "turn {}", index);
            // Some tables are needed only now and then.
            for origin in asked.iter().chain([&0]).filter(|origin| (index + **origin) % 3 > 0) {
                let wanted = Table::new(&scratch, &me, scratch.origin(&region(*origin)));
                let table = routes.get_or_compute_table(&me, &region(*origin));
                prop_assert_eq!(table, &wanted, "turn {} {:?}, r{}", index, turn, origin);
            }
        }
    }
}

/// In a full mesh, updates save the most work, and are possible most often.
#[test]
fn in_a_mesh_a_change_between_two_other_gateways_only_updates_the_table() {
    let cost = |number: usize| 10 + u32::try_from(number % 5).unwrap();
    let edges = (0..12).flat_map(|b| (0..b).map(move |a| (a, b, cost(a * 7 + b))));
    let gateways = (0..12).map(|index| (index / 3, GatewayState::Active, true)).collect();
    let plan = Plan { gateways, transit: [true; REGIONS], edges: edges.collect() };
    let mut told = Told::new(&plan);
    let mut routes = Routes::default();
    routes.replace_graph(told.graph());
    for (a, b, cost) in [(3, 7, 11), (7, 3, 9), (5, 11, 30), (11, 5, 8), (4, 10, 10)] {
        let before = routes.get_or_compute_table(&name(0), &region(0)).clone();
        let changed = told.happen(&Happening::Says(a, b, cost));
        assert!(told.tell(&mut routes, &changed), "{a} {b}");
        assert!(routes.cached_table(&region(0)).is_some(), "{a} {b}: updated, not removed");
        let scratch = told.graph();
        let wanted = Table::new(&scratch, &name(0), scratch.origin(&region(0)));
        assert_eq!(routes.get_or_compute_table(&name(0), &region(0)), &wanted, "{before:?}");
    }
}
