//! Gateways, nodes and commands whose name servers, logs, disks or pipes fail.

use std::{fs, path::PathBuf, process::Stdio, time::Duration};

use antiphon_lab::{process::Process, wait};
use antiphon_tests::{Fabric, SickHost, program, run};
use tokio::{process::Command, time::timeout};

const PATIENCE: Duration = Duration::from_secs(60);

async fn two_regions() -> Fabric {
    Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.nodes = 1;
    })
    .await
}

fn node(fabric: &mut Fabric) -> &mut Process {
    fabric.lab.region_mut("us").unwrap().nodes_mut()[0].process_mut()
}

fn node_config(fabric: &mut Fabric) -> PathBuf {
    let identity = fabric.nodes_of("us").pop_first().unwrap();
    node(fabric).log().with_file_name(format!("nodes/{identity}.toml"))
}

/// Writes the file of a client whose time to connect is shorter than a slow look-up.
fn impatient_client(fabric: &Fabric) -> PathBuf {
    let servers = fabric.lab.region("eu").unwrap().broker().urls();
    let user = fabric.lab.pki().files(antiphon_lab::names::USER);
    let text = format!(
        "collectives = ['mcollective']\n[broker]\nservers = {servers:?}\nconnect_timeout = '4s'\n\
         [security.v1]\ncertificate = {:?}\nkey = {:?}\nca = {:?}\n",
        user.certificate, user.key, user.ca
    );
    let file = fabric.folder().join("impatient.toml");
    fs::write(&file, text).unwrap();
    file
}

/// Restarts the node and the gateway of `us` on the host.
async fn move_to(fabric: &mut Fabric, host: &SickHost) {
    node(fabric).kill();
    node(fabric).replace_program(host.program());
    node(fabric).start().unwrap();
    fabric.restart_as("us-1", host.program()).await;
    until_both_answer(fabric).await;
}

async fn until_both_answer(fabric: &Fabric) {
    let ping = ["ping", "--region", "eu", "--expect", "2", "--timeout", "4"];
    let both = async || (fabric.answers(&ping).await.len() == 2).then_some(());
    assert!(wait::until(PATIENCE, both).await.is_some(), "a node does not answer");
}

/// Waits until a command at `us-1` prints a text.
async fn until_printed(fabric: &Fabric, command: &[&str], text: &str) {
    let admin = fabric.lab.gateway("us-1").unwrap().admin();
    let mut last = String::new();
    let printed = wait::until(PATIENCE, async || {
        let output = run(&[command, &["--admin", &admin]].concat()).await;
        last = String::from_utf8_lossy(&output.stdout).into_owned();
        last.contains(text).then_some(())
    });
    assert!(printed.await.is_some(), "no {text:?} in {last}");
}

async fn assert_stops(process: &mut Process) {
    process.terminate();
    let status = process.end(PATIENCE).await;
    assert!(status.is_some_and(|status| status.success()), "{}: {status:?}", process.name());
}

