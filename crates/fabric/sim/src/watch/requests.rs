//! The requests of clients, and the nodes that received and answered them.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::RegionId;
use antiphon_wire::{Agent, Collective, Identity, Transport};
use bytes::Bytes;

use super::{Invariant, Watch};
use crate::{message::number_of, trust::Client};

/// The time in which directly joined regions may receive a request twice: until two beacons are
/// sent and the adverts have spread.
const NATIVE_GRACE: Duration = Duration::from_secs(8);
/// The time for which a client waits for the answers to a broadcast.
pub const BROADCAST_TIMEOUT: Duration = Duration::from_secs(2);
/// The time for which a client waits for the answers of named nodes, or of a service.
const DIRECTED_TIMEOUT: Duration = Duration::from_secs(10);

/// A request that a client is about to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The collective.
    pub collective: Collective,
    /// The nodes that should answer.
    pub whom: Recipients,
    /// The size of the request's body, in bytes.
    pub bytes: usize,
    /// The size of each answer, in bytes. `None` means the usual size in the node's region.
    pub answer_bytes: Option<usize>,
    /// The time to live.
    pub ttl: Duration,
}

/// The nodes that should answer a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recipients {
    /// All nodes of all regions.
    AllNodes,
    /// A single node.
    Node(Identity),
    /// Several nodes, as from a client with a list of nodes. Each receives the same bytes.
    Nodes(Vec<Identity>),
    /// Nodes of one region, addressed through Choria's Federation Broker.
    Federated(RegionId, Vec<Identity>),
    /// Any one of the nodes that offer a service.
    Service(Agent),
}

impl Recipients {
    /// Returns true if this node may get the request.
    fn includes(&self, node: &Identity) -> bool {
        match self {
            Self::AllNodes | Self::Service(_) => true,
            Self::Node(only) => only == node,
            Self::Nodes(nodes) | Self::Federated(_, nodes) => nodes.contains(node),
        }
    }

    /// Returns the name of the agent that handles the request.
    pub fn agent(&self) -> &str {
        match self {
            Self::AllNodes => "discovery",
            Self::Node(_) | Self::Nodes(_) | Self::Federated(..) => "rpcutil",
            Self::Service(agent) => agent.as_str(),
        }
    }
}

/// A request that a client has sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentRequest {
    /// The time of the request.
    pub at: Duration,
    /// The region of the client.
    pub region: RegionId,
    /// The collective.
    pub collective: Collective,
    /// The nodes that should answer.
    pub whom: Recipients,
    /// The number of answers from each node.
    pub answers: BTreeMap<Identity, u32>,
    /// The time until the last answer from each node.
    pub delays: BTreeMap<Identity, Duration>,
    /// The time until the last answer from any node.
    pub took: Duration,
    pub(crate) answer_bytes: Option<usize>,
    /// The number of times that each node received the request.
    pub(super) heard: BTreeMap<Identity, u32>,
    /// The region whose CA issued the client's certificate.
    ca: RegionId,
}

impl SentRequest {
    pub(crate) fn client(&self) -> Client<'_> {
        Client { region: &self.region, ca: &self.ca }
    }

    /// Returns the nodes that answered while the client still waited.
    pub fn in_time(&self) -> impl Iterator<Item = &Identity> {
        let timeout =
            if self.whom == Recipients::AllNodes { BROADCAST_TIMEOUT } else { DIRECTED_TIMEOUT };
        self.delays.iter().filter(move |(_, delay)| **delay <= timeout).map(|(node, _)| node)
    }
}

impl Watch {
    /// Returns the request with this number.
    pub fn request(&self, number: u64) -> Option<&SentRequest> {
        self.asked.get(usize::try_from(number.checked_sub(1)?).ok()?)
    }

    /// Returns all requests, in order.
    pub fn requests(&self) -> &[SentRequest] {
        &self.asked
    }

