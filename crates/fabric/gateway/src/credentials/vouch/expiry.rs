//! The end of the certificate to vouch with.

use std::sync::Arc;

use antiphon_identity::{Date, UnixTime};

use super::Vouching;
use crate::credentials::renewal::FileDigests;

impl Vouching {
    /// Returns the last second in which the certificate is valid; `None` if only tokens are used.
    pub(crate) fn not_after(&self) -> Option<UnixTime> {
        Some(self.keys.certificate.as_ref()?.credentials().not_after())
    }

    /// Describes the certificate if it has expired.
    pub(crate) fn expiry(&self) -> Option<String> {
        let end = self.not_after().filter(|end| *end < UnixTime::now())?;
        let file = self.settings.tls.as_ref()?.certificate.display();
        Some(format!("certificate file {file}: expired at {}", Date(end)))
    }

    /// Returns the reason why this certificate must not replace that of `current`, which still works.
    pub(super) fn setback_from(&self, current: &Self) -> Option<String> {
        self.expiry().filter(|_| current.not_after().is_some() && current.expiry().is_none())
    }

    /// Returns these settings with the certificate of `current`, if only that one is still valid.
    pub(crate) fn succeeding(self: Arc<Self>, current: Option<&Self>) -> Arc<Self> {
        let Some(current) = current.filter(|current| self.setback_from(current).is_some()) else {
            return self;
        };
        let mut next = Arc::unwrap_or_clone(self);
        next.keys.certificate.clone_from(&current.keys.certificate);
        // The watcher then reads the files again, and reports that they are not in use.
        next.digests = FileDigests::default();
        Arc::new(next)
    }
}
