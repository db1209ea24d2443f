//! The start, the end and the pauses of processes.

use std::time::Duration;

use antiphon_core::{
    Advert, AdvertDraft, Event, Incarnation, OrderGiven, RegionId, Spokes, TicketId,
    policy::{CallerProof, Policy},
};
use bytes::Bytes;

use super::{Gossip, QueuedEvent, Slot, World, small_filters};
use crate::process::{Files, Generation, Leaving, Skew};

/// The time that a gateway needs to sign an advert.
pub(super) const SIGNING: Duration = Duration::from_micros(300);
/// The time that a gateway needs to verify the signature and the certificate of a request.
const VERIFYING: Duration = Duration::from_micros(400);

/// The way in which a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The operating system resets its connections.
    Reset,
    /// The whole host fails, so its peers are not notified. Neither is a broker with real timers.
    Silent,
    /// The same, and the broker keeps the gateway in its queue groups for a while.
    Unnoticed,
}

impl World {
    /// Starts the gateway of a host, unless it is running. One that drains starts when it has ended.
    /// Its incarnation is the start time in microseconds, according to its own clock.
    pub fn start(&mut self, slot: Slot) {
        let (now, make) = (self.now, self.make);
        let seed = self.seed ^ (slot.0 as u64) << 32;
        let process = self.process_mut(slot);
        if process.is_alive() {
            if process.leaving == Leaving::ForGood {
                process.leaving = Leaving::ToRestart;
            }
            return;
        }
        process.leaving = Leaving::No;
        process.generation = Generation(process.generation.0 + 1);
        process.started = now;
        process.due = None;
        process.paused = None;
        process.powered_off = false;
        process.failed_connects = 0;
        let clocks = process.clocks(now);
        let micros = u64::try_from(clocks.unix.as_micros()).unwrap_or(u64::MAX);
        // Each real process has a key of its own. After a wrong clock, that distinguishes the adverts
        // of earlier runs from those of a duplicate. That concerns every start until the clock has
        // caught up with the latest of those runs, not only the first one.
        process.incarnation_max = process.incarnation_max.max(process.config.incarnation);
        let is_misdated = Incarnation(micros) < process.incarnation_max;
        if is_misdated {
            let key = &mut process.config.origin_key;
            key.0[31] = key.0[31].wrapping_add(1);
        }
        process.config.incarnation = Incarnation(micros);
        let generation = process.generation;
        let machine = make(process.config.clone(), seed ^ generation.0, clocks);
        let liar = machine.is_malicious().then(|| process.config.region.clone());
        process.machine = Some(machine);
        liar.into_iter().for_each(|region| self.watch.add_malicious(region));
        match self.process(slot).policy.clone() {
            None => self.watch.policy_applied(now, slot, Policy::default()),
            Some(policy) => self.handle(slot, Event::PolicyApplied { policy: Box::new(policy) }),
        }
        self.restore_list(slot);
        let Files { orders, regions, nodes } = std::mem::take(&mut self.process_mut(slot).files);
        self.open_node_list(slot, nodes);
        if !regions.is_empty() {
            self.handle(slot, Event::RegionsRestored { regions });
        }
        if !orders.is_empty() {
            self.handle(slot, Event::OrdersRestored { orders });
            // Peers soon supply what the file has lost, so the next regular check would miss that.
            self.inspect_halts();
        }
        self.watch.routes.host_disturbed(self.now, slot);
        self.publish_record(slot);
        if let Some((connection, _)) = self.process(slot).dead_connection {
            self.reset_dead_connection(slot, connection);
        }
        self.after(Duration::from_millis(2), QueuedEvent::Connect { slot, generation });
        self.schedule(slot, Duration::ZERO, Event::Tick);
    }

    /// Returns true if the process of a host is healthy, and has started before this time.
    pub(crate) fn has_run_since(&self, slot: Slot, time: Duration) -> bool {
        self.is_healthy(slot) && self.process(slot).started < time
    }

    /// Returns true if the process of a host drains, or has drained.
    pub(crate) fn is_leaving(&self, slot: Slot) -> bool {
        self.process(slot).leaving != Leaving::No
    }

