//! The certificates of a gateway: their remaining lifetimes, and renewed ones that are not used.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{OwnCertificate, Report, Use};

use crate::output::human;

/// Returns a line for each expiry date, the one of the link certificate first. Certificates with
/// the same expiry date share a line.
pub(super) fn lines(report: &Report) -> Vec<String> {
    let mut ends = BTreeMap::<(Duration, &str), Vec<&str>>::new();
    for certificate in all(report) {
        ends.entry((certificate.not_after, &certificate.not_after_date))
            .or_default()
            .push(name(certificate.of));
    }
    let certificate = &report.daemon.certificate;
    let link = (certificate.not_after, certificate.not_after_date.as_str());
    let link_uses = ends.remove(&link).unwrap_or_default();
    let mut lines = vec![line(report, link, &link_uses)];
    lines.extend(ends.iter().map(|(end, uses)| line(report, *end, uses)));
    lines
}

/// Returns the line for one expiry date. The uses are left out if only the link certificate expires
/// then.
fn line(report: &Report, (end, date): (Duration, &str), uses: &[&str]) -> String {
    let left = human::days(end.saturating_sub(report.at));
    let whose = match uses {
        [] | ["links"] => String::new(),
        uses => format!(" ({})", human::list(uses)),
    };
    format!("{left} left, until {date}{whose}")
}

fn all(report: &Report) -> &[OwnCertificate] {
    &report.daemon.certificates
}

/// Returns the purpose of a certificate in words.
pub(super) fn name(of: Use) -> &'static str {
    match of {
        Use::Link => "links",
        Use::Broker => "the broker",
        Use::Monitor => "the broker's monitors",
        Use::Admin => "the admin port",
        Use::Vouch => "vouching",
    }
}
