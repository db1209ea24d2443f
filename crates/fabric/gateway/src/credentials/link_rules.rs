//! Predicts whether other gateways accept a certificate of ours, before it is used.

use std::sync::Arc;

use antiphon_core::{GatewayId, RegionId};
use antiphon_identity::{
    CredentialFiles, Credentials, IdentityError, Names, Purpose, Standing, UnixTime,
};

use super::{listed::ListedTrust, ownership::is_ours};

/// The purposes of a certificate for links, which are both dialled and accepted.
pub(crate) const LINK_PURPOSES: &[Purpose] =
    &[Purpose::ClientAuthentication, Purpose::ServerAuthentication];

/// The rules by which other gateways judge our certificate for links, as far as this one knows them.
#[derive(Clone, Debug)]
pub struct LinkRules {
    pub(crate) region: RegionId,
    pub(crate) gateway: GatewayId,
    /// The files of `[link] tls`.
    pub(crate) files: CredentialFiles,
    pub(crate) names: Arc<Names>,
    pub(crate) list: ListedTrust,
}

impl LinkRules {
    /// Checks that a certificate from Vault may overwrite the one in the files.
    pub fn check_enrolled(&self, next: &Credentials) -> Result<(), IdentityError> {
        let check = |own: &Credentials| {
            is_ours(own, &self.names, self.region.as_str(), self.gateway.as_str())
        };
        if check(&self.list.apply(next)).is_ok() {
            return Ok(());
        }
        if let Ok(current) = self.files.load() {
            current
                .check_successor(next, LINK_PURPOSES, |own, purpose| self.defect(own, purpose))?;
        }
        // No working certificate is lost, and our list may be outdated. So the configured CAs decide.
        check(next)
    }

    /// Returns the reason why other gateways are known to reject a certificate.
    pub(crate) fn defect(&self, own: &Credentials, purpose: Purpose) -> Option<IdentityError> {
        let now = UnixTime::now();
        let region = self.region.as_str();
        let identity = self.list.apply(own).verify_member(&self.names, now, purpose);
        let error = identity.and_then(|identity| identity.require_region(region)).err()?;
        if !matches!(error, IdentityError::Untrusted { .. }) {
            return Some(error);
        }
        // Without a list, only the peers may know the issuer.
        own.unsupported(now).or_else(|| {
            self.is_listed(own).then(|| IdentityError::NotAdmitted {
                region: region.to_owned(),
                reason: Box::new(error),
            })
        })
    }

    /// Returns true if the list of regions decides about our region's certificates.
    pub(crate) fn is_listed(&self, own: &Credentials) -> bool {
        self.list.apply(own).trust().standing(self.region.as_str()) == Standing::Member
    }
}
