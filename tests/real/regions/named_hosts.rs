//! Two regions whose gateways are named by host, as after `config new --install --peer --peer-ca`.

use std::fs;

use antiphon_lab::wait;
use antiphon_testkit::pki::{Authority, Subject};
use antiphon_tests::{MACHINE, Peer};
use antiphon_wire::Transport;
use tokio::time::Instant;
use toml::Table;

use super::{ALL, BROADCAST, Operator, PATIENCE, STAYING};
use crate::real::guide::{blocks, settings};

/// The public key in the manual.
const EXAMPLE_KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
pub(super) const RELOAD: &str = "antiphon gateway reload";

/// Returns the file of a gateway that names these machines.
pub(super) fn file_of(operator: &Operator, host: &str, named: &[&str]) -> Table {
    let region = &host[..2];
    let peer = if region == "eu" { "us" } else { "eu" };
    let [eu, us] = ["eu", "us"].map(|region| {
        let hosts = named.iter().filter(|host| host.starts_with(region));
        hosts.map(|host| format!("{host}.example.net")).collect::<Vec<_>>()
    });
    let others = named.iter().filter(|other| **other != host);
    let seeds: Vec<_> =
        others.map(|other| format!("127.0.0.1:{}", operator.ports[other])).collect();
    let broker = operator.fabric.lab.region(region).unwrap().broker();
    let tls =
        format!("{{ certificate = '{host}.pem', key = '{host}-key.pem', ca = '{region}-ca.pem' }}");
    let text = format!(
        "fabric = 'acme'
        region = '{region}'
        gateway = '{host}'
        export.collectives = ['mcollective']
        admin.listen = 'unix:{folder}/{host}.sock'
        http.listen = '127.0.0.1:{http}'
        [broker]
        servers = {servers:?}
        monitors = {monitors:?}
        tls = {tls}
        [link]
        listen = '127.0.0.1:{port}'
        advertise = '127.0.0.1:{port}'
        seeds = {seeds:?}
        tls = {tls}
        [identity]
        names = {{ eu = {eu:?}, us = {us:?} }}
        cas = {{ eu = 'eu-ca.pem', us = 'us-ca.pem' }}
        unnamed = 'refuse'
        [vouch]
        certificate = '{region}-vouch.pem'
        key = '{region}-vouch-key.pem'
        [[vouch.callers]]
        from = ['{peer}']
        ca = '{peer}-ca.pem'
        callers = ['choria=*.mcollective']
        as = '{{id}}'",
        folder = operator.fabric.folder().display(),
        port = operator.ports[host],
        http = operator.ports[host] + 2,
        servers = broker.urls(),
        monitors = broker.monitors(),
    );
    text.parse().unwrap()
}

async fn with_gateways(hosts: &[&str]) -> Operator {
    let mut operator = Operator::without_gateways().await;
    for host in hosts {
        operator.start(host, &file_of(&operator, host, hosts));
    }
    operator.until_linked(hosts).await;
    operator.until_answered("eu", &operator.nodes(&["eu", "us"])).await;
    operator
}

