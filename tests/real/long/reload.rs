//! Tests that change the configuration of running gateways.

use std::{collections::BTreeSet, fs, time::Duration};

use antiphon_lab::{Gateway, names::FABRIC, wait};
use antiphon_testkit::pki::{Authority, Subject, serial_of};
use antiphon_tests::{Fabric, Load, MACHINE, even_costs, run};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use toml::Table;

/// The number of requests a second.
const RATE: u32 = 100;
const PATIENCE: Duration = Duration::from_secs(30);

/// Changes a gateway's file.
fn edit(gateway: &Gateway, change: impl FnOnce(&mut Table)) {
    let mut file: Table = fs::read_to_string(gateway.config()).unwrap().parse().unwrap();
    change(&mut file);
    fs::write(gateway.config(), file.to_string()).unwrap();
}

/// Sets a key of `[link] tls`.
fn set_tls(file: &mut Table, key: &str, value: impl serde::Serialize) {
    let tls = file["link"]["tls"].as_table_mut().unwrap();
    tls.insert(key.to_owned(), toml::Value::try_from(value).unwrap());
}

/// Reloads the gateways of a region, and returns the changes that the command prints.
async fn reload(fabric: &Fabric, region: &str) -> String {
    let admin = fabric.lab.gateway(&format!("{region}-1")).unwrap().admin();
    let output = run(&["gateway", "reload", "--whole-region", "--admin", &admin]).await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the gateways with which a gateway has a link that is up.
async fn linked(gateway: &Gateway) -> Vec<String> {
    let output = run(&["links", "--admin", &gateway.admin(), "-o", "json"]).await;
    let value: Value = serde_json::from_slice(&output.stdout).unwrap();
    let up = value["links"].as_array().unwrap().iter().filter(|link| link["state"] == "up");
    up.map(|link| link["gateway"].as_str().unwrap().to_owned()).collect()
}

/// Waits until the gateways of `eu` have received this many more messages from their broker.
async fn under_load(fabric: &Fabric, requests: u64) {
    let received =
        async || fabric.metric("eu", "antiphon_broker_received_messages_total", &[]).await;
    let before = received().await;
    let more = wait::until(PATIENCE, async || (received().await > before + requests).then_some(()));
    more.await.expect("the load runs");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_and_a_revocation_under_load_lose_and_double_nothing() {
    let _alone = MACHINE.reserve().await;
    let mut fabric = Fabric::up(|options| {
        (options.nodes, options.v2_nodes) = (1, 1);
        options.gateway_settings = even_costs();
        let export: Table = "export.collectives = ['mcollective']".parse().unwrap();
        options.gateway_settings.extend(export);
    })
    .await;
    // A revocation needs the serial number of the certificate.
    let ca = Authority::read(fabric.lab.pki().ca().parent().unwrap());
    let subject = Subject::uri(&format!("antiphon://{FABRIC}/ap/ap-2"));
    let stolen = ca.write("ap-2", &subject.with_serial(serial_of("ap-2")));
    edit(fabric.lab.gateway("ap-2").unwrap(), |file| {
        set_tls(file, "certificate", &stolen.certificate);
        set_tls(file, "key", &stolen.key);
    });
    fabric.restart("ap-2").await;
    fabric.whole().await;
    let crl = fabric.folder().join("crl.pem");
    fs::write(&crl, ca.crl_of(&["ap-2"])).unwrap();
    let ping_v2 = ["ping", "--region", "eu", "--protocol", "v2", "--timeout", "2"];
    let in_v1: BTreeSet<String> = fabric.ping("eu").await.into_keys().collect();
    assert_eq!(in_v1.len(), 3);

    let load = Load::for_nodes(&fabric, "eu", RATE, in_v1.clone()).await;
    for region in ["eu", "us", "ap"] {
        under_load(&fabric, 30).await;
        for gateway in fabric.lab.region(region).unwrap().gateways() {
            edit(gateway, |file| {
                file["export"]["collectives"] = vec!["mcollective", "choria"].into()
            });
        }
        let changed = r#"export.collectives: ["mcollective"] -> ["mcollective", "choria"]"#;
        let expected = format!("{region}-2: {changed}\n{region}-1: {changed}\n");
        assert_eq!(reload(&fabric, region).await, expected);
    }
    let exported = wait::until(PATIENCE, async || {
        let answers = fabric.answers(&ping_v2).await;
        assert!(answers.values().all(|count| *count == 1), "{answers:?}");
        (answers.len() == 3).then_some(())
    });
    exported.await.expect("the nodes of the new collective answer from all regions");
    let answered = load.end().await;
    println!("export: {answered}");
    answered.is_whole(&fabric).await;

    // The messages of `ap` that the revoked gateway holds at that moment cannot be saved.
    let stay = &in_v1 - &fabric.nodes_of("ap");
    let load = Load::for_nodes(&fabric, "eu", RATE, stay).await;
    let stolen = fabric.lab.gateway("ap-2").unwrap();
    for gateway in fabric.gateways().filter(|gateway| gateway.name() != stolen.name()) {
        under_load(&fabric, 30).await;
        edit(gateway, |file| set_tls(file, "crl", [&crl]));
        let pid = Pid::from_raw(gateway.process().pid().unwrap().try_into().unwrap());
        kill_process(pid.unwrap(), Signal::HUP).unwrap();
    }
    let alone = wait::until(PATIENCE, async || linked(stolen).await.is_empty().then_some(()));
    alone.await.expect("all links of the revoked gateway close");
    under_load(&fabric, 100).await;
    let answered = load.end().await;
    println!("revocation: {answered}");
    answered.is_whole(&fabric).await;
    // The other gateway of its region carries on.
    assert_eq!(fabric.ping("eu").await, in_v1.into_iter().map(|node| (node, 1)).collect());
    assert_eq!(linked(fabric.lab.gateway("eu-1").unwrap()).await.len(), 4);
}
