//! Regions into which no connection may come. `tests/choria/layout` has real firewalls.

use antiphon_admin::DialCause::{self, NotListening, Unreachable};
use antiphon_core::Reach;

use super::{next_steps::running, *};
use crate::installer::{
    links::{Link, LinkFailure, LinkState, judge_behind_firewall},
    report::steps,
};

fn failed(region: &str, cause: DialCause) -> Link {
    Link {
        region: region.parse().unwrap(),
        address: format!("broker.{region}.example.net:7440").parse().unwrap(),
        state: LinkState::Failed(LinkFailure { cause, reason: String::new() }),
    }
}

#[tokio::test]
async fn region_behind_a_firewall_dials_all_others_and_stays_so() {
    let machine = Machine::new("");
    let first = machine.run(&format!("{JOIN} --behind-firewall")).await;
    assert!(first.consequences.contains("opens all links itself"), "{}", first.consequences);

    let config = machine.install("--peer ap=broker.ap.example.net").await;

    // Only a gateway without `peers` takes part in gossip.
    assert_eq!((config.reach, &config.peers, config.seeds.len()), (Reach::Siblings, &None, 2));
}

#[tokio::test]
async fn unreachable_peer_is_no_fault_behind_a_firewall_unless_nothing_gets_out() {
    let machine = Machine::new("");
    let peering = machine.plan(JOIN).await.unwrap().peering.unwrap();
    let mut running = running(&peering, "");
    running.report.core.gateways.clear();
    for (hub, is_fault) in [(NotListening, false), (Unreachable, true)] {
        running.links = vec![failed("us", Unreachable), failed("ap", hub)];

        judge_behind_firewall(&mut running.links, &running.report);

        assert_eq!(running.links.iter().any(Link::is_fault), is_fault, "{hub:?}");
        assert!(steps::describe(&peering, &running).concat().contains("add: --behind-firewall"));
    }
}
