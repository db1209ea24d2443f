//! The round trip of requests, with and without registration data on the same links.

use std::time::Duration;

use antiphon_tests::{Caller, Fabric, Peer, pong};
use bytes::Bytes;
use tokio::{
    task::JoinHandle,
    time::{Instant, interval, sleep},
};

use crate::{CENTRE, REGISTRATION, SENDERS, data};

const DISCOVERY: &str = "mcollective.broadcast.agent.discovery";
const ROUNDS: usize = 25;
const MEASURED: Duration = Duration::from_secs(2);
/// The time after a change of the traffic before a measurement begins.
const SETTLE: Duration = Duration::from_millis(500);
const PATIENCE: Duration = Duration::from_secs(10);
/// Choria's default interval between registrations.
const INTERVAL: Duration = Duration::from_secs(300);
/// The rate limit of a region's two gateways, in bytes a second.
const LIMIT: f64 = (2 << 20) as f64;

/// Compares the round trips of a client in the centre to a node in another region.
///
/// All registration data is new, so that gateways send all of it. It is not signed, because that
/// work of the nodes would delay requests on this machine.
pub(crate) async fn measure(fabric: &Fabric, nodes: usize, message_bytes: usize) {
    let node = tokio::spawn(answer(Peer::connect(&fabric.lab, SENDERS[0]).await));
    let mut client = Client::connect(fabric).await;
    let usual = nodes as f64 / INTERVAL.as_secs_f64();
    let loads = [
        (0.0, "none".to_owned()),
        (usual, format!("{nodes} nodes in each region, every {} s", INTERVAL.as_secs())),
        (LIMIT / message_bytes as f64, "as much as the rate limit admits".to_owned()),
    ];
    let mut medians = vec![Vec::new(); loads.len()];
    let mut next = data::MESSAGES;
    for round in 0..ROUNDS {
        for turn in 0..loads.len() {
            let load = (round + turn) % loads.len();
            let rate = loads[load].0;
            // They are made in advance, because that would take processor time from the gateways.
            let count = (rate * (SETTLE + MEASURED).as_secs_f64()).ceil() as usize;
            let messages = data::messages(next..next + count, message_bytes);
            next += count;
            let tasks = register(fabric, rate, &messages).await;
            sleep(SETTLE).await;
            medians[load].push(client.median().await);
            tasks.iter().for_each(JoinHandle::abort);
        }
    }
    node.abort();
    println!("round trips, medians of {ROUNDS} rounds; ratios of the same round to no data:");
    for ((_, load), times) in loads.iter().zip(&medians) {
        let ratios = times.iter().zip(&medians[0]).map(|(time, none)| time / none);
        let [least, ratio, most] = quartiles(ratios.collect());
        let [_, time, _] = quartiles(times.clone());
        println!("{:.3} ms, ratio {ratio:.3} ({least:.3} to {most:.3}): {load}", time * 1e3);
    }
}

/// Returns the quartiles of some values.
fn quartiles(mut values: Vec<f64>) -> [f64; 3] {
    values.sort_by(f64::total_cmp);
    [1, 2, 3].map(|quarter| values[values.len() * quarter / 4])
}

/// A client that waits for each answer before it sends the next request.
struct Client {
    peer: Peer,
    caller: Caller,
    next: u64,
}

impl Client {
    async fn connect(fabric: &Fabric) -> Self {
        let mut peer = Peer::connect(&fabric.lab, CENTRE).await;
        peer.subscribe("mcollective.reply.>").await;
        Self { peer, caller: Caller::of(&fabric.lab, CENTRE), next: 1 }
    }

    /// Returns the median round trip of the next seconds.
    async fn median(&mut self) -> f64 {
        let end = Instant::now() + MEASURED;
        let mut times = Vec::new();
        while Instant::now() < end {
            let (request, _) = self.caller.ping(self.next);
            self.next += 1;
            let begun = Instant::now();
            self.peer.publish(DISCOVERY, request).await;
            self.peer.message(begun + PATIENCE).await.expect("an answer");
            times.push(begun.elapsed().as_secs_f64());
        }
        quartiles(times)[1]
    }
}

/// Answers all requests as one node.
async fn answer(mut broker: Peer) {
    broker.subscribe(DISCOVERY).await;
    loop {
        let deadline = Instant::now() + PATIENCE;
        let Some(request) = broker.message(deadline).await else { continue };
        let (subject, reply) = pong("probe.example.net", &request.payload);
        broker.publish(&subject, reply).await;
    }
}

/// Publishes the messages in all regions, so many a second in each.
async fn register(fabric: &Fabric, rate: f64, messages: &[Bytes]) -> Vec<JoinHandle<()>> {
    let mut tasks = Vec::new();
    if !messages.is_empty() {
        for region in [CENTRE, SENDERS[0], SENDERS[1]] {
            let mut broker = Peer::connect(&fabric.lab, region).await;
            let messages = messages.to_vec();
            tasks.push(tokio::spawn(async move {
                let mut tick = interval(Duration::from_secs_f64(1.0 / rate));
                for message in messages {
                    tick.tick().await;
                    broker.publish(REGISTRATION, message).await;
                }
            }));
        }
    }
    tasks
}