    /// Returns the nodes that should have answered a request but have not.
    pub fn missing(&self, asked: &SentRequest) -> Vec<Identity> {
        let silent =
            |node: &&Identity| !asked.answers.contains_key(*node) && !self.is_apart(asked, node);
        match &asked.whom {
            Recipients::AllNodes => self.nodes.keys().filter(silent).cloned().collect(),
            Recipients::Node(node) => std::iter::once(node).filter(silent).cloned().collect(),
            Recipients::Nodes(nodes) | Recipients::Federated(_, nodes) => {
                nodes.iter().filter(silent).cloned().collect()
            }
            Recipients::Service(agent) if asked.answers.is_empty() => {
                self.serving(agent).filter(silent).cloned().collect()
            }
            Recipients::Service(_) => Vec::new(),
        }
    }

    /// Returns the nodes of one region that should have answered a request but have not.
    pub fn missing_of(&self, asked: &SentRequest, region: &RegionId) -> Vec<Identity> {
        let here = |node: &Identity| self.region_of(node) == Some(region);
        self.missing(asked).into_iter().filter(here).collect()
    }

    /// Returns the number of nodes that should answer a request.
    pub fn expected(&self, asked: &SentRequest) -> u64 {
        let nodes = match &asked.whom {
            Recipients::AllNodes if self.regions.iter().any(|to| self.separates(asked, to)) => {
                self.nodes.keys().filter(|node| !self.is_apart(asked, node)).count()
            }
            Recipients::AllNodes => self.nodes.len(),
            Recipients::Node(_) | Recipients::Service(_) => 1,
            Recipients::Nodes(nodes) | Recipients::Federated(_, nodes) => nodes.len(),
        };
        nodes as u64
    }

    fn is_apart(&self, asked: &SentRequest, node: &Identity) -> bool {
        self.region_of(node).is_some_and(|region| self.separates(asked, region))
    }

    /// Returns true if a request is not meant to reach a region: that and the client's are two spokes,
    /// or one of them lacks the collective.
    pub(crate) fn separates(&self, asked: &SentRequest, to: &RegionId) -> bool {
        let lacks = |region: &RegionId| self.locations.lacks(region, &asked.collective);
        self.spokes.separates(&asked.region, to)
            || (asked.region != *to && (lacks(&asked.region) || lacks(to)))
    }

    /// Returns true if all addressed nodes have answered in time.
    pub fn is_complete(&self, asked: &SentRequest) -> bool {
        asked.in_time().count() as u64 >= self.expected(asked)
    }

    /// Returns the number of nodes in a region.
    pub fn nodes_of(&self, region: &RegionId) -> usize {
        self.nodes.keys().filter(|node| self.region_of(node) == Some(region)).count()
    }

    pub(crate) fn region_of(&self, node: &Identity) -> Option<&RegionId> {
        let (region, _) = self.nodes.get(node)?;
        self.regions.get(*region)
    }

    pub(crate) fn asked(
        &mut self,
        at: Duration,
        number: u64,
        client: Client<'_>,
        question: &Question,
    ) {
        debug_assert_eq!(number, self.asked.len() as u64 + 1, "requests are numbered in order");
        self.asked.push(SentRequest {
            at,
            region: client.region.clone(),
            ca: client.ca.clone(),
            collective: question.collective.clone(),
            whom: question.whom.clone(),
            answers: BTreeMap::new(),
            delays: BTreeMap::new(),
            took: Duration::ZERO,
            answer_bytes: question.answer_bytes,
            heard: BTreeMap::new(),
        });
    }

