//! Measures requests between two regions while one node floods its broker. Exits with 1 if a goal is
//! missed. Run it with `make bench-hostile`; an argument sets the seconds for each flood.

#![allow(clippy::print_stdout, reason = "the program prints its results")]
#![allow(clippy::indexing_slicing, reason = "a measurement fails by panicking")]

mod floods;

use std::{process::ExitCode, time::Duration};

use antiphon_tests::{Caller, Fabric, Peer, even_costs, memory_kib, pong};
use tokio::time::{Instant, sleep, sleep_until};

use self::floods::Flood;

/// The region of the client, and that of the two nodes.
const HOME: &str = "eu";
const ATTACKED: &str = "us";
const PROBE: &str = "probe.example.net";
const BYTES_PER_SECOND: f64 = 10e6;
const SECONDS: u64 = 10;
/// The time after which a request counts as lost.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(10);
const ROUND_TRIP_MAX: Duration = Duration::from_millis(100);
/// The default limits on messages from the broker and on the queues for two regions, and the program.
const MEMORY_KIB_MAX: u64 = 256 << 10;

/// A client that asks one node, one request at a time.
struct Client {
    peer: Peer,
    caller: Caller,
    next: u64,
}

#[tokio::main]
async fn main() -> ExitCode {
    let seconds = std::env::args().nth(1).map_or(SECONDS, |text| text.parse().expect("seconds"));
    let fabric = Fabric::up(|options| {
        options.nodes = 1;
        options.gateway_settings = even_costs();
        let events = "[events]\nsend = ['registration']\nreceive = { kinds = ['registration'] }";
        options.gateway_settings.extend(toml::from_str::<toml::Table>(events).expect("valid TOML"));
    })
    .await;
    fabric.sends_events(ATTACKED, HOME).await;
    let mut probe = Peer::connect(&fabric.lab, ATTACKED).await;
    probe.subscribe(&format!("mcollective.node.{PROBE}")).await;
    tokio::spawn(answer(probe));
    let mut client = Client::connect(&fabric).await;

    println!(
        "{:<28} {:>5} {:>8} {:>5} {:>8} {:>7} {:>5}",
        "flood", "MB/s", "requests", "lost", "99 % ms", "suspect", "MiB"
    );
    let mut is_good = true;
    for flood in prepare(&fabric, &mut client).await {
        is_good &= measure(&fabric, &mut client, flood, Duration::from_secs(seconds)).await;
    }
    if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Lets the compromised node overhear a beacon and a request, and returns its floods.
async fn prepare(fabric: &Fabric, client: &mut Client) -> Vec<Flood> {
    let deadline = Instant::now() + PATIENCE * 4;
    let mut node = Peer::connect(&fabric.lab, ATTACKED).await;
    node.subscribe("antiphon.beacon.>").await;
    let beacon = node.message(deadline).await.expect("a beacon");
    let mut node = Peer::connect(&fabric.lab, ATTACKED).await;
    node.subscribe(&format!("mcollective.node.{PROBE}")).await;
    client.round_trip().await.expect("an answer before any flood");
    let request = node.message(deadline).await.expect("a request");
    let caller = Caller::of(&fabric.lab, ATTACKED);
    floods::all(&caller, &request.payload, (beacon.subject, beacon.payload))
}

/// Prints the results for one flood. Returns true if they meet the goals.
async fn measure(fabric: &Fabric, client: &mut Client, flood: Flood, lasts: Duration) -> bool {
    let (name, end) = (flood.name, Instant::now() + lasts);
    let sending = tokio::spawn(send(Peer::connect(&fabric.lab, ATTACKED).await, flood, end));
    let asking = async {
        let mut trips = Vec::new();
        while Instant::now() < end {
            trips.push(client.round_trip().await);
            sleep(PAUSE).await;
        }
        trips
    };
    let (trips, suspect) = tokio::join!(asking, most_suspect_links(fabric, end));
    let rate = sending.await.expect("the flood ends") / lasts.as_secs_f64() / 1e6;
    let lost = trips.iter().filter(|trip| trip.is_none()).count();
    let mut trips: Vec<Duration> = trips.iter().map(|trip| trip.unwrap_or(PATIENCE)).collect();
    trips.sort_unstable();
    let (count, slow) = (trips.len(), trips[trips.len() * 99 / 100]);
    let pids = fabric.gateways().map(|gateway| gateway.process().pid().expect("it runs"));
    let peak = pids.map(|pid| memory_kib(pid, "VmHWM")).max().unwrap_or_default();
    let is_good = lost == 0 && suspect == 0 && slow < ROUND_TRIP_MAX && peak <= MEMORY_KIB_MAX;
    let (millis, mebibytes) = (slow.as_secs_f64() * 1e3, peak >> 10);
    let verdict = if is_good { "" } else { "  goal missed" };
    println!(
        "{name:<28} {rate:>5.1} {count:>8} {lost:>5} {millis:>8.1} {suspect:>7} {mebibytes:>5}{verdict}"
    );
    is_good
}

/// Returns the largest number of links of the attacked region that were suspect at once.
async fn most_suspect_links(fabric: &Fabric, end: Instant) -> u64 {
    let mut most = 0;
    while Instant::now() < end {
        most = most.max(fabric.metric(ATTACKED, "antiphon_link_suspect", &[]).await);
        sleep(Duration::from_millis(500)).await;
    }
    most
}

/// Publishes a flood until `end`, and returns the bytes of its payloads.
async fn send(mut node: Peer, flood: Flood, end: Instant) -> f64 {
    let (begun, mut bytes) = (Instant::now(), 0.0);
    for message in flood.messages.iter().cycle().take_while(|_| Instant::now() < end) {
        let due = begun + Duration::from_secs_f64(bytes / BYTES_PER_SECOND);
        if due > Instant::now() {
            sleep_until(due).await;
        }
        node.publish(&flood.subject, message.clone()).await;
        bytes += message.len() as f64;
    }
    bytes
}

/// Answers all requests as the node [`PROBE`].
async fn answer(mut broker: Peer) {
    loop {
        let Some(request) = broker.message(Instant::now() + PATIENCE).await else { continue };
        let (subject, reply) = pong(PROBE, &request.payload);
        broker.publish(&subject, reply).await;
    }
}

impl Client {
    async fn connect(fabric: &Fabric) -> Self {
        let mut peer = Peer::connect(&fabric.lab, HOME).await;
        let caller = Caller::of(&fabric.lab, HOME);
        let (_, reply_to) = caller.ping(0);
        let (stem, _) = reply_to.rsplit_once('.').expect("a reply subject");
        peer.subscribe(&format!("{stem}.*")).await;
        Self { peer, caller, next: 1 }
    }

    /// Returns the time until the answer to a new request, or `None` if it is lost.
    async fn round_trip(&mut self) -> Option<Duration> {
        let (request, reply_to) = self.caller.ping(self.next);
        self.next += 1;
        let begun = Instant::now();
        self.peer.publish(&format!("mcollective.node.{PROBE}"), request).await;
        while self.peer.message(begun + PATIENCE).await?.subject != reply_to {}
        Some(begun.elapsed())
    }
}
