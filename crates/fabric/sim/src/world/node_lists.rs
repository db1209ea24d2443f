//! The gateways' lists of nodes: their readings, copies and events.
//!
//! A copy takes no time, and needs only a working path between two healthy gateways. While nothing changes
//! in a region, most rounds are left out.

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::{Event, IdentityHash, NodeSummary, Now, RegionId, STARTUP_SUBJECT};
use antiphon_node_list::{
    COPY_INTERVAL, GLANCE_INTERVAL, NodeList, NodesView, attendance_subjects,
};
use antiphon_wire::{
    Identity,
    reach::{ConfirmedServers, Scope},
};
use bytes::Bytes;

use super::{QueuedEvent, Slot, World};
use crate::{
    broker::{ConnectionId, ListReader},
    process::Generation,
};

/// The time after a change in which no round is left out. It exceeds the short timeouts of a list.
const BUSY_FOR: Duration = Duration::from_secs(9);
/// The interval between the rounds of a region in which nothing changes.
const IDLE_INTERVAL: Duration = Duration::from_secs(15);

/// The list of a running gateway.
#[derive(Debug)]
pub(crate) struct KeptList {
    pub(crate) list: NodeList,
    /// The summary that the machine has, and the revision of the list at the last comparison.
    reported: (Option<NodeSummary>, u64),
    next_glance: Duration,
}

/// The rounds in which the gateways of a region glance at their servers, and copy each other's lists.
#[derive(Debug)]
pub(crate) struct ListRounds {
    region: RegionId,
    slots: Vec<Slot>,
    conditions: Conditions,
    busy_until: Duration,
    last: Duration,
}

/// The state of a region on which its lists depend.
#[derive(Debug, Default, PartialEq, Eq)]
struct Conditions {
    node_changes: u64,
    is_monitored: bool,
    is_joined: bool,
    /// The gateways that run, and are not paused.
    gateways: Vec<(Slot, Generation, Option<ConnectionId>)>,
    /// The pairs of them that can copy: the receiver, and the source.
    copies: Vec<(Slot, Slot)>,
}

impl World {
    /// Returns the list of a running gateway with monitors, and the time on its clocks.
    pub fn node_list(&self, slot: Slot) -> Option<(&NodeList, Now)> {
        let process = self.process(slot);
        Some((&process.nodes.as_ref()?.list, process.clocks(self.now)))
    }

    /// Returns the time at which a reading has first shown a node in a region, unless the region has
    /// lost all its lists with that node.
    pub fn first_read(&self, region: &RegionId, node: &Identity) -> Option<Duration> {
        self.brokers.get(region)?.monitors.first_read.get(node).copied()
    }

    /// Gives a region one server for each of its hosts, whose gateway has the monitor of that server only.
    pub fn use_own_monitors(&mut self, region: &RegionId) {
        let machines = self.slots_in(region);
        if let Some(broker) = self.brokers.get_mut(region) {
            broker.monitors.machines = machines;
        }
        // The hints and the questions about services are no better than without monitors.
        self.watch.is_blind(region);
    }

    /// Stops a node in order, or starts it again. It announces both.
    pub fn set_stopped(&mut self, node: &Identity, stopped: bool) {
        let Some(region) = self.watch.region_of(node).cloned() else { return };
        self.set_disconnected(node, stopped);
        if !stopped {
            return self.announce_start(&region, node);
        }
        self.watch.stop_announced(node);
        for slot in self.listeners(&region, node) {
            self.change_nodes(slot, |list, now| list.on_node_shutdown(node.as_str(), now));
            let event = Event::NodeStopped { node: IdentityHash::of(node.as_str()) };
            self.schedule(slot, Duration::ZERO, event);
        }
    }

    pub(super) fn announce_start(&mut self, region: &RegionId, node: &Identity) {
        let event = format!("{{\"data\":{{\"identity\":\"{node}\"}}}}");
        self.publish(region, STARTUP_SUBJECT, &Bytes::from(event));
        for slot in self.listeners(region, node) {
            self.change_nodes(slot, |list, now| list.on_node_startup(node.as_str(), now));
        }
    }

