//! Measures registration data that gateways carry from two regions to a third: whether it arrives,
//! the bytes between the regions, the effect on requests, and the memory of the gateways. Run it
//! with `make bench-events`.

#![allow(clippy::print_stdout, reason = "the program prints its results")]
#![allow(clippy::indexing_slicing, reason = "a measurement fails by panicking")]
#![allow(clippy::cast_possible_truncation, reason = "the numbers are small")]

mod arrival;
mod data;
mod memory;
mod trips;

use std::fs;

use antiphon_tests::{Fabric, even_costs};

const REGISTRATION: &str = "mcollective.broadcast.agent.registration";
/// The region that collects the data.
const CENTRE: &str = "eu";
/// The regions that send it.
const SENDERS: [&str; 2] = ["us", "ap"];
/// The number of nodes in each region, unless the first argument gives another.
const NODES: usize = 2000;

#[tokio::main]
async fn main() {
    let nodes = std::env::args().nth(1).map_or(NODES, |text| text.parse().expect("a number"));
    let mut fabric = Fabric::up(|options| {
        options.nodes = 1;
        options.gateway_settings = even_costs();
        let events = toml::from_str::<toml::Table>("[events]\nsend = ['registration']");
        options.gateway_settings.extend(events.expect("valid TOML"));
    })
    .await;
    configure(&mut fabric, CENTRE, |config| {
        format!("{config}\n[events.receive]\nkinds = ['registration']\n")
    })
    .await;
    let message_bytes = arrival::measure(&mut fabric, nodes).await;
    data::measure(&fabric, message_bytes).await;
    trips::measure(&fabric, nodes, message_bytes).await;
    memory::measure(&mut fabric).await;
}

/// Changes the configuration of a region's gateways, restarts them, and waits until registration
/// data reaches the centre.
async fn configure(fabric: &mut Fabric, region: &str, change: impl Fn(&str) -> String) {
    for name in [1, 2].map(|number| format!("{region}-{number}")) {
        let file = fabric.lab.gateway(&name).expect("a gateway of that name").config().to_owned();
        let config = fs::read_to_string(&file).expect("a configuration");
        fs::write(&file, change(&config)).expect("the folder is ours");
        fabric.restart(&name).await;
    }
    fabric.whole().await;
    for region in SENDERS {
        fabric.sends_events(region, CENTRE).await;
    }
}
