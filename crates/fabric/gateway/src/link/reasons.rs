//! The reasons why a peer rejects our certificate, from its TLS alert.
//!
//! Reports contain reasons as text. `antiphon check` recognises them by these constants, also in
//! the reports of earlier releases.

use std::time::Duration;

use antiphon_admin::DialCause;
use antiphon_identity::{Credentials, Date, IdentityError, Purpose, UnixTime};
use rustls::AlertDescription;

/// The peer does not know the CA or the fabric of our certificate.
pub const CERTIFICATE_REJECTED: &str = "it does not accept our certificate";
/// The peer trusts our CA, but no name in our certificate identifies a region there.
pub const NAME_REJECTED: &str = antiphon_admin::DialFacts::NAME_REJECTED;
/// The peer has a revocation list that contains our certificate or its CA.
pub const CERTIFICATE_REVOKED: &str = "our certificate is revoked";
/// Our certificate has expired, by our own clock too.
pub const CERTIFICATE_EXPIRED: &str = "our certificate has expired";
/// A CA above our certificate has expired, by our own clock too.
pub const CA_EXPIRED: &str = "the CA of our certificate has expired";
/// The peer finds that our certificate has expired or is not yet valid. TLS has one alert for both.
pub const DATES_REJECTED: &str = "it rejects the dates of our certificate";
/// The address of another gateway leads to this one.
pub const ANSWERED_ITSELF: &str = "wrong-gateway: the dialling gateway itself answered";
/// A seed that is named as a gateway of another region leads to this one.
pub const OWN_SEED: &str = "own-address: this address leads to this gateway itself";

/// The largest difference between two clocks that is a more likely cause than an expired CA.
const SKEW_MAX: Duration = Duration::from_secs(2 * 86_400);

/// The other TLS alerts about a certificate that is not trusted.
const ABOUT_TRUST: [AlertDescription; 4] = [
    AlertDescription::AccessDenied,
    AlertDescription::CertificateUnknown,
    AlertDescription::UnknownCA,
    AlertDescription::UnsupportedCertificate,
];

/// Returns the reason for a TLS alert of the peer.
pub(super) fn of_alert(alert: AlertDescription) -> String {
    if alert == AlertDescription::CertificateExpired {
        DATES_REJECTED.to_owned()
    } else if alert == AlertDescription::CertificateRevoked {
        CERTIFICATE_REVOKED.to_owned()
    } else if alert == AlertDescription::BadCertificate {
        NAME_REJECTED.to_owned()
    } else if ABOUT_TRUST.contains(&alert) {
        format!("{CERTIFICATE_REJECTED}: TLS alert {alert:?}")
    } else {
        format!("TLS alert {alert:?}")
    }
}

/// Returns the cause for a TLS alert of the peer.
pub(super) fn cause_of_alert(alert: AlertDescription) -> DialCause {
    if alert == AlertDescription::BadCertificate {
        DialCause::OurNameRejected
    } else if ABOUT_TRUST.contains(&alert) {
        DialCause::OurCaRejected
    } else {
        DialCause::Other
    }
}

/// Returns the most likely reason why a peer rejects the dates of our certificate. The text stays
/// the same between two dials, so that it is logged once.
pub(super) fn of_dates(own: &Credentials, now: UnixTime) -> String {
    let validity = own.leaf().validity;
    let (begin, end) = (Date(validity.not_before), Date(validity.not_after));
    if now > validity.not_after {
        return format!("{CERTIFICATE_EXPIRED}, at {end}");
    }
    if let Err(IdentityError::CaExpired { ca, not_after }) =
        own.verify(now, Purpose::ClientAuthentication)
    {
        return format!("{CA_EXPIRED}: {ca}, at {not_after}");
    }
    let age = now.as_secs().saturating_sub(validity.not_before.as_secs());
    let left = validity.not_after.as_secs() - now.as_secs();
    if now < validity.not_before {
        format!("{DATES_REJECTED}, which is not yet valid by our own clock either, until {begin}")
    } else if age.min(left) > SKEW_MAX.as_secs() {
        format!(
            "{DATES_REJECTED}, which is valid from {begin} to {end}: its copy of our CA has \
             expired, or its clock is wrong"
        )
    } else if age <= left {
        format!(
            "{DATES_REJECTED}, which is valid since {begin}: its clock is probably behind ours, so \
             that the certificate is not yet valid there"
        )
    } else {
        format!("{DATES_REJECTED}, which is valid until {end}: its clock is probably ahead of ours")
    }
}

#[cfg(test)]
mod tests {
    use antiphon_testkit::pki::{Authority, Subject};

    use super::*;

    #[test]
    fn rejected_dates_are_explained_by_our_own_clock() {
        let own = Authority::new("CA").issue(&Subject::nameless().until(3000)).credentials();
        let validity = own.leaf().validity;
        let (begin, end) = (validity.not_before.as_secs(), validity.not_after.as_secs());
        for (now, words) in [
            (begin - 60, "not yet valid by our own clock"),
            (begin + 60, "its clock is probably behind ours"),
            (begin + 90 * 86_400, "its copy of our CA has expired"),
            (end - 60, "its clock is probably ahead of ours"),
            (end + 60, CERTIFICATE_EXPIRED),
        ] {
            let reason = of_dates(&own, UnixTime::since_unix_epoch(Duration::from_secs(now)));
            assert!(reason.contains(words), "{reason}");
            assert_eq!(reason.contains(CERTIFICATE_EXPIRED), now > end, "{reason}");
        }
    }

    #[test]
    fn rejected_dates_name_our_expired_ca() {
        let (old, new) = (Authority::long_expired("Old CA"), Authority::new("New CA"));
        let own = old.issue_with(&Subject::nameless(), &[], &[&old, &new]).credentials();
        let reason = of_dates(&own, UnixTime::now());
        assert_eq!(reason, format!("{CA_EXPIRED}: CN=Old CA, at 2001-01-01T00:00:00Z"));
    }
}