    /// Records that nodes have received a request from a caller that they accept. Returns true if
    /// they can read the request and answer it.
    pub(crate) fn nodes_got(
        &mut self,
        at: Duration,
        region: &RegionId,
        nodes: &[Identity],
        payload: &Bytes,
    ) -> bool {
        let Ok(transport) = Transport::decode(payload.clone()) else { return false };
        let Ok(head) = transport.request_head() else { return false };
        let Some(number) = number_of(head.id.as_str()) else { return false };
        let native = self.native.iter().filter(|((joined, _), _)| joined == region);
        let joined_at = native.map(|(_, at)| *at).max();
        let Some(asked) = asked_mut(&mut self.asked, number) else { return false };
        let lenient = joined_at.is_some_and(|since| asked.at <= since + NATIVE_GRACE);
        let one_of_all = matches!(asked.whom, Recipients::Service(_));
        let lied = [&asked.region, region].iter().any(|id| self.malicious.contains(*id));
        // One end that knows its role is enough to keep two spokes apart.
        let was_unsure =
            |spoke: &RegionId| self.unsure_spokes.get(spoke).is_some_and(|last| *last >= asked.at);
        let is_apart = self.spokes.separates(&asked.region, region)
            && joined_at.is_none()
            && !(was_unsure(&asked.region) && was_unsure(region));
        let caller = head.caller.as_str();
        let misnamed = !self.trust.is_common()
            && self.trust.seen_as(asked.client(), region).as_deref() != Some(caller);
        let is_stranger = |node: &&Identity| self.bad_node.is_some() && !asked.whom.includes(node);
        let stranger = nodes.iter().find(is_stranger).cloned();
        let mut twice = Vec::new();
        for node in nodes {
            let before = if one_of_all { asked.heard.values().sum() } else { 0 };
            let heard = asked.heard.entry(node.clone()).or_default();
            *heard += 1;
            // A node that moves in the meantime may receive the request in both regions.
            let twin = self.locations.has_duplicate(node) && *heard <= 2;
            let excused = lied || lenient || twin || self.locations.moved_since(node, asked.at);
            if *heard.max(&mut (before + 1)) > 1 && !excused {
                twice.push(node.clone());
            }
        }
        if misnamed && !lied {
            let what = format!("{region} executed request {number} for the wrong caller, {caller}");
            self.violated(at, Invariant::Policy, what);
        }
        if is_apart {
            let what = format!("request {number} of another spoke was published in {region}");
            self.violated(at, Invariant::Policy, what);
        }
        if let Some(node) = stranger {
            self.violated(
                at,
                Invariant::Policy,
                format!("{node} got request {number} of other nodes"),
            );
        }
        if let Some(node) = twice.first() {
            let more = twice.len() - 1;
            let what = format!("{node} and {more} others in {region} got request {number} twice");
            self.violated(at, Invariant::AtMostOnce, what);
        }
        true
    }

    /// Records a message on the reply subject of a request, in the region of its client.
    pub(crate) fn client_got(
        &mut self,
        at: Duration,
        region: &RegionId,
        subject: &str,
        payload: &Bytes,
    ) {
        let Some(number) = number_of(subject) else { return };
        let Some(asked) = asked_mut(&mut self.asked, number) else { return };
        if asked.region != *region {
            return;
        }
        let read = Transport::decode(payload.clone()).ok();
        let sender = read.as_ref().and_then(Transport::sender);
        let Some(sender) = sender.and_then(|name| Identity::try_from(name).ok()) else {
            let what = format!("a client in {region} got an answer that it cannot read");
            return self.violated(at, Invariant::Poison, what);
        };
        let answers = asked.answers.entry(sender.clone()).or_default();
        *answers += 1;
        asked.took = at.saturating_sub(asked.at);
        asked.delays.insert(sender.clone(), asked.took);
        *self.delivered_per_second.entry(at.as_secs()).or_default() += 1;
        let heard = asked.heard.get(&sender).copied().unwrap_or(0);
        let of_malicious =
            self.nodes.get(&sender).and_then(|(region, _)| self.regions.get(*region));
        if *answers > heard && !of_malicious.is_some_and(|region| self.malicious.contains(region)) {
            let what =
                format!("{sender} got request {number} {heard} times, but sent {answers} answers");
            self.violated(at, Invariant::AtMostOnce, what);
        }
    }
}

fn asked_mut(asked: &mut [SentRequest], number: u64) -> Option<&mut SentRequest> {
    asked.get_mut(usize::try_from(number.checked_sub(1)?).ok()?)
}
