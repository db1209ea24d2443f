//! Networks of [`Adverts`] without the rest of their gateways.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use proptest::{prelude::*, test_runner::RngSeed};

use super::*;
use crate::{
    Epoch, Incarnation, LinkId, LinkOrder, Offer, Stamp, Topology,
    gateway::fabric::peer::Peer,
    testing::{at, config, hello},
};

const GATEWAYS: usize = 5;
/// The seconds between two moments at which the gateways look at their timers.
const TICK: u64 = 10;

#[derive(Clone, Debug)]
enum Step {
    /// The link between two gateways comes up, or is lost with the messages on it.
    Toggle(usize, usize),
    /// A gateway offers another collective.
    Change(usize),
    Restart(usize),
    /// Some of the messages arrive.
    Deliver(usize),
    /// All messages arrive, and some ticks pass. After many, adverts are too old to be relayed.
    Wait(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..GATEWAYS, 1..GATEWAYS).prop_map(|(a, b)| Step::Toggle(a, (a + b) % GATEWAYS)),
        2 => (0..GATEWAYS).prop_map(Step::Change),
        1 => (0..GATEWAYS).prop_map(Step::Restart),
        4 => (1..20usize).prop_map(Step::Deliver),
        3 => prop::sample::select(vec![1, 8, 12, 65]).prop_map(Step::Wait),
    ]
}

struct Node {
    adverts: Adverts,
    peers: Peers,
    changes: u32,
}

impl Node {
    fn new(index: usize, incarnation: u64) -> Self {
        let mut config = config(&format!("r{index}"), name(index).as_str());
        config.incarnation = Incarnation(incarnation);
        let peers = Peers::new(&config, &mut rand_core::SeedableRng::seed_from_u64(0));
        Self { adverts: Adverts::new(&config), peers, changes: 0 }
    }

    /// Does the work that is due.
    fn poll(&mut self, now: Now) -> Vec<Action> {
        let Self { adverts, peers, changes } = self;
        adverts.database.expire(now.mono);
        let adjacencies = peers.iter().map(|(peer, _)| (peer.clone(), 1)).collect();
        let topology = Topology { adjacencies, ..Topology::default() };
        let collectives = [format!("c{changes}").parse().unwrap()].into();
        let offer = Offer { collectives, ..Offer::default() };
        let contents = vec![AdvertContent::Topology(topology.into()), AdvertContent::Offer(offer)];
        let mut actions = adverts.advertise_changed_or_due(contents, now);
        if adverts.is_presence_stale() {
            adverts.recompute_present_gateways(peers, now.mono);
            actions.extend(adverts.send_owed_adverts_to_all(peers, now));
        }
        actions.extend(
            peers
                .values()
                .flat_map(|peer| adverts.send_due_checksum_and_end_answer(peer, now.mono)),
        );
        actions
    }

    fn receive(&mut self, from: &GatewayId, message: Control, now: Now) -> Vec<Action> {
        let Self { adverts, peers, .. } = self;
        let peer = peers.get(from).unwrap();
        let mut actions = Vec::new();
        if let Control::Digest(digest) = message {
            actions = adverts.on_digest(peer, &digest, peers, now);
        } else if let Control::Renew(keys) = message {
            actions = adverts.on_renewal_request(peer, keys, peers, now);
        } else if let Control::Checksum(checksum) = message {
            actions.extend(adverts.on_checksum(peer, checksum, now));
        } else if let Control::Adverts { adverts: sent, .. } = message {
            for advert in
                sent.iter().filter(|it| it.draft.gateway != adverts.me).collect::<Vec<_>>()
            {
                if advert.draft.gateway != *from && is_too_old_to_be_relayed(&advert.draft, now) {
                    adverts.on_advert_refused_for_date(&advert.draft);
                } else {
                    let taken = adverts.store_if_newer(advert, now);
                    actions.extend(adverts.pass_on_to_peers(
                        advert,
                        taken,
                        Some(from),
                        peers,
                        now.mono,
                    ));
                }
            }
        }
        actions
    }

    fn stamps(&self) -> BTreeMap<AdvertKey, Stamp> {
        self.adverts.database.adverts().map(|it| (it.draft.key(), it.draft.stamp)).collect()
    }
}

struct Network {
    nodes: Vec<Node>,
    links: BTreeMap<LinkId, [usize; 2]>,
    /// The messages on the links, each with its sender.
    sent: VecDeque<(usize, LinkId, Control)>,
    seconds: u64,
    /// The last number that was given to a link or an incarnation.
    number: u64,
    /// The number of messages other than checksums that have arrived.
    news: usize,
}

impl Network {
    fn new() -> Self {
        let nodes = (0..GATEWAYS).map(|index| Node::new(index, 1)).collect();
        Self { nodes, links: [].into(), sent: [].into(), seconds: 0, number: 1, news: 0 }
    }

