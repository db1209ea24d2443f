//! The section `[identity.vault]`: settings for certificates that Vault issues.

use antiphon_config::Table;
use antiphon_identity::vault::{KeyType, SecretId, Subject, VaultConfig, VaultUrl};
use serde::Deserialize;

use super::files::Files;

#[derive(Deserialize)]
enum KeyName {
    #[serde(rename = "ecdsa-p256")]
    EcdsaP256,
    #[serde(rename = "rsa-2048")]
    Rsa2048,
}

/// Reads the section. `uri` is the URI that names this gateway, unless a name in it is invalid.
pub(super) fn vault(table: &Table<'_>, uri: Option<String>, files: &Files) -> Option<VaultConfig> {
    let address: Option<VaultUrl> = table.parsed("address").required();
    let ca = files.file(table, "ca").optional();
    if !table.has("ca") && address.as_ref().is_some_and(|address| address.tls) {
        table.problem("ca", "is missing: https needs a CA");
    }
    let wrapped = table.flag("wrapped").or(false);
    let common_name = table.text("common_name").optional();
    let dns_names = table.texts("dns_names").or_default();
    let has_uri = table.flag("uri").or(true);
    if !has_uri && dns_names.is_empty() && common_name.is_none() {
        table.problem("dns_names", "is missing: a certificate without a URI needs another name");
    }
    let uris = uri.filter(|_| has_uri).into_iter().collect();
    let mount = |key, default: &str| table.text(key).or(default).trim_matches('/').to_owned();
    let [role_id, role] = ["role_id", "role"].map(|key| table.text(key).required());
    Some(VaultConfig {
        namespace: table.text("namespace").optional(),
        ca,
        auth_mount: mount("auth_mount", "approle"),
        secret_id: table
            .renewable_file("secret_id_file")
            .optional()
            .map(|file| SecretId { file, wrapped }),
        mount: mount("mount", "pki"),
        subject: Subject { common_name, dns_names, uris },
        ttl: table.duration("ttl").optional(),
        key_type: match table.get("key_type").optional() {
            None | Some(KeyName::EcdsaP256) => KeyType::EcdsaP256,
            Some(KeyName::Rsa2048) => KeyType::Rsa2048,
        },
        address: address?,
        role_id: role_id?,
        role: role?,
    })
}
