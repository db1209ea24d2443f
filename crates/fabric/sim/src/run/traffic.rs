//! The clients, and their requests.

use std::time::Duration;

use antiphon_core::RegionId;
use antiphon_wire::Identity;

use crate::{
    chance::{Chance, Concern},
    scenario::{Plan, Traffic, node_name},
    watch::{Question, Recipients},
    world::World,
};

/// The maximum number of nodes in a federated request.
const FEDERATED_TARGETS: usize = 10;

/// All clients of a run.
#[derive(Debug)]
pub(super) struct Clients {
    streams: Vec<Stream>,
}

#[derive(Debug)]
struct Stream {
    traffic: Traffic,
    next: Duration,
    /// The number of the node that was asked last. Nodes are asked one after the other.
    turn: usize,
    nodes: usize,
}

impl Clients {
    pub(super) fn new(plan: &Plan, seed: u64) -> Self {
        let mut chance = Chance::new(seed, Concern::Plan);
        let stream = |traffic: &Traffic| {
            let nodes = |region: &RegionId| {
                let found = plan.regions().find(|(known, _)| *known == region);
                found.map_or(0, |(_, nodes)| nodes)
            };
            // The clients of different regions do not send at the same time.
            let next = traffic.start + chance.between(Duration::ZERO, traffic.every / 2);
            let nodes = traffic.to.as_ref().map_or(0, nodes);
            Stream { traffic: traffic.clone(), next, turn: 0, nodes }
        };
        Self { streams: plan.traffic.iter().map(stream).collect() }
    }

    pub(super) fn next_at(&self) -> Option<Duration> {
        let active = self.streams.iter().filter(|stream| stream.next < stream.traffic.until);
        active.map(|stream| stream.next).min()
    }

    /// Sends the requests that are due.
    pub(super) fn ask(&mut self, world: &mut World, now: Duration) {
        for stream in &mut self.streams {
            while stream.next <= now && stream.next < stream.traffic.until {
                stream.next += stream.traffic.every;
                for _ in 0..stream.traffic.count {
                    if stream.traffic.events {
                        world.announce(&stream.traffic.from, stream.traffic.bytes);
                        continue;
                    }
                    let question = stream.question();
                    let Traffic { from, ca, search, thoroughness, .. } = &stream.traffic;
                    if let Some(filter) = search {
                        world.search(from, question, *filter, *thoroughness);
                    } else {
                        world.ask_certified(from, ca, &question);
                    }
                }
            }
        }
    }
}

impl Stream {
    fn question(&mut self) -> Question {
        let Traffic { to, federated, list, service, bytes, ttl, .. } = &self.traffic;
        let whom = match to {
            None if service.is_some() => {
                service.clone().map_or(Recipients::AllNodes, Recipients::Service)
            }
            None => Recipients::AllNodes,
            Some(region) if *federated => {
                let count = self.nodes.min(FEDERATED_TARGETS);
                Recipients::Federated(
                    region.clone(),
                    (1..=count).map(|n| node(n, region)).collect(),
                )
            }
            Some(region) if *list => {
                Recipients::Nodes((1..=self.nodes).map(|n| node(n, region)).collect())
            }
            Some(region) => {
                self.turn = self.turn % self.nodes.max(1) + 1;
                Recipients::Node(node(self.turn, region))
            }
        };
        let usual = question(whom, *bytes, *ttl);
        let collective = self.traffic.collective.clone().unwrap_or(usual.collective);
        Question { collective, answer_bytes: self.traffic.answer_bytes, ..usual }
    }
}

/// Creates a request in the collective that every region exports.
pub(super) fn question(whom: Recipients, bytes: usize, ttl: Duration) -> Question {
    let collective = "mcollective".try_into().expect("a plain token");
    Question { collective, whom, bytes, answer_bytes: None, ttl }
}

fn node(number: usize, region: &RegionId) -> Identity {
    Identity::try_from(node_name(number, region.as_str())).expect("a region is a plain token")
}
