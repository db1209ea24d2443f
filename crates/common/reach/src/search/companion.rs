//! The ping without the filter that accompanies a filtered one.
//!
//! A node that ignores a filtered ping either does not match, or is dead. It does not match only if it
//! has answered this one. The two pings may take different routes, so a node that starts or stops between
//! their arrivals gets only one of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::WINDOW;
use crate::{Dialogue as _, Finding, Inquiry, Judgement, Reply, Sent, Step};

/// The state of the accompanying ping.
#[derive(Debug)]
pub(super) struct Companion {
    pub(super) inquiry: Inquiry,
    /// The nodes that have answered, with their regions. The driver limits their number.
    alive: BTreeMap<String, Option<String>>,
    /// The time of the latest new entry in `alive`.
    latest: Duration,
    has_ended: bool,
}

impl Companion {
    pub(super) fn new(inquiry: Inquiry) -> Self {
        Self { inquiry, alive: BTreeMap::new(), latest: Duration::ZERO, has_ended: false }
    }

    /// Continues with a repetition. Earlier replies show nothing, because the same node's reply to the
    /// filtered ping may have been lost.
    pub(super) fn repeat(&mut self, sent: Sent, now: Duration) {
        self.inquiry.restart(sent, now);
        self.alive.clear();
        self.has_ended = false;
    }

    pub(super) fn on_reply(&mut self, sender: &str, reply: Reply<'_>) {
        if self.has_ended {
            return;
        }
        self.inquiry.on_reply(sender, reply.origin, reply.at);
        let region = reply.origin.map(|origin| origin.region.clone());
        if self.alive.insert(sender.to_owned(), region).is_none() {
            self.latest = reply.at;
        }
    }

    pub(super) fn step(&mut self, now: Duration) -> Step {
        let step = if self.has_ended { Step::End } else { self.inquiry.step(now) };
        self.has_ended = step == Step::End;
        // A node that has only just answered may need a moment longer to evaluate the filter.
        let until = self.latest + WINDOW;
        if self.has_ended && now < until { Step::WaitUntil(until) } else { step }
    }

    /// Returns true if a node has answered only this ping, although its region lists it as absent. It may
    /// have been down when the filtered ping arrived, or the list may be outdated.
    pub(super) fn contradicts_lists(&self, filtered: &Judgement, found: &BTreeSet<&str>) -> bool {
        let local = filtered.local_regions();
        let mut replies = BTreeMap::<Option<&str>, u64>::new();
        self.alive.values().for_each(|region| *replies.entry(region.as_deref()).or_default() += 1);
        let list_reports = filtered.list_reports();
        filtered.missed().into_iter().any(|(region, missed)| {
            // A node that has moved is absent in one region, and rightly answers from another.
            let origin = Some(region).filter(|region| !local.contains(*region));
            let has_answered = |node: &String| {
                self.alive.get(node).is_some_and(|from| from.as_deref() == origin)
                    && !found.contains(node.as_str())
            };
            // Without names, such a node shows as more replies than the region has connected nodes.
            let replies = replies.get(&origin).copied().unwrap_or(0);
            let mut tallies = list_reports.get(region).into_iter().flat_map(|it| &it.tallies);
            missed.named.keys().any(has_answered)
                || (missed.unnamed_disconnected > 0
                    && tallies.any(|(_, tally)| replies > tally.connected()))
        })
    }

    /// Adds the result to that of the filtered ping, which the `found` nodes have answered.
    pub(super) fn complete(&mut self, filtered: &mut Judgement, found: &BTreeSet<&str>) {
        let Finding::Judged(own) = self.inquiry.finish() else {
            return filtered.add_unknown("the gateways have stopped answering");
        };
        filtered.set_unmatched(self.unmatched(filtered, found));
        filtered.add_companion(*own, found);
    }

    fn unmatched(&self, filtered: &Judgement, found: &BTreeSet<&str>) -> BTreeSet<String> {
        let missing = filtered.missing();
        let local = filtered.local_regions();
        let lacking: BTreeSet<_> =
            missing.regions.iter().chain(&missing.away).map(|lost| &lost.region).collect();
        let has_all_replies = |region: &Option<String>| match region {
            Some(region) => !lacking.contains(region),
            None => !local.iter().any(|region| lacking.contains(region)),
        };
        let unmatched = self.alive.iter().filter(|(node, region)| {
            missing.sources.is_empty() && has_all_replies(region) && !found.contains(node.as_str())
        });
        unmatched.map(|(node, _)| node.clone()).collect()
    }
}
