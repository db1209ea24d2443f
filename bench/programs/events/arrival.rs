//! Emulated nodes that register in all regions: how often their data arrives in the centre.

use std::{collections::BTreeMap, fs, time::Duration};

use antiphon_tests::{Fabric, Peer};
use antiphon_wire::Transport;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{CENTRE, REGISTRATION, SENDERS};

/// The interval at which nodes register. Choria's default is 5 minutes.
const INTERVAL: Duration = Duration::from_secs(60);
/// The time in which the nodes start.
const START: Duration = Duration::from_secs(30);

/// Registration data that arrived in the centre.
#[derive(Default)]
struct Arrived {
    /// The number of messages from each node of other regions.
    copies: BTreeMap<String, u32>,
    bytes: usize,
}

/// Lets the nodes register several times. Returns the length of their messages.
pub(crate) async fn measure(fabric: &mut Fabric, nodes: usize) -> usize {
    let mut centre = Peer::connect(&fabric.lab, CENTRE).await;
    centre.subscribe(REGISTRATION).await;
    let settings =
        format!("[registration]\ninventory = true\ninterval = \"{}s\"\n", INTERVAL.as_secs());
    let mut fleets = Vec::new();
    for region in [CENTRE, SENDERS[0], SENDERS[1]] {
        fs::write(fabric.first_node(region, "-facts.json"), facts(region)).expect("a file");
        fleets.push(fabric.emulate(region, nodes, &settings));
    }
    let new = Arrived::during(START + INTERVAL, &mut centre).await;
    let unchanged = Arrived::during(START + INTERVAL, &mut centre).await;

    let all = nodes * SENDERS.len();
    let arrived = new.copies.len();
    let twice = new.copies.values().filter(|copies| **copies > 1).count();
    let message = new.bytes / arrived.max(1);
    println!("{nodes} emulated nodes in each of three regions, messages of {message} bytes");
    println!("new data: {arrived} of {all} nodes arrived, {twice} of them more than once");
    println!("unchanged data: {} nodes arrived", unchanged.copies.len());
    for mut fleet in fleets {
        fleet.kill().await.expect("the process ends");
    }
    message
}

impl Arrived {
    /// Listens for this long. The data of the centre's own nodes does not count.
    async fn during(time: Duration, centre: &mut Peer) -> Self {
        let mut arrived = Self::default();
        let end = Instant::now() + time;
        while let Some(message) = centre.message(end).await {
            if message.headers.iter().any(|(name, _)| name == "Antiphon-Origin") {
                arrived.bytes += message.payload.len();
                let transport = Transport::decode(message.payload).expect("a Choria transport");
                let node = transport.sender().expect("a sender").to_owned();
                *arrived.copies.entry(node).or_default() += 1;
            }
        }
        arrived
    }
}

/// Returns 20 kB of facts, as Facter finds on a machine with many network interfaces.
fn facts(region: &str) -> String {
    let interface = |number: u32| {
        let mac = number.wrapping_mul(0x9E37_79B9);
        let interface = json!({
            "mac": format!("02:{:02x}:{:02x}:{:02x}:00:01", mac >> 24, (mac >> 16) & 255, (mac >> 8) & 255),
            "ip": format!("10.{}.{}.1", (mac >> 8) & 255, mac & 255),
            "netmask": "255.255.255.0",
            "mtu": 1500,
            "bindings": [{ "address": format!("fe80::{mac:x}"), "netmask": "ffff:ffff:ffff:ffff::" }],
        });
        (format!("eth{number}"), interface)
    };
    let interfaces: serde_json::Map<String, Value> = (0..100).map(interface).collect();
    json!({ "region": region, "networking": { "interfaces": interfaces } }).to_string()
}
