//! The certificates of a gateway: their remaining lifetimes, and the CAs that it uses.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{CaInUse, CaSetting, OwnCertificate, Report, Use};

use crate::output::human;

/// The most CAs that have a line of their own. A bundle may have hundreds.
const CAS_SHOWN_MAX: usize = 8;

/// Returns a line for each expiry date, the one of the link certificate first. Certificates with
/// the same expiry date share a line.
pub(super) fn lines(report: &Report) -> Vec<String> {
    let mut ends = BTreeMap::<(Duration, &str), Vec<Use>>::new();
    for certificate in all(report) {
        ends.entry((certificate.not_after, &certificate.not_after_date))
            .or_default()
            .push(certificate.of);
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
fn line(report: &Report, (end, date): (Duration, &str), uses: &[Use]) -> String {
    let left = human::days(end.saturating_sub(report.at));
    let whose = match uses {
        [] | [Use::Link] => String::new(),
        uses => format!(" ({})", human::list(uses.iter().copied().map(name))),
    };
    format!("{left} left, until {date}{whose}")
}

fn all(report: &Report) -> &[OwnCertificate] {
    &report.daemon.certificates
}

/// Returns the purpose of a certificate in words.
pub(crate) fn name(of: Use) -> &'static str {
    match of {
        Use::Link => "links",
        Use::Broker => "the broker",
        Use::Monitor => "the broker's monitors",
        Use::Admin => "the admin port",
        Use::Vouch => "vouching",
    }
}

/// Returns a line for each CA in use, ordered by expiry.
pub(super) fn ca_lines(report: &Report) -> Vec<String> {
    let cas = report.cas_in_use();
    let shown = cas.iter().take(CAS_SHOWN_MAX).map(|CaInUse { ca, .. }| {
        let (name, date) = (&ca.name, &ca.not_after_date);
        match ca.not_after.saturating_sub(report.at) {
            Duration::ZERO => format!("expired at {date} ({name})"),
            left => format!("{} left, until {date} ({name})", human::days(left)),
        }
    });
    let more = cas.len().saturating_sub(CAS_SHOWN_MAX);
    let more = (more > 0).then(|| format!("{more} more, which expire later: see -o json"));
    shown.chain(more).collect()
}

/// Returns what a CA is used for, to follow "it": `is trusted in [link] tls.ca`.
pub(crate) fn purposes(used: &CaInUse<'_>) -> String {
    if !used.issued.is_empty() {
        let issued = used.issued.iter().copied().map(name);
        return format!("is a CA of the certificate for {}", human::list(issued));
    }
    // A CA that the list has for callers is certainly in the list, which is then named once.
    let is_listed = used.trusted_in.contains(&CaSetting::ListedCallers);
    let others = used.trusted_in.iter().copied().filter(|it| {
        !(is_listed && matches!(it, CaSetting::ListedGateways | CaSetting::ListedCallers))
    });
    let list = is_listed.then(|| "the list of regions".to_owned());
    format!("is trusted in {}", human::list(others.map(setting).chain(list)))
}

/// Returns the name of a setting in the configuration.
pub(crate) fn setting(setting: CaSetting<'_>) -> String {
    match setting {
        CaSetting::Beside(Use::Link) => "[link] tls.ca or [identity] cas".to_owned(),
        CaSetting::Beside(Use::Broker | Use::Monitor) => "[broker] tls.ca".to_owned(),
        CaSetting::Beside(Use::Admin) => "[admin] tls.ca".to_owned(),
        CaSetting::Beside(Use::Vouch) => "[vouch] ca".to_owned(),
        CaSetting::ListedGateways => "the list of regions or [link] tls.ca".to_owned(),
        CaSetting::ListedCallers => "the list of regions, for callers".to_owned(),
        CaSetting::PolicyCallers => "[policy.callers]".to_owned(),
        CaSetting::VouchedCallers(from) => format!("[[vouch.callers]] for {}", human::list(from)),
    }
}
