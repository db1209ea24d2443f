//! Finds nodes, agents and services in the subscriptions of a broker's clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_broker::Subscriber;
use antiphon_core::{CollectiveInterest, IdentityHash};
use antiphon_node_list::FoundNode;
use antiphon_wire::{Agent, Collective, Identity, Subject};

/// The subscriptions that a read has to find.
#[derive(Clone, Debug)]
pub(crate) struct WantedSubscriptions {
    /// Collectives whose nodes, agents and services are wanted.
    pub(crate) collectives: BTreeSet<Collective>,
    /// Nodes whose names are wanted.
    pub(crate) names: BTreeSet<IdentityHash>,
    /// The usual interval between reads.
    pub(crate) poll: Duration,
}

/// The nodes of one connection, with their collectives, and their agents.
#[derive(Debug, Default)]
pub(super) struct FoundClient {
    nodes: BTreeMap<Identity, BTreeSet<Collective>>,
    agents: BTreeSet<Agent>,
}

impl FoundClient {
    /// Returns the entries for the list of nodes. Those behind a leaf connection may belong to another
    /// region, so they are left out.
    pub(super) fn nodes<'a>(
        &'a self,
        subscriber: &Subscriber<'a>,
    ) -> impl Iterator<Item = FoundNode<'a>> {
        let Subscriber { server, server_id, connection, since, .. } = *subscriber;
        self.nodes.iter().filter_map(move |(identity, collectives)| {
            Some(FoundNode {
                name: identity.as_str(),
                server,
                server_id,
                connection: connection?,
                since,
                collectives,
                agents: &self.agents,
            })
        })
    }
}

/// The subscriptions that a read has found.
#[derive(Debug, Default)]
pub(super) struct FoundSubscriptions {
    collectives: BTreeMap<Collective, FoundCollective>,
    /// Names of the wanted nodes that were found.
    pub(super) names: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct FoundCollective {
    identities: Vec<IdentityHash>,
    agents: BTreeSet<Agent>,
    services: BTreeSet<Agent>,
}

impl FoundSubscriptions {
    /// Notes the subscriptions of a connection, and returns its nodes.
    pub(super) fn note_all(
        &mut self,
        subscriber: &Subscriber<'_>,
        wanted: &WantedSubscriptions,
    ) -> FoundClient {
        let mut client = FoundClient::default();
        for subject in subscriber.subjects {
            self.note(subject, wanted, &mut client);
        }
        client
    }

    fn note(&mut self, subject: &str, wanted: &WantedSubscriptions, client: &mut FoundClient) {
        // Skips most subscriptions before they are parsed.
        let collective = subject.split('.').next().unwrap_or_default();
        if !wanted.collectives.contains(collective) {
            return;
        }
        let Ok(subject) = Subject::parse(subject) else { return };
        match subject {
            Subject::Node { collective, identity } => {
                let hash = IdentityHash::of(identity.as_str());
                self.collectives.entry(collective.clone()).or_default().identities.push(hash);
                if wanted.names.contains(&hash) {
                    self.names.insert(identity.to_string());
                }
                client.nodes.entry(identity).or_default().insert(collective);
            }
            Subject::Broadcast { collective, agent } => {
                client.agents.insert(agent.clone());
                self.collectives.entry(collective).or_default().agents.insert(agent);
            }
            Subject::Service { collective, agent } => {
                self.collectives.entry(collective).or_default().services.insert(agent);
            }
            Subject::Reply(_)
            | Subject::FederationRequest { .. }
            | Subject::FederationReply { .. }
            | Subject::Lifecycle { .. }
            | Subject::Other(_) => {}
        }
    }

    pub(super) fn into_collectives(self) -> Vec<CollectiveInterest> {
        let ordered = |(collective, found): (Collective, FoundCollective)| {
            let FoundCollective { mut identities, agents, services } = found;
            identities.sort_unstable();
            identities.dedup();
            CollectiveInterest {
                collective,
                identities,
                agents: agents.into_iter().collect(),
                services: services.into_iter().collect(),
            }
        };
        self.collectives.into_iter().map(ordered).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_agents_and_services_are_distinguished() {
        let wanted = WantedSubscriptions {
            collectives: ["mcollective".parse().unwrap()].into(),
            names: ["n1.example.net", "n3.example.net"].map(IdentityHash::of).into(),
            poll: Duration::ZERO,
        };
        let mut subscriptions = FoundSubscriptions::default();
        let subjects = [
            "mcollective.node.n1.example.net",
            "mcollective.node.n1.example.net",
            "mcollective.node.>",
            "mcollective.broadcast.agent.rpcutil",
            "mcollective.broadcast.agent.*",
            "mcollective.broadcast.service.registry",
            "mcollective.reply.x",
            "other.node.n2.example.net",
            "$SYS.REQ.USER.INFO",
        ];
        let subjects = subjects.map(str::to_owned);
        let since = Duration::ZERO;
        let subscriber = Subscriber {
            server: "nats1",
            server_id: "N1",
            connection: Some(1),
            since,
            subjects: &subjects,
        };
        let client = subscriptions.note_all(&subscriber, &wanted);
        let behind_leaf = Subscriber { connection: None, ..subscriber };
        assert_eq!(client.nodes(&behind_leaf).count(), 0);
        let [node] = client.nodes(&subscriber).collect::<Vec<_>>()[..] else { panic!() };
        assert_eq!((node.name, node.collectives), ("n1.example.net", &wanted.collectives));
        assert_eq!(*node.agents, ["rpcutil".parse().unwrap()].into());
        assert_eq!(subscriptions.names, ["n1.example.net".to_owned()].into());
        let found = subscriptions.into_collectives();
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].identities, [IdentityHash::of("n1.example.net")]);
        assert_eq!(found[0].agents, ["rpcutil".parse().unwrap()]);
        assert_eq!(found[0].services, ["registry".parse().unwrap()]);
    }
}
