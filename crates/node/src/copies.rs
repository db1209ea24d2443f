//! The requests that a node has accepted, so that it runs each signed message once.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_puppet::Sha256;
use antiphon_wire::Request;

/// The limit for remembered requests. Beyond it, those that expire first are forgotten. Only requests
/// of authorized callers count, so other holders of a certificate cannot displace them.
const REMEMBERED_MAX: usize = 65_536;

/// The identity of a signed message. The request id is not enough, because batches share it. The
/// signature is not part of it, because a gateway that vouches for the caller replaces that.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint {
    /// The time from which the request is too old, since 1970-01-01 UTC. It is the first field, because
    /// requests are forgotten in this order.
    expires: Duration,
    digest: String,
}

/// The accepted requests that have not expired.
#[derive(Debug, Default)]
pub(crate) struct Seen(BTreeSet<Fingerprint>);

impl Fingerprint {
    /// Returns the fingerprint of signed bytes that are valid until `expires`.
    pub(crate) fn new(signed: &[u8], expires: Duration) -> Self {
        let mut digest = Sha256::default();
        digest.update(signed);
        Self { expires, digest: digest.hex() }
    }

    pub(crate) fn of(request: &Request) -> Self {
        Self::new(&request.proof.signed, request.head.time.saturating_add(request.head.ttl))
    }
}

impl Seen {
    /// Remembers a request. Returns true if it is new.
    ///
    /// `now` must be a time that both the node's clock and the caller's have reached. Otherwise one
    /// clock that is ahead for a moment would make the node forget requests that are still valid.
    pub(crate) fn admit(&mut self, request: &Fingerprint, now: Duration) -> bool {
        if self.0.contains(request) {
            return false;
        }
        while self.0.len() >= REMEMBERED_MAX || self.0.first().is_some_and(|old| old.expires < now)
        {
            self.0.pop_first();
        }
        self.0.insert(request.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(number: usize, expires: u64) -> Fingerprint {
        Fingerprint { expires: Duration::from_secs(expires), digest: number.to_string() }
    }

    #[test]
    fn a_request_is_remembered_until_it_expires() {
        let (mut seen, at) = (Seen::default(), Duration::from_secs);
        assert!(seen.admit(&request(1, 60), at(0)));
        assert!(seen.admit(&request(2, 120), at(60)));
        assert!(!seen.admit(&request(1, 60), at(60)));
        assert!(seen.admit(&request(3, 121), at(61)));
        assert_eq!(seen.0.len(), 2);
    }

    #[test]
    fn beyond_the_limit_the_request_that_expires_first_is_forgotten() {
        let mut seen = Seen::default();
        seen.admit(&request(0, 3600), Duration::ZERO);
        for number in 1..=REMEMBERED_MAX {
            assert!(seen.admit(&request(number, 60), Duration::ZERO));
        }
        assert_eq!(seen.0.len(), REMEMBERED_MAX);
        assert!(!seen.admit(&request(0, 3600), Duration::ZERO));
    }
}
