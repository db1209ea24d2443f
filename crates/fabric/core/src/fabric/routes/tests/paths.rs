//! The paths through each peer, for operators.

use proptest::prelude::*;

use super::plan::{REGIONS, name, plans, region};
use crate::{
    GatewayId, PathUse,
    fabric::routes::{Table, paths::paths},
};

proptest! {
    /// The paths marked as best and backup are those that frames take, at the same cost.
    #[test]
    fn paths_match_the_routing_table(plan in plans(), from in 0..12usize, origin in 0..REGIONS) {
        let from = from % plan.count();
        let graph = plan.graph();
        let origin = graph.origin(&region(origin));
        let table = Table::new(&graph, &name(from), origin);
        for ways in paths(&graph, &name(from), origin, &[region(0), region(1)].into()) {
            let of = |usage| ways.ways.iter().filter(move |way| way.usage == usage);
            let names = |usage| of(usage).map(|way| way.via.clone()).collect::<Vec<GatewayId>>();
            let route = table.route_to_region(&ways.region);
            let next_hops: Vec<_> = route.iter().flat_map(|best| best.next_hops.clone()).collect();
            prop_assert_eq!(names(PathUse::Best), next_hops);
            let backup = route.and_then(|best| best.backup.clone());
            let backup: Vec<_> = backup.into_iter().map(|path| path.next_hop).collect();
            prop_assert_eq!(names(PathUse::Backup), backup);
            for way in of(PathUse::Best) {
                prop_assert_eq!(way.cost(), route.map(|best| best.cost));
            }
            for way in of(PathUse::Dearer).chain(of(PathUse::Backup)) {
                prop_assert!(way.cost() > route.map(|best| best.cost), "{:?}", way);
            }
            prop_assert!(of(PathUse::NoWay).all(|way| way.rest.is_none()));
        }
    }
}
