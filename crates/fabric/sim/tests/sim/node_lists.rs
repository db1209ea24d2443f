//! The lists of nodes in a cluster whose gateways each read only their own server.

use std::time::Duration;

use antiphon_sim::{Scenario, gateway, world_at};

const ALL: &str = "['n1.eu.example.net', 'n2.eu.example.net', 'n3.eu.example.net', \
    'n4.eu.example.net', 'n5.eu.example.net', 'n6.eu.example.net']";

/// Returns what all gateways of `eu` agree on at a second, after a step at second 20: the connected nodes,
/// the vanished ones, and whether they are a loss.
fn agreed(step: &str, second: u64) -> (u64, u64, bool) {
    let text = format!(
        "about = ''\nseeds = [1]\nrun_for = '60s'\ngateway.poll = '2m'\ntraffic = []\n\
         regions.eu = {{ nodes = 6, gateways = 3, own_monitors = true }}\n\
         regions.us = {{ nodes = 1, gateways = 1, monitored = false }}\n\
         step = [{{ at = '20s', for = '15s', {step} }}]\n"
    );
    let plan = Scenario::parse("lists", &text).unwrap().plan("lists", &text).unwrap();
    let world = world_at(&plan, 1, gateway, Duration::from_secs(second));
    let views = world.slots().filter_map(|slot| {
        let (list, now) = world.node_list(slot)?;
        let summary = list.summary(now).filter(|summary| !summary.is_partial).unwrap();
        let troubles = world.gateway(slot)?.0.troubles(&"eu".parse().unwrap());
        Some((summary.connected, summary.vanished, troubles.node_loss.is_some()))
    });
    let mut views: Vec<_> = views.collect();
    views.dedup();
    assert_eq!(views.len(), 1, "{views:?}");
    views[0]
}

#[test]
fn only_nodes_that_announce_no_stop_make_a_loss() {
    for (step, meanwhile) in [
        (format!("disconnect = {ALL}"), (0, 6, true)),
        (format!("stop_nodes = {ALL}"), (0, 0, false)),
        ("kill = ['eu-1', 'eu-2']".to_owned(), (6, 0, false)),
    ] {
        assert_eq!(agreed(&step, 30), meanwhile, "{step}");
        assert_eq!(agreed(&step, 45), (6, 0, false), "{step}");
    }
}
