//! Measures the processor time that the audit log costs a gateway. Run it with `make bench-audit`.
//!
//! Two regions send each other the same requests. One of their gateways writes an audit log, in turn.

#![allow(clippy::print_stdout, reason = "the program prints its results")]
#![allow(clippy::indexing_slicing, reason = "a measurement fails by panicking")]

use std::{fs, time::Duration};

use antiphon_tests::{Fabric, Load};
use tokio::time::sleep;

use self::process::Watched;

#[allow(dead_code, reason = "bench-fabric measures memory too")]
#[path = "fabric/process.rs"]
mod process;

/// Requests that each region sends in a second.
const RATE: u32 = 200;
const ROUNDS: usize = 8;
const WARM_UP: Duration = Duration::from_secs(3);
const MEASURED: Duration = Duration::from_secs(20);
const GATEWAYS: [&str; 2] = ["eu-1", "us-1"];

#[tokio::main]
async fn main() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
    })
    .await;
    let gateways: Vec<_> = fabric.gateways().map(|gateway| gateway.config().to_owned()).collect();
    let plain: Vec<String> =
        gateways.iter().map(|file| fs::read_to_string(file).expect("a configuration")).collect();
    let mut ratios = Vec::new();
    for round in 0..ROUNDS {
        let audited = round % 2;
        let log = format!("{}\n[audit]\nfile = \"audit.jsonl\"\n", plain[audited]);
        fs::write(&gateways[audited], log).expect("the folder is ours");
        fs::write(&gateways[1 - audited], &plain[1 - audited]).expect("the folder is ours");
        for name in GATEWAYS {
            fabric.restart(name).await;
        }
        fabric.whole().await;
        let used = measure(&fabric).await;
        let ratio = used[audited] / used[1 - audited];
        println!(
            "{}: {:.2} s with an audit log, {:.2} s without, ratio {ratio:.3}",
            GATEWAYS[audited],
            used[audited],
            used[1 - audited]
        );
        ratios.push(ratio);
    }
    ratios.sort_by(f64::total_cmp);
    let median = f64::midpoint(ratios[ROUNDS / 2 - 1], ratios[ROUNDS / 2]);
    println!(
        "{RATE} requests a second each way for {} s, median of {ROUNDS} ratios: {median:.3}",
        MEASURED.as_secs()
    );
}

/// Returns the processor time of each gateway under load, in seconds.
async fn measure(fabric: &Fabric) -> [f64; 2] {
    let loads = [Load::begin(fabric, "eu", RATE).await, Load::begin(fabric, "us", RATE).await];
    let watched = GATEWAYS.map(|name| {
        let gateway = fabric.gateways().find(|gateway| gateway.name() == name);
        let pid = gateway.and_then(|gateway| gateway.process().pid()).expect("it runs");
        Watched { pid, is_gateway: true }
    });
    sleep(WARM_UP).await;
    let before = [watched[0].cpu(), watched[1].cpu()];
    sleep(MEASURED).await;
    let used = [watched[0].cpu() - before[0], watched[1].cpu() - before[1]];
    for load in loads {
        load.end().await.is_whole(fabric).await;
    }
    used
}