    /// Applies a policy to the gateway of a host. It also applies after a restart.
    pub fn apply_policy(&mut self, slot: Slot, policy: &Policy) {
        self.process_mut(slot).policy = Some(policy.clone());
        let policy = Box::new(policy.clone());
        self.schedule(slot, Duration::ZERO, Event::PolicyApplied { policy });
    }

    /// Reloads the gateways of a region with other spokes. They also apply after a restart.
    pub fn set_spokes(&mut self, hub: &RegionId, spokes: Spokes) {
        self.watch.spokes = spokes.around(hub);
        self.watch.hubs.insert(hub.clone());
        for slot in self.slots() {
            self.watch.routes.host_disturbed(self.now, slot);
            if self.config(slot).region == *hub {
                self.process_mut(slot).config.spokes = self.watch.spokes.clone();
                let config = Box::new(self.config(slot).clone());
                self.schedule(slot, Duration::ZERO, Event::Reconfigured { config });
            }
        }
    }

    /// Reloads the gateways of a hub with a time for which its spokes may be off.
    pub fn set_away(&mut self, hub: &RegionId, away: Duration) {
        for slot in self.slots() {
            if self.config(slot).region == *hub {
                self.process_mut(slot).config.away = Some(away);
            }
        }
        self.set_spokes(hub, self.watch.spokes.clone());
    }

    /// Ends a process without notifying its machine.
    pub fn kill(&mut self, slot: Slot, ending: Ending) {
        let Some(last) = self.snapshot(slot) else { return };
        self.watch.retired(slot, last);
        self.watch.routes.host_disturbed(self.now, slot);
        for link in self.links.of(slot) {
            self.drop_end(link, slot, ending);
        }
        self.keep_dead_connection(slot, ending);
        let region = self.region_of(slot);
        if let Some(broker) = self.brokers.get_mut(&region) {
            broker.disconnect(slot);
        }
        let files = self.process(slot).current_files(self.now);
        let process = self.process_mut(slot);
        process.files = files.unwrap_or_default();
        process.machine = None;
        process.nodes = None;
        process.powered_off = ending != Ending::Reset;
        process.folded.clear();
        process.connection = None;
        process.paused = None;
        process.generation = Generation(process.generation.0 + 1);
        process.gossip = Gossip::default();
    }

    /// Copies the stored orders, expected regions and nodes of a host.
    pub fn back_up(&mut self, slot: Slot) {
        self.process_mut(slot).backup = self.process(slot).files_on_disk(self.now);
    }

    /// Ends a process, and replaces its files with the last copy, or with none.
    pub fn restore(&mut self, slot: Slot) {
        self.expect_old_files(slot);
        self.watch.files_lost(slot);
        self.kill(slot, Ending::Reset);
        let process = self.process_mut(slot);
        let lost = std::mem::replace(&mut process.files, process.backup.clone());
        self.note_lost_list(slot, &lost.nodes);
    }

    /// Drains a gateway, so that it leaves without losing messages.
    pub fn drain(&mut self, slot: Slot, grace: Duration) {
        self.watch.routes.host_disturbed(self.now, slot);
        self.process_mut(slot).leaving = Leaving::ForGood;
        self.note_orderly_stop(&self.region_of(slot));
        self.schedule(slot, Duration::ZERO, Event::Drain { grace });
    }

    /// Ends a gateway that has drained. Starts it again if that was requested meanwhile.
    pub(super) fn on_drained(&mut self, slot: Slot) {
        self.kill(slot, Ending::Reset);
        if self.process(slot).leaving == Leaving::ToRestart {
            self.start(slot);
        } else {
            self.roll_back(slot);
        }
    }

    /// Passes the order of an operator to the first of these gateways that is running.
    pub fn operate(&mut self, slots: &[Slot], given: &OrderGiven) {
        for kind in ["halted", "link-ordered-down"] {
            self.watch_mut().may_alarm(kind);
        }
        for slot in self.slots() {
            self.watch.routes.host_disturbed(self.now, slot);
        }
        let running = slots.iter().find(|slot| self.process(**slot).is_alive());
        if let Some(slot) = running.copied() {
            let order = Box::new(given.clone());
            self.schedule(slot, Duration::ZERO, Event::Ordered { order });
        }
    }

