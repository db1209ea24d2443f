//! The certificates that a configuration names, and whether its own CAs accept them.

use std::sync::Arc;

use antiphon_admin::Use;
use antiphon_errors::with_sources;
use antiphon_identity::{Names, Purpose, UnixTime};

use super::{Admin, Config};
use crate::credentials::{
    certificates::purposes, link_rules::LinkRules, listed::ListedTrust, tls_files::TlsFiles,
};

/// A configured certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UsedCertificate<'a> {
    /// The setting that names it, such as `[link] tls`.
    pub(crate) setting: &'static str,
    /// The key of its file, such as `link.tls.certificate`.
    pub(crate) key: &'static str,
    /// The files.
    pub(crate) tls: &'a TlsFiles,
    /// The purposes for which it is used.
    pub(crate) purposes: &'static [Purpose],
}

impl Config {
    /// Returns the certificates for links, for the broker and for the admin port.
    pub(crate) fn certificates(&self) -> Vec<UsedCertificate<'_>> {
        let admin = match &self.admin {
            Admin::Unix { .. } => None,
            Admin::Tcp { tls, .. } => Some(tls),
        };
        let link = UsedCertificate {
            setting: "[link] tls",
            key: "link.tls.certificate",
            tls: &self.link.tls,
            purposes: purposes(Use::Link),
        };
        let broker = self.broker.tls.as_ref().map(|tls| UsedCertificate {
            setting: "[broker] tls",
            key: "broker.tls.certificate",
            tls,
            purposes: purposes(Use::Broker),
        });
        let admin = admin.map(|tls| UsedCertificate {
            setting: "[admin] tls",
            key: "admin.tls.certificate",
            tls,
            purposes: purposes(Use::Admin),
        });
        [Some(link), broker, admin].into_iter().flatten().collect()
    }

    /// Returns the rules for our certificate for links, with these names and this list.
    pub(crate) fn link_rules(&self, names: Arc<Names>, list: ListedTrust) -> LinkRules {
        LinkRules {
            region: self.region.clone(),
            gateway: self.gateway.clone(),
            files: self.link.tls.files.clone(),
            names,
            list,
        }
    }

    /// Returns a warning for each certificate that the CAs configured with it do not accept, with
    /// its key. This is not an error: during a change of CAs, only the peers may trust our CA.
    pub(super) fn untrusted_certificates(&self) -> Vec<(String, String)> {
        let now = UnixTime::now();
        let warnings = self.certificates().into_iter().filter_map(|used| {
            let rejection = used.tls.rejection(used.purposes, now)?;
            let (file, why) = (used.tls.files.certificate.display(), with_sources(&rejection));
            let reason = format!("{file}: {why}; peers with the same CAs will reject it");
            Some((used.key.to_owned(), reason))
        });
        warnings.collect()
    }
}
