//! Decides whether a URI is enough to admit a gateway.
//!
//! Puppet's CA signs any URI that an enrolling node requests, and does not show it to the operator.
//! So where an operator has named the hosts of gateways, a URI must not admit another host.

use rustls::pki_types::CertificateDer;

use super::{Standing, TrustBundle};
use crate::certificate::Leaf;
use crate::error::IdentityError;
use crate::names::{Names, presented};

impl TrustBundle {
    /// Checks that a certificate with a URI also has a host name of that region, if the region
    /// requires one. Does not verify the certificate.
    pub fn check_uri(
        &self,
        names: &Names,
        certificate: &CertificateDer<'_>,
    ) -> Result<(), IdentityError> {
        let leaf = Leaf::parse(certificate)?;
        let Some(identity) = names.by_uri(&leaf.uris)? else { return Ok(()) };
        let region = identity.region;
        if !self.requires_host(names, &region) {
            return Ok(());
        }
        let mut claims =
            names.hosts_of(&leaf).flat_map(|hosts| self.claims(names, hosts, certificate));
        if claims.any(|(_, claimed)| claimed == region) {
            return Ok(());
        }
        Err(IdentityError::UnnamedHost { region, presented: presented(&leaf) })
    }

    /// Returns true if some gateways are named by host, and a URI can still admit a region that no
    /// operator has named. A CA that signs only host names usually signs those of nodes too.
    #[must_use]
    pub fn admits_invented_regions(&self, names: &Names) -> bool {
        if names.uris.refuses_unnamed || self.only_unlisted.is_some() {
            return false;
        }
        let listed = &self.listed.regions;
        let has_hosts = names.has_hosts() || listed.values().any(|region| !region.names.is_empty());
        let rules = if listed.is_empty() { &self.regions } else { &self.listed.unnamed };
        has_hosts && self.authorities().any(|ca| !rules.is_bound(ca.fingerprint))
    }

    /// Returns true if neither a host, nor a URI, nor the list of regions admits a region of this name.
    #[must_use]
    pub fn lacks_region(&self, names: &Names, region: &str) -> bool {
        matches!(self.standing(region), Standing::Configured)
            && !names.has_region(region)
            && self.requires_host(names, region)
    }

    /// Returns true if only named hosts can be gateways of a region.
    fn requires_host(&self, names: &Names, region: &str) -> bool {
        if names.uris.regions.contains(region) {
            return false;
        }
        match self.standing(region) {
            Standing::Configured => {
                // An operator who binds a CA to a region has named that region.
                let is_refused = names.uris.refuses_unnamed && !self.regions.has_region(region);
                names.has_region(region) || is_refused
            }
            Standing::Member | Standing::Removed => {
                self.listed.regions.get(region).is_some_and(|listed| !listed.names.is_empty())
            }
        }
    }
}
