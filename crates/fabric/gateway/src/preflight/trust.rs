//! The trust of a gateway, for commands that judge certificates without asking it.

use antiphon_identity::{IdentityError, TrustBundle};

use crate::{
    config::Config, credentials::listed::ListedTrust, environment::state_folder, shell::Regions,
};

/// The list of regions that a gateway on this machine uses: the configured and the stored one.
#[derive(Debug)]
pub struct LocalList<'a> {
    config: &'a Config,
    trust: ListedTrust,
    /// The reason why the stored list is left out.
    pub warning: Option<String>,
}

impl<'a> LocalList<'a> {
    /// Reads the list. Uses only the configured one if the stored one cannot be read, which is usual
    /// for other users than root and the gateway's.
    pub fn read(config: &'a Config) -> Self {
        match Regions::stored_trust(&state_folder(), config) {
            Ok(trust) => Self { config, trust, warning: None },
            Err(error) => {
                let mut trust = ListedTrust::default();
                trust.update(&config.region_list([]), config);
                let warning = format!(
                    "cannot read {}: {}; the gateway may have a newer list than [regions] list",
                    error.path.display(),
                    error.reason
                );
                Self { config, trust, warning: Some(warning) }
            }
        }
    }

    /// Returns the configured CAs together with the list.
    pub fn apply(&self, cas: TrustBundle) -> TrustBundle {
        // Before its first start, a gateway that uses Vault has no certificate.
        let own = self.config.link.tls.credentials().ok();
        self.trust.apply_to_cas(cas, own.as_ref().map(|own| &own.credentials))
    }

    /// Returns the reason why the URI in the gateway's own certificate does not admit it.
    pub fn own_uri_refusal(&self) -> Option<IdentityError> {
        let own = self.trust.apply(&self.config.link.tls.credentials().ok()?.credentials);
        let names = self.config.naming.to_names(&self.config.fabric).ok()?;
        own.trust().check_uri(&names, own.certificate()).err()
    }
}