    fn apply(&mut self, step: &Step) {
        self.number += 1;
        match *step {
            Step::Toggle(a, b) => {
                if !self.cut(|ends| ends.contains(&a) && ends.contains(&b)) {
                    self.connect(a, b);
                }
            }
            Step::Change(index) => self.nodes[index].changes += 1,
            Step::Restart(index) => {
                self.cut(|ends| ends.contains(&index));
                self.nodes[index] = Node::new(index, self.number);
            }
            Step::Deliver(count) => self.deliver(count),
            Step::Wait(ticks) => {
                for _ in 0..ticks {
                    self.deliver(10_000);
                    assert!(self.sent.is_empty(), "the messages never end");
                    self.seconds += TICK;
                    self.poll();
                }
            }
        }
        self.seconds += 1;
        self.poll();
    }

    fn connect(&mut self, a: usize, b: usize) {
        let (link, now) = (LinkId(self.number), at(self.seconds).mono);
        self.links.insert(link, [a, b]);
        for (here, there) in [(a, b), (b, a)] {
            let Node { adverts, peers, .. } = &mut self.nodes[here];
            let hello = hello(&format!("r{there}"), name(there).as_str(), 1);
            let peer = peers.enter(&name(there), |_| Peer::new(hello, Epoch(1), now));
            peer.connect(link, now);
            adverts.on_link_up(name(there), link, now);
            let digest = Vec::from_iter(adverts.send_digest(peer, at(self.seconds)));
            self.carry_out(here, digest);
        }
    }

    /// Removes the chosen links. Returns true if there were any.
    fn cut(&mut self, is_chosen: impl Fn(&[usize; 2]) -> bool) -> bool {
        let lost: Vec<_> = self.links.extract_if(.., |_, ends| is_chosen(ends)).collect();
        for (here, there) in lost.iter().flat_map(|&(_, [a, b])| [(a, b), (b, a)]) {
            self.nodes[here].adverts.on_link_down(&name(there));
            self.nodes[here].peers.forget(&name(there));
        }
        self.sent.retain(|(_, link, _)| self.links.contains_key(link));
        !lost.is_empty()
    }

    fn poll(&mut self) {
        for index in 0..GATEWAYS {
            let actions = self.nodes[index].poll(at(self.seconds));
            self.carry_out(index, actions);
        }
    }

    fn deliver(&mut self, count: usize) {
        for _ in 0..count {
            let Some((from, link, message)) = self.sent.pop_front() else { return };
            self.news += usize::from(!matches!(message, Control::Checksum(_)));
            let to = self.links[&link].into_iter().find(|end| *end != from).unwrap();
            let actions = self.nodes[to].receive(&name(from), message, at(self.seconds));
            self.carry_out(to, actions);
        }
    }

    fn carry_out(&mut self, index: usize, actions: Vec<Action>) {
        let now = at(self.seconds);
        for action in actions {
            if let Action::Link(LinkOrder::Control { link, message }) = action {
                self.sent.push_back((index, link, message));
            } else if let Action::Originate { draft } = action {
                let Node { adverts, peers, .. } = &mut self.nodes[index];
                let advert = Advert { draft, sealed: Bytes::new() };
                let taken = adverts.store_if_newer(&advert, now);
                let actions = adverts.pass_on_to_peers(&advert, taken, None, peers, now.mono);
                self.carry_out(index, actions);
            }
        }
    }

    /// Returns the newest stamps of all gateways that links lead to from this one.
    fn expected(&self, index: usize) -> BTreeMap<AdvertKey, Stamp> {
        let mut reached = BTreeSet::from([index]);
        for ends in self.links.values().cycle().take(self.links.len() * GATEWAYS) {
            if ends.iter().any(|end| reached.contains(end)) {
                reached.extend(ends);
            }
        }
        let own = |index: usize| {
            self.nodes[index]
                .stamps()
                .into_iter()
                .filter(move |(key, _)| key.gateway == name(index))
        };
        reached.into_iter().flat_map(own).collect()
    }
}

fn name(index: usize) -> GatewayId {
    format!("r{index}-1").parse().unwrap()
}

#[test]
fn topology_is_relayed_only_to_peers_without_a_link_to_its_creator() {
    let mut network = Network::new();
    for (a, b) in (0..GATEWAYS).flat_map(|a| (0..a).map(move |b| (a, b))) {
        network.apply(&Step::Toggle(a, b));
    }
    // No checksum is due yet, which would cause digests.
    network.apply(&Step::Wait(1));
    network.deliver(10_000);
    let news = network.news;
    network.apply(&Step::Toggle(0, 1));
    network.deliver(10_000);
    assert_eq!(network.nodes[0].stamps(), network.nodes[1].stamps());
    // Each end tells three peers. They tell the other end, which tells the two that came later.
    assert_eq!(network.news - news, 2 * (3 + 3 + 2));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// Each gateway ends with the newest adverts of all that it can reach, and with no others.
    /// After that the links carry only checksums.
    #[test]
    fn any_network_converges_and_falls_quiet(steps in prop::collection::vec(step(), 1..40)) {
        let mut network = Network::new();
        steps.iter().for_each(|step| network.apply(step));
        network.apply(&Step::Wait(30));
        for index in 0..GATEWAYS {
            prop_assert_eq!(network.nodes[index].stamps(), network.expected(index), "at {}", index);
        }
        let news = network.news;
        network.apply(&Step::Wait(12));
        prop_assert_eq!(network.news, news);
    }
}
