//! Checks whether a node could join the fabric with a URI in its certificate.

use super::{Advice, Check, Evidence, Outcome, Test, coverage};

pub(super) const CHECKS: &[Check] = &[Check {
    code: "IDENT-025",
    title: "Regions that a URI can add",
    meaning: "Gateways are listed by host name, but a certificate with an antiphon:// URI can \
                  still add an unlisted region. Puppet's CA signs such a URI for any node that \
                  requests one. This is only a note, because other CAs issue URIs on purpose.",
    next: Advice::hint(
        "set [identity] unnamed = \"refuse\"; with a list, [regions] unlisted = \"refuse\"",
    ),
    test: Test::Running(invented_regions),
}];

fn invented_regions(evidence: &Evidence) -> Outcome {
    Outcome::good(note(evidence).unwrap_or_else(|| "nothing to note".to_owned()))
}

/// Returns a line that names the gateways which admit an invented region, and the setting for them.
pub(crate) fn note(evidence: &Evidence) -> Option<String> {
    let open = evidence.reports().filter(|report| report.daemon.trust.admits_invented_regions);
    let setting = if open.clone().all(|report| report.daemon.regions.is_some()) {
        "[regions] unlisted"
    } else {
        "[identity] unnamed"
    };
    let gateways = coverage::names(open.map(|report| &report.core.gateway))?;
    Some(format!(
        "a node with a URI in its certificate can join as a new region: set {setting} = \"refuse\" \
         at {gateways}"
    ))
}
