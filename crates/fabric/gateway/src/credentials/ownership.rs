//! Checks that a certificate belongs to this gateway.

use std::sync::Arc;

use antiphon_identity::{Credentials, IdentityError, Names, Purpose, UnixTime};

/// Checks that other gateways will accept the certificate as ours. A PKI may have issued it for
/// another region or for only one side of a connection, and the fabric may not trust its CA.
pub(crate) fn is_ours(
    own: &Credentials,
    names: &Arc<Names>,
    region: &str,
    gateway: &str,
) -> Result<(), IdentityError> {
    names_us(own, names, region, gateway)?;
    for purpose in [Purpose::ClientAuthentication, Purpose::ServerAuthentication] {
        own.verify_member(names, UnixTime::now(), purpose)?;
    }
    Ok(())
}

/// Checks that a certificate names this gateway and its region.
pub(crate) fn names_us(
    own: &Credentials,
    names: &Names,
    region: &str,
    gateway: &str,
) -> Result<(), IdentityError> {
    let identity = own.trust().identify(names, own.certificate())?;
    identity.require_region(region)?;
    identity.require_gateway(gateway)
}
