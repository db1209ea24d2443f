//! Names that identify a region only together with its CA: patterns, and the names in the list of
//! regions.

use std::collections::BTreeSet;

use rustls::pki_types::CertificateDer;

use super::{Standing, TrustBundle, fingerprint, has_signed};
use crate::certificate::{Fingerprint, Leaf, parse_x509};
use crate::error::IdentityError;
use crate::names::{Names, matches, unknown_region};
use crate::peer::PeerIdentity;

/// The reason why a DNS name identifies a region. An earlier one takes precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Claim {
    /// The configuration has the name.
    Configured,
    /// The list has the name, and a CA of the region has issued the certificate.
    Listed,
    /// A pattern matches, and a CA of the region has issued the certificate.
    Pattern,
    /// The list has the name. The issuer may be a CA below those of the region.
    NameOnly,
}

impl TrustBundle {
    /// Returns the region and gateway that a certificate identifies, as [`Names::identify`] does, but
    /// also by patterns and by the list of regions. Does not verify the certificate.
    pub fn identify(
        &self,
        names: &Names,
        certificate: &CertificateDer<'_>,
    ) -> Result<PeerIdentity, IdentityError> {
        let leaf = Leaf::parse(certificate)?;
        if self.listed.regions.is_empty() && names.patterns().next().is_none() {
            return names.identify_leaf(&leaf);
        }
        if let Some(identity) = names.by_uri(&leaf.uris)? {
            return Ok(identity);
        }
        let mut found = BTreeSet::new();
        for (rank, hosts) in names.hosts_of(&leaf).enumerate() {
            for (claim, region) in self.claims(names, hosts, certificate) {
                // The hosts of a removed region may be listed again under another name, but do not
                // fall to a pattern.
                let is_removed = self.standing(region) == Standing::Removed;
                found.insert(((claim >= Claim::Pattern, is_removed, rank, claim), region));
            }
        }
        let (best, region) = found.pop_first().ok_or_else(|| unknown_region(&leaf))?;
        // Among removed regions, it does not matter which one is meant.
        let is_removed = self.standing(region) == Standing::Removed;
        match found.first().filter(|(next, _)| *next == best && !is_removed) {
            Some((_, other)) => Err(IdentityError::Ambiguous {
                first: region.to_owned(),
                second: (*other).to_owned(),
            }),
            None => Ok(PeerIdentity { region: region.to_owned(), gateway: None }),
        }
    }

    /// Returns the identity of the peer after a finished handshake. `chain` is the result of
    /// `rustls::CommonState::peer_certificates`.
    pub fn identify_peer(
        &self,
        names: &Names,
        chain: Option<&[CertificateDer<'_>]>,
    ) -> Result<PeerIdentity, IdentityError> {
        self.identify(names, chain.and_then(<[_]>::first).ok_or(IdentityError::NoCertificate)?)
    }

    /// Returns the regions that one of these names of a certificate may identify.
    pub(super) fn claims<'a>(
        &'a self,
        names: &'a Names,
        hosts: &[String],
        certificate: &CertificateDer<'_>,
    ) -> Vec<(Claim, &'a str)> {
        let has = |name: &str| hosts.iter().any(|host| matches(name, host));
        let exact = hosts.iter().filter_map(|host| names.region_of(host));
        let mut claims: Vec<_> = exact.map(|region| (Claim::Configured, region)).collect();
        let mut patterns = names.patterns().filter(|(pattern, _)| has(pattern)).peekable();
        if let Some(issuer) = patterns.peek().and_then(|_| self.signer_of(certificate)) {
            let bound = patterns.filter(|(_, region)| self.regions.binds(issuer, region));
            claims.extend(bound.map(|(_, region)| (Claim::Pattern, region)));
        }
        claims.retain(|(_, region)| self.standing(region) != Standing::Member);
        for (region, listed) in &self.listed.regions {
            let is_issuer = || listed.cas.as_ref().is_some_and(|cas| cas.have_signed(certificate));
            let matching = || listed.names.iter().chain(&listed.denied.hosts).filter(|it| has(it));
            if matching().any(|name| !name.contains('*')) {
                claims.push((if is_issuer() { Claim::Listed } else { Claim::NameOnly }, region));
            } else if matching().next().is_some() && is_issuer() {
                claims.push((Claim::Pattern, region));
            }
        }
        claims
    }

    /// Returns the CA of the bundle whose key has signed a certificate.
    pub(super) fn signer_of(&self, certificate: &CertificateDer<'_>) -> Option<Fingerprint> {
        let x509 = parse_x509(certificate).ok()?;
        let issuer = x509.issuer().to_string();
        let (message, signature) = (x509.tbs_certificate.as_ref(), &x509.signature_value.data);
        let named = self.anchors.iter().zip(&self.names).filter(|(_, name)| **name == issuer);
        named.map(|(ca, _)| ca).find(|ca| has_signed(ca, message, signature)).map(fingerprint)
    }
}
