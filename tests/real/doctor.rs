//! Tests of `antiphon check` on fabrics with faults: it must find these codes and no others.

use std::{collections::BTreeSet, sync::OnceLock, time::Duration};

use antiphon_lab::{pki::Profile, wait};
use antiphon_testkit::nats::NatsCluster;
use antiphon_tests::{Fabric, run};
use serde_json::Value;

/// The time limit for a finding. A certificate has to be read again, and beacons and adverts have
/// to settle.
const PATIENCE: Duration = Duration::from_secs(90);
/// Codes that a busy machine causes in any fabric: slow answers, slow reports and clocks that jump.
const OF_THE_MACHINE: [&str; 4] = ["E2E-006", "E2E-007", "RUNT-008", "RUNT-009"];

/// Runs `antiphon check`. Returns its exit code and its JSON document.
async fn check(fabric: &Fabric, more: &[&str]) -> (Option<i32>, Value) {
    let dir = fabric.lab.dir().display().to_string();
    let output = run(&[&["check", "--lab", &dir, "-o", "json"], more].concat()).await;
    let value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)));
    (output.status.code(), value)
}

/// Returns the codes with findings, except those that a busy machine causes.
fn codes(value: &Value) -> BTreeSet<String> {
    let checks = value["checks"].as_array().expect("checks").iter();
    let found = checks.filter(|check| !check["findings"].as_array().expect("findings").is_empty());
    let codes = found.map(|check| check["code"].as_str().expect("a code").to_owned());
    codes.filter(|code| !OF_THE_MACHINE.contains(&code.as_str())).collect()
}

/// Waits until the check finds exactly these codes. It may find others in the meantime.
async fn finds(fabric: &Fabric, expected: &[&str]) -> Value {
    finds_with(fabric, &[], expected).await.1
}

