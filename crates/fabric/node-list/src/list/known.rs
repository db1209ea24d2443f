//! The known nodes, with which clients compare the replies to a discovery.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{CollectiveSummary, NodeSummary, Now};
use antiphon_wire::{
    Agent, Collective,
    reach::{NamesPage, NamesQuery, PAGE_NAME_BYTES_MAX, Scope, Tally},
};

use super::NodeList;
use crate::node::{Node, Presence, Profile, words};

/// The bytes around a name in JSON.
const NAME_OVERHEAD_BYTES: usize = 3;

impl NodeList {
    /// Returns the summary of the known nodes, or `None` without a reading and without stored nodes.
    pub fn summary(&self, now: Now) -> Option<NodeSummary> {
        // Until the first reading, the stored nodes count. A job would otherwise finish without them.
        let is_unread = self.cluster.collectives().is_empty();
        let collectives =
            if is_unread { &self.stored_collectives() } else { self.cluster.collectives() };
        if collectives.is_empty() {
            return None;
        }
        let mut summary = NodeSummary {
            collectives: collectives
                .iter()
                .map(|name| (name.clone(), CollectiveSummary::default()))
                .collect(),
            is_partial: is_unread
                || self.cluster.is_partial()
                || self.nodes.len() >= self.nodes_max
                || self.counts.omitted > 0,
            is_starting: is_unread || self.is_starting(now.mono),
            has_unread_server: !self.cluster.is_whole(),
            ..NodeSummary::default()
        };
        let mut groups: BTreeMap<&Profile, (Tally, u64)> = BTreeMap::new();
        for (_, node) in self.known(now) {
            let (tally, vanished) = groups.entry(&node.profile).or_default();
            tally.known = tally.known.with(node.hash);
            tally.absent += u64::from(node.presence() != Presence::Connected);
            *vanished += u64::from(node.presence() == Presence::Vanished);
        }
        for (profile, (tally, vanished)) in groups {
            if words(&profile.collectives).any(|name| collectives.contains(name)) {
                summary.connected += tally.connected();
                summary.vanished += vanished;
                summary.stopped += tally.absent - vanished;
                add_to_collectives(&mut summary, profile, tally);
            }
        }
        Some(summary)
    }

    /// Returns the known nodes that a discovery may have missed.
    pub fn names(&self, query: &NamesQuery, now: Now) -> NamesPage {
        let nodes = self.in_scope(&query.scope, now);
        let connected = nodes.iter().map(|(_, node)| node);
        let connected = connected.filter(|node| node.presence() == Presence::Connected);
        let digests = query.answered.as_ref().map(|answered| {
            (answered, answered.comparable(connected.clone().map(|node| node.hash)))
        });
        let may_be_silent = |node: &Node| {
            digests.as_ref().is_some_and(|(answered, ours)| answered.differs_at(ours, node.hash))
        };
        let mut page = NamesPage::default();
        let mut servers: BTreeMap<&str, u64> = BTreeMap::new();
        for node in connected.filter(|_| digests.is_some()) {
            *servers.entry(node.profile.server_name()).or_default() += 1;
        }
        for (server, count) in servers {
            page.servers.entry(server.to_owned()).or_default().connected = count;
        }
        let mut bytes = 0;
        let mut last = None;
        for &(name, node) in nodes.iter().filter(|(name, _)| Some(*name) > query.after.as_deref()) {
            let names = match node.presence() {
                Presence::Vanished => &mut page.disconnected,
                Presence::Stopped => &mut page.stopped,
                Presence::Connected if may_be_silent(node) => {
                    &mut page
                        .servers
                        .entry(node.profile.server_name().to_owned())
                        .or_default()
                        .names
                }
                Presence::Connected => continue,
            };
            bytes += name.len() + NAME_OVERHEAD_BYTES;
            if bytes > PAGE_NAME_BYTES_MAX {
                page.continues_after = last.map(str::to_owned);
                break;
            }
            names.push(name.to_owned());
            last = Some(name);
        }
        page
    }

    fn stored_collectives(&self) -> BTreeSet<Collective> {
        let names = self.profiles.iter().flat_map(|profile| words(&profile.collectives));
        names.filter_map(|name| name.parse().ok()).collect()
    }

    pub(super) fn oldest_known_secs(&self, now: Now) -> u64 {
        self.conservative_unix_secs(now).saturating_sub(self.known_for.as_secs())
    }

    fn known(&self, now: Now) -> impl Iterator<Item = (&str, &Node)> {
        let oldest_secs = self.oldest_known_secs(now);
        self.nodes_after(None).filter(move |(_, node)| node.is_known(oldest_secs))
    }

    pub(super) fn in_scope(&self, scope: &Scope, now: Now) -> Vec<(&str, &Node)> {
        let mut matches: BTreeMap<&Profile, Option<bool>> = BTreeMap::new();
        let nodes = self.known(now).filter(|&(_, node)| {
            let matches =
                matches.entry(&node.profile).or_insert_with(|| node.profile.matches(scope));
            matches.unwrap_or(node.presence() != Presence::Connected)
        });
        nodes.collect()
    }
}

fn add_to_collectives(summary: &mut NodeSummary, profile: &Profile, tally: Tally) {
    let parse = |list| words(list).filter_map(|name| Agent::try_from(name).ok()).collect();
    let agents: Option<Vec<Agent>> = profile.agents.as_deref().map(parse);
    for name in words(&profile.collectives) {
        if let Some(collective) = summary.collectives.get_mut(name) {
            collective.add(tally, agents.as_deref());
        }
    }
}
