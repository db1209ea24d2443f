//! The steps that run after every event, in order, with their deadlines.

use std::time::Duration;

use crate::{
    Gateway,
    delivery::request_batches::WINDOW,
    gateway::{fabric::drain::Drain, task::Task, view},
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
    step(|it| it.ledger.expire(it.now.mono), Due(|it| it.ledger.next_expiry())),
    step(
        |it| it.fabric.stale.all |= it.adverts.expire_adverts_except_hints(it.now.mono),
        Due(|it| it.adverts.database().next_deadline()),
    ),
    step(
        |it| it.fabric.stale.ours |= it.fabric.damping.expire(it.now.mono),
        Due(|it| it.fabric.damping.next_deadline()),
    ),
    step(Gateway::update_beacons, Due(|it| it.siblings.beacons_deadline(it.broker.is_up()))),
    step(
        |it| it.fabric.stale.ours |= it.siblings.update_listening(view!(it), &it.broker),
        Due(|it| it.siblings.listening_deadline()),
    ),
    step(Gateway::expire_verification, Due(|it| it.rules.verification().next_deadline())),
    step(|it| it.members.expire(view!(it), &it.rules), Due(|it| it.members.next_deadline())),
    step(
        |it| it.actions.extend(it.questions.expire(it.now.mono)),
        Due(|it| it.questions.next_deadline()),
    ),
    step(Gateway::expire_services, Due(|it| it.broker.services_deadline())),
    step(
        |it| it.actions.extend(it.probes.expire(it.now.mono)),
        Due(|it| it.probes.next_deadline()),
    ),
    step(
        |it| it.actions.extend(it.alarms.expire(it.now.mono)),
        Due(|it| it.alarms.next_deadline()),
    ),
    step(
        |it| it.actions.extend(it.broker.expire_reply_subjects(&it.config, it.now.mono)),
        Due(|it| it.broker.former_replies_deadline()),
    ),
    // Update rules, routes, queue groups and adverts, and send the batches that are due.
    step(Gateway::update_role, When::Task(|it| &it.fabric.role.task)),
    step(Gateway::update_partners, When::Task(|it| it.gossip.task())),
    step(Gateway::update_orders, Due(|it| it.rules.orders().next_deadline())),
    step(
        |it| it.rules.continue_comparisons(view!(it), &mut it.actions),
        Due(|it| it.rules.comparisons_deadline()),
    ),
    step(Gateway::update_start, Due(|it| it.rules.start().next_deadline())),
    step(Gateway::send_due_request_batches, Due(|it| it.traffic.request_batches.next_deadline())),
    step(Gateway::send_due_reply_batches, Due(|it| it.traffic.reply_batches.next_deadline())),
    step(Gateway::update_presence, Due(|it| it.adverts.next_presence_recompute_at())),
    step(Gateway::update_members, Due(|it| it.gossip.next_deadline())),
    step(Gateway::update_routes, Changed(|it| !it.fabric.stale.is_empty())),
    step(Gateway::update_routes, Due(|it| it.fabric.stale.next_deadline())),
    step(Gateway::review_due_roster, Due(|it| it.adverts.roster().next_deadline())),
    step(Gateway::update_queue_groups, When::Task(|it| it.broker.joining_task())),
    step(
        |it| it.siblings.review_clusters(view!(it), &it.broker, &mut it.alarms, &mut it.actions),
        When::Task(|it| it.siblings.second_cluster_check_task()),
    ),
    step(Gateway::update_connections, When::Task(|it| it.siblings.connection_review_task())),
    step(Gateway::review_quiet_sites, Due(|it| it.fabric.quiet_sites.next_deadline())),
    step(Gateway::review_nodes, When::Task(|it| it.nodes.task())),
    step(Gateway::advertise, When::Task(|it| it.adverts.advertising_task())),
    step(Gateway::update_hints, Due(|it| it.hints.next_deadline(it.adverts.hints()))),
    step(Gateway::update_duplicates, Event),
    step(Gateway::update_lookups, Due(|it| it.hints.lookups_deadline())),
    // Publish and send.
    step(Gateway::send_ready_fallbacks, Changed(|it| it.ledger.fallbacks().has_ready())),
    step(Gateway::publish_reported, Due(|it| it.traffic.replays.next_deadline())),
    step(Gateway::publish_waiting, Changed(|it| it.broker.has_waiting_frames())),
    step(|it| it.actions.extend(it.traffic.replays.report(it.now)), Event),
    step(Gateway::publish_events, Event),
    step(Gateway::send_queued, Event),
    step(Gateway::update_counts, Due(|it| it.counting.next_deadline())),
    step(
        |it| it.actions.extend(it.counting.start_due_attendance_check(it.now.mono)),
        Due(|it| it.counting.attendance_checks_deadline()),
    ),
    step(Gateway::ask_barrier, Event),
    step(Gateway::update_links, Due(|it| it.peers.next_deadline())),
    // If a link has just been lost or measured, update routes and adverts at once.
    step(Gateway::follow_links, Event),
    step(
        |it| it.rules.review_stale_disputes(view!(it), &mut it.actions),
        Changed(|it| it.list_disputes().is_stale(&it.peers)),
    ),
    step(Gateway::note_ended_events, Changed(|it| it.ledger.account().has_ended_events())),
    step(
        |it| it.ledger.repeat_relayed_receipts(view!(it)),
        Due(|it| it.ledger.repetition_deadline()),
    ),
    step(Gateway::send_receipts, Due(|it| it.ledger.receipts_deadline())),
    step(
        |it| it.members.dial(it.state, view!(it), &mut it.actions),
        When::Task(|it| it.members.dialing_task()),
    ),
    step(
        |it| it.ledger.write_audit(it.now.mono, it.now, &mut it.actions),
        Due(|it| it.ledger.account().records().next_audit()),
    ),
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