fn broken_pipe() -> Stdio {
    let (_reader, writer) = std::io::pipe().unwrap();
    writer.into()
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_and_silent_name_servers_stop_no_connection() {
    let mut fabric = two_regions().await;
    let host = SickHost::new(fabric.folder());
    host.begin("slow-dns");
    let file = impatient_client(&fabric);
    let mut client = Command::new(host.program());
    client.args(["ping", "--expect", "1", "--timeout", "20", "--config"]).arg(file);

    let mut check = Command::new(host.program());
    let admin = fabric.lab.gateway("eu-1").unwrap().admin();
    check.args(["check", "--no-ping", "-o", "short", "--admin", &admin]);
    let checking = wait::until(PATIENCE, async || {
        let text = String::from_utf8(check.output().await.unwrap().stdout).unwrap();
        (text.contains(" checks: ") && !text.contains("BROK-011")).then_some(())
    });

    let (output, checked, ()) =
        tokio::join!(client.output(), checking, move_to(&mut fabric, &host));

    let output = output.unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("1 replies"), "{output:?}");
    until_printed(&fabric, &["status"], "DNS is slow for localhost").await;
    let admin = fabric.lab.gateway("us-1").unwrap().admin();
    let is_good = async || {
        let output = run(&["status", "--strict", "--admin", &admin]).await;
        let is_named = String::from_utf8_lossy(&output.stdout).contains("DNS is slow");
        (is_named && output.status.success()).then_some(())
    };
    assert!(wait::until(PATIENCE, is_good).await.is_some(), "slow DNS fails --strict");
    assert!(checked.is_some(), "check cannot read a monitoring port");

    host.begin("silent-dns");
    let server = &mut fabric.lab.region_mut("us").unwrap().broker_mut().servers_mut()[0];
    server.process_mut().kill();
    server.start().await.unwrap();
    until_both_answer(&fabric).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_state_disk_and_stalled_log_stop_no_reading_and_no_exit() {
    let mut fabric = two_regions().await;
    let host = SickHost::new(fabric.folder());
    host.begin("hung-disk");
    host.begin("stalled-log");
    move_to(&mut fabric, &host).await;
    until_printed(&fabric, &["status"], "the disk does not respond").await;
    until_printed(&fabric, &["status"], "the log is not written").await;

    host.end("stalled-log");
    assert_stops(node(&mut fabric)).await;
    let identity = fabric.nodes_of("us").pop_first().unwrap();
    until_printed(&fabric, &["nodes", "--missing", "--no-ping"], &identity).await;

    let gateway = fabric.lab.gateway_mut("us-1").unwrap().process_mut();
    assert_stops(gateway).await;
    let log = fs::read_to_string(gateway.log()).unwrap();
    assert!(log.contains("exiting although the disk does not respond"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_and_facts_on_a_hung_disk_stop_no_request() {
    let mut fabric = two_regions().await;
    let host = SickHost::new(fabric.folder());
    move_to(&mut fabric, &host).await;

    host.begin("hung-files");
    // A write makes the gateway read its certificate at once.
    let certificate = fabric.lab.pki().files("us-1").certificate;
    drop(fs::File::options().append(true).open(certificate).unwrap());

    until_printed(&fabric, &["status"], "the disk does not respond").await;
    let admin = fabric.lab.gateway("us-1").unwrap().admin();
    let is_refused = async || {
        let output = run(&["gateway", "reload", "--admin", &admin]).await;
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        printed.contains("cannot be read: the disk does not respond").then_some(())
    };
    assert!(wait::until(PATIENCE, is_refused).await.is_some(), "a reload is not refused");
    until_both_answer(&fabric).await;
    assert_stops(fabric.lab.gateway_mut("us-1").unwrap().process_mut()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_that_recovers_while_the_gateway_exits_causes_no_panic() {
    let mut fabric = two_regions().await;
    let host = SickHost::new(fabric.folder());
    move_to(&mut fabric, &host).await;

    host.begin("hung-links");
    // After a write, each task that watches the certificate looks for links to it.
    let certificate = fabric.lab.pki().files("us-1").certificate;
    drop(fs::File::options().append(true).open(certificate).unwrap());
    until_printed(&fabric, &["status"], "the disk does not respond").await;

    let gateway = fabric.lab.gateway_mut("us-1").unwrap().process_mut();
    let log = gateway.log().to_owned();
    let is_logged = |text| fs::read_to_string(&log).unwrap().contains(text);
    gateway.terminate();
    let exiting = async || is_logged("did not close in time").then_some(());
    assert!(wait::until(PATIENCE, exiting).await.is_some(), "the gateway does not exit");
    host.end("hung-links");

    let status = gateway.end(PATIENCE).await;
    assert!(status.is_some_and(|status| status.success()), "{status:?}");
    assert!(!is_logged("panicked"));
}

#[tokio::test(flavor = "multi_thread")]
async fn closed_output_ends_commands_that_follow_but_not_a_node() {
    let mut fabric = two_regions().await;
    let admin = fabric.lab.gateway("us-1").unwrap().admin();
    for words in ["status --watch", "links --watch -o json", "requests --follow", "events"] {
        let mut command = Command::new(program());
        command.args(words.split(' ')).args(["--admin", &admin]).kill_on_drop(true);
        let status = command.stdout(broken_pipe()).stderr(broken_pipe()).status();
        let status = timeout(PATIENCE, status).await.expect(words).unwrap();
        assert!(matches!(status.code(), Some(0..=2)), "{words}: {status}");
    }

    node(&mut fabric).kill();
    let full_disk = fs::File::options().write(true).open("/dev/full").unwrap();
    for log in [broken_pipe(), full_disk.into()] {
        let mut command = Command::new(program());
        command.args(["node", "run", "--config"]).arg(node_config(&mut fabric));
        let mut running = command.stderr(log).kill_on_drop(true).spawn().unwrap();
        until_both_answer(&fabric).await;
        running.kill().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn destroyed_gateway_is_forgotten_in_all_regions() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 1;
    })
    .await;
    let admin = fabric.lab.gateway("us-1").unwrap().admin();
    let forget = ["gateway", "forget", "us-2", "--admin", &admin];
    assert_eq!(run(&forget).await.status.code(), Some(64), "it runs");
    fabric.lab.gateway_mut("us-2").unwrap().process_mut().kill();
    let others = ["us-1", "eu-1", "eu-2"].map(|name| fabric.lab.gateway(name).unwrap().admin());
    for admin in &others {
        let is_lost = async || {
            let output = run(&["gateways", "-o", "json", "--admin", admin]).await;
            let document: serde_json::Value = serde_json::from_slice(&output.stdout).ok()?;
            let mut members = document["gateways"].as_array()?.iter();
            members.find(|member| member["gateway"] == "us-2")?["route"].as_null()
        };
        assert!(wait::until(PATIENCE, is_lost).await.is_some());
    }

    let output = run(&forget).await;

    assert!(output.status.success(), "{output:?}");
    for admin in &others {
        for command in ["gateways", "links", "requests"] {
            let output = run(&[command, "--admin", admin]).await;
            let is_named = String::from_utf8_lossy(&output.stdout).contains("us-2");
            assert!(output.status.success() && !is_named, "{command}: {output:?}");
        }
    }
}
