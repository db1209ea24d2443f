//! Compares the nodes that a request names with the replies that gateways have carried.
//!
//! Gateways do not see replies inside the client's region. There, they only know which nodes are
//! connected, and that only if they can read their broker.

use antiphon_core::{DropReason, RequestView, RequestedNodes};

use super::{LATE, Merged, Outcome, Problem, ProblemKind, named};
use crate::resource::Total;

impl Outcome {
    /// Adds a problem for nodes that have not replied. If no node is missing, the regions that were not
    /// reached have none of the nodes, and so are not a problem.
    pub(super) fn account_for_named_nodes(&mut self, merged: &Merged) {
        let request = &merged.request;
        let Some(content) = request.content.as_ref().filter(|it| !it.is_federated) else { return };
        let RequestedNodes::Named { count, .. } = content.nodes else { return };
        // Without all records, the number of nodes and that of the replies may both be too low. A line of
        // the audit log has no parts, and no replies.
        if merged.is_partial || merged.parts.is_empty() || request.observed.is_some() {
            return;
        }
        self.named = count.unwrap_or_else(|| named(request)).max(1);
        self.has_unseen_nodes = self.answers().saturating_add(local_nodes(request)) < self.named;
        if !self.has_unseen_nodes {
            for region in self.regions.values_mut() {
                region.harmless = region.problems.extract_if(.., |it| is_unreached(it)).collect();
            }
        }
        let problems = self.regions.values().flat_map(|region| &region.problems);
        let lost = problems.filter(|it| matches!(it.kind, ProblemKind::Answer));
        let replies = self.answers().saturating_add(lost.map(|it| it.count).total());
        let silent = request.for_other_regions.saturating_sub(replies);
        let is_delivered = request.sent.iter().any(|sent| sent.tally.delivered > 0);
        if silent > 0 && is_delivered && merged.age >= LATE {
            let kind = ProblemKind::NoReplyOf(self.named);
            self.unanswered = Some(Problem { kind, count: silent, reason: None });
        }
    }
}

/// Returns the number of named nodes that the gateways know to be in the client's region.
fn local_nodes(request: &RequestView) -> u64 {
    let local = request.local.iter().filter(|messages| messages.reason == DropReason::LocalNode);
    local.map(|messages| messages.count).total()
}

/// Returns true if a problem is only that the request did not get to a region. A halt is not, because
/// every user should see it. Sites that are away have a note of their own.
fn is_unreached(problem: &Problem) -> bool {
    !matches!(problem.kind, ProblemKind::Answer | ProblemKind::UncountedAnswers)
        && !matches!(problem.reason, Some(DropReason::Away | DropReason::Halted))
}
