//! The steps that run after every event, in order, with their deadlines.

use std::time::Duration;

use crate::{
    Gateway,
    delivery::request_batches::WINDOW,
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
    step(Gateway::expire_queues, Due(|it| it.traffic.queues.next_deadline())),
    step(Gateway::expire_unverified_frames, Due(|it| it.traffic.unverified.next_deadline())),
    step(|it| it.traffic.account.expire(it.now.mono), Due(|it| it.traffic.account.next_deadline())),
    step(
        |it| it.traffic.fallbacks.expire(it.now.mono),
        Due(|it| it.traffic.fallbacks.next_deadline()),
    ),
    step(
        |it| it.fabric.stale.all |= it.adverts.expire(it.now.mono),
        Due(|it| it.adverts.database().next_deadline()),
    ),
    step(
        |it| it.fabric.stale.ours |= it.fabric.damping.expire(it.now.mono),
        Due(|it| it.fabric.damping.next_deadline()),
    ),
    step(
        Gateway::update_beacons,
        Due(|it| it.local.beacons.next_deadline(it.local.broker.is_up())),
    ),
    step(Gateway::update_listening, Due(|it| it.local.joins.next_deadline())),
    step(Gateway::expire_verification, Due(|it| it.rules.verification.next_deadline())),
    step(Gateway::expire_members, Due(|it| it.members.next_deadline())),
    step(
        |it| it.actions.extend(it.questions.expire(it.now.mono)),
        Due(|it| it.questions.next_deadline()),
    ),
    step(Gateway::expire_services, Due(|it| it.local.services.next_deadline())),
    step(
        |it| it.actions.extend(it.probes.expire(it.now.mono)),
        Due(|it| it.probes.next_deadline()),
    ),
    step(
        |it| it.actions.extend(it.alarms.expire(it.now.mono)),
        Due(|it| it.alarms.next_deadline()),
    ),
    step(
        |it| it.actions.extend(it.local.expire_reply_subjects(&it.config, it.now.mono)),
        Due(|it| it.local.former_replies_until),
    ),
    // Update rules, routes, queue groups and adverts, and send the batches that are due.
    step(Gateway::update_role, When::Task(|it| &it.fabric.role.task)),
    step(Gateway::update_partners, When::Task(|it| it.gossip.task())),
    step(Gateway::update_orders, Due(|it| it.rules.orders.next_deadline())),
    step(Gateway::continue_comparisons, Due(|it| it.fabric.comparisons.next_deadline())),
    step(Gateway::update_start, Due(|it| it.fabric.start.next_deadline())),
    step(Gateway::send_due_request_batches, Due(|it| it.traffic.request_batches.next_deadline())),
    step(Gateway::send_due_reply_batches, Due(|it| it.traffic.reply_batches.next_deadline())),
    step(Gateway::update_presence, Due(|it| it.adverts.presence_deadline())),
    step(Gateway::update_members, Due(|it| it.gossip.next_deadline())),
    step(Gateway::update_routes, Changed(|it| !it.fabric.stale.is_empty())),
    step(Gateway::update_routes, Due(|it| it.fabric.stale.next_deadline())),
    step(Gateway::review_due_roster, Due(|it| it.adverts.roster().next_deadline())),
    step(Gateway::update_queue_groups, When::Task(|it| &it.local.joining)),
    step(Gateway::update_siblings, When::Task(|it| &it.local.siblings.task)),
    step(Gateway::update_connections, When::Task(|it| &it.local.connections.task)),
    step(Gateway::review_quiet_sites, Due(|it| it.fabric.quiet_sites.next_deadline())),
    step(Gateway::update_node_loss, When::Task(|it| &it.hints.counting)),
    step(Gateway::advertise, When::Task(|it| it.adverts.task())),
    step(Gateway::update_hints, Due(|it| it.hints.next_deadline(it.adverts.hints()))),
    step(Gateway::update_duplicates, Event),
    step(Gateway::update_lookups, Due(|it| it.local.lookups.next_deadline())),
    // Publish and send.
    step(Gateway::send_fallbacks, Changed(|it| it.traffic.fallbacks.has_ready())),
    step(Gateway::publish_reported, Due(|it| it.traffic.replays.next_deadline())),
    step(Gateway::publish_waiting, Changed(|it| !it.local.broker.waiting.is_empty())),
    step(|it| it.actions.extend(it.traffic.replays.report(it.now)), Event),
    step(Gateway::publish_events, Event),
    step(Gateway::send_queued, Event),
    step(Gateway::update_counts, Due(|it| it.counting.queries.next_deadline())),
    step(Gateway::ask_barrier, Event),
    step(Gateway::update_links, Due(|it| it.peers.next_deadline())),
    // If a link has just been lost or measured, update routes and adverts at once.
    step(Gateway::follow_links, Event),
    step(Gateway::review_stale_disputes, Changed(|it| it.list_disputes().is_stale(&it.peers))),
    step(Gateway::note_ended_events, Changed(|it| it.traffic.account.has_ended_events())),
    step(Gateway::repeat_relayed_receipts, Due(|it| it.traffic.recent_receipts.next_deadline())),
    step(Gateway::send_receipts, Due(|it| it.traffic.receipts.next_deadline())),
    step(Gateway::dial, When::Task(|it| &it.members.dialing)),
    step(|it| it.write_audit(it.now.mono), Due(|it| it.traffic.account.records().next_audit())),
    step(Gateway::advance_drain, Due(|it| it.drain.as_ref().and_then(Drain::next_deadline))),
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
        !self.is_due(now) && !STEPS.iter().any(|step| step.is_woken(self))
    }

    pub(crate) fn is_due(&self, now: Duration) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= now)
    }

    /// Leaves the steps to a later event, or to a tick when the first open batch is due. They would
    /// take longer than gathering a reply does, and have nothing to send yet.
    pub(crate) fn settle_soon(&mut self) {
        let batches = [
            self.traffic.request_batches.next_deadline(),
            self.traffic.reply_batches.next_deadline(),
        ];
        let soon = batches.into_iter().flatten().min().unwrap_or(self.now.mono + WINDOW);
        self.deadline = Some(self.deadline.map_or(soon, |deadline| deadline.min(soon)));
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
