//! Findings about installed gateways, which end without a restart when their cause is mended.

use std::fs;

use antiphon_lab::{names, wait};
use antiphon_testkit::pki::{Authority, Subject};
use antiphon_tests::Caller;
use toml::{Table, Value};

use super::{
    Operator, PATIENCE,
    named_hosts::{RELOAD, file_of},
};

const CHECK: &str = "antiphon check --no-ping -o short";

/// Returns an operator whose gateways count as set up by `config new --install`.
async fn installer() -> Operator {
    let operator = Operator::without_gateways().await;
    fs::write(operator.fabric.folder().join("install.toml"), "").unwrap();
    operator
}

/// Replaces a certificate of region `eu`, and keeps its key.
fn certify(operator: &Operator, file: &str, subject: Subject) {
    let ca = operator.fabric.lab.region("eu").unwrap().pki().ca();
    let folder = operator.fabric.folder();
    let subject = subject.with_key_file(&folder.join(format!("{file}-key.pem")));
    let certificate = Authority::read(ca.parent().unwrap()).sign(&subject);
    fs::write(folder.join(format!("{file}.pem")), certificate).unwrap();
}

fn set(table: &mut Value, key: &str, value: impl Into<Value>) {
    table.as_table_mut().unwrap().insert(key.to_owned(), value.into());
}

async fn until_ended(operator: &Operator, code: &str) {
    let check = async || operator.succeed("eu-1", &format!("{CHECK} || test $? = 2")).await;
    let has_ended = async || {
        let printed = check().await;
        let is_found = |state| printed.contains(&format!("{code} {state}"));
        (!is_found("warning") && !is_found("problem")).then_some(())
    };
    assert!(wait::until(PATIENCE, has_ended).await.is_some(), "{}", check().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn region_remove_without_a_list_names_the_option_of_the_installer() {
    let mut operator = installer().await;
    operator.start("eu-1", &file_of(&operator, "eu-1", &["eu-1", "us-1"]));

    let remove = "env -u ANTIPHON_OPERATOR_KEY antiphon region remove us";

    operator.until_printed("eu-1", remove, &["antiphon config new --install --remove us"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn advice_about_whitelist_and_signing_key_ends_with_its_cause() {
    let mut operator = installer().await;
    let all = ["eu-1", "us-1"];
    let whitelist = vec![r"^alice\.mcollective$"];
    certify(&operator, "eu-1", Subject::host("eu-1.example.net").and_cli_auth());
    let mut file = file_of(&operator, "eu-1", &all);
    set(&mut file["vouch"], "node_allow", whitelist.clone());
    operator.start("eu-1", &file);
    operator.start("us-1", &file_of(&operator, "us-1", &all));
    operator.until_linked(&all).await;
    let cures = ["--install --apply-whitelist", "--install --own-certificate"];
    operator.until_printed("eu-1", CHECK, &cures).await;

    operator.edit("eu-1", |file| set(&mut file["vouch"]["callers"][0], "allow", whitelist));
    operator.succeed("eu-1", RELOAD).await;
    until_ended(&operator, "IDENT-032").await;

    let own = || Subject::host("eu-1.example.net.antiphon").and_dns("eu-1.example.net");
    certify(&operator, "eu-1", own().for_days(9));
    until_ended(&operator, "IDENT-033").await;
    operator.until_printed("eu-1", CHECK, &["IDENT-001", "--install --renew-certificate"]).await;

    certify(&operator, "eu-1", own());
    until_ended(&operator, "IDENT-001").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_certificate_to_vouch_with_stops_only_its_callers_and_none_beside_a_sibling() {
    let mut operator = installer().await;
    let all = ["eu-1", "eu-2", "us-1"];
    let both = operator.nodes(&["eu", "us"]);
    let privileged = || Subject::host(&names::privileged("eu"));
    operator.succeed("", "cp eu-vouch-key.pem old-key.pem").await;
    certify(&operator, "old", privileged().long_expired());
    let mut file = file_of(&operator, "eu-1", &all);
    set(&mut file["vouch"], "certificate", "old.pem");
    operator.start("eu-1", &file);
    operator.start("us-1", &file_of(&operator, "us-1", &all));
    operator.until_linked(&["eu-1", "us-1"]).await;
    let alice = Caller::of(&operator.fabric.lab, "us");

    operator.until_answered("eu", &both).await;
    assert_eq!(operator.ping("us", &alice, 2).await, operator.nodes(&["us"]));
    for command in [CHECK, "antiphon status -o json", "antiphon config check eu-1.toml"] {
        operator.until_printed("eu-1", command, &["expired", "--install --renew-vouch"]).await;
    }

    // This cost leads all requests to the gateway that cannot sign.
    let mut sibling = file_of(&operator, "eu-2", &all);
    set(&mut sibling["link"], "costs", toml::toml! { us = 5000 });
    operator.start("eu-2", &sibling);
    operator.until_linked(&all).await;
    operator.until_answered("us", &both).await;
    for _ in 0..10 {
        assert_eq!(operator.ping("us", &alice, 2).await, both);
    }

    operator.succeed("eu-2", "antiphon drain --wait").await;
    certify(&operator, "old", privileged());
    until_ended(&operator, "IDENT-002").await;
    operator.until_answered("us", &both).await;

    // An expired file does not replace a certificate that works, even at a reload.
    certify(&operator, "old", privileged().long_expired());
    operator.succeed("eu-1", RELOAD).await;
    assert_eq!(operator.ping("us", &alice, 2).await, both);
}

#[tokio::test(flavor = "multi_thread")]
async fn advice_for_transit_ends_with_it_and_none_brings_back_a_retired_region() {
    let mut operator = installer().await;
    let all = ["eu-1", "us-1", "ap-1"];
    for host in all {
        let mut file = file_of(&operator, host, &all);
        set(&mut file["identity"]["names"], "ap", vec!["ap-1.example.net"]);
        set(&mut file["identity"]["cas"], "ap", "ap-ca.pem");
        operator.start(host, &file);
    }
    operator.until_linked(&all).await;
    operator.until_printed("eu-1", CHECK, &["ROUTE-002", "--install --transit"]).await;
    for host in all {
        operator.edit(host, |file| file.extend("transit.allow = true".parse::<Table>().unwrap()));
        operator.succeed(host, RELOAD).await;
    }
    until_ended(&operator, "ROUTE-002").await;

    // One gateway refuses the retired region for its name, and the other for its CA.
    let staying = ["eu-1", "us-1"];
    for host in staying {
        operator.edit(host, |file| *file = file_of(&operator, host, &staying));
    }
    operator.edit("us-1", |file| set(&mut file["identity"]["cas"], "ap", "ap-ca.pem"));
    for host in staying {
        operator.succeed(host, RELOAD).await;
    }

    let refusals = ["it does not accept our certificate", "it knows no region"];
    operator.until_printed("ap-1", "antiphon links -o json", &refusals).await;
    let printed = operator.until_printed("eu-1", CHECK, &["checks:"]).await;
    assert!(!printed.contains("--peer") && !printed.contains(" refused a"), "{printed}");
}
