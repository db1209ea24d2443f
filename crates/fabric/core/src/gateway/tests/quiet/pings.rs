//! The pings of an idle link, which its two ends share.

use super::*;

/// Returns two gateways whose link has been idle for a while.
fn idle(adjust_us: impl FnOnce(&mut Config)) -> Net {
    let mut net = Net::row(&["eu"]);
    net.start("us", adjust_us);
    net.link("eu", "us");
    net.run(10);
    net
}

/// Returns the pings of eu and of us in ten seconds, on the control and on the data connection.
fn pings(net: &mut Net) -> [[usize; 2]; 2] {
    net.run(10);
    let count = |region, wanted| {
        let sent = net.sent.iter().filter(|(from, ..)| *from == region);
        sent.filter(|(.., order)| matches!(order, LinkOrder::Ping { connection, .. } if *connection == wanted)).count()
    };
    ["eu", "us"].map(|region| [Connection::Control, Connection::Data].map(|on| count(region, on)))
}

#[test]
fn idle_link_has_one_ping_a_second_on_each_connection() {
    assert_eq!(pings(&mut idle(|_| {})), [[10, 0], [0, 10]]);
}

#[test]
fn gateway_with_a_quicker_pace_does_not_rely_on_the_pings_of_its_peer() {
    let mut net = idle(|config| {
        config.periods.ping = Duration::from_millis(250);
        config.periods.link_timeout = Duration::from_millis(500);
    });
    assert_eq!(pings(&mut net), [[10, 0], [40, 40]]);
}

#[test]
fn lost_packet_brings_back_all_pings_for_a_while() {
    let mut net = idle(|_| {});
    for (sent, repeated) in [(20, 0), (24, 1)] {
        net.handle("eu", Event::Link(LinkFact::Segments { link: LinkId(1), sent, repeated }));
    }
    assert_eq!(pings(&mut net)[0], [10, 10]);
    net.run(20);
    assert_eq!(pings(&mut net)[0], [10, 0]);
}

#[test]
fn both_ends_notice_within_the_timeout_that_one_connection_has_died() {
    for connection in [Connection::Control, Connection::Data] {
        let mut net = idle(|_| {});
        net.dead.push(connection);
        net.run(3);
        let is_silent = |region, peer| {
            let peer = net.gateways[region].peers.get(&id(peer));
            peer.filter(|peer| peer.link().is_some()).unwrap().is_silent()
        };
        assert!(is_silent("eu", "us") && is_silent("us", "eu"), "{connection:?}");
    }
}

#[test]
fn data_connection_measures_the_round_trip_only_while_the_link_is_idle() {
    for (is_busy, is_measured) in [(false, true), (true, false)] {
        // The gateway with the higher id looks after the data connection.
        let mut bench = Bench::with(config("za", "za-1"));
        let mut actions = Vec::new();
        for nonce in 0..3 {
            let connection = Connection::Control;
            bench.handle(Event::Link(LinkFact::Ping { link: LINK, connection, nonce }));
            actions = bench.wait(1);
        }
        let ping = actions.into_iter().find_map(|action| match action {
            Action::Link(LinkOrder::Ping { connection, nonce, .. }) => Some((connection, nonce)),
            _ => None,
        });
        let Some((connection @ Connection::Data, nonce)) = ping else { panic!("{ping:?}") };
        if is_busy {
            bench.frame(0, reply_frame("us", "za", 1));
        }
        bench.handle(Event::Link(LinkFact::Pong { link: LINK, connection, nonce }));
        assert_eq!(bench.gateway.peers.at(LINK).unwrap().line().rtt().is_some(), is_measured);
    }
}
