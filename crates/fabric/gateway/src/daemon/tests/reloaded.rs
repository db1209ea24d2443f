//! Reloads of the configuration file.

use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf};

use antiphon_admin::{Fault, ReloadOutcome, ReloadQuery};

use super::*;
use crate::config;

const FILE: &str = r#"
fabric = "acme"
region = "eu"
broker = { servers = ["nats://localhost:4222"] }
export = { collectives = ["mcollective"] }
policy = { file = "policy.toml" }
[link]
listen = "0.0.0.0:7440"
advertise = "eu-1.example.net:7440"
tls = { certificate = "gw.pem", key = "gw-key.pem", ca = "ca.pem" }
[admin]
listen = "unix:admin.sock"
"#;

impl Fabric {
    /// Starts `eu-1` from [`FILE`].
    async fn from_file() -> Self {
        let mut fabric = Self::of(&[]).await;
        fabric.authority.issue("gw", &["antiphon://acme/eu/eu-1"], &[]);
        fabric.write("policy.toml", "[default]");
        let file = fabric.write("gateway.toml", FILE);
        Box::pin(fabric.start_with(config::check(&file).unwrap())).await;
        fabric
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.authority.folder().join(name);
        fs::write(&path, text).unwrap();
        path
    }

    async fn reload(&self, dry_run: bool) -> ReloadOutcome {
        let query = ReloadQuery { dry_run, by: "ops".to_owned(), ..ReloadQuery::default() };
        self.gateways["eu-1"].reloads().reload(query).await.unwrap()
    }

    async fn exports(&self) -> usize {
        self.report("eu-1").await.daemon.settings.collectives.len()
    }
}

fn with_web() -> String {
    FILE.replace(r#"["mcollective"]"#, r#"["mcollective", "web"]"#)
}

#[tokio::test(start_paused = true)]
async fn changed_files_are_reported_until_a_reload_applies_them() {
    let fabric = Fabric::from_file().await;
    fabric.write("gateway.toml", &with_web());
    fabric.write("policy.toml", QUIET);
    let is_unapplied = |fault: &&Fault<'_>| {
        matches!(fault, Fault::ConfigNotApplied { .. } | Fault::PolicyNotApplied(_))
    };
    let unapplied = |report: &Report| report.faults().iter().filter(is_unapplied).count();
    fabric.until("reports both files", |report| unapplied(report) == 2).await;
    let tried = fabric.reload(true).await;
    assert!(tried.accepted && tried.policy_changed, "{tried:?}");
    assert_eq!(fabric.exports().await, 1, "a dry run changes nothing");

    let outcome = fabric.reload(false).await;
    assert_eq!(outcome, tried);
    assert_eq!(outcome.changes[0].key, "export.collectives");
    let report = fabric.report("eu-1").await;
    assert_eq!((fabric.exports().await, accept_rules(&report), unapplied(&report)), (2, 1, 0));
    assert_eq!(fabric.reload(false).await.changes, []);
}

#[tokio::test(start_paused = true)]
async fn a_refused_configuration_changes_nothing_but_the_policy() {
    let needs_restart = with_web().replace("0.0.0.0:7440", "0.0.0.0:7441");
    let invalid = with_web() + "[limits]\nhops = 0\n";
    for (text, is_invalid) in [(needs_restart, false), (invalid, true)] {
        let fabric = Fabric::from_file().await;
        fabric.write("gateway.toml", &text);
        fabric.write("policy.toml", QUIET);
        let outcome = fabric.reload(false).await;
        assert!(!outcome.accepted && outcome.policy_changed, "{outcome:?}");
        assert_eq!(
            outcome.problems.iter().any(|text| text.contains(":14: limits.hops")),
            is_invalid
        );
        assert_eq!(outcome.restart_keys().eq(["link.listen"]), !is_invalid);
        let report = fabric.report("eu-1").await;
        assert_eq!((fabric.exports().await, accept_rules(&report)), (1, 1));
        assert_eq!(report.daemon.files.config.unwrap().invalid, is_invalid);
    }
}

#[tokio::test(start_paused = true)]
async fn a_policy_file_that_is_being_written_does_not_allow_everything() {
    let fabric = Fabric::from_file().await;
    fabric.write("policy.toml", QUIET);
    assert!(fabric.reload(false).await.policy_changed);
    fabric.write("policy.toml", "");
    let outcome = fabric.reload(false).await;
    assert!(!outcome.accepted && outcome.problems[0].contains("is empty"), "{outcome:?}");
    assert_eq!(accept_rules(&*fabric.report("eu-1").await), 1);
}

#[tokio::test(start_paused = true)]
async fn a_certificate_with_another_name_needs_a_restart() {
    let fabric = Fabric::from_file().await;
    fabric.authority.issue("gw", &["antiphon://acme/eu/eu-9"], &[]);
    let outcome = fabric.reload(false).await;
    assert!(!outcome.accepted && outcome.restart_keys().eq(["gateway"]), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn the_socket_is_open_to_other_users_only_while_they_have_rights() {
    let fabric = Fabric::from_file().await;
    for (rights, mode) in [("rights = { 1004 = ['read'] }", 0o666), ("", 0o600)] {
        fabric.write("gateway.toml", &format!("{FILE}{rights}"));
        assert!(fabric.reload(false).await.accepted);
        let socket = fabric.authority.folder().join("admin.sock").metadata().unwrap();
        assert_eq!(socket.permissions().mode() & 0o777, mode);
    }
}

#[tokio::test(start_paused = true)]
async fn reload_refuses_each_file_that_exceeds_its_limit() {
    let fabric = Fabric::from_file().await;
    let with_crl = FILE.replace(r#""ca.pem""#, r#""ca.pem", crl = ["crl.pem"]"#);
    fabric.write("gateway.toml", &with_crl);
    for name in ["policy.toml", "crl.pem", "ca.pem", "gw-key.pem", "gw.pem", "gateway.toml"] {
        fs::File::create(fabric.write(name, "")).unwrap().set_len(50_000_000).unwrap();

        let outcome = fabric.reload(false).await;

        let names_limit = |problem: &String| problem.contains(name) && problem.contains("MiB");
        assert!(!outcome.accepted && outcome.problems.iter().any(names_limit), "{outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn gateway_does_not_start_with_an_emptied_policy_file() {
    let fabric = Fabric::from_file().await;
    fabric.write("policy.toml", " \n");
    let problems = config::check(&fabric.write("gateway.toml", FILE)).unwrap_err().to_string();
    assert!(problems.contains("policy.toml: is empty"), "{problems}");
}

#[tokio::test(start_paused = true)]
async fn standby_lasts_until_there_is_a_policy_and_does_not_return() {
    let without_policy = FILE.replace("policy = { file = \"policy.toml\" }\n", "");
    let mut fabric = Fabric::of(&[]).await;
    fabric.authority.issue("gw", &["antiphon://acme/eu/eu-1"], &[]);
    fabric.write("policy.toml", "[default]");
    fabric.write(config::StandbyFile::NAME, "damaged");
    let file = fabric.write("gateway.toml", &without_policy);
    Box::pin(fabric.start_with(config::check(&file).unwrap())).await;

    for (text, is_out) in [(without_policy.as_str(), true), (FILE, false), (&without_policy, false)]
    {
        fabric.write("gateway.toml", text);
        assert!(fabric.reload(false).await.accepted);
        assert_eq!(fabric.report("eu-1").await.daemon.settings.standby.is_some(), is_out);
    }
}
