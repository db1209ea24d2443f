//! Test that replaces certificates under load.

use std::time::Duration;

use antiphon_lab::{pki::Profile, wait};
use antiphon_tests::{Fabric, Load, MACHINE};

use crate::real::long::rolling::RATE;

/// The region whose gateway dials. The first gateway of the first region is the seed of a lab, so
/// the other region dials it.
const DIALS: &str = "us";
const ACCEPTS: &str = "eu";
/// The number of replacements of the dialling gateway's certificate.
const REPLACEMENTS: u32 = 50;
/// After this many of them, the certificate of the accepting gateway is replaced too. The link uses
/// it from its next set-up on.
const OTHER_EVERY: u32 = 10;
/// The number of requests that must be sent during each replacement, so that the test proves
/// something.
const REQUESTS_EACH: u32 = 20;
/// The time limit until a new certificate is used everywhere.
const PATIENCE: Duration = Duration::from_secs(20);

/// Each region has one gateway, so that no sibling hides a loss. In a lab, links and the broker
/// connection use the same certificate, so both are set up again each time.
#[tokio::test(flavor = "multi_thread")]
async fn certificates_replaced_fifty_times_under_load_lose_and_double_nothing() {
    let _alone = MACHINE.reserve().await;
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        // On a busy machine, the link could become suspect, and the other region would then dial.
        options.gateway_settings = toml::from_str("link.timeout = '30s'").unwrap();
    })
    .await;
    let load = Load::begin(&fabric, "eu", RATE).await;
    for number in 0..REPLACEMENTS {
        replace(&fabric, DIALS, number + 1, 1.0).await;
        if number % OTHER_EVERY == 0 {
            replace(&fabric, ACCEPTS, number / OTHER_EVERY + 1, 0.0).await;
        }
    }
    let answered = load.end().await;
    let (mut links, mut brokers, mut doubt) = (0.0, 0.0, 0.0);
    for region in [DIALS, ACCEPTS] {
        links += count(&fabric, region, "antiphon_link_handovers_total").await;
        brokers += count(&fabric, region, "antiphon_broker_handovers_total").await;
        doubt += count(&fabric, region, "antiphon_units_in_doubt").await;
    }
    println!(
        "{REPLACEMENTS} certificates replaced under load: {answered}; {doubt} in doubt; {links} \
         handovers of links (both ends count), {brokers} of broker connections",
    );
    answered.is_whole(&fabric).await;
    assert!(doubt < 1.0, "receipts were lost: {doubt} units are in doubt");
    assert!(answered.requests() >= (REPLACEMENTS * REQUESTS_EACH) as usize, "{answered}");
    let all = f64::from(REPLACEMENTS);
    assert!(links >= all && brokers >= all, "{links} {brokers}");
    fabric.conserved().await;
}

/// Replaces a gateway's certificate and key. Waits until this many more links and one more broker
/// connection use them.
async fn replace(fabric: &Fabric, region: &str, times: u32, more_links: f64) {
    let [before_links, before_broker] = handovers(fabric, region).await;
    let name = format!("{region}-1");
    let profile = Profile::gateway(&fabric.lab.manifest().fabric, region, &name);
    tokio::task::block_in_place(|| fabric.lab.pki().issue(&[profile], &|_| {})).unwrap();
    let used = wait::until(PATIENCE, async || {
        let [links, broker] = handovers(fabric, region).await;
        let renewed = count(fabric, region, "antiphon_certificate_renewals_total").await;
        let all = renewed >= f64::from(2 * times)
            && links >= before_links + more_links
            && broker > before_broker;
        all.then_some(())
    });
    if used.await.is_none() {
        let [links, broker] = handovers(fabric, region).await;
        let renewed = count(fabric, region, "antiphon_certificate_renewals_total").await;
        let links = links - before_links;
        let broker = broker - before_broker;
        panic!(
            "certificate {times} of {name} is not used: {renewed} renewals, {links} links, {broker}"
        );
    }
}

async fn handovers(fabric: &Fabric, region: &str) -> [f64; 2] {
    let links = count(fabric, region, "antiphon_link_handovers_total").await;
    [links, count(fabric, region, "antiphon_broker_handovers_total").await]
}

async fn count(fabric: &Fabric, region: &str, metric: &str) -> f64 {
    fabric.metric(region, metric, &[]).await as f64
}
