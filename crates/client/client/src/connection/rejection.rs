//! Recognises failed attempts to connect that a certificate has caused, so that the client need not
//! wait for its timeout.

use std::collections::BTreeSet;

/// The start of rustls's error for a TLS alert of the broker. The name of the alert follows.
const ALERT: &str = "received fatal alert: ";
/// The start of rustls's error for a broker's certificate that the client does not accept.
const NOT_ACCEPTED: &str = "invalid peer certificate: ";

/// The reason why the client and a broker do not accept each other's certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// The broker does not trust the CA of the client's certificate.
    ClientCa,
    /// The client does not trust the CA of the broker's certificate.
    BrokerCa,
    /// Another defect of either certificate.
    Other,
}

impl Rejection {
    /// Returns the rejection that the reason for a failed attempt shows, if it shows one.
    pub(crate) fn of(reason: &str) -> Option<Self> {
        if let Some((_, alert)) = reason.split_once(ALERT) {
            let other = alert.contains("Certificate").then_some(Self::Other);
            return if alert.starts_with("UnknownCA") { Some(Self::ClientCa) } else { other };
        }
        let (_, defect) = reason.split_once(NOT_ACCEPTED)?;
        // A CA that was made again has the name of the old one, so only its signature differs.
        let is_ca = ["UnknownIssuer", "BadSignature"].iter().any(|it| defect.starts_with(it));
        Some(if is_ca { Self::BrokerCa } else { Self::Other })
    }
}

/// The failed attempts of one connection.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// The servers with a rejection, which are no more than the configured ones.
    rejected: BTreeSet<String>,
    /// True if an attempt has failed for a reason that may pass.
    may_recover: bool,
}

impl Attempts {
    /// Notes a failed attempt. Returns true if all servers have ended with a rejection: they take
    /// turns, so all have been tried when one fails for the second time.
    pub(super) fn is_last(&mut self, server: &str, reason: &str) -> bool {
        self.may_recover |= Rejection::of(reason).is_none();
        !self.may_recover && !self.rejected.insert(server.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNKNOWN_CA: &str = "the connection was lost: received fatal alert: UnknownCA";

    #[test]
    fn other_ca_is_recognised_even_if_it_has_the_same_name() {
        for defect in ["UnknownIssuer", "BadSignature"] {
            let reason = format!("invalid peer certificate: {defect}");
            assert_eq!(Rejection::of(&reason), Some(Rejection::BrokerCa));
        }
    }

    #[test]
    fn client_gives_up_only_if_every_server_rejects_it() {
        let mut attempts = Attempts::default();
        let last = ["a", "b", "a"].map(|server| attempts.is_last(server, UNKNOWN_CA));
        assert_eq!(last, [false, false, true]);

        let mut attempts = Attempts::default();
        let failures = [("a", UNKNOWN_CA), ("b", "connection refused"), ("a", UNKNOWN_CA)];
        assert_eq!(failures.map(|(server, reason)| attempts.is_last(server, reason)), [false; 3]);
    }
}
