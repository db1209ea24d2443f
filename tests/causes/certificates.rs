//! Faults of certificates, keys, CAs, and the names that certificates contain.

use std::{fs, time::Duration};

use antiphon_lab::{http, names::FABRIC, pki::Profile, wait};
use antiphon_tests::run;

use crate::causes::bench::{Bench, Original};

/// The certificate and the configuration of `us-2` both name a region that does not exist.
pub(crate) async fn wrong_region(bench: &mut Bench) {
    bench.settle().await;
    let originals = rename(bench, "region", "uss", Profile::gateway(FABRIC, "uss", "us-2"));
    bench.start_again("us-2");
    let words = ["us-2 of region uss", "use one broker", "correct region or [broker] servers"];
    bench.names("a gateway has the wrong region", &words).await;
    originals.into_iter().for_each(Original::restore);
    bench.start_again("us-2");
}

/// The certificate and the configuration of `us-2` both name another fabric.
pub(crate) async fn wrong_fabric(bench: &mut Bench) {
    bench.settle().await;
    let originals = rename(bench, "fabric", "labb", Profile::gateway("labb", "us", "us-2"));
    bench.start_again("us-2");
    bench.names("a gateway has the wrong fabric", &["us-2", "fabric labb"]).await;
    originals.into_iter().for_each(Original::restore);
    bench.start_again("us-2");
}

/// Changes a name in the configuration of `us-2`, and replaces its certificate.
fn rename(bench: &Bench, key: &str, name: &str, profile: Profile) -> [Original; 3] {
    let pki = bench.fabric.lab.pki();
    let files = pki.files("us-2");
    let [certificate, key_file] =
        [files.certificate, files.key].map(|file| Original::change(&file, str::to_owned));
    pki.issue(&[profile], &|_| {}).unwrap();
    let config = Original::change_toml(&bench.config("us-2"), |config| {
        config[key] = name.into();
    });
    [certificate, key_file, config]
}

/// The other gateways do not trust the CA of `us-2`, which trusts theirs.
pub(crate) async fn of_untrusted_ca(bench: &mut Bench) {
    bench.settle().await;
    let files = bench.fabric.foreign_certificate();
    let original = Original::change_toml(&bench.config("us-2"), |config| {
        config["link"]["tls"] = toml::Value::try_from(files).unwrap();
    });
    bench.start_again("us-2");
    let words = ["us-2", "CN=Foreign CA", "[link] tls.ca"];
    bench.names("a certificate comes from an untrusted CA", &words).await;
    bench.warns("us-2", &["link refused", "does not accept our certificate", "Foreign CA"]).await;
    original.restore();
    bench.start_again("us-2");
}

/// Replaces the key of a running gateway with that of another one.
pub(crate) async fn with_another_key(bench: &mut Bench) {
    bench.settle().await;
    let pki = bench.fabric.lab.pki();
    let other = fs::read_to_string(pki.files("us-1").key).unwrap();
    let original = Original::change(&pki.files("us-2").key, |_| other);
    bench.names("a key belongs to another certificate", &["us-2", "key", "does not belong"]).await;
    original.restore();
}

pub(crate) async fn expired(bench: &mut Bench) {
    bench.settle().await;
    let week = Duration::from_secs(7 * 24 * 3600);
    let profile = || Profile::gateway(FABRIC, "us", "us-2");
    let short = profile().lasting(Duration::from_secs(15)).aged(week);
    bench.fabric.lab.pki().issue(&[short], &|_| {}).unwrap();
    bench.names("a certificate has expired", &["the certificate of us-2 expired at"]).await;
    bench.fabric.lab.pki().issue(&[profile()], &|_| {}).unwrap();
    bench.start_again("us-2");
}

/// The gateway of `eu` vouches for no caller of `us`, where another CA issues certificates.
pub(crate) async fn callers_without_an_entry(bench: &mut Bench) {
    bench.settle().await;
    let original = Original::change_toml(&bench.config("eu-1"), |config| {
        config.remove("vouch");
    });
    bench.start_again("eu-1");
    let words = ["eu", "callers of region us", "[[vouch.callers]]"];
    bench.names("a [[vouch.callers]] entry is missing", &words).await;
    original.restore();
    bench.start_again("eu-1");
}

/// The fabric's CA expires, while all certificates are valid for another year.
pub(crate) async fn ca_expires(bench: &mut Bench) {
    let pki = bench.fabric.lab.pki();
    let (ca, gateway) = (pki.ca().display().to_string(), bench.fabric.lab.gateway("eu-1").unwrap());
    let (admin, metrics) = (gateway.admin(), gateway.http());
    let dependents = run(&["identity", "dependents", &ca, "--admin", &admin]).await;
    let text = String::from_utf8_lossy(&dependents.stdout);
    assert_eq!(dependents.status.code(), Some(2), "{dependents:?}");
    assert!(text.contains("eu-2") && text.contains("certificate for links"), "{text}");

    pki.renew_ca(Duration::from_secs(15)).unwrap();
    let shown = wait::until(Duration::from_secs(60), async || {
        let status = run(&["status", "--admin", &admin]).await;
        let text = String::from_utf8_lossy(&status.stdout).into_owned();
        text.contains("problem: the CA CN=Antiphon lab CA expired at").then_some(())
    });
    assert!(shown.await.is_some(), "status names the CA");
    let page = http::get(metrics, "/metrics").await.unwrap().body;
    let row = "antiphon_ca_expiry_timestamp_seconds{ca=\"CN=Antiphon lab CA\",needed=\"true\"}";
    assert!(page.contains(row), "{page}");
    let words = ["IDENT-005 problem: the CA CN=Antiphon lab CA expired at"];
    bench.names_with("the CA has expired", &["--admin", &admin, "--no-ping"], &words).await;
}
