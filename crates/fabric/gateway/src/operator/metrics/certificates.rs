//! Metrics for the expiry and the renewal of certificates.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{OwnCertificate, Report};

use super::{
    flag,
    page::{Page, Row},
    regions::Shared,
};

/// Adds our own certificates by purpose, and those of peers by gateway.
pub(super) fn show(page: &mut Page, report: &Report) {
    let own = |value: fn(&OwnCertificate) -> f64| {
        let all = report.daemon.certificates.iter();
        all.map(move |certificate| Row::new(label(certificate), value(certificate)))
    };
    let name = "certificate_expiry_timestamp_seconds";
    let help = "When the certificate in use expires, in seconds since 1970, by purpose";
    page.gauge(name, help, own(|certificate| certificate.not_after.as_secs_f64()));
    let help = "Length of the whole period of validity, by purpose";
    page.gauge("certificate_lifetime_seconds", help, own(|it| it.life.as_secs_f64()));
    let help = "1 while the files contain something else that cannot be used";
    page.gauge("certificate_refused", help, own(|certificate| flag(certificate.refused.is_some())));
    let renewals = report.daemon.certificates.iter();
    let renewals = renewals.map(|certificate| Row::new(label(certificate), certificate.renewals));
    page.counter("certificate_renewals", "Renewed certificates that were taken into use", renewals);
    let name = "peer_certificate_expiry_timestamp_seconds";
    let help = "When the certificate of the peer expires, in seconds since 1970";
    page.gauge_by_region(name, help, Shared::Min, peers(report));
    let help = "When a CA in use expires, in seconds since 1970; needed is false for a CA that \
                the gateway only trusts beside a newer one";
    page.gauge("ca_expiry_timestamp_seconds", help, cas(report));
    let help = "When a newer revocation list of the CA is due, in seconds since 1970";
    page.gauge("revocation_list_next_update_timestamp_seconds", help, revoked(report));
    let help = "Links that were replaced to use a renewed certificate";
    page.total("link_handovers", help, report.daemon.handovers);
    let help = "Broker connections that were replaced to use a renewed certificate";
    page.total("broker_handovers", help, report.daemon.broker.handovers);
}

fn label(certificate: &OwnCertificate) -> [(&'static str, String); 1] {
    [("certificate", certificate.of.as_str().to_owned())]
}

/// Returns when the CAs in use expire, by subject. If several have one subject, the earliest time
/// counts.
fn cas(report: &Report) -> impl Iterator<Item = Row<f64>> {
    first(report.cas_in_use().into_iter().map(|used| {
        ([("ca", used.ca.name.clone()), ("needed", used.needed.to_string())], used.ca.not_after)
    }))
}

/// Returns when a newer revocation list is due, by CA. If a CA has two lists, the earlier time
/// counts.
fn revoked(report: &Report) -> impl Iterator<Item = Row<f64>> {
    first(report.daemon.trust.revoked.iter().filter_map(|list| {
        let labels = [("issuer", list.issuer.clone())];
        Some((labels, list.next_update?))
    }))
}

/// Returns when the certificates of peers expire, by gateway. If there are two links to a gateway,
/// the earlier time counts.
fn peers(report: &Report) -> impl Iterator<Item = Row<f64>> {
    first(report.daemon.links.iter().filter_map(|link| {
        let labels = [("gateway", link.gateway.to_string()), ("region", link.region.to_string())];
        Some((labels, link.certificate_end?))
    }))
}

/// Returns a row for each set of labels, with the earliest of its times.
fn first<const N: usize>(
    times: impl Iterator<Item = ([(&'static str, String); N], Duration)>,
) -> impl Iterator<Item = Row<f64>> {
    let mut firsts = BTreeMap::<_, Duration>::new();
    for (labels, time) in times {
        firsts.entry(labels).and_modify(|known| *known = (*known).min(time)).or_insert(time);
    }
    firsts.into_iter().map(|(labels, time)| Row::new(labels, time.as_secs_f64()))
}
