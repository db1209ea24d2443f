//! Compares the halts in force at all gateways, and advises hubs on whose halts to follow.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::{Report, orders::name_halt};
use antiphon_core::{
    HaltSettings, OrderView, RegionId, Release, Snapshot, Stop,
    policy::{Follow, Halts},
};

use super::{Advice, Evidence, Finding};
use crate::{
    output::{human, summary::names},
    resource::halts::lift_anywhere,
};

/// The time before and after a change in which gateways may differ, because orders take time to
/// spread, and the reports are not of one moment.
const SETTLING: Duration = Duration::from_secs(10);

/// The orders about one subject at one gateway.
struct Known<'a> {
    report: &'a Report,
    orders: Vec<&'a OrderView>,
}

/// Returns a problem for each halt that is in force at only some gateways, unless their policies
/// explain that. Another halt of its subject is no excuse, because that one may end sooner.
pub(super) fn differences(evidence: &Evidence) -> Vec<Finding> {
    let mut subjects: BTreeMap<&Stop, BTreeMap<usize, Vec<&OrderView>>> = BTreeMap::new();
    for (index, report) in evidence.reports().enumerate() {
        for view in report.core.orders.iter().filter(|view| view.order.stop.is_halt()) {
            subjects.entry(&view.order.stop).or_default().entry(index).or_default().push(view);
        }
    }
    let findings = subjects.into_values().flat_map(|mut by_report| {
        let all = evidence.reports().enumerate().map(|(index, report)| Known {
            report,
            orders: by_report.remove(&index).unwrap_or_default(),
        });
        differences_of_subject(evidence, &all.filter(Known::is_settled).collect::<Vec<_>>())
    });
    findings.collect()
}