    /// Creates the list of a gateway that starts, from the pages of its file.
    pub(super) fn open_node_list(&mut self, slot: Slot, file: Vec<NodesView>) {
        let clocks = self.process(slot).clocks(self.now);
        let config = self.config(slot);
        if !config.hints.monitors {
            return;
        }
        let mut list = NodeList::new(config.gateway.clone(), config.hints.poll, clocks);
        file.into_iter().for_each(|page| list.restore(page, clocks));
        self.process_mut(slot).nodes =
            Some(KeptList { list, reported: (None, 0), next_glance: Duration::ZERO });
        let region = self.region_of(slot);
        if self.listed_regions.insert(region.clone()) {
            let rounds = ListRounds {
                slots: self.slots_in(&region),
                region,
                conditions: Conditions::default(),
                busy_until: self.now,
                last: self.now,
            };
            self.after(COPY_INTERVAL, QueuedEvent::ListRound(Box::new(rounds)));
        }
    }

    /// Records that a host has lost this list. Its nodes are unknown until a reading shows them again,
    /// unless another list of the region has them. This does not check whether a sibling should have
    /// had them.
    pub(super) fn note_lost_list(&mut self, slot: Slot, list: &[NodesView]) {
        let nodes = list.iter().flat_map(|page| &page.nodes);
        let mut lost: BTreeSet<&str> = nodes.map(|node| node.name.as_str()).collect();
        let region = self.region_of(slot);
        for host in self.slots_in(&region) {
            let files = self.process(host).files_on_disk(self.now);
            for node in files.nodes.iter().flat_map(|page| &page.nodes) {
                lost.remove(node.name.as_str());
            }
        }
        if let Some(broker) = self.brokers.get_mut(&region) {
            broker.forget_nodes(&lost);
        }
    }

    /// Reads the servers of a gateway into its list.
    pub(super) fn read_nodes(&mut self, slot: Slot) {
        let Some(process) = self.processes.get_mut(slot.0) else { return };
        let clocks = process.clocks(self.now);
        let config = &process.config;
        if let Some((kept, broker)) =
            process.nodes.as_mut().zip(self.brokers.get_mut(&config.region))
        {
            let server_name = &broker.server_name(slot, config.region.as_str());
            let reader =
                ListReader { slot, list: &mut kept.list, collectives: &config.export, server_name };
            broker.read_nodes(reader, clocks, self.now);
        }
        self.report_list(slot);
    }

    /// Compares the present subscribers of a gateway's server with its list.
    pub(super) fn confirm_servers(&self, slot: Slot, scope: &Scope) -> Option<ConfirmedServers> {
        let (list, clocks) = self.node_list(slot)?;
        let broker = self.brokers.get(&self.config(slot).region)?;
        let mut confirmed = ConfirmedServers::default();
        confirmed.named.insert(broker.monitors.id_of(slot));
        for id in list.servers_to_confirm() {
            let server =
                broker.glance(slot).filter(|it| it.id == id && broker.joined.is_empty())?;
            let subjects = attendance_subjects(scope);
            let subscribers: Vec<_> =
                subjects.iter().map(|subject| broker.subscribers(slot, subject)).collect();
            confirmed.nodes.insert(server.id, list.confirm(&id, scope, &subscribers, clocks)?);
            confirmed.named.extend(server.routes);
        }
        Some(confirmed)
    }

    pub(super) fn run_list_round(&mut self, mut rounds: Box<ListRounds>) {
        let conditions = self.conditions(&rounds);
        if conditions != rounds.conditions {
            rounds.conditions = conditions;
            rounds.busy_until = self.now + BUSY_FOR;
        }
        if self.now < rounds.busy_until || rounds.last + IDLE_INTERVAL <= self.now {
            rounds.last = self.now;
            let Conditions { gateways, copies, .. } = &rounds.conditions;
            for (slot, ..) in gateways {
                self.glance(*slot);
            }
            for (slot, source) in copies {
                while self.copy_page(*slot, *source) == Some(true) {}
            }
            for (slot, ..) in gateways {
                self.change_nodes(*slot, NodeList::tick);
            }
        }
        self.after(COPY_INTERVAL, QueuedEvent::ListRound(rounds));
    }