/// Starts `us-4` with the certificate of a node that has requested a URI. Only its own file names it.
async fn assert_uri_admits_no_node(operator: &mut Operator) {
    let ca = operator.fabric.lab.region("us").unwrap().pki().ca();
    let ca = Authority::read(ca.parent().unwrap());
    let subject = Subject::host("us-4.example.net").and_uri("antiphon://acme/us/us-4");
    let files = ca.write("us-4", &subject);
    operator.copy(&files.certificate, "us-4.pem");
    operator.copy(&files.key, "us-4-key.pem");
    operator.start("us-4", &file_of(operator, "us-4", &["eu-1", "us-1", "us-4"]));

    let refusal = ["refused a link", "(unnamed-host)", "us-4.example.net", "uri_regions"];
    operator.until_printed("eu-1", "antiphon check --no-ping -o json", &refusal).await;
    assert!(!operator.succeed("eu-1", "antiphon gateways").await.contains("us-4"));
    let verdict = operator.shell("", "antiphon identity verify us-4.pem --config eu-1.toml").await;
    assert_eq!(verdict.status.code(), Some(2));
    operator.gateways.remove("us-4");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_named_hosts_link_and_both_ends_report_the_others() {
    let mut operator = with_gateways(&["eu-1", "us-1"]).await;
    assert_check_passes_without_certificate(&operator).await;
    assert_uri_admits_no_node(&mut operator).await;

    let all = ["eu-1", "us-1", "us-2", "us-3"];
    for host in ["us-2", "us-3"] {
        operator.start(host, &file_of(&operator, host, &all));
    }
    for command in ["antiphon status -o json", "antiphon check --no-ping -o json"] {
        let refused = ["--peer REGION=us-2.example.net", "--peer REGION=us-3.example.net"];
        operator.until_printed("eu-1", command, &refused).await;
        let cure = "--peer us=us-1.example.net,us-2.example.net,us-3.example.net";
        operator.until_printed("us-2", command, &[cure]).await;
    }

    for host in ["eu-1", "us-1"] {
        operator.edit(host, |file| *file = file_of(&operator, host, &all));
        operator.succeed(host, RELOAD).await;
    }
    operator.until_linked(&all).await;
    for host in all {
        let status = async || operator.succeed(host, "antiphon status -o json || true").await;
        let is_quiet = async || (!status().await.contains("--peer")).then_some(());
        assert!(wait::until(PATIENCE, is_quiet).await.is_some(), "{}", status().await);
    }
}

/// Runs `check` as a user who has Choria's configuration, but has never enrolled.
async fn assert_check_passes_without_certificate(operator: &Operator) {
    let folder = operator.fabric.folder();
    let client = format!("plugin.choria.ssldir = {}/none\n", folder.display());
    fs::write(folder.join(".choriarc"), client).unwrap();
    let notes = ["this user has no Choria certificate", "a single broker with its single gateway"];
    let printed = operator.succeed("eu-1", "HOME=$PWD antiphon check --wait 60s -o json").await;
    assert!(notes.iter().all(|note| printed.contains(note)), "{printed}");
    let named = operator.shell("eu-1", "antiphon check --client .choriarc").await;
    assert_eq!(named.status.code(), Some(2));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-regions"]
async fn named_hosts_adopt_a_list_without_losing_a_request() {
    let _alone = MACHINE.reserve().await;
    let mut operator = with_gateways(&STAYING).await;
    let load = operator.load(&["eu", "us"]).await;

    let commands = blocks("signed-list.md", &["convert"]).replace("/etc/antiphon/gateway", "eu-1");
    let commands = commands.replace(EXAMPLE_KEY, "$(antiphon region key operator.key --show)");
    let script = format!("set -e; unset ANTIPHON_OPERATOR_KEY\n{commands}");
    let printed = operator.succeed("eu-1", &script).await;
    let (_, section) = printed.split_once("reload them:").unwrap();
    let section: Table = section.split_inclusive("required = 1").next().unwrap().parse().unwrap();
    for host in STAYING {
        operator.edit(host, |file| file.extend(section.clone()));
        operator.succeed(host, RELOAD).await;
        operator.under_load().await;
    }
    for host in STAYING {
        operator.edit(host, leave_trust_to_the_list);
        operator.succeed(host, RELOAD).await;
        operator.under_load().await;
    }
    assert_eq!(next_caller(&operator, "us").await, "choria=alice.mcollective");
    super::blames_no_correct_gateway(&operator).await;

    operator.follow("add-region").await;
    operator.until_linked(&ALL).await;
    operator.until_answered("ap", &operator.nodes(&["eu", "us", "ap"])).await;
    operator.finish("adopt a list", load).await;

    // Only the stored list has the new region.
    let verify = "STATE_DIRECTORY=$PWD antiphon identity verify ap-1.pem --config eu-1.toml";
    operator.succeed("", verify).await;
    assert_uri_admits_no_node(&mut operator).await;
}

/// Makes the edits of the manual's last step.
fn leave_trust_to_the_list(file: &mut Table) {
    file.remove("identity");
    file["link"].as_table_mut().unwrap().remove("seeds");
    file["regions"].as_table_mut().unwrap().insert("unlisted".into(), "refuse".into());
    let callers = file["vouch"]["callers"].as_array_mut().unwrap();
    callers[0].as_table_mut().unwrap().remove("ca");
    callers.push(settings("reference/vouching.md", "\"listed\"")["vouch"]["callers"][0].clone());
}

/// Returns the caller of the next request that the nodes of a region get.
async fn next_caller(operator: &Operator, region: &str) -> String {
    let mut node = Peer::connect(&operator.fabric.lab, region).await;
    node.subscribe(BROADCAST).await;
    let request = node.message(Instant::now() + PATIENCE).await.expect("the load runs");
    Transport::decode(request.payload).unwrap().request_head().unwrap().caller.to_string()
}
