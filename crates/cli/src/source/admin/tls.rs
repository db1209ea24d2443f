//! The client certificate for admin addresses on TCP.

use std::path::PathBuf;

use antiphon_identity::{CredentialFiles, KeyAccess};

/// The client certificate, key and CA. The user gives all three or none.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Admin addresses on TCP")]
pub(super) struct TlsArgs {
    /// The client certificate for an admin address on TCP
    #[arg(long, env = "ANTIPHON_ADMIN_CERTIFICATE", hide_env_values = true, value_name = "FILE")]
    #[arg(requires_all = ["admin_key", "admin_ca"])]
    admin_certificate: Option<PathBuf>,
    /// The private key of the client certificate
    #[arg(
        long,
        env = "ANTIPHON_ADMIN_KEY",
        hide_env_values = true,
        value_name = "FILE",
        requires = "admin_certificate"
    )]
    admin_key: Option<PathBuf>,
    /// The CA that issued the gateway's certificate
    #[arg(
        long,
        env = "ANTIPHON_ADMIN_CA",
        hide_env_values = true,
        value_name = "FILE",
        requires = "admin_certificate"
    )]
    admin_ca: Option<PathBuf>,
}

impl TlsArgs {
    pub(super) fn files(&self) -> Option<CredentialFiles> {
        let (certificate, key) = (self.admin_certificate.clone()?, self.admin_key.clone()?);
        // The operator decides who may read the operator's own key.
        let key_access = KeyAccess::Anyone;
        let files = CredentialFiles::new(certificate, key, self.admin_ca.clone()?);
        Some(CredentialFiles { key_access, ..files })
    }

    /// Returns the options as they are typed, with absolute paths.
    pub(super) fn options(&self) -> impl Iterator<Item = (&'static str, String)> {
        let all = [
            ("--admin-certificate", &self.admin_certificate),
            ("--admin-key", &self.admin_key),
            ("--admin-ca", &self.admin_ca),
        ];
        all.into_iter()
            .filter_map(|(name, path)| Some((name, super::absolute_path(path.as_ref()?))))
    }
}
