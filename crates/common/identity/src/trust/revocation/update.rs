//! The rule by which new CRLs replace the installed ones of a region.

use std::cmp::Ordering;

use super::{Revocation, RevocationList, newest, read};
use crate::pem;
use crate::trust::TrustBundle;

/// CRLs that are installed, or were at an earlier time.
#[derive(Clone, Debug)]
pub struct InstalledCrls {
    /// The lists as PEM.
    pub pem: Vec<u8>,
    /// The CAs that were trusted with them.
    pub cas: Option<TrustBundle>,
}

/// The CRLs of a bundle after an update.
#[derive(Clone, Debug, Default)]
pub struct UpdatedCrls {
    /// The lists as PEM; empty if there are none.
    pub pem: String,
    /// The lists that come from the new text.
    pub given: Vec<Revocation>,
    /// The installed lists that stay.
    pub kept: Vec<Revocation>,
    /// The subjects of the issuing CAs that have no list.
    pub uncovered: Vec<String>,
}

/// The reason why a text may not replace the installed CRLs.
#[derive(Debug, thiserror::Error)]
pub enum CrlUpdateError {
    /// A list is damaged, or not in PEM.
    #[error("has a CRL that cannot be read: {0}")]
    Unreadable(String),
    /// No CA of the bundle has signed the list with this issuer.
    #[error("has a CRL of {0}, which none of its CAs has signed")]
    Foreign(String),
    /// The installed list of this issuer is newer.
    #[error(
        "has an older CRL of {0} than one that was installed, and may admit revoked users again"
    )]
    Older(String),
}

impl TrustBundle {
    /// Returns the lists of the PEM text `given`, and those of `installed` that they do not replace.
    /// Lists of these CAs in `known` count as installed, if they are newer and revoke a certificate.
    pub fn update_crls(
        &self,
        given: &str,
        installed: &InstalledCrls,
        known: &[InstalledCrls],
    ) -> Result<UpdatedCrls, CrlUpdateError> {
        let given = self.signed_lists(given)?;
        let mut kept = self.lists_to_keep(installed, known);
        for new in newest(given.iter()) {
            if kept.iter().any(|old| new.replaces(old) && old.compare(new) == Ordering::Less) {
                return Err(CrlUpdateError::Older(new.facts.issuer.clone()));
            }
            kept.retain(|old| !new.replaces(old));
        }

        let mut all: Vec<_> = given.iter().chain(&kept).collect();
        all.sort_by(|list, other| list.der.cmp(&other.der));
        let upper = self.hierarchy().upper();
        let issuing = self.authorities().filter(|ca| !upper.contains(&ca.fingerprint));
        let uncovered =
            issuing.filter(|ca| all.iter().all(|list| list.signer != Some(ca.fingerprint)));
        Ok(UpdatedCrls {
            pem: all.iter().map(|list| pem::encode(pem::CRL, &list.der)).collect(),
            uncovered: uncovered.map(|ca| ca.name.to_owned()).collect(),
            given: given.iter().map(|list| list.facts.clone()).collect(),
            kept: kept.iter().map(|list| list.facts.clone()).collect(),
        })
    }

    /// Returns the earlier lists that concern these CAs.
    fn lists_to_keep(
        &self,
        installed: &InstalledCrls,
        known: &[InstalledCrls],
    ) -> Vec<RevocationList> {
        // No gateway starts with a damaged file, so it must be possible to replace one.
        let lists = |crls: &InstalledCrls| read(&crls.pem, &self.anchors).unwrap_or_default();
        let shared_cas = |crls: &InstalledCrls| {
            let Some(before) = &crls.cas else { return 0 };
            self.anchors.iter().filter(|ca| before.anchors.contains(ca)).count()
        };
        // A CA that has left the file is still trusted if the CA above it stays.
        let may_be_below = |list: &RevocationList| {
            list.facts.revoked > 0 && !self.names.contains(&list.facts.issuer)
        };
        let mut kept = lists(installed);
        let shares_ca = shared_cas(installed) > 0;
        kept.retain(|list| list.signer.is_some() || (shares_ca && may_be_below(list)));
        for crls in known {
            // A file that only has the same root is that of another region.
            let had_all_cas = shared_cas(crls) == self.anchors.len();
            for list in lists(crls).into_iter().filter(|list| list.facts.revoked > 0) {
                let concerns = list.signer.is_some() || (had_all_cas && may_be_below(&list));
                let mut of_same_ca = kept.iter().filter(|old| list.replaces(old));
                if concerns && of_same_ca.all(|old| list.compare(old) == Ordering::Less) {
                    kept.retain(|old| !list.replaces(old));
                    kept.push(list);
                }
            }
        }
        kept
    }

    /// Returns the lists of a text, the newest first. Fails unless all are readable and of these CAs.
    fn signed_lists(&self, text: &str) -> Result<Vec<RevocationList>, CrlUpdateError> {
        // The parser skips everything outside a well-formed section.
        if text.contains(|character| character < '\t') {
            return Err(CrlUpdateError::Unreadable("expected PEM, found binary data".to_owned()));
        }
        let boundaries = text.matches(" CRL--").count();
        if boundaries == 0 {
            return Ok(Vec::new());
        }
        let mut lists = read(text.as_bytes(), &self.anchors).map_err(CrlUpdateError::Unreadable)?;
        if boundaries != 2 * lists.len() {
            return Err(CrlUpdateError::Unreadable("its first or last line is damaged".to_owned()));
        }
        // Puppet's file also has the list of the root, whose certificate the operator may leave out.
        let cas = self.certificates.iter().filter_map(|ca| crate::Leaf::parse(ca).ok());
        let above: Vec<_> =
            cas.map(|ca| ca.issuer).filter(|issuer| !self.names.contains(issuer)).collect();
        lists.retain(|list| !above.contains(&list.facts.issuer));
        if let Some(foreign) = lists.iter().find(|list| list.signer.is_none()) {
            return Err(CrlUpdateError::Foreign(foreign.facts.issuer.clone()));
        }
        lists.sort_by(RevocationList::compare);
        Ok(lists)
    }
}
