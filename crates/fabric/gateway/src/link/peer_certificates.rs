//! The certificates that a peer has presented.

use std::time::Duration;

use antiphon_identity::{CertificateDer, Lifetime};

/// The certificates that a peer has presented on one connection, or on both connections of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerCertificates {
    /// Certificate chains, each with the peer's own certificate first. There is one per connection,
    /// and none in a simulated network.
    pub chains: Vec<Vec<CertificateDer<'static>>>,
    /// The lifetime of the certificate among them that expires first; `None` if there is none.
    pub peer: Option<Lifetime>,
    /// When the first certificate of either side expires, since 1970-01-01 UTC.
    pub not_after: Duration,
}

impl PeerCertificates {
    /// Combines the certificates of both connections of a link.
    pub(crate) fn join(mut self, other: Self) -> Self {
        self.not_after = self.not_after.min(other.not_after);
        self.peer = [self.peer, other.peer].into_iter().flatten().min();
        let new = other.chains.into_iter().filter(|chain| !self.chains.contains(chain));
        let new: Vec<_> = new.collect();
        self.chains.extend(new);
        self
    }
}
