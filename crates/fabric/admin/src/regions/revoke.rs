//! Revocations from certificates and from the revocation lists of CAs.

use std::{collections::BTreeSet, path::Path};

use antiphon_identity::{
    Denied, Lineage, TrustBundle, TrustError, inspect::Inspected, key_of, only_certificates,
};

use super::{Description, Digest, ListError, Revoked};

/// The serial numbers in one entry. Even the longest ones then fit into it.
const SERIALS_MAX: usize = 2000;

/// Certificates of one CA that an operator wants to revoke.
#[derive(Clone, Debug)]
pub struct Revocable {
    /// The certificate's subject, or the CA of the revocation list, for people.
    pub name: String,
    revoked: Revoked,
    lineage: Lineage,
}

impl Revocable {
    /// Returns the key of each certificate in a PEM text, without the CAs above these certificates.
    pub fn certificates(pem: &[u8], of: &Description) -> Result<Vec<Self>, ListError> {
        const END: &str = "-----END CERTIFICATE-----\n";
        // Its error does not name a file, which the caller does.
        key_of(pem).map_err(invalid)?;
        let all = Inspected::from_pem(pem, Path::new("")).map_err(invalid)?;
        let texts = only_certificates(pem).unwrap_or_default();
        let is_above_another = |ca: &Inspected| {
            ca.is_ca && all.iter().any(|it| it.issuer == ca.subject && it.subject != ca.subject)
        };
        let cas = all.iter().filter(|it| it.is_ca).map(|ca| ca.certificate.clone());
        let known = known_cas(of);
        let mut found = Vec::new();
        for (certificate, text) in all.iter().zip(texts.split_inclusive(END)) {
            if is_above_another(certificate) {
                continue;
            }
            let key = Digest(*key_of(text.as_bytes()).map_err(invalid)?.as_bytes());
            let chain: Vec<_> =
                [certificate.certificate.clone()].into_iter().chain(cas.clone()).collect();
            found.push(Self {
                name: certificate.subject.clone(),
                revoked: Revoked { keys: [key].into(), ..Revoked::default() },
                lineage: known.as_ref().map(|cas| cas.lineage(&chain)).unwrap_or_default(),
            });
        }
        Ok(found)
    }

    /// Returns the certificates in the CRLs of a text (PEM or DER).
    ///
    /// Returns an error if a CA that the description does not contain has signed a list with
    /// certificates, or if the text has no list of the region's CAs.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other errors are about the region's CAs"
    )]
    pub fn listed(crl: &[u8], of: &Description) -> Result<Vec<Self>, ListError> {
        let cas = known_cas(of).ok_or_else(|| invalid("the region has no valid CA"))?;
        let listed = cas.serials_in(crl, Path::new("")).map_err(|error| match error {
            TrustError::Revocation { detail, .. } => invalid(detail),
            other => invalid(other),
        })?;
        let listed = listed.into_iter().filter(|(_, serials)| !serials.is_empty());
        let revocable = |(ca, serials)| {
            let name = cas.authorities().find(|it| it.fingerprint == ca).map_or("", |it| it.name);
            let serials = [(Digest(*ca.as_bytes()), serials)].into();
            Self {
                name: format!("the CRL of {name}"),
                revoked: Revoked { serials, ..Revoked::default() },
                lineage: cas.lineage_below(ca),
            }
        };
        Ok(listed.map(revocable).collect())
    }

    /// Returns true if a region trusts the CA of these certificates, for gateways or for callers.
    pub fn is_trusted_by(&self, region: &Description) -> bool {
        bundles(region).any(|cas| cas.accepts(&self.lineage))
    }

    /// Returns the subject of a CA among these certificates that a region trusts by itself, so that
    /// its revocation would have no effect.
    pub fn listed_ca(&self, region: &Description) -> Option<String> {
        let denied = denied(&self.revoked);
        bundles(region).find_map(|cas| cas.denied_ca(&denied).map(str::to_owned))
    }

    /// Returns the revocations for the certificates that are not `known` yet. Each fits into an entry.
    pub fn without(&self, known: &Revoked) -> Vec<Revoked> {
        let note = self.name.clone();
        let keys = &self.revoked.keys - &known.keys;
        let mut all = vec![Revoked { keys, note: note.clone(), ..Revoked::default() }];
        for (ca, serials) in &self.revoked.serials {
            let none = BTreeSet::new();
            let new: Vec<_> = serials.difference(known.serials.get(ca).unwrap_or(&none)).collect();
            all.extend(new.chunks(SERIALS_MAX).map(|part| Revoked {
                serials: [(*ca, part.iter().copied().cloned().collect())].into(),
                note: note.clone(),
                ..Revoked::default()
            }));
        }
        all.retain(|revoked| !revoked.is_empty());
        all
    }
}

/// Returns a revocation in the form in which certificates are checked against it.
pub fn denied(revoked: &Revoked) -> Denied {
    let Revoked { gateways, hosts, keys, serials, merges: _, note: _ } = revoked;
    Denied {
        gateways: gateways.iter().map(ToString::to_string).collect(),
        hosts: hosts.iter().map(|host| host.to_ascii_lowercase()).collect(),
        keys: keys.iter().map(|key| key.0.into()).collect(),
        serials: serials.iter().map(|(ca, serials)| (ca.0.into(), serials.clone())).collect(),
    }
}

/// Parses CAs of the list. Returns `None` if the text has none, or an invalid one.
pub fn bundle(pem: &str) -> Option<TrustBundle> {
    TrustBundle::from_pem(pem.as_bytes(), Path::new("list")).ok()
}

/// Returns the CAs of a region's gateways, and those of its callers.
fn bundles(region: &Description) -> impl Iterator<Item = TrustBundle> {
    [&region.ca].into_iter().chain(&region.callers_ca).filter_map(|pem| bundle(pem))
}

/// Returns all CAs whose certificates a description contains.
fn known_cas(Description { ca, callers_ca, issuers, .. }: &Description) -> Option<TrustBundle> {
    bundle(&[ca, callers_ca.as_deref().unwrap_or_default(), issuers].join("\n"))
}

fn invalid(reason: impl ToString) -> ListError {
    ListError::Invalid(reason.to_string())
}
