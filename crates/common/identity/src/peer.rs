//! The identity that a certificate gives to its holder.

use std::fmt;

use crate::error::IdentityError;

/// The identity of a peer, according to its certificate.
///
/// Both names have 1 to 63 characters out of `A-Z a-z 0-9 - _`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerIdentity {
    /// The region that the certificate identifies.
    pub region: String,
    /// The gateway, if the certificate names one. Otherwise the peer reports its own name.
    pub gateway: Option<String>,
}

impl PeerIdentity {
    /// Checks that the certificate belongs to the expected region.
    pub fn require_region(&self, expected: &str) -> Result<(), IdentityError> {
        if self.region == expected {
            return Ok(());
        }
        Err(IdentityError::RegionMismatch {
            presented: self.region.clone(),
            expected: expected.to_owned(),
        })
    }

    /// Checks that the certificate permits its holder to use the gateway name `claimed`. It does if
    /// it contains this name, or no gateway name at all.
    pub fn require_gateway(&self, claimed: &str) -> Result<(), IdentityError> {
        match &self.gateway {
            Some(presented) if presented != claimed => Err(IdentityError::GatewayMismatch {
                presented: presented.clone(),
                expected: claimed.to_owned(),
            }),
            Some(_) | None => Ok(()),
        }
    }
}

impl fmt::Display for PeerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.gateway {
            Some(gateway) => write!(f, "{}/{gateway}", self.region),
            None => f.write_str(&self.region),
        }
    }
}
