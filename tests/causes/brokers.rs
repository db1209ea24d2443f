//! Faults of brokers, and of the connections to them.

use crate::causes::bench::{Bench, Original};

pub(crate) async fn stopped(bench: &mut Bench) {
    bench.settle().await;
    let broker = bench.fabric.lab.region_mut("us").unwrap().broker_mut();
    broker.servers_mut()[0].process_mut().kill();
    let words = ["us-", "not been connected to its broker", "refused"];
    bench.names("a broker is stopped", &words).await;
    bench.start_broker("us").await;
}

/// Denies a subscription that only gateways need.
pub(crate) async fn without_permission(bench: &mut Bench) {
    const USERS: &str = "authorization { users = [{ user: all, password: all, permissions: {
      subscribe: { deny: [\"mcollective.node.> antiphon_lab\"] } } }] }
      no_auth_user: all\n";
    bench.settle().await;
    let original = Original::change(&broker_config(bench), |text| format!("{text}{USERS}"));
    bench.start_broker("us").await;
    let words = ["us-", "may not subscribe on mcollective.node.>"];
    bench.names("the broker denies one subject", &words).await;
    original.restore();
    bench.start_broker("us").await;
}

pub(crate) async fn monitoring_port_closed(bench: &mut Bench) {
    bench.settle().await;
    let original = Original::change(&broker_config(bench), |text| {
        let rest = text.lines().filter(|line| !line.starts_with("http:"));
        rest.map(|line| format!("{line}\n")).collect()
    });
    bench.start_broker("us").await;
    let monitor = bench.fabric.lab.region("us").unwrap().broker().monitors()[0].clone();
    bench.names("a monitoring port is closed", &[&monitor, "refused"]).await;
    original.restore();
    bench.start_broker("us").await;
}

pub(crate) async fn of_another_region(bench: &mut Bench) {
    bench.settle().await;
    let servers = bench.fabric.lab.region("eu").unwrap().broker().urls();
    let original = Original::change_toml(&bench.config("us-2"), |config| {
        config["broker"]["servers"] = servers.into();
    });
    bench.start_again("us-2");
    let words = ["us-2", "uses the broker of region eu", "[broker] servers"];
    bench.names("a gateway uses the broker of another region", &words).await;
    original.restore();
    bench.start_again("us-2");
}

fn broker_config(bench: &Bench) -> std::path::PathBuf {
    bench.fabric.lab.region("us").unwrap().broker().servers()[0].config().to_owned()
}
