use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use super::*;
use crate::{
    Stop,
    gateway::fabric::adverts::Adverts,
    testing::{at, config, hello},
};

const LINK: LinkId = LinkId(1);

/// Runs a test with the holdings of a gateway that has no orders, and a link with `us-1`.
fn with_peer(test: impl FnOnce(Holdings<'_>)) {
    let config = config("eu", "eu-1");
    let us = hello("us", "us-1", 1);
    let mut peers = Peers::new(&config, &mut ChaCha8Rng::seed_from_u64(1));
    let peer = peers.enter(&us.gateway, |epoch| Peer::new(us.clone(), epoch, Duration::ZERO));
    peer.connect(LINK, Duration::ZERO);
    peers.link(LINK, us.gateway);
    test(Holdings {
        rules: &Rules::new(&config, at(0)),
        sharing: Adverts::new(&config).sharing_rules(),
        peers: &peers,
        uses_list: false,
        now: Duration::ZERO,
    });
}

fn key() -> OrderKey {
    let stop = Stop::Caller { caller: "choria=alice".parse().unwrap() };
    OrderKey { stop, region: "us".parse().unwrap() }
}

#[test]
fn refused_order_is_requested_again_and_reported_after_a_minute() {
    with_peer(|ours| {
        let mut comparisons = Comparisons::default();
        let after = |seconds| Holdings { now: at(seconds).mono, ..ours };
        let want = [send(LINK, Control::Orders(OrdersMessage::Want(vec![key()])))];
        let offer = OrdersMessage::Offer { keys: vec![(key(), 7)], is_whole: true };
        comparisons.on_orders_message(LINK, offer, ours);
        assert_eq!(comparisons.take_messages(), want);

        let refusal = Some("no room".to_owned());
        comparisons.on_orders_merged(Arrived { link: LINK, key: key(), refusal }, ours);
        comparisons.resume(after(10));
        assert_eq!(comparisons.take_messages(), want);
        assert_eq!(comparisons.disagreements(after(59)), []);
        assert_eq!(comparisons.disagreements(after(60))[0].reason, "no room");
    });
}

#[test]
fn nothing_is_sent_about_an_unused_list_or_on_a_link_that_is_gone() {
    with_peer(|ours| {
        let mut comparisons = Comparisons::default();
        comparisons.begin_list(LINK, ours);
        comparisons.begin_orders(LinkId(2), ours);
        assert_eq!(comparisons.take_messages(), []);
        comparisons.begin_orders(LINK, ours);
        assert_eq!(comparisons.take_messages().len(), 1);
    });
}
