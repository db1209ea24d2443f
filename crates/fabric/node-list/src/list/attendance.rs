//! Compares the present subscribers of a server with the list: see [`antiphon_wire::reach::Attendance`].
//!
//! Their number would prove nothing, because a new and slow node may have replaced one that has answered.
//! So each subscriber must be the very connection that a reading has shown.

use std::collections::BTreeSet;

use antiphon_core::Now;
use antiphon_wire::{
    Agent, Subject,
    reach::{Scope, Senders},
};

use super::NodeList;
use crate::node::{Node, Presence};

/// Returns the subjects whose subscribers [`NodeList::confirm`] needs.
///
/// Every node subscribes to the discovery, even one that is still starting its agents. A node that runs
/// the wanted agent as a service matches the filter too, but the list does not show that.
pub fn attendance_subjects(scope: &Scope) -> Vec<Subject> {
    let collective = || scope.collective.clone();
    let discovery = Agent::try_from("discovery").expect("a valid name");
    let mut subjects = vec![Subject::Broadcast { collective: collective(), agent: discovery }];
    if let Some(agent) = &scope.agent {
        subjects.push(Subject::Broadcast { collective: collective(), agent: agent.clone() });
        subjects.push(Subject::Service { collective: collective(), agent: agent.clone() });
    }
    subjects
}

impl NodeList {
    /// Returns the ids of the servers that this gateway has to confirm. Each server has one such gateway.
    pub fn servers_to_confirm(&self) -> BTreeSet<String> {
        let read = self.cluster.own().into_iter().flat_map(|sight| &sight.read);
        read.filter(|id| !self.cluster.is_read_before(&self.gateway, id)).cloned().collect()
    }

    /// Returns the connected nodes of a server in a scope, if no others can answer a discovery there.
    /// `subscribers` has the [`crate::FoundNode::connection`]s for each of the [`attendance_subjects`].
    pub fn confirm(
        &self,
        server: &str,
        scope: &Scope,
        subscribers: &[Vec<u64>],
        now: Now,
    ) -> Option<Senders> {
        let all = self.connected_on(server, &Scope { agent: None, ..scope.clone() }, now);
        let wanted = match (&scope.agent, subscribers) {
            (None, [discovery]) if are_exactly(&all, discovery) => all,
            (Some(_), [discovery, agent, service])
                if are_exactly(&all, discovery) && service.is_empty() =>
            {
                Some(self.connected_on(server, scope, now))
                    .filter(|nodes| are_exactly(nodes, agent))?
            }
            _ => return None,
        };
        Some(wanted.iter().map(|node| node.hash).fold(Senders::default(), Senders::with))
    }

    fn connected_on(&self, server: &str, scope: &Scope, now: Now) -> Vec<&Node> {
        let nodes = self.in_scope(scope, now).into_iter().map(|(_, node)| node);
        nodes
            .filter(|node| {
                node.presence() == Presence::Connected && node.profile.server_id == server
            })
            .collect()
    }
}

fn are_exactly(nodes: &[&Node], subscribers: &[u64]) -> bool {
    let mut listed: Vec<_> = nodes.iter().map(|node| node.connection).collect();
    let mut subscribers = subscribers.to_vec();
    listed.sort_unstable();
    subscribers.sort_unstable();
    listed == subscribers
}
