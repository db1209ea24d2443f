//! The settings for vouching.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_core::{
    RegionId,
    policy::{Pattern, Rate},
};
use antiphon_identity::{CredentialFiles, KeyAccess, v1::CallerLists, vouch::NameTemplate};

use super::RegionTemplate;
use crate::credentials::callers::CallerTrust;

/// Names that stand for any user in a pattern. A whitelist that allows all of them excludes none.
const ANY_USERS: [&str; 3] = ["x", "unlisted", "0-not_listed.user"];

/// Settings for vouching. This region signs requests of callers from regions with another CA, so
/// that its own nodes accept them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Vouch {
    /// v1: a certificate that our nodes accept as privileged, its key, and the CA of our nodes.
    pub tls: Option<CredentialFiles>,
    /// Regular expressions for certificates that may sign for other callers at our nodes; `None`:
    /// Choria's defaults.
    pub node_privileged: Option<Vec<String>>,
    /// Regular expressions for the names of callers of our own region; `None`: Choria's defaults.
    pub node_allow: Option<Vec<String>>,
    /// v2: a token that may sign for other callers at our nodes.
    pub signer: Option<DelegatorFiles>,
    /// Limit for the signed requests of each of these regions; `None`: the core's default.
    pub rate: Option<Rate>,
    /// The longest time to live of signed requests. A longer one is shortened, so that a
    /// request cannot be repeated long after its caller was revoked.
    pub ttl_max: Duration,
    /// The callers that this region vouches for. The first entry that matches a caller decides.
    pub callers: Vec<VouchedCallers>,
}

/// A token with `authentication_delegator`, and the seed of its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegatorFiles {
    /// The token.
    pub token: PathBuf,
    /// The seed.
    pub seed: PathBuf,
    /// The public key of the issuer that our nodes trust, in hex; `None`: it is not checked that
    /// they accept the tokens.
    pub issuer: Option<String>,
    /// The users that may have access to the seed.
    pub key_access: KeyAccess,
}

/// Callers of other regions that are proved by the same CAs and keys, and named by the same
/// template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VouchedCallers {
    /// The regions where their requests enter the fabric.
    pub from: BTreeSet<RegionId>,
    /// The CAs and keys that prove them.
    pub trust: CallerTrust,
    /// Patterns for their caller ids.
    pub callers: Vec<Pattern>,
    /// The template for the names that our nodes see.
    pub names: NameTemplate,
    /// The template of the entry with `from = "listed"`. Its `from` is empty then, it has no CA, and
    /// `names` is that of an invented region.
    pub listed: Option<RegionTemplate>,
    /// v2: a caller's token of our own issuer. All these callers get its rights.
    pub token: Option<PathBuf>,
}

impl Vouch {
    /// Returns the regions whose callers this region vouches for.
    pub fn regions(&self) -> impl Iterator<Item = &RegionId> {
        self.callers.iter().flat_map(|callers| &callers.from)
    }

    /// Returns the paths of all files in the section.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        let signer = self.signer.iter().flat_map(|files| [&files.token, &files.seed]);
        let callers = self.callers.iter().flat_map(|callers| {
            callers.trust.ca.iter().chain(&callers.trust.crl).chain(&callers.token)
        });
        self.tls
            .iter()
            .flat_map(CredentialFiles::paths)
            .chain(signer.chain(callers).map(PathBuf::as_path))
    }

    /// Returns warnings about valid settings, each with its key: callers that keep their ids, and
    /// tokens whose issuer cannot be checked.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = (String, String)> {
        let keeping =
            self.callers.iter().enumerate().filter(|(_, callers)| callers.names.keeps_ids());
        let keeping = keeping.map(|(index, callers)| {
            let from = callers.from.iter().map(RegionId::as_str).collect::<Vec<_>>().join(", ");
            let reason = format!(
                "keeps the ids of callers from {from}: the policies and audit logs of our nodes cannot distinguish them from our own callers"
            );
            (format!("vouch.callers.{index}.as"), reason)
        });
        let unchecked = self.signer.iter().filter(|signer| signer.issuer.is_none()).map(|_| {
            let reason = "has no issuer: add the public key that our nodes trust, to check that they accept the tokens";
            ("vouch.signer".to_owned(), reason.to_owned())
        });
        keeping.chain(unchecked)
    }
}

impl VouchedCallers {
    /// Returns true if a pattern admits callers under their own names that the nodes' whitelist
    /// refuses. Callers that the operator has named one by one do not count.
    pub fn bypasses(&self, whitelist: &[String]) -> bool {
        let has_certificates = self.trust.ca.is_some() || self.has_listed_cas();
        if !has_certificates || !self.names.keeps_ids() {
            return false;
        }
        let Ok(nodes) = CallerLists::configured(Some(whitelist), None) else { return false };
        let Ok(ours) = CallerLists::configured(self.trust.allow.as_deref(), None) else {
            return false;
        };
        let patterns =
            self.callers.iter().map(|pattern| pattern.as_str().trim_start_matches("choria="));
        let mut names = patterns
            .filter(|pattern| pattern.contains('*'))
            // Such a pattern leaves the end of the name to `allow`.
            .map(|pattern| {
                if pattern.ends_with('*') {
                    format!("{pattern}.mcollective")
                } else {
                    pattern.to_owned()
                }
            })
            .flat_map(|pattern| ANY_USERS.map(|user| pattern.replace('*', user)));
        names.any(|name| ours.allows(&name) && !nodes.allows(&name))
    }

    /// Returns true if the list of regions supplies the CAs of these callers.
    pub fn has_listed_cas(&self) -> bool {
        !self.trust.has_trusted_keys()
    }

    /// Returns true if tokens (protocol v2) prove some of these callers.
    pub fn speaks_v2(&self) -> bool {
        self.trust.speaks_v2()
    }
}
