//! Checks of the name servers, logs and disks that gateways use.

use antiphon_admin::Fault;

use super::{Advice, Check, Evidence, Outcome, Test};

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "RUNT-050",
        title: "DNS responds in time",
        meaning: "A gateway's recent DNS lookup failed, or took 2 s or more. The gateway keeps \
                  using the last addresses it got. If it has none, as after a restart, it cannot \
                  connect until DNS responds. Slow but successful lookups are only advice, and do \
                  not fail --strict.",
        next: Advice::hint("test each name server in that gateway's /etc/resolv.conf"),
        test: Test::Running(names),
    },
    Check {
        code: "RUNT-051",
        title: "Logs are written",
        meaning: "A gateway cannot write to its standard error, or nothing is reading it. \
                  Forwarding is not affected. The gateway buffers up to 4 MiB of log lines, and \
                  drops older ones.",
        next: Advice::hint("check that gateway's journal or log driver, and its disk"),
        test: Test::Running(logs),
    },
    Check {
        code: "RUNT-052",
        title: "Disks respond",
        meaning: "A gateway has waited 5 s or more for a file. Forwarding is not affected, but \
                  until the disk responds, the gateway cannot store state there, or read new \
                  certificates and CRLs.",
        next: Advice::hint("check the disk or the network file system that holds this file"),
        test: Test::Running(disks),
    },
];

fn names(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::DnsSlow(_)));
    Outcome::of(findings, "no gateway reports a slow look-up")
}

fn logs(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::LogNotWritten { .. }));
    Outcome::of(findings, "no gateway reports an error")
}

fn disks(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::DiskStalled(_)));
    Outcome::of(findings, "no gateway waits for a disk")
}
