//! Tests that gateways, brokers, nodes and clients accept the files of the three-region example.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use antiphon_client::config::{Profile, Source};

use crate::machine::Machine;

/// Copies a file to the machine, and replaces the folders in its paths by the machine's folder.
fn put(machine: &Machine, file: &Path) -> PathBuf {
    let here = machine.folder().display().to_string();
    let text = fs::read_to_string(file).unwrap();
    let text = text.replace("/etc/antiphon", &here).replace("/etc/nats", &here);
    let path = machine.folder().join(file.file_name().unwrap());
    fs::write(&path, text).unwrap();
    path
}

#[test]
fn gateways_are_configured_without_a_problem() {
    let mut seen = 0;
    for (region, folder) in regions() {
        for number in [1, 2] {
            let gateway = format!("{region}-{number}");
            let machine = Machine::new();
            let uri = format!("antiphon://acme/{region}/{gateway}");
            let uri = (region != "us").then_some(uri.as_str());
            machine.issue("gateway", &format!("{gateway}.example.net"), uri);
            put(&machine, &folder.join("policy.toml"));
            let file = put(&machine, &folder.join(&gateway).join("gateway.toml"));
            let config = antiphon_gateway::config::check(&file).unwrap();
            assert_eq!(config.gateway.to_string(), gateway);
            assert_eq!(config.region.to_string(), region);
            seen += 1;
        }
    }
    assert_eq!(seen, 6);
}

#[test]
fn brokers_take_their_configuration() {
    let Some(server) = nats_server() else {
        panic!("nats-server is missing: run `make test`");
    };
    for (region, folder) in regions() {
        for number in [1, 2, 3] {
            let machine = Machine::new();
            machine.issue("server", &format!("broker{number}.{region}.example.net"), None);
            let file = put(&machine, &folder.join(format!("broker{number}/nats-server.conf")));
            let tested = Command::new(&server).arg("-t").arg("-c").arg(&file).output().unwrap();
            let said = String::from_utf8_lossy(&tested.stderr);
            assert!(tested.status.success(), "{region} broker{number}: {said}");
        }
    }
}

#[test]
fn nodes_and_clients_are_configured_without_a_problem() {
    for (region, folder) in regions() {
        let machine = Machine::new();
        machine.issue("node", &format!("web1.{region}.example.net"), None);
        machine.issue("alice", "alice.mcollective", None);
        let node = put(&machine, &folder.join("node.toml"));
        antiphon_node::config::NodeConfig::load(&node).unwrap();
        let client = Source::File(put(&machine, &folder.join("client.toml")));
        Profile::load(&client, &[], &antiphon_client::Environment::default()).unwrap();
    }
}

fn regions() -> Vec<(String, PathBuf)> {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/examples/three-regions");
    ["eu", "us", "ap"].map(|region| (region.to_owned(), top.join(region))).into()
}

fn nats_server() -> Option<PathBuf> {
    antiphon_lab::nats::find().ok()
}
