//! Checks of the signed list of regions.

use std::collections::BTreeMap;

use antiphon_admin::Fault;

use super::{Advice, Check, Evidence, Finding, Outcome, Test};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[Check {
    code: "IDENT-020",
    title: "The list of regions is in order",
    meaning: "Gateways with the same signers have different lists, or a gateway reports a fault of \
              its list. A gateway that lacks a removal or a revocation still trusts what the others \
              reject.",
    next: Advice::run_and("antiphon region list", " ", "at these gateways"),
    test: Test::Running(in_order),
}];

fn in_order(evidence: &Evidence) -> Outcome {
    let lists =
        evidence.reports().filter_map(|it| Some((&it.core.gateway, it.daemon.regions.as_ref()?)));
    // Gateways with other signers are meant to accept other entries.
    let mut groups = BTreeMap::<_, BTreeMap<&str, Vec<_>>>::new();
    for (gateway, list) in lists {
        let digests = groups.entry(&list.signers).or_default();
        if list.exclusion.is_none() {
            digests.entry(&list.digest).or_default().push(gateway);
        }
    }
    if groups.is_empty() {
        return Outcome::inapplicable("no gateway uses a list of regions");
    }
    let differing = groups.into_values().filter(|digests| digests.len() > 1).map(|digests| {
        let mut groups: Vec<_> = digests.into_values().collect();
        groups.sort_by_key(Vec::len);
        let usual = groups.pop().unwrap_or_default();
        let (others, usual) = (human::list(groups.concat()), human::list(usual.iter().take(1)));
        Finding::warning(format!("the list of regions at {others} differs from that at {usual}"))
    });
    let faults = evidence.findings(|fault| matches!(fault, Fault::List(_)));
    Outcome::of(faults.chain(differing), evidence.gateways_asked())
}
