//! Checks the addresses that gateways advertise.

use std::collections::BTreeMap;

use antiphon_core::{GatewayId, RegionId};

use super::{Advice, Check, Evidence, Finding, Outcome, Test, dial_advice::OWN_ADDRESS};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[Check {
    code: "LINK-015",
    title: "Every gateway advertises its own address",
    meaning: "Several gateways of one region advertise the same address, usually a load \
                  balancer's. A link's two connections may then reach different gateways, so links \
                  come up only by chance. You can still use a load balancer's address as a seed.",
    next: Advice::hint(OWN_ADDRESS),
    test: Test::Running(shared),
}];

fn shared(evidence: &Evidence) -> Outcome {
    // Gateways that are dialled at another address may advertise anything.
    let is_dialled_elsewhere = |gateway: &GatewayId| {
        evidence.reports().any(|report| report.daemon.settings.dial.contains_key(gateway))
    };
    let own = evidence.reports().map(|report| {
        (&report.core.gateway, (&report.core.region, report.daemon.endpoint.as_str()))
    });
    // A gateway that no longer runs may have been replaced at its address.
    let members = evidence.members().into_values().filter(|member| member.route.is_some());
    let heard = members.map(|member| (&member.gateway, (&member.region, &*member.endpoint)));
    let addresses: BTreeMap<&GatewayId, (&RegionId, &str)> = heard.chain(own).collect();
    let mut users = BTreeMap::<_, Vec<&GatewayId>>::new();
    for (gateway, address @ (_, endpoint)) in addresses {
        if !endpoint.is_empty() && !is_dialled_elsewhere(gateway) {
            users.entry(address).or_default().push(gateway);
        }
    }
    let shared = users.iter().filter(|(_, gateways)| gateways.len() > 1);
    let findings = shared.map(|((_, endpoint), gateways)| {
        Finding::problem(format!(
            "{} advertise the same address, {endpoint}",
            human::list(gateways)
        ))
    });
    Outcome::of(findings, evidence.gateways_asked())
}
