//! The rule by which new CRLs replace the installed ones of a region.

use std::cmp::Ordering;

use super::{Revocation, RevocationList, newest, read};
use crate::pem;
use crate::trust::TrustBundle;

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
    #[error("has an older CRL of {0} than the installed one, and may admit revoked users again")]
    Older(String),
}

impl TrustBundle {
    /// Returns the lists of the PEM text `given`, and those of `installed` that they do not replace.
    /// `before` contains the CAs that were trusted until now.
    pub fn update_crls(
        &self,
        given: &str,
        installed: &[u8],
        before: Option<&Self>,
    ) -> Result<UpdatedCrls, CrlUpdateError> {
        let given = self.signed_lists(given)?;
        // A CA that has left the file is still trusted if the CA above it stays.
        let shares_ca =
            before.is_some_and(|before| before.anchors.iter().any(|ca| self.anchors.contains(ca)));
        let may_be_below = |list: &RevocationList| {
            shares_ca && list.facts.revoked > 0 && !self.names.contains(&list.facts.issuer)
        };
        // No gateway starts with a damaged file, so it must be possible to replace one.
        let mut kept = read(installed, &self.anchors).unwrap_or_default();
        kept.retain(|list| list.signer.is_some() || may_be_below(list));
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
