//! The lists of nodes and the export rule of a scripted gateway.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use antiphon_reach::Absence;
use antiphon_wire::reach::{
    Attendance, ConfirmedServers, NamesAnswer, NamesPage, NamesQuestion, ReachAnswer, SenderHash,
    Senders, Tally,
};

/// The test's control of these. A region without any node has no list.
#[derive(Clone, Default)]
pub(crate) struct Lists(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The state in which each node would be missed. `a.far.us` is in `us`, and `a` in `eu`.
    nodes: BTreeMap<String, Absence>,
    /// The regions that give no names.
    private: BTreeSet<&'static str>,
    excluded: BTreeSet<&'static str>,
    /// True if the brokers confirm the lists, so that searches can end early.
    is_confirmed: bool,
}

impl Lists {
    pub(crate) fn set(&self, nodes: &[&str], state: Absence) {
        self.0.lock().unwrap().nodes.extend(nodes.iter().map(|node| ((*node).to_owned(), state)));
    }

    pub(crate) fn forget(&self, node: &str) {
        self.0.lock().unwrap().nodes.remove(node);
    }

    pub(crate) fn refuse_names(&self, region: &'static str) {
        self.0.lock().unwrap().private.insert(region);
    }

    pub(crate) fn exclude(&self, region: &'static str) {
        self.0.lock().unwrap().excluded.insert(region);
    }

    pub(crate) fn confirm(&self) {
        self.0.lock().unwrap().is_confirmed = true;
    }

    /// Adds the tallies and the export rule to an answer. A tally's gateway is named like its region.
    pub(super) fn complete(&self, answer: &mut ReachAnswer) {
        let state = self.0.lock().unwrap();
        for region in &state.excluded {
            answer.regions.remove(*region);
            answer.excluded_regions.push((*region).to_owned());
        }
        for (node, absence) in &state.nodes {
            let observed = answer.observed_regions.get_mut(region_of(node));
            let report = answer.regions.get_mut(region_of(node)).or(observed);
            let Some(report) = report.filter(|report| report.obstacle.is_none()) else { continue };
            let tally: &mut Tally = report.tallies.entry(region_of(node).to_owned()).or_default();
            tally.known = tally.known.with(SenderHash::of(node));
            tally.absent += u64::from(*absence != Absence::Silent);
        }
        for (region, report) in answer.regions.iter().filter(|_| state.is_confirmed) {
            let connected = state.nodes.iter().filter(|(node, absence)| {
                region_of(node) == region && **absence == Absence::Silent
            });
            let hashes = connected.map(|(node, _)| SenderHash::of(node));
            let nodes = hashes.fold(Senders::default(), Senders::with);
            let attendance = if report.is_local {
                let nodes = [("nats".to_owned(), nodes)].into();
                Attendance::Servers(ConfirmedServers { nodes, named: BTreeSet::new() })
            } else {
                Attendance::Nodes(nodes)
            };
            answer.attendance.insert(region.clone(), attendance);
        }
    }

    pub(super) fn names(&self, question: &NamesQuestion) -> NamesAnswer {
        let state = self.0.lock().unwrap();
        let mut page = NamesPage::default();
        for (node, absence) in
            state.nodes.iter().filter(|(node, _)| region_of(node) == question.gateway)
        {
            match absence {
                Absence::Disconnected => page.disconnected.push(node.clone()),
                Absence::Stopped => page.stopped.push(node.clone()),
                Absence::Silent if question.query.answered.is_none() => {}
                Absence::Silent => {
                    page.servers.entry("nats".to_owned()).or_default().names.push(node.clone())
                }
            }
        }
        let is_allowed = !state.private.contains(question.gateway.as_str());
        NamesAnswer { number: question.number, page: is_allowed.then_some(page) }
    }
}

fn region_of(node: &str) -> &str {
    node.split_once(".far.").map_or("eu", |(_, region)| region)
}
