//! Tests that an upgrade, which replaces one gateway after the other, leaves no findings behind.

use tokio::time::sleep;

use super::*;
use crate::link::memory::{Condition, Path as Line};

impl Fabric {
    async fn stop(&mut self, gateway: &str) {
        let mut leaving = self.gateways.remove(gateway).unwrap();
        leaving.shell().drain(None).await.unwrap();
        leaving.wait().await.unwrap();
    }

    /// Replaces a gateway by one that admits only the regions `eu` and `us`.
    async fn replace_without_ap(&mut self, gateway: &str, seed: &str) {
        self.stop(gateway).await;
        let mut config = self.config(gateway, vec![seed]);
        config.naming.uris.regions = ["eu", "us"].map(str::to_owned).into();
        config.naming.uris.refuses_unnamed = true;
        self.start_with(config).await;
    }

    async fn troubles_after(&self, seconds: u64) -> antiphon_admin::TroubleFacts {
        sleep(Duration::from_secs(seconds)).await;
        self.report("eu-1").await.daemon.troubles
    }

    /// Replaces the seed of `eu-1` while a dial to it hangs. The new gateway links from another address.
    async fn with_replaced_seed(change: impl Fn(&mut Config)) -> Self {
        let mut fabric = Self::of(&["us-1", "eu-1"]).await;
        fabric.troubles_after(10).await;
        fabric.stop("us-1").await;
        let silent = Line { condition: Condition::BlackHole, ..Line::default() };
        fabric.network.set(&endpoint("eu-1"), &endpoint("us-1"), silent);
        sleep(Duration::from_secs(1)).await;
        let mut config = fabric.config("us-1", vec!["eu-1"]);
        change(&mut config);
        fabric.start_at(endpoint("pod-1"), config).await;
        fabric.until_meshed().await;
        fabric
    }
}

#[tokio::test(start_paused = true)]
async fn dial_to_a_seed_that_fails_after_its_gateway_has_linked_is_forgotten() {
    let fabric =
        Box::pin(Fabric::with_replaced_seed(|us| us.link.advertise = endpoint("pod-1"))).await;

    let troubles = fabric.troubles_after(30).await;

    assert_eq!((troubles.dials, troubles.one_way), (vec![], vec![]));
}

#[tokio::test(start_paused = true)]
async fn seed_that_stays_blocked_is_reported_as_one_direction() {
    let fabric = Box::pin(Fabric::with_replaced_seed(|_| {})).await;

    let troubles = fabric.troubles_after(30).await;

    assert_eq!((troubles.dials.len(), troubles.one_way.len()), (0, 1), "{troubles:?}");
}

#[tokio::test(start_paused = true)]
async fn unreachable_sibling_is_reported_only_after_dns_had_time() {
    let mut fabric = Fabric::of(&["eu-2", "eu-1"]).await;
    fabric.troubles_after(10).await;
    fabric.stop("eu-2").await;
    assert!(!fabric.troubles_after(20).await.dials.is_empty());

    fabric.start_at(endpoint("pod-1"), fabric.config("eu-2", vec!["eu-1"])).await;

    assert_eq!(fabric.troubles_after(30).await.one_way, []);
    assert_eq!(fabric.troubles_after(30).await.one_way.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn removed_region_leaves_no_refusal_behind() {
    for (is_peer_replaced, seconds) in [(true, 5), (false, 100)] {
        let mut fabric = Fabric::of(&["us-1", "eu-1", "ap-1"]).await;
        fabric.troubles_after(10).await;
        fabric.stop("ap-1").await;

        Box::pin(fabric.replace_without_ap("eu-1", "us-1")).await;
        assert_ne!(fabric.troubles_after(5).await.refusals, [], "us-1 offers the last advert");
        if is_peer_replaced {
            Box::pin(fabric.replace_without_ap("us-1", "eu-1")).await;
        }

        assert_eq!(fabric.troubles_after(seconds).await.refusals, []);
        assert_eq!(fabric.report("us-1").await.daemon.troubles.refusals, []);
    }
}

#[tokio::test(start_paused = true)]
async fn region_that_only_a_peer_admits_stays_reported() {
    let mut fabric = Fabric::of(&["us-1", "eu-1", "ap-1"]).await;
    let cut = Line { condition: Condition::Cut, ..Line::default() };
    fabric.network.set_both(&endpoint("eu-1"), &endpoint("ap-1"), cut);
    fabric.troubles_after(10).await;

    Box::pin(fabric.replace_without_ap("eu-1", "us-1")).await;

    for step in 0..110 {
        assert_eq!(fabric.troubles_after(10).await.refusals.len(), 1, "step {step}");
    }
}
