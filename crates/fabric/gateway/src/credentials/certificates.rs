//! The certificates of this gateway and their state. The tasks that watch the files share it with
//! those that report.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use antiphon_admin::{AuthorityFacts, OwnCertificate, Use};
use antiphon_identity::{
    CredentialFiles, Credentials, Date, IdentityError, Lifetime, Purpose, UnixTime,
};

use super::link_rules::{LINK_PURPOSES, LinkRules};

/// All certificates of this gateway, at most one for each [`Use`]. Clones share the same data.
#[derive(Clone, Debug, Default)]
pub struct OwnCertificates(Arc<Mutex<Shared>>);

#[derive(Debug, Default)]
struct Shared {
    facts: BTreeMap<Use, OwnCertificate>,
    in_use: BTreeMap<Use, Credentials>,
    /// `None` until the shell has started.
    link_rules: Option<Arc<LinkRules>>,
}

impl OwnCertificates {
    /// Returns all certificates, ordered by their purpose.
    pub fn all(&self) -> Vec<OwnCertificate> {
        self.lock().facts.values().cloned().collect()
    }

    /// Returns the number of times that the files of any certificate were taken into use.
    pub(crate) fn loads(&self) -> u64 {
        self.lock().facts.values().map(|own| own.renewals + 1).sum()
    }

    /// Records that a renewed certificate is in use from now on.
    pub(crate) fn used(&self, of: Use, files: &CredentialFiles, credentials: &Credentials) {
        let renewals = self.lock().facts.get(&of).map_or(0, |known| known.renewals + 1);
        self.insert(of, files, credentials, renewals);
    }

    /// Records the certificate of a configuration. A reload that keeps it is not a renewal.
    pub(crate) fn configured(&self, of: Use, files: &CredentialFiles, credentials: &Credentials) {
        let fingerprint = credentials.fingerprint().to_string();
        let count =
            |known: &OwnCertificate| known.renewals + u64::from(known.fingerprint != fingerprint);
        let renewals = self.lock().facts.get(&of).map_or(0, count);
        self.insert(of, files, credentials, renewals);
    }

    /// Records that no certificate is configured for this purpose.
    pub(crate) fn remove(&self, of: Use) {
        let mut shared = self.lock();
        shared.facts.remove(&of);
        shared.in_use.remove(&of);
    }

    /// Replaces the rules by which renewed certificates for links are judged.
    pub(crate) fn set_link_rules(&self, rules: Arc<LinkRules>) {
        self.lock().link_rules = Some(rules);
    }

    /// Returns the certificate in use with the CAs and CRLs of `next`, and the reason, if the
    /// certificate of `next` must not replace it.
    pub(crate) fn kept_instead_of(
        &self,
        of: Use,
        files: &CredentialFiles,
        next: &Credentials,
    ) -> Option<(Credentials, IdentityError)> {
        let current = self.lock().in_use.get(&of)?.clone();
        let rules = self.lock().link_rules.clone();
        // Where one file serves links and the broker, a CA that the list lacks is new to both.
        let rules = rules.filter(|rules| rules.files.certificate == files.certificate);
        let checked = current.check_successor(next, purposes(of), |own, purpose| {
            let for_links = rules.as_ref().and_then(|rules| rules.defect(own, purpose));
            if of == Use::Link && rules.is_some() {
                for_links
            } else {
                for_links.or_else(|| own.defect(UnixTime::now(), purpose))
            }
        });
        checked.err().map(|reason| (current.with_trust_of(next), reason))
    }

    /// Returns the reason why the CAs beside a renewed certificate reject it. A setup in which they
    /// have never accepted ours is not reported: a broker may have another CA than its clients.
    fn unverified(&self, of: Use, next: &Credentials) -> Option<IdentityError> {
        let before = self.lock().in_use.get(&of)?.clone();
        let reported = self.lock().facts.get(&of)?.unverified.clone();
        let rules = self.lock().link_rules.clone();
        if of == Use::Link && rules.is_some_and(|rules| rules.is_listed(next)) {
            return None;
        }
        let now = UnixTime::now();
        purposes(of).iter().find_map(|purpose| {
            let error = next.verify(now, *purpose).err()?;
            // The earlier certificate may have expired while this one was held back.
            let then = now.min(before.not_after());
            let is_new = before.chain() != next.chain() && before.verify(then, *purpose).is_ok();
            // A certificate may have lacked one of the purposes from the start.
            let persists = reported.as_ref().is_some_and(|reason| {
                !matches!(error, IdentityError::WrongUsage { .. })
                    || reason.ends_with(&error.to_string())
            });
            (is_new || persists).then_some(error)
        })
    }

    fn insert(&self, of: Use, files: &CredentialFiles, credentials: &Credentials, renewals: u64) {
        let issuers = credentials.issuers().iter().map(|ca| ca.authority().into()).collect();
        let trusted = match of {
            Use::Link | Use::Broker | Use::Monitor => Vec::new(),
            Use::Admin | Use::Vouch => AuthorityFacts::of_bundle(credentials.trust()),
        };
        let Lifetime { end, length } = credentials.leaf().validity.into();
        let unverified = self.unverified(of, credentials);
        let unverified =
            unverified.map(|error| format!("{}: {error}", files.certificate.display()));
        if let Some(reason) = &unverified {
            tracing::warn!(of = of.as_str(), reason, "peers may reject the renewed certificate");
        }
        let own = OwnCertificate {
            of,
            file: files.certificate.display().to_string(),
            not_after: end,
            not_after_date: Date(credentials.not_after()).to_string(),
            fingerprint: credentials.fingerprint().to_string(),
            life: length.unwrap_or_default(),
            renewals,
            refused: None,
            unverified,
            issuers,
            trusted,
        };
        let mut shared = self.lock();
        shared.facts.insert(of, own);
        shared.in_use.insert(of, credentials.clone());
    }

    /// Records the reason why the current content of the files is not used, or `None` if it is used
    /// again.
    pub(crate) fn refused(&self, of: Use, reason: Option<String>) {
        if let Some(own) = self.lock().facts.get_mut(&of) {
            own.refused = reason;
        }
    }

    /// Returns true if a reason is recorded why the content of the files is not used.
    pub(crate) fn is_refused(&self, of: Use) -> bool {
        self.lock().facts.get(&of).is_some_and(|own| own.refused.is_some())
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the purposes that a certificate has to permit.
pub(crate) const fn purposes(of: Use) -> &'static [Purpose] {
    match of {
        Use::Link => LINK_PURPOSES,
        Use::Broker | Use::Monitor | Use::Vouch => &[Purpose::ClientAuthentication],
        Use::Admin => &[Purpose::ServerAuthentication],
    }
}