/// Does the same with more arguments, and also returns the exit code.
async fn finds_with(fabric: &Fabric, more: &[&str], expected: &[&str]) -> (Option<i32>, Value) {
    let expected: BTreeSet<String> = expected.iter().map(|code| (*code).to_owned()).collect();
    let mut last = (None, Value::Null);
    let found = wait::until(PATIENCE, async || {
        last = check(fabric, more).await;
        (codes(&last.1) == expected).then_some(())
    });
    if found.await.is_none() {
        let checks = last.1["checks"].as_array().expect("checks").iter();
        let wrong: Vec<_> =
            checks.flat_map(|check| check["findings"].as_array()).flatten().collect();
        panic!("expected {expected:?}, found {:?}: {wrong:#?}", codes(&last.1));
    }
    last
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_names_what_was_broken_and_nothing_else() {
    let mut fabric = Fabric::up(|_| {}).await;

    // A healthy fabric: the check sends a real ping between every pair of regions.
    let healthy = finds(&fabric, &[]).await;
    let pairs = healthy["pairs"].as_array().expect("pairs");
    assert_eq!(pairs.len(), 6);
    assert!(pairs.iter().all(|pair| pair["by"] == "ping" && pair["nodes"] == 2), "{pairs:#?}");
    let expected = ["--expect-regions", "3", "--expect-gateways", "6", "--wait", "30s"];
    assert_eq!(check(&fabric, &expected).await.0, Some(0));
    let too_many = ["--expect-gateways", "7", "--no-ping"];
    assert_eq!(finds_with(&fabric, &too_many, &["MEMB-011"]).await.0, Some(2));

    // Replaces a certificate with one that was valid for a week and expires within the hour.
    let [week, hour] = [7 * 24, 1].map(|hours| Duration::from_secs(hours * 3600));
    let profile = Profile::gateway("lab", "us", "us-2").lasting(hour).aged(week);
    fabric.lab.pki().issue(&[profile], &|_| {}).expect("a certificate");
    let ending = finds(&fabric, &["IDENT-002"]).await;
    assert_eq!(ending["verdict"], "problem");

    // Kills a broker.
    let server = &mut fabric.lab.region_mut("ap").expect("a region").broker_mut().servers_mut()[0];
    server.process_mut().kill();
    // The check's own pings are the requests that find no route.
    finds(&fabric, &["BROK-001", "IDENT-002", "MEMB-013", "RUNT-005"]).await;

    // Drains a gateway, which does not come back.
    let dir = fabric.lab.dir().display().to_string();
    let drained = run(&["drain", "--lab", &dir, "--gateway", "us-2", "--wait"]).await;
    assert!(drained.status.success(), "{drained:?}");
    let codes = ["BROK-001", "MEMB-012", "MEMB-013", "RUNT-005"];
    finds(&fabric, &codes).await;
}

/// Runs `antiphon check --pre` for a gateway that trusts the fabric's CA, but whose own certificate
/// comes from another one.
async fn pre_of_foreign_ca(fabric: &Fabric, config: &str) -> Value {
    let mut table: toml::Table = std::fs::read_to_string(config).unwrap().parse().expect("TOML");
    let tls = toml::Value::try_from(fabric.foreign_certificate()).expect("TOML");
    table["link"].as_table_mut().expect("a table").insert("tls".to_owned(), tls);
    let file = fabric.folder().join("foreign/us-2.toml");
    std::fs::write(&file, table.to_string()).expect("a file");
    let file = file.display().to_string();
    let output = run(&["check", "--pre", "--config", &file, "-o", "json"]).await;
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// The port on which the broker of `eu` accepts leaf nodes.
static LEAF_PORT: OnceLock<u16> = OnceLock::new();

fn leaf(region: &str) -> String {
    let port = LEAF_PORT.get_or_init(|| antiphon_lab::ports::free().expect("a port"));
    match region {
        "eu" => format!("leafnodes {{ listen: \"127.0.0.1:{port}\" }}\n"),
        _ => format!("leafnodes {{ remotes: [{{ url: \"nats-leaf://127.0.0.1:{port}\" }}] }}\n"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_finds_regions_that_are_joined_by_leaf_nodes() {
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 1;
        options.broker_extra = leaf;
    })
    .await;
    let found = wait::until(PATIENCE, async || {
        let (code, value) = check(&fabric, &[]).await;
        let codes = codes(&value);
        let both = codes.contains("BROK-009") && codes.contains("BROK-015");
        (both && code == Some(2)).then_some(())
    });
    assert!(found.await.is_some(), "{:?}", codes(&check(&fabric, &[]).await.1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_configuration_is_tried_before_the_first_start() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 1;
    })
    .await;
    let config = fabric.lab.gateway("us-2").expect("a gateway").config().display().to_string();
    let pre = ["check", "--pre", "--config", &config, "-o", "json"];

    // The only finding is that a lab advertises localhost. While the gateway runs, its own use of
    // its addresses is not one.
    let running: Value = serde_json::from_slice(&run(&pre).await.stdout).expect("JSON");
    assert_eq!(codes(&running), ["PRE-013".to_owned()].into(), "{running:#}");

    let gateway = fabric.lab.gateway_mut("us-2").expect("a gateway");
    gateway.process().terminate();
    gateway.process_mut().end(PATIENCE).await;
    let output = run(&pre).await;
    let stopped: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(codes(&stopped), ["PRE-013".to_owned()].into(), "{stopped:#}");
    assert_eq!(output.status.code(), Some(0), "a warning does not fail the check");

    // The check finds a broker that allows fewer subscriptions for each connection than the gateway
    // needs.
    let nats = NatsCluster::start(1, "max_subscriptions: 5").await;
    let text = std::fs::read_to_string(&config).expect("a configuration");
    let mut limited: toml::Table = text.parse().expect("TOML");
    let servers = toml::Value::from(nats.cluster.urls());
    limited.insert(
        "broker".to_owned(),
        toml::Table::from_iter([("servers".to_owned(), servers)]).into(),
    );
    let file = std::path::Path::new(&config).with_file_name("limited.toml");
    std::fs::write(&file, limited.to_string()).expect("a file");
    let file = file.display().to_string();
    let output = run(&["check", "--pre", "--config", &file, "-o", "json"]).await;
    let found: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert!(codes(&found).contains("PRE-015"), "{found:#}");
    assert!(found.to_string().contains("max_subscriptions is reached"), "{found:#}");

    // The gateways that run do not trust the CA of the new one.
    let rejected = pre_of_foreign_ca(&fabric, &config).await;
    assert!(codes(&rejected).contains("PRE-012"), "{rejected:#}");
    assert!(
        rejected.to_string().contains("'CN=Foreign CA', the CA of us-2, to [link] tls.ca"),
        "{rejected:#}"
    );

    // The check also finds an expired certificate.
    let profile = Profile::gateway("lab", "us", "us-2").lasting(Duration::from_secs(1));
    fabric.lab.pki().issue(&[profile], &|_| {}).expect("a certificate");
    let expired = wait::until(PATIENCE, async || {
        let output = run(&pre).await;
        let value: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let told = output.stdout.windows(7).any(|word| word == b"expired");
        (codes(&value) == ["PRE-001".to_owned()].into() && told).then_some(())
    });
    assert!(expired.await.is_some(), "an expired certificate is found");

    // The running gateways did not take any of these checks for messages.
    for gateway in ["eu-1", "eu-2", "us-1"] {
        let gateway = fabric.lab.gateway(gateway).expect("a gateway");
        let drops = antiphon_tests::drops(gateway).await;
        assert!(drops.is_empty(), "{}: {drops:?}", gateway.name());
    }
    let settled = wait::until(PATIENCE, async || {
        let mut found = codes(&check(&fabric, &[]).await.1);
        found.remove("MEMB-016"); // Until the others have forgotten the gateway that left.
        // The link and the beacon of the gateway with a certificate of another CA were refused.
        found.retain(|code| !["IDENT-006", "IDENT-007"].contains(&code.as_str()));
        (found == ["MEMB-012".to_owned()].into()).then_some(())
    });
    assert!(settled.await.is_some(), "{:?}", codes(&check(&fabric, &[]).await.1));
}
