//! Checks that the files of gateways agree with their state.

use antiphon_admin::Fault;

use super::{Advice, Check, Evidence, Outcome, Test, halts};

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "RUNT-020",
        title: "Changed files are applied",
        meaning: "The configuration or the policy file of a gateway differs from what is in force. \
                  The change takes effect at the next restart, perhaps by surprise. With an \
                  invalid file, the gateway would not start.",
        next: Advice::run_and("antiphon gateway reload", " ", "at that gateway"),
        test: Test::Running(applied),
    },
    Check {
        code: "RUNT-021",
        title: "Halts are stored",
        meaning: "A gateway cannot write halts and their lifts to its state directory. They are in \
                  force, but after a restart this gateway has to learn them from another one.",
        next: Advice::hint(
            "make room on the disk, or set STATE_DIRECTORY to a directory that the gateway may \
             write",
        ),
        test: Test::Running(stored),
    },
    Check {
        code: "RUNT-030",
        title: "Gateways agree on halts and the list of regions",
        meaning: "A gateway has lacked a halt, a lift or an entry of the list for a minute, although \
                  a linked gateway has it, or it could not compare them with any other gateway. Or a \
                  halt is in force at only some gateways, and no policy explains that. \
                  Requests that are stopped elsewhere may pass there, or the other way round.",
        next: Advice::run_and("antiphon halt list", " ", "at both gateways, and remove the cause"),
        test: Test::Running(agreed),
    },
];

fn agreed(evidence: &Evidence) -> Outcome {
    let different = evidence.findings(|fault| {
        matches!(fault, Fault::Disagreement(_) | Fault::OutdatedHalt(_) | Fault::OwnHaltUnproven(_))
    });
    let alone = evidence.findings(|fault| matches!(fault, Fault::NotCompared));
    let hint = "shows why it reaches no peer";
    let alone = alone.map(|finding| finding.next(Advice::run_and("antiphon links", " ", hint)));
    Outcome::of(
        different.chain(alone).chain(halts::differences(evidence)),
        evidence.gateways_asked(),
    )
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
