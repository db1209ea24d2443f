//! The verification of certificate chains against a bundle.

use std::cell::Cell;

use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, VerifiedPath, anchor_from_trusted_cert};

use super::regions::RegionCas;
use super::{Authority, Denied, Purpose, Standing, TrustBundle, fingerprint, revocation};
use crate::certificate::{Fingerprint, parse_x509, validity_of};
use crate::date::Date;
use crate::error::IdentityError;
use crate::names::Names;
use crate::peer::PeerIdentity;
use crate::validity::Validity;

/// The most certificates in a presented chain, including the leaf.
const CHAIN_MAX: usize = 8;

/// A certificate to verify.
struct Chain<'a> {
    leaf: &'a CertificateDer<'a>,
    intermediates: &'a [CertificateDer<'a>],
    purpose: Purpose,
    /// The region that its CA has to be allowed to issue certificates for, and the rules for that.
    region: Option<(&'a str, &'a RegionCas)>,
    denied: Option<&'a Denied>,
}

impl TrustBundle {
    /// Returns the identity of the holder of `leaf`. Checks its chain as [`verify`](Self::verify)
    /// does, that the CA that issued it may issue certificates for its region, and its URI as
    /// [`check_uri`](Self::check_uri) does.
    /// Also returns the period in which the result is valid.
    pub fn verify_member(
        &self,
        names: &Names,
        (leaf, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(PeerIdentity, Validity), IdentityError> {
        let identity = match self.identify(names, leaf) {
            Ok(identity) => identity,
            // An unknown CA is the more useful reason, unless the list may have that CA.
            Err(error) if self.listed.regions.is_empty() => {
                return self.verify(leaf, intermediates, now, purpose).and(Err(error));
            }
            Err(error) => return Err(error),
        };
        let region = identity.region.as_str();
        let rules =
            if self.is_unnamed(region, names) { &self.listed.unnamed } else { &self.regions };
        let validity = self.verify_in((region, rules), (leaf, intermediates), now, purpose)?;
        let listed = self.listed.regions.get(&identity.region).zip(identity.gateway.as_ref());
        if listed.is_some_and(|(listed, gateway)| listed.denied.gateways.contains(gateway)) {
            return Err(IdentityError::Revoked);
        }
        self.check_uri(names, leaf)?;
        Ok((identity, validity))
    }

    /// Verifies a chain with the CAs that may issue certificates for `region`. The rules
    /// `configured` apply unless it is listed.
    pub(super) fn verify_in(
        &self,
        (region, configured): (&str, &RegionCas),
        (leaf, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<Validity, IdentityError> {
        let listed = self.listed.regions.get(region);
        let (bundle, rules) = match self.standing(region) {
            Standing::Configured
                if self.only_unlisted.as_ref().is_some_and(|own| own != region) =>
            {
                let detail = format!("region {region} is not in the list of regions");
                return Err(IdentityError::Untrusted { detail });
            }
            Standing::Configured => (self, configured),
            Standing::Removed => return Err(IdentityError::Removed { region: region.to_owned() }),
            Standing::Member => {
                let detail = || format!("the list of regions has no valid CA for region {region}");
                let cas = listed.and_then(|listed| listed.cas.as_ref());
                let cas = cas.ok_or_else(|| IdentityError::Untrusted { detail: detail() })?;
                (cas.bundle(), &self.listed.cas)
            }
        };
        let (region, denied) = (Some((region, rules)), listed.map(|listed| &listed.denied));
        bundle.verify_chain(&Chain { leaf, intermediates, purpose, region, denied }, now)
    }

    /// Checks that a chain leads from `leaf` to a CA of this bundle at the time `now`, and that
    /// every certificate in it permits `purpose`. Names are not checked.
    ///
    /// Certificates of X.509 version 1, and those signed with SHA-1 or with RSA keys of less than
    /// 2048 bits, are always rejected. Returns the period in which the result is valid.
    pub fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<Validity, IdentityError> {
        let denied = self.denied.as_ref();
        self.verify_chain(&Chain { leaf, intermediates, purpose, region: None, denied }, now)
    }

    /// Returns the CA of the bundle that issued `leaf`, directly or through `intermediates`.
    #[must_use]
    pub fn issuer_of(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Option<Authority<'_>> {
        let leaf = EndEntityCert::try_from(leaf).ok()?;
        let leads_to = |anchor: &TrustAnchor<'static>| {
            let (algorithms, anchor) =
                (webpki::ALL_VERIFICATION_ALGS, std::slice::from_ref(anchor));
            let purpose = Purpose::ClientAuthentication;
            leaf.verify_for_usage(algorithms, anchor, intermediates, now, purpose, None, None)
                .is_ok()
        };
        let index = self.anchors.iter().position(leads_to)?;
        self.authorities().nth(index)
    }

    /// Returns the reason if the path builder rejects a chain for its form or its algorithms.
    pub(crate) fn unsupported(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Option<IdentityError> {
        let purpose = Purpose::Statement;
        let algorithms = webpki::ALL_VERIFICATION_ALGS;
        let verified = EndEntityCert::try_from(leaf).and_then(|leaf| {
            leaf.verify_for_usage(
                algorithms,
                &self.anchors,
                intermediates,
                now,
                purpose,
                None,
                None,
            )
            .map(drop)
        });
        let error = verified.err()?;
        let what = if matches!(error, webpki::Error::UnsupportedSignatureAlgorithmContext(_)) {
            "the algorithm of its signature"
        } else if error == webpki::Error::UnsupportedCriticalExtension {
            "one of its critical extensions"
        } else if error == webpki::Error::CaUsedAsEndEntity {
            "its basic constraint CA:TRUE"
        } else {
            return None;
        };
        Some(IdentityError::Malformed { detail: format!("gateways do not support {what}") })
    }

    fn verify_chain(&self, chain: &Chain<'_>, now: UnixTime) -> Result<Validity, IdentityError> {
        if chain.intermediates.len() >= CHAIN_MAX {
            let detail = format!("the chain has more than {CHAIN_MAX} certificates");
            return Err(IdentityError::Untrusted { detail });
        }
        // The path builder finds the list of a CA by its name. So CAs with the same name, but
        // different keys, are tried one after another, each with its own list.
        let at_once = if self.has_namesakes() { 1 } else { self.anchors.len() };
        let mut refused = None;
        for cas in self.anchors.chunks(at_once.max(1)) {
            match self.verify_with(cas, chain, now) {
                Ok(validity) => return Ok(validity),
                // This CA did not issue the certificate, so the reason of an earlier one counts.
                Err(IdentityError::Untrusted { .. }) if refused.is_some() => {}
                Err(error) => refused = Some(error),
            }
        }
        Err(refused.expect("a bundle holds at least one CA"))
    }

    /// Verifies a chain with some CAs of the bundle.
    fn verify_with(
        &self,
        cas: &[TrustAnchor<'_>],
        chain: &Chain<'_>,
        now: UnixTime,
    ) -> Result<Validity, IdentityError> {
        let Chain { leaf, intermediates, purpose, region, denied } = *chain;
        let refused = |error: webpki::Error| {
            if error == webpki::Error::UnknownIssuer {
                return unknown_issuer(intermediates.last().unwrap_or(leaf));
            }
            if let webpki::Error::CertExpired { not_after, .. } = error
                && let Some(ca) = self.expired_issuer(chain, not_after)
            {
                return IdentityError::CaExpired { ca, not_after: Date(not_after) };
            }
            refusal(&error, purpose)
        };
        let end_entity = EndEntityCert::try_from(leaf).map_err(refused)?;
        let revoked = self.revoked.of(cas, now);
        // The path builder uses the first path to a CA that passes this check. So a CA that may not
        // issue the certificate is reported only if there is no better path.
        let foreign = Cell::new(None);
        let check = |path: &VerifiedPath<'_>| {
            self.validity_of_anchor(path).check(now)?;
            if self.revoked_cas.contains(&self.index_of_anchor(path))
                || denied.is_some_and(|denied| denied.covers(path))
            {
                return Err(webpki::Error::CertRevoked);
            }
            let Err(error) = self.check_issuers(path, region) else { return Ok(()) };
            foreign.set(Some(error));
            Err(webpki::Error::UnknownIssuer)
        };
        let path = end_entity
            .verify_for_usage(
                webpki::ALL_VERIFICATION_ALGS,
                cas,
                intermediates,
                now,
                purpose,
                revocation::options(&revoked),
                Some(&check),
            )
            .map_err(|error| foreign.take().unwrap_or_else(|| refused(error)))?;
        let mut validity = validity_of(&parse_x509(leaf)?)?;
        for intermediate in path.intermediate_certificates() {
            let presented = validity_of(&parse_x509(&intermediate.der())?)?;
            validity = validity.intersection(presented);
        }
        Ok(validity.intersection(self.validity_of_anchor(&path)))
    }

    /// Returns the subject of the CA above a certificate that expired at this time, unless the
    /// certificate itself did. Compares no signatures, because strangers can cause this call.
    fn expired_issuer(&self, chain: &Chain<'_>, not_after: UnixTime) -> Option<String> {
        let subject_if_expired = |certificate: &CertificateDer<'_>| {
            let x509 = parse_x509(certificate).ok()?;
            (validity_of(&x509).ok()?.not_after == not_after).then(|| x509.subject().to_string())
        };
        if subject_if_expired(chain.leaf).is_some() {
            return None;
        }
        let trusted = || self.authorities().find(|ca| ca.validity.not_after == not_after);
        let presented = chain.intermediates.iter().find_map(subject_if_expired);
        presented.or_else(|| trusted().map(|ca| ca.name.to_owned()))
    }

    /// Checks that the CAs of a path may issue its certificate, for `region` if there is one.
    fn check_issuers(
        &self,
        path: &VerifiedPath<'_>,
        region: Option<(&str, &RegionCas)>,
    ) -> Result<(), IdentityError> {
        let region = region.filter(|(_, rules)| !rules.is_empty());
        if region.is_none() && self.only.is_none() {
            return Ok(());
        }
        let issuers: Vec<Fingerprint> = issuers(path).collect();
        let issuer = || parse_x509(&path.end_entity().der()).map(|leaf| leaf.issuer().to_string());
        if let Some((region, _)) =
            region.filter(|(region, rules)| !rules.may_issue_for(&issuers, region))
        {
            return Err(IdentityError::ForeignCa { region: region.to_owned(), ca: issuer()? });
        }
        if self.only.as_ref().is_some_and(|cas| !cas.have_issued(&issuers)) {
            let detail = format!("its issuer {} is not trusted, only a CA above it", issuer()?);
            return Err(IdentityError::Untrusted { detail });
        }
        Ok(())
    }

    /// Returns true if lists of revoked certificates cannot be assigned by the names of the CAs,
    /// because two CAs have the same name.
    fn has_namesakes(&self) -> bool {
        let is_namesake = |(index, ca): (usize, &TrustAnchor<'_>)| {
            let mut others = self.anchors.iter().skip(index + 1);
            others.any(|other| {
                other.subject == ca.subject
                    && other.subject_public_key_info != ca.subject_public_key_info
            })
        };
        !self.revoked.is_empty() && self.anchors.iter().enumerate().any(is_namesake)
    }

    fn validity_of_anchor(&self, path: &VerifiedPath<'_>) -> Validity {
        let validity = self.validities.get(self.index_of_anchor(path));
        *validity.expect("every anchor has its validity")
    }

    fn index_of_anchor(&self, path: &VerifiedPath<'_>) -> usize {
        let index = self.anchors.iter().position(|anchor| std::ptr::eq(anchor, path.anchor()));
        index.expect("a path ends at an anchor of the bundle that it was built with")
    }
}

/// Returns the CAs of a path, beginning with the one that issued the certificate.
pub(super) fn issuers<'a>(path: &'a VerifiedPath<'a>) -> impl Iterator<Item = Fingerprint> {
    let presented = path.intermediate_certificates().filter_map(|ca| {
        let certificate = ca.der();
        anchor_from_trusted_cert(&certificate).ok().map(|ca| fingerprint(&ca))
    });
    presented.chain([fingerprint(path.anchor())])
}

/// Returns the reason for a chain that leads to no CA of the bundle. `last` is its last certificate.
fn unknown_issuer(last: &CertificateDer<'_>) -> IdentityError {
    let issuer = parse_x509(last).map(|x509| x509.issuer().to_string()).unwrap_or_default();
    IdentityError::Untrusted { detail: format!("its issuer {issuer} is unknown") }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "webpki may add errors; all of them mean that the certificate is not trusted"
)]
fn refusal(error: &webpki::Error, purpose: Purpose) -> IdentityError {
    match error {
        webpki::Error::CertExpired { not_after, .. } => {
            IdentityError::Expired { not_after: Date(*not_after) }
        }
        webpki::Error::CertNotValidYet { not_before, .. } => {
            IdentityError::NotYetValid { not_before: Date(*not_before) }
        }
        webpki::Error::RequiredEkuNotFoundContext(_) | webpki::Error::EmptyEkuExtension => {
            IdentityError::WrongUsage { wanted: purpose.as_str() }
        }
        webpki::Error::BadDer | webpki::Error::BadDerTime | webpki::Error::TrailingData(_) => {
            IdentityError::Malformed { detail: error.to_string() }
        }
        webpki::Error::CertRevoked => IdentityError::Revoked,
        other => IdentityError::Untrusted { detail: other.to_string() },
    }
}
