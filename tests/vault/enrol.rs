//! Tests of the enrolment: Vault issues certificates, and keys never leave this machine.

use std::{fs, os::unix::fs::PermissionsExt as _};

use antiphon_identity::{
    Purpose, UnixTime,
    vault::{Enroller, KeyType, VaultConfig, VaultError},
};

use crate::server::{ROLE, URI, Vault, any, has_namespaces};

#[tokio::test]
async fn a_key_is_made_here_and_never_sent() {
    let vault = Vault::up().await;
    let files = vault.files();
    for kind in [KeyType::EcdsaP256, KeyType::Rsa2048] {
        let mut config = vault.config();
        config.key_type = kind;
        config.subject.dns_names = vec!["gw.eu.example.net".to_owned()];
        let own = Enroller::new(config).unwrap().enrol(&files, any).await.unwrap();
        assert_eq!(own.leaf().uris, [URI]);
        assert_eq!(own.leaf().dns_names, ["gw.eu.example.net"]);
        for purpose in [Purpose::ClientAuthentication, Purpose::ServerAuthentication] {
            let rest = own.chain().get(1..).unwrap_or_default();
            own.trust().verify(own.certificate(), rest, UnixTime::now(), purpose).unwrap();
        }
        assert_eq!(fs::metadata(&files.key).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!files.key.with_extension("pem.new").exists());
        let key = fs::read_to_string(&files.key).unwrap();
        let body = key.lines().nth(1).unwrap();
        let seen = fs::read_to_string(vault.folder().join("audit.log")).unwrap();
        assert!(seen.contains("BEGIN CERTIFICATE REQUEST"), "the audit log contains the request");
        assert!(!seen.contains("PRIVATE KEY") && !seen.contains(body));
    }
    assert_eq!(vault.asked(&format!("pki/sign/{ROLE}")), 2);
}

#[tokio::test]
async fn a_wrapped_secret_id_is_unwrapped_once_and_does_for_many_certificates() {
    let vault = Vault::up().await;
    let path = vault.approle("secret-id");
    let wrapping =
        vault.run(&["write", "-wrap-ttl=1m", "-f", "-field=wrapping_token", path.as_str()]);
    let config = vault.config_with(&wrapping, true);
    let mut enroller = Enroller::new(config.clone()).unwrap();
    let first = enroller.enrol(&vault.files(), any).await.unwrap();
    let second = enroller.enrol(&vault.files(), any).await.unwrap();
    assert_ne!(first.fingerprint(), second.fingerprint());
    assert_eq!((vault.asked("sys/wrapping/unwrap"), vault.asked("auth/approle/login")), (1, 1));
    // A later client finds that the wrapping token is spent, and reports that.
    let spent = Enroller::new(config).unwrap().enrol(&vault.files(), any).await.unwrap_err();
    assert!(matches!(spent, VaultError::WrappingSpent { .. }), "{spent:?}");
}

#[tokio::test]
async fn a_namespace_is_named_in_every_request() {
    if has_namespaces() {
        return enrol_in_a_namespace().await;
    }
    // This server ignores the header, so only its audit log shows it.
    let vault = Vault::up().await;
    vault.run(&["write", "sys/config/auditing/request-headers/X-Vault-Namespace", "hmac=false"]);
    let config = VaultConfig { namespace: Some("team".to_owned()), ..vault.config() };
    let before = vault.audit().len();
    Enroller::new(config).unwrap().enrol(&vault.files(), any).await.unwrap();
    let lines = vault.audit().split_off(before);
    assert!(lines.iter().any(|line| line["request"]["path"] == format!("pki/sign/{ROLE}")));
    for line in lines {
        assert_eq!(line["request"]["headers"]["x-vault-namespace"][0], "team", "{line}");
    }
}

async fn enrol_in_a_namespace() {
    let mut vault = Vault::bare().await;
    vault.run(&["namespace", "create", "team"]);
    vault.namespace = Some("team".to_owned());
    vault.set_up(&["--fabric", "acme", "--region", "eu"]);
    let mut config = vault.config();
    let outside = Enroller::new(config.clone()).unwrap().enrol(&vault.files(), any).await;
    assert!(matches!(outside, Err(VaultError::LoginRefused { .. })), "{outside:?}");
    config.namespace = Some("team".to_owned());
    let own = Enroller::new(config).unwrap().enrol(&vault.files(), any).await.unwrap();
    assert_eq!(own.leaf().uris, [URI]);
}
