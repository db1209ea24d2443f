//! Measures how long outages last for a stream of fifty requests a second over a real fabric of
//! three regions, when a link falls silent and when a gateway is killed. Run it with `make
//! outages`.
//!
//! An outage lasts until the last request that a node answers late or never. If nodes of the client's own
//! region are late too, the machine was busy: such late answers are counted separately. Lost answers
//! always count.

#![allow(clippy::print_stdout, reason = "the program prints its results")]

use std::{collections::BTreeSet, time::Duration};

use antiphon_lab::{Relayed, wait};
use antiphon_tests::{Fabric, Outage, Stream};
use tokio::time::{Instant, sleep};

/// The number of measurements of each fault, unless the first argument gives another.
const ROUNDS: usize = 5;
/// The time that the stream runs before a fault.
const BEFORE: Duration = Duration::from_secs(1);
/// The time that the stream runs after a fault. A silent link is detected within 3.5 s.
const AFTER: Duration = Duration::from_secs(6);

#[tokio::main]
async fn main() {
    let rounds = std::env::args().nth(1).map_or(ROUNDS, |text| text.parse().expect("a number"));
    let mut fabric = Fabric::up(|options| options.relayed = Relayed::Links).await;
    println!("three regions, two gateways and {} nodes each;", fabric.nodes_of("us").len());
    println!(
        "a client in eu sends 50 requests a second to all nodes; answers are late after 500 ms"
    );
    for (fault, allowed) in
        [(Fault::Silence, "3.5 s"), (Fault::Kill("us-1"), "1 s"), (Fault::Kill("eu-1"), "1 s")]
    {
        let mut outages = Vec::new();
        let mut doubled = 0;
        for _ in 0..rounds {
            let (outage, twice) = fault.measure(&mut fabric).await;
            outages.push(outage);
            doubled += twice;
        }
        report(fault, allowed, &outages, doubled);
    }
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The relays between `eu` and `us` drop all bytes, and the sockets stay open.
    Silence,
    /// The gateway is killed with `kill -9`.
    Kill(&'static str),
}

impl Fault {
    async fn measure(self, fabric: &mut Fabric) -> (Outage, usize) {
        let stream = Stream::begin(&fabric.lab, "eu").await;
        sleep(BEFORE).await;
        let begun = Instant::now();
        self.begin(fabric);
        sleep(AFTER).await;
        let seen = stream.end().await;
        self.end(fabric).await;
        let (us, eu): (BTreeSet<String>, _) = (fabric.nodes_of("us"), fabric.nodes_of("eu"));
        (seen.outage(begun, &us, &eu), seen.doubled())
    }

    fn begin(self, fabric: &mut Fabric) {
        match self {
            Self::Silence => {
                fabric.lab.link_relays("eu", "us").iter().for_each(|relay| relay.black_hole());
            }
            Self::Kill(name) => {
                fabric.lab.gateway_mut(name).expect("a gateway of that name").process_mut().kill();
            }
        }
    }

    /// Repairs the fault and waits until the fabric is complete. Then waits longer, until no
    /// adjacency is damped because of this round.
    async fn end(self, fabric: &mut Fabric) {
        match self {
            Self::Silence => {
                fabric.lab.link_relays("eu", "us").iter().for_each(|relay| relay.restore());
            }
            Self::Kill(name) => {
                let gateway = fabric.lab.gateway_mut(name).expect("a gateway of that name");
                gateway.start().await.expect("the gateway starts");
                gateway.ready().await.expect("the gateway becomes ready");
            }
        }
        fabric.whole().await;
        let complete =
            async || (fabric.ping("eu").await.len() == fabric.identities().len()).then_some(());
        wait::until(Duration::from_secs(60), complete).await.expect("the fabric is complete again");
        sleep(Duration::from_secs(30)).await;
    }
}

fn report(fault: Fault, allowed: &str, outages: &[Outage], doubled: usize) {
    let sum = |count: fn(&Outage) -> usize| outages.iter().map(count).sum::<usize>();
    println!("{fault:?}, {} times, allowed {allowed}:", outages.len());
    println!("  an answer was late or lost {}", times(outages, |outage| outage.lasted));
    println!("  an answer was lost {}", times(outages, |outage| outage.lost_for));
    println!(
        "  answers lost {}, late {}, doubled {doubled}; late because the machine was busy {}",
        sum(|outage| outage.lost),
        sum(|outage| outage.late),
        sum(|outage| outage.stalled),
    );
}

fn times(outages: &[Outage], of: fn(&Outage) -> Duration) -> String {
    let mut times: Vec<Duration> = outages.iter().map(of).collect();
    times.sort_unstable();
    let at = |index: usize| times.get(index).copied().unwrap_or_default().as_millis();
    format!(
        "for {} ms in the median, {} ms at most",
        at(times.len() / 2),
        at(times.len().saturating_sub(1))
    )
}
