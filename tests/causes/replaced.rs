//! Files of `us-2` that a renewal or a template has replaced by ones that do not work.

use std::fs;

use antiphon_lab::names::FABRIC;
use antiphon_testkit::pki::{Authority, Subject};
use antiphon_tests::run;

use crate::causes::bench::{Bench, Original};

fn subject() -> Subject {
    Subject::uri(&format!("antiphon://{FABRIC}/us/us-2"))
}

fn ca(bench: &Bench) -> Authority {
    Authority::read(bench.fabric.lab.pki().ca().parent().unwrap())
}

/// Replaces the certificate by one for the same key.
fn renew(bench: &Bench, issuer: &Authority, subject: Subject) -> Original {
    let files = bench.fabric.lab.pki().files("us-2");
    Original::change(&files.certificate, |_| issuer.sign(&subject.with_key_file(&files.key)))
}

pub(crate) async fn certificate_for_servers_only(bench: &mut Bench) {
    bench.settle().await;
    let original = renew(bench, &ca(bench), subject().for_servers_only());
    let words = ["us-2", "is not used", "does not permit client authentication"];
    bench.names("a renewed certificate is for servers only", &words).await;
    original.restore();
}

pub(crate) async fn certificate_without_its_intermediate(bench: &mut Bench) {
    bench.settle().await;
    let original = renew(bench, &ca(bench).intermediate("issuing"), subject());
    let words = ["us-2", "CN=issuing is unknown"];
    bench.names("a renewed certificate lacks its intermediate", &words).await;
    original.restore();
}

/// The gateway itself names this cause, with an exit code after which systemd tries again.
pub(crate) async fn certificate_expired_at_the_start(bench: &mut Bench) {
    bench.fabric.lab.gateway_mut("us-2").unwrap().process_mut().kill();
    let original = renew(bench, &ca(bench), subject().long_expired());
    let output =
        run(&["gateway", "run", "--config", &bench.config("us-2").display().to_string()]).await;
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("us-2.pem: expired at"), "{output:?}");
    original.restore();
    bench.start_again("us-2");
}

pub(crate) async fn empty_policy(bench: &mut Bench) {
    bench.settle().await;
    let file = bench.fabric.folder().join("empty.toml").display().to_string();
    fs::write(&file, "").unwrap();
    let original = Original::change_toml(&bench.config("us-2"), |config| {
        let policy = config.entry("policy").or_insert_with(|| toml::Table::new().into());
        policy.as_table_mut().unwrap().insert("file".to_owned(), file.clone().into());
    });
    let output =
        run(&["gateway", "run", "--config", &bench.config("us-2").display().to_string()]).await;
    assert_eq!(output.status.code(), Some(64), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("empty.toml: is empty"), "{output:?}");
    original.restore();
}
