//! The names of a request's targets are part of what the client signs.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_filter::Profile;
use antiphon_wire::Filter;
use serde_json::json;

use crate::nodes::among;
use crate::support::{Log, good, run};

/// Returns the signed filter that each node received, by its name.
fn filters(log: &Log) -> BTreeMap<String, Filter> {
    let log = log.lock().unwrap();
    let directed = log.iter().filter_map(|(subject, request)| {
        Some((subject.strip_prefix("mcollective.node.")?.to_owned(), request.filter.clone()))
    });
    directed.collect()
}

fn matches(identity: &str, filter: &Filter) -> bool {
    let (agents, facts, unknown) = (["rpcutil".to_owned()], json!({}), Default::default());
    Profile { identity, agents: &agents, classes: &[], facts: &facts, unknown: &unknown }
        .matches(filter)
}

#[tokio::test(start_paused = true)]
async fn a_message_is_valid_on_at_most_a_hundred_nodes_of_one_region() {
    let local = (0..101).map(|number| format!("n{number}"));
    let names = local.chain(["a.far.us", "b.far.us", "a.far.ap"].map(str::to_owned));
    let nodes: Vec<_> = names.map(|name| (&*name.leak(), good as _)).collect();
    let (mut client, log) = among(&nodes).await;

    assert_eq!(run(&mut client, "req rpcutil ping").await.code(), 0);

    let filters = filters(&log);
    assert_eq!(filters.len(), nodes.len());
    assert!(filters.iter().all(|(node, filter)| matches(node, filter)));
    let groups: BTreeSet<_> = filters.values().map(|filter| &filter.identity).collect();
    let mut sizes: Vec<_> = groups.iter().map(|group| group.len()).collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [1, 1, 2, 100]);
    assert!(!matches("a.far.ap", &filters["a.far.us"]));
}

#[tokio::test(start_paused = true)]
async fn a_name_that_looks_like_a_pattern_does_not_widen_the_filter() {
    let (mut client, log) = among(&[("/./", good), ("/", good), ("n1", good)]).await;

    assert_eq!(run(&mut client, "req rpcutil ping").await.code(), 0);

    let filter = &filters(&log)["n1"];
    assert!(["/./", "/", "n1"].iter().all(|node| matches(node, filter)), "{filter:?}");
    assert!(!matches("n2", filter), "{filter:?}");
}
