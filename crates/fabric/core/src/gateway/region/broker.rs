//! Connects the broker with the ledger, the queues, and all parts that wait for a barrier.

use crate::{
    Action, Alarm, BarrierId, BrokerInfo, Gateway,
    gateway::{
        parts::{
            broker::{fair_queue::WaitingFrame, fates::Fate, queue_groups::Intake},
            hints::lookups::Waiter,
            ledger::drops::Undelivered,
        },
        view,
    },
};

impl Gateway {
    pub(crate) fn on_broker_up(&mut self, info: BrokerInfo) {
        if self.broker.is_up() {
            self.on_broker_down(); // The driver did not report the loss.
        }
        self.fabric.stale.ours = true;
        // A new connection may have more permissions.
        let is_denial = |alarm: &Alarm| matches!(alarm, Alarm::PermissionDenied { .. });
        self.actions.extend(self.alarms.clear_if(is_denial));
        self.actions.extend(self.broker.on_up(info, &self.config, self.now.mono));
        self.hints.on_broker(true, &self.config, self.now);
        self.nodes.on_broker_up(&self.config);
        self.siblings.on_broker_up(self.now);
    }

    pub(crate) fn on_broker_down(&mut self) {
        if !self.broker.is_up() {
            return;
        }
        if self.broker.queue_groups().has(&Intake::Replies) {
            self.on_connection_broken();
        }
        // The unconfirmed messages may be answers for our clients, which only their senders count.
        for region in self.broker.unconfirmed_senders() {
            self.ledger.doubt_answers_of(&region, view!(self));
        }
        let fates = self.broker.on_lost(self.now, &mut self.actions);
        self.hints.on_broker(false, &self.config, self.now);
        self.enter_fates(fates);
        self.traffic.replays.take_held().for_each(|queued| self.forward(queued));
        for WaitingFrame { queued, credit } in self.broker.take_waiting_frames() {
            if let Some(credit) = credit {
                self.peers.release(&credit, &self.config, self.now.mono);
            }
            self.forward(queued);
        }
        self.fabric.stale.ours = true;
        self.on_probe_broker_down();
    }

    /// Publishes waiting frames, as far as the limits on unconfirmed messages allow.
    pub(crate) fn publish_waiting(&mut self) {
        while self.traffic.replays.has_room(&self.config.limits)
            && let Some(WaitingFrame { queued, credit }) =
                self.broker.next_frame(&self.config.limits)
        {
            if let Some(credit) = credit {
                self.peers.release(&credit, &self.config, self.now.mono);
            }
            self.egress(queued);
        }
    }

    /// Requests a barrier if something waits for one and none is open.
    pub(crate) fn ask_barrier(&mut self) {
        let is_wanted = self.probes.want_barrier() || self.counting.wants_barrier();
        let Some(barrier) = self.broker.open_barrier(is_wanted) else { return };
        self.probes.on_barrier_asked(barrier, self.now.mono);
        let covers_readers = self.counting.on_barrier_asked(barrier);
        self.actions.push(Action::Barrier { barrier, covers_readers });
    }

    pub(crate) fn on_barrier_passed(&mut self, barrier: BarrierId) {
        self.on_probe_barrier(barrier);
        let reports =
            self.counting.on_barrier_passed(barrier, view!(self), &self.siblings, &self.nodes);
        self.send_counts(reports);
        let fates = self.broker.on_barrier_passed(barrier);
        self.enter_fates(fates);
    }

    /// Enters the ends of published messages in the ledger.
    fn enter_fates(&mut self, fates: Vec<Fate>) {
        for fate in fates {
            match fate {
                Fate::Refused { creator, unit, subject, size, reason } => {
                    let message = Undelivered::Publication {
                        creator: &creator,
                        unit,
                        subject: &subject,
                        size,
                    };
                    self.drop_message(message, reason);
                }
                Fate::Ended { creator, receipt, node: Some((collective, node)) } => {
                    self.look_up(&collective, node, Waiter::Receipt(creator, receipt));
                }
                Fate::Ended { creator, receipt, node: None } => {
                    self.ledger.report_outcome(&creator, receipt, view!(self));
                }
            }
        }
    }
}
