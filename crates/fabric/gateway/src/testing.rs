//! Helpers for tests: certificates, a report, and a shell that returns it.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use antiphon_admin::{CertificateFacts, OwnCertificate, Report, Use};
use antiphon_core::{Config, Gateway, Hello, Incarnation, Now};

use antiphon_identity::{CommonName, CredentialFiles, Names, UriRules};
use antiphon_testkit::pki::{self, Subject, serial_of};
use tokio::sync::mpsc;

use crate::{
    audit::{AuditLog, Author},
    clock::Clock,
    credentials::notary::Notary,
    shell::{Query, ShellHandle},
};

/// A CA for gateways, with its files in a temporary folder.
pub(crate) struct Authority(pki::Authority);

impl Authority {
    pub(crate) fn new() -> Self {
        Self::named("test authority")
    }

    pub(crate) fn named(name: &str) -> Self {
        Self(pki::Authority::new(name))
    }

    pub(crate) fn folder(&self) -> &Path {
        self.0.folder()
    }

    /// Creates the files `<name>.pem` and `<name>-key.pem` of a certificate with these URIs and DNS
    /// names.
    pub(crate) fn issue(&self, name: &str, uris: &[&str], dns: &[&str]) -> CredentialFiles {
        self.issue_until(name, uris, dns, 4096)
    }

    fn issue_until(&self, name: &str, uris: &[&str], dns: &[&str], year: i32) -> CredentialFiles {
        let subject = Subject::nameless().with_serial(serial_of(name)).until(year);
        let subject = dns.iter().copied().fold(subject, Subject::and_dns);
        self.0.write(name, &uris.iter().copied().fold(subject, Subject::and_uri))
    }

    /// Creates a file that lists the certificates of these names as revoked.
    pub(crate) fn revoke(&self, file: &str, names: &[&str]) -> PathBuf {
        let path = self.folder().join(file);
        fs::write(&path, self.0.crl_of(names)).unwrap();
        path
    }

    /// Returns the CA's own certificate as PEM.
    pub(crate) fn pem(&self) -> String {
        self.0.pem()
    }

    /// Issues a certificate like [`Self::issue`], but one that has expired.
    pub(crate) fn issue_ended(&self, name: &str, uris: &[&str]) -> CredentialFiles {
        self.issue_until(name, uris, &[], 2020)
    }

    /// Returns the notary of gateway `<region>-<n>` in fabric `acme`.
    pub(crate) fn notary(&self, gateway: &str) -> Arc<Notary> {
        let region = gateway.rsplit_once('-').unwrap().0;
        let uri = format!("antiphon://acme/{region}/{gateway}");
        let tls = self.issue(gateway, &[&uri], &[]);
        Arc::new(notary(&tls))
    }
}

/// Returns a notary of fabric `acme` with this certificate. The name `gw.us.example.net` represents
/// `us`, and so does a URI.
pub(crate) fn notary(tls: &CredentialFiles) -> Notary {
    let regions = [("us".to_owned(), vec!["gw.us.example.net".to_owned()])].into();
    let uris = UriRules { regions: ["us".to_owned()].into(), ..UriRules::default() };
    let names = Names::new("acme", &regions, CommonName::Ignored).unwrap().with_uri_rules(uris);
    let credentials = tls.load().unwrap();
    Notary::new("acme".parse().unwrap(), Arc::new(names), credentials)
}

/// Returns the hello of gateway `<region>-<n>`.
pub(crate) fn hello(gateway: &str) -> Hello {
    Hello {
        region: gateway.rsplit_once('-').unwrap().0.parse().unwrap(),
        gateway: gateway.parse().unwrap(),
        incarnation: Incarnation(1),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        endpoint: format!("{gateway}.example.net:7440").parse().unwrap(),
    }
}

/// Returns the core's configuration for a gateway `eu-1`.
pub(crate) fn core_config() -> Config {
    Config {
        export: ["mcollective".parse().unwrap()].into(),
        ..Config::new(
            "acme".parse().unwrap(),
            "eu".parse().unwrap(),
            "eu-1".parse().unwrap(),
            Incarnation(7),
        )
    }
}

/// Returns the audit log of a gateway `eu-1` without a file.
pub(crate) fn audit_log() -> AuditLog {
    let Config { region, gateway, .. } = core_config();
    AuditLog::new(Author { region, gateway, clock: Clock::system() }, None).0
}

/// Returns the report of a gateway `eu-1` that has just started.
pub(crate) fn report() -> Report {
    let config = core_config();
    let daemon = antiphon_admin::Daemon {
        version: "0.1.0".to_owned(),
        pid: 4242,
        uptime: Duration::from_secs(60),
        config: "gateway.toml".to_owned(),
        endpoint: "eu-1.example.net:7440".to_owned(),
        certificate: CertificateFacts {
            life: None,
            not_after: Duration::from_secs(2_000_000_000),
            not_after_date: "2033-05-18T03:33:20Z".to_owned(),
            fingerprint: "ab".repeat(32),
            issuer: "CN=Acme CA".to_owned(),
        },
        certificates: vec![OwnCertificate {
            of: Use::Link,
            file: "gw.pem".to_owned(),
            not_after: Duration::from_secs(2_000_000_000),
            not_after_date: "2033-05-18T03:33:20Z".to_owned(),
            fingerprint: "ab".repeat(32),
            life: Duration::from_secs(365 * 86_400),
            renewals: 0,
            refused: None,
            unverified: None,
            issuers: Vec::new(),
            trusted: Vec::new(),
        }],
        ..antiphon_admin::Daemon::default()
    };
    let core = Gateway::new(config, 1, Now::default()).snapshot(Now::default());
    Report {
        schema: antiphon_admin::REPORT_SCHEMA.to_owned(),
        at: Duration::from_secs(100),
        daemon,
        core,
        ways: Vec::new(),
    }
}

/// Starts a shell that answers only with this report, and returns all other queries on a channel.
pub(crate) fn shell_with(report: Report) -> (ShellHandle, mpsc::Receiver<Query>) {
    let (shell, mut queries) = ShellHandle::new();
    let (others, rest) = mpsc::channel(16);
    tokio::spawn(async move {
        while let Some(query) = queries.recv().await {
            match query {
                Query::Report(answer) => answer.send(Box::new(report.clone())).unwrap(),
                other @ (Query::Drain { .. }
                | Query::Order(..)
                | Query::Ask { .. }
                | Query::Call(_)
                | Query::Packed { .. }) => {
                    others.send(other).await.unwrap();
                }
            }
        }
    });
    (shell, rest)
}
