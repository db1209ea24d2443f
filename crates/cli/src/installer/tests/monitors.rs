//! The monitoring ports that the gateway of a cluster reads.

use super::*;
use crate::installer::document::{get, texts};

const SIBLING: &str = "--sibling broker.eu2.example.net";

fn monitors(config: &Config) -> String {
    let document: toml_edit::DocumentMut = config.text.parse().unwrap();
    texts(get(&document, &["broker", "monitors"])).join(" ")
}

/// Returns a machine as 0.5.0 leaves it: its port is on, but record and file have no monitors.
async fn installed_without_monitors(options: &str) -> Machine {
    let machine = Machine::new("plugin.choria.stats_port = 0");
    machine.install(&format!("{JOIN} {SIBLING} {options}")).await;
    machine.configure("plugin.choria.stats_address = localhost");
    machine
}

#[tokio::test]
async fn monitors_are_those_that_the_gateway_can_reach() {
    let machine = Machine::new("");
    let config = machine.install(&format!("{JOIN} {SIBLING}")).await;
    assert_eq!(monitors(&config), "http://127.0.0.1:8222");
    assert_eq!(config.gateway.as_str(), "eu-broker-eu-example-net");
    assert!(config.warnings.is_empty(), "{:?}", config.warnings);

    for (address, expected) in [
        ("::", "http://broker.eu.example.net:8222 http://broker.eu2.example.net:8222"),
        ("::1", "http://[::1]:8222"),
        ("192.0.2.1", "http://192.0.2.1:8222 http://broker.eu2.example.net:8222"),
    ] {
        machine.configure(&format!("plugin.choria.stats_address = {address}"));
        let config = machine.install("").await;
        assert_eq!(monitors(&config), expected);
        assert_eq!(config.broker.common.servers.len(), 1);
    }
}

#[tokio::test]
async fn monitor_is_added_by_a_run_without_options() {
    let machine = installed_without_monitors("").await;

    let outcome = machine.run("").await;

    assert_eq!(outcome.difference[1..], [r#"  broker.monitors: [] -> ["http://localhost:8222"]"#]);
}

#[tokio::test]
async fn monitors_stay_off_by_option() {
    let machine = installed_without_monitors("--no-monitors").await;

    let Outcome { config, consequences, .. } = machine.run("").await;

    assert!(config.broker.monitors.is_empty());
    assert_eq!(consequences, "", "the operator has chosen that");
    let first = Machine::new("").run(&format!("{JOIN} --no-monitors")).await.consequences;
    assert!(first.contains("--install --monitor"), "{first}");
}

#[tokio::test]
async fn monitor_of_the_operator_gets_no_second_address() {
    let machine = installed_without_monitors("").await;
    machine.edit(|text| text.replace("monitors = []", "monitors = ['http://127.0.0.1:8222']"));

    assert_eq!(monitors(&machine.install("").await), "http://127.0.0.1:8222");
}

#[tokio::test]
async fn monitoring_that_is_off_names_its_cure() {
    let machine = Machine::new("plugin.choria.stats_port = 0");

    let consequences = machine.run(&format!("{JOIN} {SIBLING}")).await.consequences;

    assert!(consequences.contains("choria::broker::stats_port"), "{consequences}");
}