    fn conditions(&self, rounds: &ListRounds) -> Conditions {
        let Some(broker) = self.brokers.get(&rounds.region) else { return Conditions::default() };
        let processes = rounds.slots.iter().map(|slot| (*slot, self.process(*slot)));
        let running = processes.filter(|(_, process)| {
            process.is_alive() && (process.paused.is_none() || process.busy.is_some())
        });
        let linked = running.clone().filter(|(_, process)| !process.expired).map(|(slot, _)| slot);
        let pairs =
            linked.clone().flat_map(|slot| linked.clone().map(move |source| (slot, source)));
        Conditions {
            node_changes: broker.nodes.changes,
            is_monitored: broker.monitored,
            is_joined: !broker.joined.is_empty(),
            copies: pairs
                .filter(|(slot, source)| slot != source && self.network.passes(*slot, *source))
                .collect(),
            gateways: running
                .map(|(slot, process)| (slot, process.generation, process.connection))
                .collect(),
        }
    }

    fn glance(&mut self, slot: Slot) {
        if self.process(slot).connection.is_none() {
            self.change_nodes(slot, NodeList::stop_reading);
            return;
        }
        let now = self.now;
        let kept = self.process_mut(slot).nodes.as_mut();
        let Some(kept) = kept.filter(|kept| kept.next_glance <= now) else { return };
        kept.next_glance = now + GLANCE_INTERVAL;
        let server =
            self.brokers.get(&self.config(slot).region).and_then(|broker| broker.glance(slot));
        if self.change_nodes(slot, |list, now| list.on_glance(server.as_slice(), now)) == Some(true)
        {
            self.read_nodes(slot);
        }
    }

    /// Copies one page, if both gateways have lists. Returns true if a further one is due.
    fn copy_page(&mut self, slot: Slot, source: Slot) -> Option<bool> {
        let sibling = self.config(source).gateway.clone();
        let query = self.node_list(slot)?.0.copy_query(&sibling);
        let (theirs, their_clocks) = self.node_list(source)?;
        let page = theirs.page(&query, their_clocks);
        self.change_nodes(slot, |list, now| list.on_copy(&sibling, page, now))
    }

    fn change_nodes<T>(
        &mut self,
        slot: Slot,
        change: impl FnOnce(&mut NodeList, Now) -> T,
    ) -> Option<T> {
        let clocks = self.process(slot).clocks(self.now);
        let result = change(&mut self.process_mut(slot).nodes.as_mut()?.list, clocks);
        self.report_list(slot);
        Some(result)
    }

    /// Gives the machine the summary of its list, if that has changed.
    fn report_list(&mut self, slot: Slot) {
        let clocks = self.process(slot).clocks(self.now);
        let Some(KeptList { list, reported: (reported, revision), .. }) =
            &mut self.process_mut(slot).nodes
        else {
            return;
        };
        if std::mem::replace(revision, list.summary_revision()) == list.summary_revision() {
            return;
        }
        let summary = list.summary(clocks);
        if summary != *reported {
            reported.clone_from(&summary);
            self.schedule(slot, Duration::ZERO, Event::NodesListed(summary));
        }
    }

    /// Returns the gateways that get the events of a node.
    fn listeners(&self, region: &RegionId, node: &Identity) -> Vec<Slot> {
        let Some(broker) = self.brokers.get(region) else { return Vec::new() };
        let mut slots = broker.connected();
        slots.retain(|slot| broker.side(*slot) == broker.side_of_node(node));
        slots
    }

    fn slots_in(&self, region: &RegionId) -> Vec<Slot> {
        self.slots().filter(|slot| self.config(*slot).region == *region).collect()
    }
}