fn differences_of_subject(evidence: &Evidence, all: &[Known<'_>]) -> Vec<Finding> {
    let mut reported = BTreeSet::new();
    let mut findings = Vec::new();
    for holder in all {
        // An outdated halt has a finding of its own.
        for halt in holder.orders.iter().filter(|view| view.holds && !view.is_outdated) {
            if reported.contains(&halt.id()) {
                continue;
            }
            let is_ignored = |lifting: &RegionId| {
                *lifting != halt.region
                    && (!holder.accepts_lifts_of(lifting) || evidence.is_spoke(lifting))
            };
            let lacking = all.iter().filter(|other| {
                !other.may_apply(halt)
                    && other.follows(&halt.region)
                    && !other.lifting(halt).any(is_ignored)
            });
            if let Some(lacking) = names(lacking.map(|other| &other.report.core.gateway)) {
                reported.insert(halt.id());
                let name = name_halt(&halt.region, &halt.order);
                let gateway = &holder.report.core.gateway;
                let text = format!(
                    "{name} is in force at {gateway}, but not at {lacking}, and no policy explains that"
                );
                let next = advice_if_kept(evidence, &holder.report.core, halt).unwrap_or(Advice::hint(
                    "compare their clocks; then give the halt again in its region, and lift it there if it is over",
                ));
                findings.push(Finding::problem(text).next(next));
            }
        }
    }
    findings
}

/// Returns the way to end a halt that a site has kept from another site, which no longer shows it.
pub(super) fn advice_if_kept(
    evidence: &Evidence,
    core: &Snapshot,
    halt: &OrderView,
) -> Option<Advice> {
    let cores = || evidence.reports().map(|report| &report.core);
    let holds_at_issuer = cores()
        .filter(|other| other.region == halt.region)
        .flat_map(|issuer| &issuer.orders)
        .any(|view| view.holds && view.order.stop == halt.order.stop && view.id() == halt.id());
    if holds_at_issuer
        || !halt.order.stop.is_halt()
        || !core.spokes.separates(&core.region, &halt.region)
    {
        return None;
    }
    let cause =
        Advice::hint("the lift of one site does not reach another; once the reason is gone, ");
    Some(match core.policy.policy.halts {
        Halts::Shared => {
            cause.words("run this at ").value(&core.gateway).words(": ").line(&lift_anywhere(halt))
        }
        // That lift would need shared halts, which weaken the policy.
        Halts::Separate => {
            let mut followed: BTreeSet<_> = match &core.policy.policy.follow_halts {
                Follow::Regions(followed) => followed.iter().collect(),
                Follow::DataCentres | Follow::Any => {
                    cores().flat_map(data_centres).filter(|region| !core.is_site(region)).collect()
                }
            };
            followed.remove(&halt.region);
            let mut advice = cause.words("set follow_halts = [");
            for (index, region) in followed.into_iter().enumerate() {
                let opening = if index == 0 { "\"" } else { ", \"" };
                advice = advice.words(opening).value(region).words("\"");
            }
            advice
                .words("] in the policy of ")
                .value(&core.region)
                .words("; keep that setting, and add each new data centre to it")
        }
    })
}

/// Returns the regions that a gateway knows as data centres, and has not shut out.
fn data_centres(core: &Snapshot) -> impl Iterator<Item = &RegionId> {
    let shut_out = &core.policy.policy.shut_out;
    let centres = core.regions.iter().filter(|view| !view.spoke).map(|view| &view.region);
    centres.filter(|region| !core.spokes.contains(region) && !shut_out.contains(*region))
}

impl Known<'_> {
    fn is_settled(&self) -> bool {
        let mut changes = self.orders.iter().flat_map(|view| [view.order.made, view.order.until]);
        !self.report.core.is_uncompared
            && changes.all(|time| time.abs_diff(self.report.at) > SETTLING)
    }

    /// Returns true if the gateway applies a halt, or if its report cannot show otherwise.
    fn may_apply(&self, halt: &OrderView) -> bool {
        let Some(copy) = self.copy_of(halt) else { return false };
        let may_be_hidden = !Release::reports_each_halt(&self.report.daemon.version)
            && copy.order.is_stop
            && copy.followed
            && self.orders.iter().any(|view| view.holds);
        copy.holds || may_be_hidden
    }

    fn copy_of(&self, halt: &OrderView) -> Option<&OrderView> {
        self.orders.iter().copied().find(|view| view.id() == halt.id())
    }

    /// Returns true if the gateway is meant to apply the halts of a region.
    fn follows(&self, region: &RegionId) -> bool {
        let Report { core, daemon, .. } = self.report;
        let none = BTreeSet::new();
        let settings = HaltSettings {
            region: &core.region,
            policy: &core.policy.policy,
            spokes: &core.spokes,
            is_site: core.spokes.contains(&core.region),
            removed: daemon.regions.as_ref().map_or(&none, |list| &list.removed),
        };
        let ignores_sites =
            settings.policy.follow_halts.leaves_out_sites() && !core.is_site(&core.region);
        settings.follows(region) && !(ignores_sites && core.is_site(region))
    }

    fn accepts_lifts_of(&self, region: &RegionId) -> bool {
        self.report.core.policy.policy.halts == Halts::Shared && self.follows(region)
    }

    /// Returns the regions whose lifts may have ended a halt at this gateway.
    fn lifting(&self, halt: &OrderView) -> impl Iterator<Item = &RegionId> {
        let copy = self.copy_of(halt);
        let is_lifting = move |view: &&&OrderView| match copy {
            Some(OrderView { lifted_by: Some(lift), .. }) => lift.id.region == view.region,
            // Archives before 0.4.0 lack the lift.
            Some(copy) => copy.followed && view.followed && !view.order.is_stop,
            None => false,
        };
        self.orders.iter().filter(is_lifting).map(|view| &view.region)
    }
}

/// Returns a note if a hub follows the halts of all its sites, or not those of all data centres.
#[must_use]
pub fn advice_for_hub(core: &Snapshot) -> Option<String> {
    if core.spokes.is_empty() || core.spokes.contains(&core.region) {
        return None;
    }
    let centres = data_centres(core);
    match &core.policy.policy.follow_halts {
        Follow::DataCentres => None,
        Follow::Any => {
            let quoted: Vec<_> = centres.map(|region| format!("\"{region}\"")).collect();
            Some(format!(
                "note: a halt at any site also stops the requests of this hub to all other sites; to \
                 prevent that, set follow_halts = [{}] in the policy of each data centre",
                quoted.join(", ")
            ))
        }
        Follow::Regions(followed) => {
            let ignored: Vec<_> = centres
                .filter(|region| **region != core.region && !followed.contains(*region))
                .collect();
            (!ignored.is_empty()).then(|| format!("note: this hub does not follow the halts of {}: add each data centre to follow_halts", human::list(ignored)))
        }
    }
}
