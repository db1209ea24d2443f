//! Checks that a gateway weakens no guard of Puppet or Choria. These setups work, so all findings
//! are advice.

use std::collections::BTreeSet;

use super::{Advice, Check, Cure, Evidence, Finding, Outcome, Test, evidence::Copies};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "IDENT-032",
        title: "Vouching admits only callers on the nodes' whitelist",
        meaning: "Nodes skip certname_whitelist for requests that a gateway has signed. So they \
                  accept callers from another region who keep their names, even if they are not \
                  whitelisted. The gateway reads the whitelist from [vouch] node_allow.",
        next: Advice::hint(
            "copy [vouch] node_allow to allow in that [[vouch.callers]] entry, and reload",
        ),
        test: Test::Running(whitelists),
    },
    Check {
        code: "IDENT-033",
        title: "No gateway's key can sign certificates",
        meaning: "A gateway uses a certificate with pp_cli_auth, usually the Puppet Server's. With \
                  its key, the gateway's user can make Puppet's CA sign or revoke any certificate.",
        next: Advice::hint("give the gateway its own certificate, and delete its copy of that key"),
        test: Test::Running(signing_keys),
    },
    Check {
        code: "IDENT-034",
        title: "Copies of certificates are up to date",
        meaning: "A file in /etc/antiphon differs from its original, so the gateway misses \
                  renewals and revocations. The antiphon-certificates service is not running, or \
                  rejects the originals. Only root on that machine can run this check.",
        next: Advice::hint(
            "run systemctl start antiphon-certificates; if it is running, journalctl -u \
             antiphon-certificates shows why it copies nothing",
        ),
        test: Test::Running(copies),
    },
];

fn whitelists(evidence: &Evidence) -> Outcome {
    let findings = evidence.reports().filter_map(|report| {
        let entries =
            report.daemon.trust.vouched.iter().filter(|entry| entry.bypassed_whitelist.is_some());
        let whitelist = entries.clone().next()?.bypassed_whitelist.as_ref()?;
        let regions: BTreeSet<_> = entries.flat_map(|entry| &entry.from).collect();
        let text = format!(
            "{} admits callers of {} who are not on the nodes' certname_whitelist ({})",
            report.core.gateway,
            human::list(regions),
            human::list(whitelist),
        );
        Some(Finding::advice(text).next_if_known(Cure::ApplyWhitelist.at(&report.daemon.settings)))
    });
    Outcome::of(findings, "no gateway reports one")
}

fn signing_keys(evidence: &Evidence) -> Outcome {
    let signers = evidence.reports().filter(|report| report.daemon.trust.may_sign_certificates);
    let findings = signers.map(|report| {
        let gateway = &report.core.gateway;
        Finding::advice(format!(
            "the key of {gateway} may sign certificates at Puppet's CA (pp_cli_auth)"
        ))
        .next_if_known(Cure::OwnCertificate.at(&report.daemon.settings))
    });
    Outcome::of(findings, "no gateway reports one")
}

fn copies(evidence: &Evidence) -> Outcome {
    let findings = match &evidence.copies {
        None => {
            return Outcome::inapplicable("needs root on the machine of an installed gateway")
                .independent();
        }
        Some(Copies::WithoutSources(file)) => {
            let text = format!(
                "antiphon-certificates copies no renewed certificate or CRL, because {} is missing",
                file.display()
            );
            vec![Finding::advice(text).next(Advice::hint("run antiphon config new --install"))]
        }
        Some(Copies::Stale(stale)) => {
            let texts = stale.iter().map(|(copy, original)| {
                format!("{} differs from its original, {}", copy.display(), original.display())
            });
            texts.map(Finding::advice).collect()
        }
    };
    Outcome::of(findings, "on this machine").independent()
}
