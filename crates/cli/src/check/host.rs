//! Checks of the name servers, logs and disks that gateways use.

use antiphon_admin::Fault;

use super::{Advice, Check, Evidence, Outcome, Test};

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "RUNT-050",
        title: "DNS answers in time",
        meaning: "A gateway's look-up of a name has recently taken 2 s or more, or has failed. The \
                  gateway uses the last addresses that it got. Without any, as after a restart, it \
                  cannot connect until a name server answers. The warning about look-ups that \
                  are slow but succeed is only advice, and does not fail --strict.",
        next: Advice::hint("test each name server in /etc/resolv.conf of that gateway"),
        test: Test::Running(names),
    },
    Check {
        code: "RUNT-051",
        title: "Logs are written",
        meaning: "A gateway's standard error is not being read, or cannot be written. Messages are \
                  not affected. Up to 4 MiB of lines wait in memory; older ones are lost.",
        next: Advice::hint("check the journal or the log driver of that gateway, and its disk"),
        test: Test::Running(logs),
    },
    Check {
        code: "RUNT-052",
        title: "Disks respond",
        meaning: "A gateway has waited 5 s or more for a file. Messages are not affected, but until \
                  the disk responds, the gateway stores no state on it, and reads no new \
                  certificate or revocation list from it.",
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
