//! The memory that a gateway needs for each node whose registration data it sends.

use std::time::Duration;

use antiphon_lab::Gateway;
use antiphon_tests::{Fabric, Peer, memory_kib, registration};
use tokio::time::Instant;

use crate::{CENTRE, REGISTRATION, SENDERS, configure};

/// The numbers of nodes between which the memory is compared. With fewer nodes, queues and buffers
/// would count too.
const NODES: [usize; 2] = [50_000, 250_000];
/// The number of nodes that register at once. Their data fits into the queues.
const AT_ONCE: usize = 1000;
const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) async fn measure(fabric: &mut Fabric) {
    let region = SENDERS[0];
    configure(fabric, region, |config| {
        config.replace("[events]\n", "[events]\nbytes_per_second = 1000000000\n")
    })
    .await;
    let mut centre = Peer::connect(&fabric.lab, CENTRE).await;
    centre.subscribe(REGISTRATION).await;
    let mut broker = Peer::connect(&fabric.lab, region).await;
    let mut memory = Vec::new();
    for (from, to) in [(0, NODES[0]), (NODES[0], NODES[1])] {
        for first in (from..to).step_by(AT_ONCE) {
            for number in first..first + AT_ONCE {
                let message = registration(&format!("n{number}.example.net"), "x");
                broker.publish(REGISTRATION, message).await;
            }
            for _ in 0..AT_ONCE {
                let message = centre.message(Instant::now() + PATIENCE).await;
                message.expect("all data arrives");
            }
        }
        memory.push(own_memory(fabric, region));
    }
    for (before, after) in memory[0].iter().zip(&memory[1]) {
        let bytes = (after.saturating_sub(*before)) * 1024 / (NODES[1] - NODES[0]) as u64;
        println!("memory of a sending gateway: {bytes} bytes for each node");
    }
}

/// Returns the memory of each gateway in KiB, without the pages of the program.
fn own_memory(fabric: &Fabric, region: &str) -> Vec<u64> {
    let gateways = fabric.lab.region(region).expect("a region of that name").gateways();
    let pid = |gateway: &Gateway| gateway.process().pid().expect("it runs");
    gateways.iter().map(|gateway| memory_kib(pid(gateway), "RssAnon")).collect()
}
