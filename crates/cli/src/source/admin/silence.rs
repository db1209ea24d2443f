//! Advice for the case that a gateway cannot be reached.

use std::io::ErrorKind;

use antiphon_admin::{Address, AdminError};

/// Returns the next step, which depends on the error of the operating system.
pub(super) fn advice(address: &Address, error: &AdminError) -> Option<&'static str> {
    let AdminError::Connect { source, .. } = error else { return None };
    #[allow(clippy::wildcard_enum_match_arm, reason = "the standard library can add error kinds")]
    match (address, source.kind()) {
        (Address::Unix(_), ErrorKind::PermissionDenied) => {
            Some("only root and the gateway's user have access: try sudo")
        }
        (Address::Unix(_), ErrorKind::NotFound | ErrorKind::ConnectionRefused) => {
            Some("the gateway is not running: see its log, or start a lab with `antiphon lab up`")
        }
        (Address::Tcp(_), ErrorKind::ConnectionRefused) => {
            Some("nothing listens there: check [admin] listen in the gateway's configuration")
        }
        (Address::Tcp(_), ErrorKind::InvalidData) => {
            Some("check [admin] tls and allow in the gateway's configuration, and --admin-ca")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn what_to_try_goes_by_what_the_system_said() {
        let address: Address = "unix:/run/antiphon/eu-1.sock".parse().unwrap();
        let advice_on = |kind: ErrorKind| {
            let error = AdminError::Connect { address: address.clone(), source: kind.into() };
            advice(&address, &error).unwrap_or_default()
        };
        assert!(advice_on(ErrorKind::PermissionDenied).contains("sudo"));
        assert!(advice_on(ErrorKind::ConnectionRefused).contains("not running"));
        assert_eq!(advice_on(ErrorKind::TimedOut), "");
        let other = AdminError::Declined(io::Error::other("gone").to_string());
        assert_eq!(advice(&address, &other), None);
    }
}
