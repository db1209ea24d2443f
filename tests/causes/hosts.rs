//! Faults of the name servers, the log and the disks of a gateway.

use antiphon_tests::{SickHost, run};

use crate::causes::bench::Bench;

pub(crate) async fn slow_name_server(bench: &mut Bench, host: &SickHost) {
    start_on(bench, host).await;
    host.begin("slow-dns");
    bench.names("a name server is off", &["RUNT-050 warning", "us-2", "DNS is slow"]).await;
    host.end("slow-dns");
}

/// The gateway starts without any address, so it cannot reach its broker.
pub(crate) async fn silent_name_servers(bench: &mut Bench, host: &SickHost) {
    start_on(bench, host).await;
    host.begin("silent-dns");
    bench.start_program("us-2", host.program());
    let words = ["RUNT-050 problem", "us-2", "DNS does not answer"];
    bench.names("all name servers are silent", &words).await;
    host.end("silent-dns");
}

pub(crate) async fn stalled_log(bench: &mut Bench, host: &SickHost) {
    start_on(bench, host).await;
    host.begin("stalled-log");
    command(bench, &["gateway", "reload"]).await;
    bench.names("the reader of a log stalls", &["RUNT-051", "us-2", "not being read"]).await;
    host.end("stalled-log");
}

pub(crate) async fn hung_disk(bench: &mut Bench, host: &SickHost) {
    start_on(bench, host).await;
    host.begin("hung-disk");
    command(bench, &["halt", "--collective", "other", "--for", "10s"]).await;
    bench.names("a disk hangs", &["RUNT-052", "us-2", "the disk does not respond"]).await;
    host.end("hung-disk");
}

async fn start_on(bench: &mut Bench, host: &SickHost) {
    bench.fabric.restart_as("us-2", host.program()).await;
    bench.settle().await;
}

async fn command(bench: &Bench, words: &[&str]) {
    let admin = bench.fabric.lab.gateway("us-2").unwrap().admin();
    run(&[words, &["--admin", &admin]].concat()).await;
}
