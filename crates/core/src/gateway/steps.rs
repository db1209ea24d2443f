//! The steps that run after every event, in order, with their deadlines.

use std::time::Duration;

use crate::{
    Gateway,
    gateway::{fabric::drain::Drain, task::Task},
};

/// One step of [`STEPS`].
pub(crate) struct Step {
    /// Does the work of this step, and finds out quickly if there is nothing to do.
    run: fn(&mut Gateway),
    when: When,
}

/// The condition under which a step has work.
enum When {
    /// An event other than a sign of life. The step has no deadline.
    Event,
    /// The deadline that this function returns.
    Due(fn(&Gateway) -> Option<Duration>),
    /// A change that this function detects.
    Changed(fn(&Gateway) -> bool),
    /// The task has been woken, or is due.
    Task(fn(&Gateway) -> &Task),
}

use When::{Changed, Due, Event};

/// The steps, in the order in which they run.
const STEPS: &[Step] = &[
    // Remove what has expired.
    step(Gateway::expire_queues, Due(|gateway| gateway.traffic.queues.next_deadline())),
    step(
        Gateway::expire_unverified_frames,
        Due(|gateway| gateway.traffic.unverified.next_deadline()),
    ),
    step(Gateway::expire_account, Due(|gateway| gateway.traffic.account.next_deadline())),
    step(Gateway::expire_fallbacks, Due(|gateway| gateway.traffic.fallbacks.next_deadline())),
    step(Gateway::expire_adverts, Due(|gateway| gateway.fabric.database.next_deadline())),
    step(Gateway::expire_damping, Due(|gateway| gateway.fabric.damping.next_deadline())),
    step(Gateway::update_beacons, Due(Gateway::beacon_deadline)),
    step(Gateway::update_listening, Due(|gateway| gateway.local.joins.next_deadline())),
    step(Gateway::expire_verification, Due(|gateway| gateway.rules.verification.next_deadline())),
    step(Gateway::expire_members, Due(|gateway| gateway.members.next_deadline())),
    step(Gateway::expire_questions, Due(|gateway| gateway.questions.next_deadline())),
    step(Gateway::expire_services, Due(|gateway| gateway.local.services.next_deadline())),
    step(Gateway::expire_probes, Due(|gateway| gateway.probes.next_deadline())),
    step(Gateway::expire_alarms, Due(|gateway| gateway.alarms.next_deadline())),
    step(Gateway::expire_reply_subjects, Due(|gateway| gateway.local.former_replies_until)),
    // Update rules, routes, queue groups and adverts, and send the batches that are due.
    step(Gateway::update_role, When::Task(|gateway| &gateway.fabric.role.task)),
    step(Gateway::update_partners, When::Task(|gateway| &gateway.gossip.task)),
    step(Gateway::update_orders, Due(|gateway| gateway.rules.orders.next_deadline())),
    step(Gateway::continue_comparisons, Due(|gateway| gateway.fabric.comparisons.next_deadline())),
    step(Gateway::update_start, Due(|gateway| gateway.fabric.start.next_deadline())),
    step(
        Gateway::send_due_request_batches,
        Due(|gateway| gateway.traffic.request_batches.next_deadline()),
    ),
    step(
        Gateway::send_due_reply_batches,
        Due(|gateway| gateway.traffic.reply_batches.next_deadline()),
    ),
    step(Gateway::update_presence, Due(Gateway::presence_deadline)),
    step(Gateway::update_members, Due(|gateway| gateway.gossip.next_deadline())),
    step(Gateway::update_routes, Changed(|gateway| !gateway.fabric.stale.is_empty())),
    step(Gateway::update_routes, Due(|gateway| gateway.fabric.stale.next_deadline())),
    step(Gateway::update_queue_groups, When::Task(|gateway| &gateway.local.joining)),
    step(Gateway::update_siblings, When::Task(|gateway| &gateway.local.siblings.task)),
    step(Gateway::advertise, When::Task(|gateway| &gateway.fabric.adverts.task)),
    step(Gateway::update_hints, Due(|gateway| gateway.hints.next_deadline())),
    step(Gateway::update_duplicates, Event),
    step(Gateway::update_lookups, Due(|gateway| gateway.local.lookups.next_deadline())),
    // Publish and send.
    step(Gateway::send_fallbacks, Changed(|gateway| gateway.traffic.fallbacks.has_ready())),
    step(Gateway::publish_reported, Due(|gateway| gateway.traffic.replays.next_deadline())),
    step(Gateway::publish_waiting, Changed(|gateway| !gateway.local.broker.waiting.is_empty())),
    step(Gateway::report_arrivals, Event),
    step(Gateway::publish_events, Event),
    step(Gateway::send_queued, Event),
    step(Gateway::ask_barrier, Event),
    step(Gateway::update_links, Due(|gateway| gateway.peers.next_deadline())),
    // If a link has just been lost or measured, update routes and adverts at once.
    step(Gateway::follow_links, Event),
    step(Gateway::review_disputes, Changed(Gateway::has_stale_disputes)),
    step(Gateway::note_ended_events, Changed(|gateway| gateway.traffic.account.has_ended_events())),
    step(Gateway::send_receipts, Due(|gateway| gateway.traffic.receipts.next_deadline())),
    step(Gateway::dial, When::Task(|gateway| &gateway.members.dialing)),
    step(Gateway::write_due_audit, Due(|gateway| gateway.traffic.account.records().next_audit())),
    step(
        Gateway::advance_drain,
        Due(|gateway| gateway.drain.as_ref().and_then(Drain::next_deadline)),
    ),
];

const fn step(run: fn(&mut Gateway), when: When) -> Step {
    Step { run, when }
}

impl Gateway {
    /// Runs all steps, then works out the next deadline.
    pub(crate) fn settle(&mut self) {
        for step in STEPS {
            (step.run)(self);
        }
        self.deadline = STEPS.iter().filter_map(|step| step.due(self)).min();
    }

    /// Returns true if no step has work after a sign of life. Most events are signs of life, and
    /// most of these change only the time at which a peer was last heard.
    pub(crate) fn is_settled(&self, now: Duration) -> bool {
        let due = self.deadline.is_some_and(|deadline| deadline <= now);
        !due && !STEPS.iter().any(|step| step.is_woken(self))
    }
}

impl Step {
    fn due(&self, gateway: &Gateway) -> Option<Duration> {
        match self.when {
            When::Due(due) => due(gateway),
            When::Task(task) => task(gateway).due,
            When::Event | When::Changed(_) => None,
        }
    }

    fn is_woken(&self, gateway: &Gateway) -> bool {
        match self.when {
            When::Changed(changed) => changed(gateway),
            When::Task(task) => task(gateway).is_woken(),
            When::Event | When::Due(_) => false,
        }
    }
}
