//! Ends a discovery before its timeout, once every node that received it has replied.
//!
//! A client normally listens until its timeout, because another reply may always come. To end
//! sooner, it asks the gateways for each region's [`Attendance`]: the number and a checksum of the
//! nodes that were subscribed after the discovery had arrived.
//! `gateway/parts/counting/attendance.rs` in the crate `core` explains why no other node can reply,
//! and where that proof ends. If the attendance is 30 nodes in `eu` and 20 in `us`, the client can
//! end at the fiftieth reply.
//!
//! The invariant is that waiting for the timeout would not have changed the result. So the client
//! ends only if:
//!
//! - the replies from each region match the checksum of its attendance, and there is at least one
//!   reply;
//! - the verdict has no doubt; and
//! - the client has the names of the offline nodes, or the gateways have refused to give them.
//!
//! If that cannot be reached, the client gives up the attempt, and the inquiry continues as if
//! there had been none.
//!
//! The client does not wait for a site that is away if the gateway has dropped the discovery,
//! because no node there can have received it. It does wait for a site whose links are only quiet,
//! because the discovery may still arrive there.
//!
//! An early end also proves that any node which has not replied to a search for all nodes is
//! offline, if its region was reached. `gateways/offline.rs` in the crate `client` relies on that to
//! stop waiting for named nodes.
//!
//! A search for named nodes can also end without this proof, once all of them have replied and the
//! gateways show that there is only one region. `inquiry.rs` decides that.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_wire::reach::{Attendance, Senders};

use super::Inquiry;
use crate::known::KnownNodes;
use crate::{Judgement, Step};

/// The state of the attempt to end early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EarlyEndState {
    /// The inquiry waits for its timeout.
    Off,
    /// The gateways' answers are not complete yet, or names are on their way.
    Possible,
    /// The number of nodes that have yet to answer.
    Lacks(u64),
    Proven,
}

/// The result of comparing the replies with the attendance of all regions.
enum AttendanceComparison {
    Impossible,
    /// A gateway's check has not ended, so another question is due soon.
    Awaited,
    /// At least one region has no attendance yet. The usual questions continue until it has.
    Unreported,
    Lacks(u64),
    Equal,
}

impl EarlyEndState {
    pub(super) fn wants_attendance(self) -> bool {
        self != Self::Off
    }

    /// Notes the first reply of a node. Returns true if no further one is expected.
    pub(super) fn count_down_expected_replies(&mut self) -> bool {
        let Self::Lacks(nodes) = self else { return false };
        *nodes = nodes.saturating_sub(1);
        *nodes == 0
    }
}

impl Inquiry {
    /// Returns the next step of the attempt to end early, or [`Step::End`] if it needs none.
    pub(super) fn advance_early_end(&mut self, now: Duration) -> Step {
        if self.early_end == EarlyEndState::Off {
            return Step::End;
        }
        let judgement = self.judge();
        let is_in_time = self.attempt.silence.is_none() && !self.attempt.is_final(Some(now));
        let comparison = match &self.known {
            Some(known) if is_in_time => self.compare_replies_with_attendance(known, &judgement),
            Some(_) | None => AttendanceComparison::Impossible,
        };
        self.early_end = EarlyEndState::Possible;
        let mut next_question = None;
        match comparison {
            AttendanceComparison::Impossible => self.give_up_early_end(),
            AttendanceComparison::Awaited => next_question = Some(self.attempt.next_quick_poll()),
            AttendanceComparison::Unreported => {}
            AttendanceComparison::Lacks(nodes) => self.early_end = EarlyEndState::Lacks(nodes),
            AttendanceComparison::Equal => {
                self.end_early_once_names_are_fetched(now);
                next_question = self.known.as_ref().and_then(KnownNodes::next_names_question_at);
            }
        }
        next_question
            .map_or(Step::End, |due| if due <= now { Step::Ask } else { Step::WaitUntil(due) })
    }

    /// Gives up the attempt. The early tallies and names are forgotten, because regions may change
    /// or fail before the timeout.
    pub(super) fn give_up_early_end(&mut self) {
        if std::mem::replace(&mut self.early_end, EarlyEndState::Off) != EarlyEndState::Off {
            self.attempt.answers.uses_early_tallies = false;
            self.known.iter_mut().for_each(KnownNodes::forget_names_and_remote_tallies);
        }
    }

    fn compare_replies_with_attendance(
        &self,
        known: &KnownNodes,
        judgement: &Judgement,
    ) -> AttendanceComparison {
        let answers = &self.attempt.answers;
        let regions = answers.attendance();
        if judgement.has_blocked_region()
            || regions.values().any(|attendance| *attendance == Attendance::Unknown)
        {
            return AttendanceComparison::Impossible;
        }
        if regions.values().any(|attendance| *attendance == Attendance::Awaited) {
            return AttendanceComparison::Awaited;
        }
        let list_reports = judgement.list_reports();
        // A region that an export rule excludes has no row in the judgement, but its nodes may
        // still reply. Only the gateway that carried the discovery knows where it went, so wait for
        // its answer.
        let lacks_carrier = answers.carried() == 0 && !answers.excluded_regions().is_empty();
        let lacks_region = list_reports.keys().any(|region| !regions.contains_key(region));
        if regions.is_empty() || lacks_carrier || lacks_region {
            return AttendanceComparison::Unreported;
        }
        let mut expected = Senders::default();
        let mut are_equal = true;
        for (&name, attendance) in &regions {
            let Attendance::Nodes(nodes) = attendance else {
                return AttendanceComparison::Impossible;
            };
            // A site that was skipped sends no tally.
            let list_report = list_reports.get(name).filter(|_| !judgement.has_skipped(name));
            if list_report
                .is_some_and(|list_report| !list_report.all_copies_list_exactly(nodes.nodes))
            {
                return AttendanceComparison::Impossible;
            }
            expected = expected.merged(*nodes);
            let origin = Some(name).filter(|name| judgement.own_region() != Some(name));
            are_equal &= known.senders_from_region(origin) == *nodes;
        }
        match expected.nodes.checked_sub(known.replied_node_count()) {
            // A search that finds no node is often a mistake, and explaining it takes the full
            // timeout.
            Some(0) if are_equal && expected.nodes > 0 => AttendanceComparison::Equal,
            // No node has replied, or the replies are not from exactly the nodes in the attendance.
            Some(0) | None => AttendanceComparison::Impossible,
            Some(lacking) => AttendanceComparison::Lacks(lacking),
        }
    }

    /// Fetches the names of absent nodes, and ends once they have arrived or are refused.
    fn end_early_once_names_are_fetched(&mut self, now: Duration) {
        // Judge as if the counts were not needed. The flag is set for good only once the names are
        // there.
        self.observed.has_all_replies = true;
        let judgement = self.judge();
        self.observed.has_all_replies = false;
        let patience = self.attempt.patience();
        let Some(known) = self.known.as_mut().filter(|_| judgement.is_beyond_doubt()) else {
            return self.give_up_early_end();
        };
        known.start_fetching_missing_names(
            &judgement.list_reports(),
            &BTreeSet::new(),
            patience,
            now,
        );
        if known.has_name_fetch_timed_out() {
            self.give_up_early_end();
        } else if known.next_names_question_at().is_none() {
            self.observed.has_all_replies = true;
            self.early_end = EarlyEndState::Proven;
        }
    }
}
