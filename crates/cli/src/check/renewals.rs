//! Checks of renewed certificates that are in use.

use antiphon_admin::Fault;

use super::{Advice, Check, Evidence, Outcome, Test};

pub(super) const CHECKS: &[Check] = &[Check {
    code: "IDENT-030",
    title: "Renewed certificates have a known CA",
    meaning: "A gateway's own CA bundle rejects its renewed certificate, although it accepted \
                  the previous one. Unless its peers trust more CAs, they will reject its next \
                  connection.",
    next: Advice::hint(
        "append the intermediate CA to the certificate's file, or add the new CA to all ca files",
    ),
    test: Test::Running(verified),
}];

fn verified(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::CertificateUnverified { .. }));
    Outcome::of(findings, evidence.gateways_asked())
}
