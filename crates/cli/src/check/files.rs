//! Checks that the files of gateways agree with their state.

use antiphon_admin::Fault;

use super::{Advice, Check, Evidence, Outcome, Test, halts, never_linked::NeverLinked};

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "RUNT-020",
        title: "Changed files are applied",
        meaning: "A gateway's configuration or policy file has changed, but was not applied. The \
                  change will take effect at the next restart, perhaps unexpectedly. If the file \
                  is invalid, the gateway will not start.",
        next: Advice::run_and("antiphon gateway reload", " ", "at that gateway"),
        test: Test::Running(applied),
    },
    Check {
        code: "RUNT-021",
        title: "Halts are stored",
        meaning: "A gateway cannot write halts and their lifts to its state directory. They still \
                  apply, but after a restart it must get them from another gateway.",
        next: Advice::hint(
            "free some disk space, or set STATE_DIRECTORY to a directory that the gateway can \
             write to",
        ),
        test: Test::Running(stored),
    },
    Check {
        code: "RUNT-030",
        title: "Gateways agree on halts and the list of regions",
        meaning: "For a minute, a gateway has been missing a halt, a lift or a list entry that a \
                  linked gateway has, or has been unable to compare them with any gateway. Or a \
                  halt applies on only some gateways, and no policy explains why. So a request may \
                  be blocked on one gateway and allowed on another.",
        next: Advice::run_and("antiphon halt list", " ", "at both gateways, and remove the cause"),
        test: Test::Running(agreed),
    },
];

fn agreed(evidence: &Evidence) -> Outcome {
    let different = evidence.findings(|fault| {
        matches!(fault, Fault::Disagreement(_) | Fault::OutdatedHalt(_) | Fault::OwnHaltUnproven(_))
    });
    let never_linked = NeverLinked::of(evidence);
    let is_explained = evidence.reports().all(|report| never_linked.isolates(report));
    let alone = evidence.findings(|fault| matches!(fault, Fault::NotCompared) && !is_explained);
    let hint = "shows why it reaches no peer";
    let alone = alone.map(|finding| finding.next(Advice::run_and("antiphon links", " ", hint)));
    Outcome::of(
        different.chain(alone).chain(halts::differences(evidence)),
        evidence.gateways_asked(),
    )
    .lacking(never_linked.gap(is_explained))
}

fn applied(evidence: &Evidence) -> Outcome {
    let reloadable = evidence.findings(|fault| {
        matches!(fault, Fault::ConfigNotApplied { .. } | Fault::PolicyNotApplied(_))
            && !is_beyond_reload(fault)
    });
    let others = evidence.findings(is_beyond_reload);
    let others = others.map(|finding| finding.next(Advice::hint("do that, or undo the change")));
    Outcome::of(reloadable.chain(others), "no gateway reports a changed file")
}

/// Returns true for a changed configuration that a reload would refuse.
fn is_beyond_reload(fault: &Fault<'_>) -> bool {
    matches!(fault, Fault::ConfigNotApplied { changes, .. } if changes.invalid || !changes.restart.is_empty())
}

fn stored(evidence: &Evidence) -> Outcome {
    let findings = evidence.findings(|fault| matches!(fault, Fault::OrdersNotStored(_)));
    Outcome::of(findings, "no gateway reports an error")
}
