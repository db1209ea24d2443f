//! Tests of the errors from Vault: each has a message of its own, and leaves the certificate files
//! unchanged.

use std::fs;

use antiphon_errors::with_sources;
use antiphon_identity::{
    CredentialFiles,
    vault::{Enroller, SecretId, VaultConfig, VaultError},
};

use crate::server::{ROLE, Vault, any};

/// Returns the contents of the files.
fn contents(files: &CredentialFiles) -> Vec<Vec<u8>> {
    files.paths().map(|path| fs::read(path).unwrap()).collect()
}

async fn refused(vault: &Vault, config: VaultConfig) -> VaultError {
    let before = contents(&vault.files());
    let error = Enroller::new(config).unwrap().enrol(&vault.files(), any).await.unwrap_err();
    assert_eq!(contents(&vault.files()), before, "{error}");
    assert_eq!(fs::read_dir(vault.files().key.parent().unwrap()).unwrap().count(), 3);
    error
}

#[tokio::test]
async fn every_refusal_says_what_to_do_and_leaves_the_old_certificate() {
    let mut vault = Vault::up().await;
    let good = vault.config();
    Enroller::new(good.clone()).unwrap().enrol(&vault.files(), any).await.unwrap();
    let mut messages = Vec::new();
    let mut meet = async |vault: &Vault, config: VaultConfig, kind: &str, advice: &str| {
        let error = refused(vault, config).await;
        assert_eq!(error.kind(), kind, "{error}");
        let message = with_sources(&error);
        assert!(message.contains(advice), "{message}");
        messages.push(message);
    };

    let mut config = good.clone();
    config.subject.uris = vec!["antiphon://acme/us/us-1".to_owned()];
    meet(&vault, config, "refused", "names, ttl and key type must fit the role").await;

    let mut config = good.clone();
    config.role = "antiphon-gateway-us".to_owned();
    meet(&vault, config, "denied", "policy must permit update on it").await;

    vault.run(&["policy", "write", ROLE, &policy(&vault, "pki/sign/*")]);
    let mut config = good.clone();
    config.role = "nobody".to_owned();
    meet(&vault, config, "wrong-role", "check mount and role").await;

    vault.run(&["policy", "write", ROLE, &policy(&vault, "pki/sign/other")]);
    meet(&vault, good.clone(), "denied", "policy must permit update on it").await;

    let mut config = good.clone();
    config.auth_mount = "elsewhere".to_owned();
    meet(&vault, config, "login-refused", "check role_id and auth_mount").await;

    let mut config = good.clone();
    config.secret_id = Some(SecretId { file: vault.folder().join("missing"), wrapped: false });
    meet(&vault, config, "secret-file", "missing").await;

    let secret = fs::read_to_string(vault.folder().join("secret-id")).unwrap();
    vault.run(&["write", &vault.approle("secret-id/destroy"), &format!("secret_id={secret}")]);
    meet(&vault, good.clone(), "login-refused", "make a new secret id").await;

    let mut config = good.clone();
    config.ca = Some(vault.files().ca);
    meet(&vault, config, "unreachable", "TLS").await;

    vault.seal();
    meet(&vault, good.clone(), "sealed", "unseal it").await;

    vault.kill();
    meet(&vault, good, "unreachable", "check that it runs").await;

    let distinct: std::collections::BTreeSet<_> = messages.iter().collect();
    assert_eq!(distinct.len(), messages.len(), "{messages:#?}");
}

fn policy(vault: &Vault, path: &str) -> String {
    let file = vault.folder().join("policy.hcl");
    fs::write(&file, format!("path \"{path}\" {{ capabilities = [\"update\"] }}")).unwrap();
    file.display().to_string()
}
