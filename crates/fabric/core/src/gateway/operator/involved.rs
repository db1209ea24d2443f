//! The part of our records that concerns another region.

use crate::{Alarm, RegionId, RequestView, RequestedNodes, RequestsView, Snapshot};

/// The text that replaces the name of a node.
const HIDDEN: &str = "(hidden)";

impl RequestsView {
    /// Keeps only the requests that came from a region or went to it, without what happened to them
    /// in other regions. Keeps none for an unknown region.
    pub fn keep_involving(&mut self, region: Option<&RegionId>) {
        self.requests.retain_mut(|request| region.is_some_and(|region| request.narrow_to(region)));
    }
}

impl RequestView {
    /// Removes what concerns other regions. Returns true if the request involves this one. Answers
    /// do not count, because a node can send them for any request.
    fn narrow_to(&mut self, region: &RegionId) -> bool {
        if self.content.as_ref().is_some_and(|content| content.from == *region) {
            return true;
        }
        self.sent.retain(|sent| sent.region == *region);
        self.published.clear();
        self.answered.clear();
        self.answers_in_doubt.retain(|doubted| doubted == region);
        self.kept_from.retain(|kept| kept.region == *region);
        self.unreachable.retain(|absent, _| absent == region);
        self.returned.retain(|returned| returned.region == *region);
        self.vouched.retain(|vouched| vouched.region == *region);
        // The first node of a list may be in any region.
        if let Some(content) = &mut self.content
            && let RequestedNodes::Named { first, .. } = &mut content.nodes
        {
            HIDDEN.clone_into(first);
        }
        if let Some(asked) = self.asked.as_mut().filter(|asked| asked.target.contains(".node.")) {
            asked.target = format!("{}.node.{HIDDEN}", asked.collective);
        }
        !self.sent.is_empty()
    }
}

impl Snapshot {
    /// Removes the subjects, request ids and names of nodes that do not concern a region.
    pub fn keep_involving(&mut self, region: Option<&RegionId>) {
        self.examples.retain(|example| region.is_some() && example.dropped.to.as_ref() == region);
        self.alarms.retain(|view| {
            !matches!(&view.alarm, Alarm::IdentityInTwoRegions { region: other, .. } if Some(other) != region)
        });
    }
}