    /// Pauses a process. Its events wait until it resumes.
    pub fn pause(&mut self, slot: Slot) {
        self.watch.routes.host_disturbed(self.now, slot);
        for link in self.links.of(slot) {
            self.unfold(link);
        }
        let process = self.process_mut(slot);
        if process.is_alive() && process.paused.is_none() {
            process.paused = Some(std::collections::VecDeque::new());
            self.await_stale_connection(slot);
        }
    }

    /// Resumes a paused process.
    pub fn resume(&mut self, slot: Slot) {
        self.watch.routes.host_disturbed(self.now, slot);
        let waiting = self.process_mut(slot).paused.take();
        let generation = self.process(slot).generation;
        // A real process may handle its timers or its sockets first. Here, the sockets come first.
        for event in waiting.into_iter().flatten() {
            self.deliver(slot, generation, event);
        }
        self.reschedule(slot);
    }

    /// Makes a process wait for a processor again and again, each time for up to `longest`. `None`
    /// ends this.
    pub fn set_busy(&mut self, slot: Slot, longest: Option<Duration>) {
        let before = std::mem::replace(&mut self.process_mut(slot).busy, longest);
        if before.is_none() {
            self.busy(slot, false);
        }
    }

    /// Pauses or resumes a process on an overloaded host, and schedules the opposite.
    pub(super) fn busy(&mut self, slot: Slot, stopped: bool) {
        if stopped {
            self.pause(slot);
        } else {
            self.resume(slot);
        }
        let longest = self.process(slot).busy;
        // A paused process must resume, even if its host is no longer overloaded.
        if let Some(longest) = longest.or_else(|| stopped.then_some(Duration::ZERO)) {
            let after = self.chance.processes.between(Duration::ZERO, longest);
            self.after(after, QueuedEvent::Busy { slot, stopped: !stopped });
        }
    }

    /// Sets the error of a process's wall clock.
    pub fn set_skew(&mut self, slot: Slot, skew: Skew) {
        self.watch.routes.host_disturbed(self.now, slot);
        self.process_mut(slot).skew = skew;
    }

    /// Sets whether a process accepts connections without answering on them.
    pub fn set_mute(&mut self, slot: Slot, mute: bool) {
        self.process_mut(slot).mute = mute;
    }

    /// Sets whether a process has no free file descriptors. Open connections are not affected.
    pub fn set_full(&mut self, slot: Slot, full: bool) {
        self.process_mut(slot).full = full;
    }

    /// Sets whether the certificate of a process has expired. Expiry resets its links and prevents
    /// new ones.
    pub fn expire(&mut self, slot: Slot, expired: bool) {
        self.process_mut(slot).expired = expired;
        if expired {
            self.reset_all(slot);
        }
    }

    /// Changes the host name of a gateway, which also resets its links.
    pub fn readdress(&mut self, slot: Slot) {
        self.process_mut(slot).name.push_str("-moved");
        self.reset_all(slot);
        let hello = self.hello(slot);
        let config = &mut self.process_mut(slot).config;
        if let Some(hello) = hello {
            config.contact.endpoint = hello.endpoint;
        }
        let config = Box::new(config.clone());
        self.schedule(slot, Duration::ZERO, Event::Reconfigured { config });
        self.publish_record(slot);
    }

    /// Verifies the signature of a request. All signatures are valid, with one exception: if the
    /// gateway must vouch for the caller, the certificate must be from the CA of the region where
    /// the request entered the fabric.
    pub(super) fn verify(
        &mut self,
        slot: Slot,
        ticket: TicketId,
        payload: &Bytes,
        vouch_for: Option<&RegionId>,
    ) {
        let region = self.region_of(slot);
        let signed = vouch_for.and_then(|from| self.watch.trust.vouch(&region, from, payload));
        let proved = vouch_for.is_none() || signed.is_some();
        let proof = if proved { CallerProof::Verified } else { CallerProof::Refused };
        self.schedule(slot, VERIFYING, Event::Verified { ticket, proof, signed });
    }

    pub(super) fn sign(&mut self, slot: Slot, mut draft: AdvertDraft) {
        if self.has_small_filters {
            small_filters::shrink(&mut draft.content);
        }
        let advert = Advert { draft, sealed: Bytes::new() };
        self.schedule(slot, SIGNING, Event::Originated { advert });
    }
}
