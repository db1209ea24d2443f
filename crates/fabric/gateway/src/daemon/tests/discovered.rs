//! Tests that gateways find each other, and that spokes do not gossip.

use antiphon_core::{AddressSource, Spokes};
use tokio::time::sleep;

use super::*;

const ROW: [&str; 5] = ["eu-1", "us-1", "ap-1", "eu-2", "us-2"];

impl Fabric {
    /// Starts the gateways of [`ROW`], each with the one before it as its only seed.
    async fn in_a_row() -> Self {
        let mut fabric = Self::of(&ROW[..1]).await;
        for pair in ROW.windows(2) {
            fabric.start(pair[1], vec![pair[0]]).await;
        }
        fabric
    }

    /// Starts a hub of two gateways, a region `us`, and two sites of two gateways each.
    async fn with_sites(hub: impl Fn(&mut Config), site: impl Fn(&mut Config)) -> Self {
        let mut fabric = Self::of(&[]).await;
        // The sites begin before their hub, so that siblings have a link before they know their role.
        for name in ["shop1-1", "shop1-2", "shop2-1", "shop2-2"] {
            let mut config = fabric.config(name, vec!["dc-1", "dc-2"]);
            if name == "shop1-2" {
                config.core.seeds.push(endpoint("shop1-1"));
            }
            site(&mut config);
            fabric.start_with(config).await;
        }
        sleep(Duration::from_secs(2)).await;
        for name in ["dc-1", "dc-2"] {
            let mut config = fabric.config(name, vec!["dc-1"]);
            hub(&mut config);
            fabric.start_with(config).await;
        }
        fabric.start("us-1", vec!["dc-1"]).await;
        fabric
    }

    async fn links_up(&self) -> Vec<usize> {
        let mut counts = Vec::new();
        for gateway in self.gateways.keys() {
            let report = self.report(gateway).await;
            counts.push(report.core.links.iter().filter(|link| link.state.is_up()).count());
        }
        counts
    }

    /// Returns the sources of the addresses of all other gateways that each gateway knows.
    async fn sources(&self) -> Vec<Option<AddressSource>> {
        let mut sources = Vec::new();
        for gateway in self.gateways.keys() {
            let members = self.report(gateway).await.core.gateways;
            let others = members.iter().filter(|member| member.gateway.as_str() != gateway);
            sources.extend(others.map(|member| member.address_source));
        }
        sources
    }

    async fn assert_that_only_the_data_centres_gossip(&self) {
        sleep(Duration::from_secs(100)).await;
        // The sites have links with both data centres and their siblings.
        assert_eq!(self.links_up().await, [6, 6, 4, 4, 4, 4, 6]);
        for gateway in self.gateways.keys() {
            let gossip = self.report(gateway).await.daemon.gossip;
            if gateway.starts_with("shop") {
                assert_eq!(gossip, antiphon_admin::GossipFacts::default(), "{gateway}");
            } else {
                assert_eq!(gossip.members, 2, "{gateway}");
            }
        }
        assert!(!self.sources().await.contains(&Some(AddressSource::Fallback)));
    }
}

#[tokio::test(start_paused = true)]
async fn gateways_with_one_seed_each_form_a_mesh_within_3_s() {
    let fabric = Fabric::in_a_row().await;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(fabric.links_up().await, [4; 5]);
    assert_eq!(fabric.sources().await, [Some(AddressSource::Gossip); 20]);
}

#[tokio::test(start_paused = true)]
async fn gateways_that_dial_each_other_at_once_gossip_at_once() {
    let mut fabric = Fabric::of(&[]).await;
    fabric.start("us-1", vec!["eu-1"]).await;
    fabric.start("eu-1", vec!["us-1"]).await;
    sleep(Duration::from_secs(3)).await;
    for gateway in ["eu-1", "us-1"] {
        assert_eq!(fabric.report(gateway).await.daemon.gossip.members, 1, "{gateway}");
    }
}

#[tokio::test(start_paused = true)]
async fn gateways_whose_gossip_is_dropped_use_adverts_only_after_a_minute() {
    DROPS_GOSSIP.set(true);
    let fabric = Fabric::in_a_row().await;
    sleep(Duration::from_secs(55)).await;
    assert_eq!(fabric.links_up().await.iter().sum::<usize>(), 2 * 4, "only those with seeds");
    sleep(Duration::from_secs(10)).await;
    assert_eq!(fabric.links_up().await, [4; 5]);
    assert_eq!(fabric.sources().await, [Some(AddressSource::Fallback); 20]);
    DROPS_GOSSIP.set(false);
    sleep(Duration::from_secs(35)).await;
    assert_eq!(fabric.sources().await, [Some(AddressSource::Gossip); 20]);
}

#[tokio::test(start_paused = true)]
async fn spokes_neither_send_nor_receive_gossip() {
    let spokes = Spokes { regions: ["shop*".parse().unwrap()].into(), ..Spokes::default() };
    let fabric = Box::pin(Fabric::with_sites(|hub| hub.core.spokes = spokes.clone(), |_| {})).await;
    fabric.assert_that_only_the_data_centres_gossip().await;
}

#[tokio::test(start_paused = true)]
async fn sites_that_only_set_peers_neither_send_nor_receive_gossip() {
    let peers = |site: &mut Config| site.core.peers = Some(["dc".parse().unwrap()].into());
    Box::pin(Fabric::with_sites(|_| {}, peers))
        .await
        .assert_that_only_the_data_centres_gossip()
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_ended_before_another_started_is_not_missed_there() {
    let mut fabric = Fabric::of(&["eu-1", "us-1"]).await;
    fabric.until("knows the other", |report| report.daemon.gossip.members == 1).await;
    drop(fabric.gateways.remove("us-1"));
    sleep(Duration::from_secs(120)).await;
    fabric.start("ap-1", vec!["eu-1"]).await;
    sleep(Duration::from_secs(30)).await;
    let report = fabric.report("ap-1").await;
    assert_eq!(report.daemon.gossip.members, 2);
    assert_eq!((report.core.regions.len(), report.daemon.troubles.dials.len()), (2, 0));
}
