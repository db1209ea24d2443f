//! Warnings about certificates that expire soon, once for each stage.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{OwnCertificate, Use};
use antiphon_identity::ExpiryStage;

/// Interval between two checks. Seconds do not matter here.
const PERIOD: Duration = Duration::from_secs(60);

/// The warnings that were logged.
#[derive(Debug, Default)]
pub(super) struct Expiry {
    logged: BTreeMap<Use, (Duration, ExpiryStage)>,
    checked: Option<Duration>,
}

/// A certificate that expires soon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ExpiryWarning {
    pub(super) certificate: OwnCertificate,
    pub(super) left: Duration,
    pub(super) stage: ExpiryStage,
}

impl Expiry {
    /// Returns the certificates to warn about at `now`, since 1970-01-01 UTC. Each is returned once
    /// for each stage that it reaches. A renewed certificate starts again at the first stage.
    pub(super) fn due(
        &mut self,
        now: Duration,
        all: impl FnOnce() -> Vec<OwnCertificate>,
    ) -> Vec<ExpiryWarning> {
        if self.checked.is_some_and(|at| (at..at + PERIOD).contains(&now)) {
            return Vec::new();
        }
        self.checked = Some(now);
        all().into_iter().filter_map(|certificate| self.warning(certificate, now)).collect()
    }

    fn warning(&mut self, certificate: OwnCertificate, now: Duration) -> Option<ExpiryWarning> {
        let Some(stage) = certificate.lifetime().expiry_stage(now) else {
            self.logged.remove(&certificate.of);
            return None;
        };
        let left = certificate.lifetime().left(now);
        let state = (certificate.not_after, stage);
        let before = self.logged.insert(certificate.of, state);
        let new = before.is_none_or(|(end, at)| end != certificate.not_after || at < stage);
        new.then_some(ExpiryWarning { certificate, left, stage })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);
    const YEAR: Duration = Duration::from_secs(365 * 86_400);

    fn certificate(life: Duration) -> OwnCertificate {
        OwnCertificate {
            of: Use::Link,
            file: "gw.pem".to_owned(),
            not_after: life,
            not_after_date: String::new(),
            fingerprint: String::new(),
            life,
            renewals: 0,
            refused: None,
            unverified: None,
            issuers: Vec::new(),
            trusted: Vec::new(),
        }
    }

    /// Returns how much time is left at each warning, if the certificate is checked every hour.
    fn warnings(life: Duration) -> Vec<Duration> {
        let mut expiry = Expiry::default();
        let hour = Duration::from_secs(3600);
        let times = (0..).map(|hours| hour * hours).take_while(|now| *now < life);
        times
            .flat_map(|now| expiry.due(now, || vec![certificate(life)]))
            .map(|warning| warning.left)
            .collect()
    }

    #[test]
    fn certificates_of_a_year_are_warned_about_at_30_7_and_1_days() {
        let days: Vec<u64> =
            warnings(YEAR).iter().map(|left| left.as_secs().div_ceil(86_400)).collect();
        assert_eq!(days, [30, 7, 1]);
    }

    #[test]
    fn certificates_of_a_day_are_warned_about_when_their_renewal_is_late() {
        let hours: Vec<u64> =
            warnings(DAY).iter().map(|left| left.as_secs().div_ceil(3600)).collect();
        assert_eq!(hours, [3, 1], "looking every hour");
    }

    #[test]
    fn a_renewed_certificate_is_warned_about_again() {
        let mut expiry = Expiry::default();
        let soon = YEAR - DAY / 2;
        assert_eq!(expiry.due(soon, || vec![certificate(YEAR)]).len(), 1);
        assert_eq!(expiry.due(soon + PERIOD, || vec![certificate(YEAR * 2)]).len(), 0);
        assert_eq!(expiry.due(soon + YEAR, || vec![certificate(YEAR * 2)]).len(), 1);
    }
}
