//! Tests whether Vault would sign the gateway's certificate.

use antiphon_errors::with_sources;
use antiphon_identity::vault::{Enroller, Rehearsal, VaultConfig, VaultError};

use crate::config::Config;

/// The result of the test with Vault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VaultResult {
    /// The signer, such as `pki/sign/gateway at https://vault.example.net:8200`.
    pub by: String,
    /// The successful test, or the problem and its solution.
    pub outcome: Result<&'static str, String>,
}

/// Logs in, has a certificate signed, discards it, and logs out. A wrapped secret id is not
/// unwrapped, because that works only once.
pub(super) async fn try_vault(config: &Config) -> Option<VaultResult> {
    let vault = config.vault.as_ref()?;
    Some(VaultResult {
        by: vault.signer(),
        outcome: rehearse(vault).await.map_err(|error| with_sources(&error)),
    })
}

async fn rehearse(vault: &VaultConfig) -> Result<&'static str, VaultError> {
    Ok(match Enroller::new(vault.clone())?.rehearse().await? {
        Rehearsal::Signed => "it signs the configured names",
        Rehearsal::StillWrapped => "it answers, and the secret id is still wrapped",
    })
}
