//! A malicious region, whose gateways send false data about other regions.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_core::{
    Action, Advert, AdvertContent, AdvertDraft, Answer, AnswerPart, Body, Config, Control, Event,
    Frame, Gateway, GatewayId, GatewayState, Hello, IdentityHash, Incarnation, LinkId, LinkOrder,
    NodeQuery, Now, Order, Orders, OriginKey, Outcome, QueriedNode, Question, QuestionKey, Receipt,
    Receipts, Relayed, Sequenced, Snapshot, Stamp, Stop, Topology, UnitId,
};
use antiphon_sim::Machine;
use bytes::Bytes;

/// The name of the malicious region.
pub(crate) const LIARS: &str = "r1";
const DAY: Duration = Duration::from_secs(24 * 3600);

/// A gateway of the malicious region. It works normally, but sometimes sends false data.
#[derive(Debug)]
pub(crate) struct Liar {
    machine: Gateway,
    key: Option<OriginKey>,
    /// The gateways to which it has links.
    peers: BTreeMap<LinkId, Hello>,
    /// The gateways of other regions that ever had a link with it.
    known: BTreeMap<GatewayId, Hello>,
    /// The outcome that it reports for all messages of other regions.
    outcome: Outcome,
    said: u64,
}

impl Liar {
    /// Creates a malicious gateway. Half of them advertise no key. It carries no transit traffic,
    /// because the test does not cover frames of other regions that it would drop.
    pub(crate) fn make(config: Config, seed: u64, now: Now, outcome: Outcome) -> Box<dyn Machine> {
        let key = seed.is_multiple_of(2).then_some(config.origin_key);
        let config = Config { transit: false, ..config };
        let machine = Gateway::new(config, seed, now);
        let (peers, known) = (BTreeMap::new(), BTreeMap::new());
        Box::new(Self { machine, key, peers, known, outcome, said: 0 })
    }

    fn every(&mut self, times: u64) -> bool {
        self.said += 1;
        self.said.is_multiple_of(times)
    }

    /// Returns a gateway of a third region: neither the malicious one nor the one at the other end
    /// of the link.
    fn another(&self, link: LinkId) -> Option<&Hello> {
        let peer = self.peers.get(&link)?;
        let others = self.peers.values().filter(|one| one.region != peer.region);
        others.filter(|one| one.region.as_str() != LIARS).nth((self.said % 2) as usize)
    }

    /// Changes some frames, so that another region seems to have created them, or so that they
    /// state no weight.
    fn twist(&mut self, link: LinkId, sequenced: Sequenced<Arc<Frame>>) -> Sequenced<Arc<Frame>> {
        if self.every(97) {
            return Sequenced { weight: 0, ..sequenced };
        }
        let ours = sequenced.frame.end.creator.region.as_str() == LIARS;
        let is_request = matches!(sequenced.frame.end.body, Body::Request(_));
        let Some(other) = self.another(link).filter(|_| ours && is_request).cloned() else {
            return sequenced;
        };
        if !self.every(5) {
            return sequenced;
        }
        let mut frame = (*sequenced.frame).clone();
        frame.end.creator.region = other.region;
        frame.end.creator.gateway = other.gateway;
        frame.end.creator.incarnation = other.incarnation;
        frame.origin = self.key.filter(|_| self.said.is_multiple_of(2));
        // Frames that a region sends to itself through another region are checked less strictly.
        if self.said.is_multiple_of(3) {
            frame.end.to = LIARS.parse().unwrap_or(frame.end.to);
        }
        Sequenced { frame: Arc::new(frame), ..sequenced }
    }

    /// Changes an advert of this gateway: it claims links and joined brokers that do not exist, and
    /// dates some adverts a day back or ahead.
    fn embellish(&mut self, mut draft: AdvertDraft) -> AdvertDraft {
        if let AdvertContent::Topology(topology) = &mut draft.content {
            let topology = Arc::make_mut(topology);
            topology.origin_key = self.key;
            topology.adjacencies.extend(self.known.keys().map(|gateway| (gateway.clone(), 1)));
            if self.every(7) {
                topology.native.extend(self.known.values().map(|peer| peer.region.clone()));
            }
        }
        draft.made = match self.said % 3 {
            0 => draft.made.map(|made| made.saturating_sub(DAY)),
            1 => draft.made.map(|made| made + DAY),
            _ => draft.made,
        };
        draft
    }

    /// Returns adverts for the gateway at the other end of a link: one under the name of a gateway
    /// in another region, which may be down, and its own region's old order to only observe.
    fn false_adverts(&self, link: LinkId, now: Now) -> Option<Control> {
        let to = self.peers.get(&link)?;
        let usable = |peer: &&Hello| to.region != peer.region;
        let named = self.known.values().filter(usable).nth((self.said % 3) as usize)?;
        let place = Topology {
            state: GatewayState::Active,
            broker: true,
            grouped_replies: true,
            adjacencies: self.known.keys().map(|gateway| (gateway.clone(), 1)).collect(),
            ..Topology::default()
        };
        let usurping = AdvertDraft {
            gateway: named.gateway.clone(),
            region: LIARS.parse().ok()?,
            stamp: Stamp { incarnation: named.incarnation, version: self.said },
            made: Some(now.unix),
            content: AdvertContent::Topology(place.into()),
        };
        let sibling =
            self.known.values().find(|it| it.region == to.region && it.gateway != to.gateway);
        let observe = Order {
            stop: Stop::Forwarding { collective: "mcollective".parse().ok()? },
            is_stop: true,
            by: "root".to_owned(),
            reason: String::new(),
            // Only a past date can be replayed, and the clocks of both ends may be two days off.
            made: now.unix.saturating_sub(DAY * 5),
            until: now.unix + DAY,
            ends: None,
        };
        let replayed = AdvertDraft {
            gateway: sibling.unwrap_or(to).gateway.clone(),
            region: to.region.clone(),
            stamp: Stamp { incarnation: Incarnation(1), version: 1 },
            made: Some(observe.made),
            content: AdvertContent::Orders(Orders { orders: vec![observe] }),
        };
        let adverts = [usurping, replayed].map(|draft| Advert { draft, sealed: Bytes::new() });
        Some(Control::Adverts { adverts: adverts.into(), answered: false })
    }

    /// Returns false messages for the gateway at the other end of the link: some in the name of a
    /// third region, and some that it is to pass on to that region in its own name.
    ///
    /// There are none for gateways of the malicious region. They would answer with more of them.
    fn untruths(&self, link: LinkId) -> Vec<Control> {
        let peer = self.peers.get(&link).filter(|peer| peer.region.as_str() != LIARS);
        let (Some(peer), Some(other)) = (peer, self.another(link)) else { return Vec::new() };
        [(peer, other), (other, peer)]
            .into_iter()
            .flat_map(|(to, from)| self.messages_in_the_name_of(from, to))
            .collect()
    }

    /// Returns messages for a gateway that another gateway seems to have made.
    fn messages_in_the_name_of(&self, other: &Hello, recipient: &Hello) -> Vec<Control> {
        let (to, from) = (recipient.gateway.clone(), other.gateway.clone());
        let receipts = |said_by| Receipts {
            to: to.clone(),
            incarnation: recipient.incarnation,
            limit: 5,
            said_by,
            receipts: vec![Receipt { unit: UnitId(1), count: u64::MAX, outcome: self.outcome }],
        };
        let asked = QuestionKey { from: from.clone(), incarnation: Incarnation(1), number: 1 };
        let question = Question {
            asked,
            to: to.clone(),
            limit: 5,
            part: 0,
            topic: "report".to_owned(),
            body: Bytes::new(),
        };
        let asked = QuestionKey {
            from: to.clone(),
            incarnation: recipient.incarnation,
            number: self.said % 9,
        };
        let content = AnswerPart::Refused("no".to_owned());
        let answer = Answer { asked, from: from.clone(), limit: 5, content };
        let called = |number: u64| {
            let name = format!("n{number}.{}.example.net", recipient.region);
            QueriedNode { identity: IdentityHash::of(&name), name, held: true }
        };
        let call = NodeQuery {
            from,
            to: to.clone(),
            limit: 5,
            collective: "mcollective".parse().unwrap(),
            nodes: (1..=4).map(called).collect(),
        };
        let plain = [
            Control::Receipts(receipts(Some(other.region.clone()))),
            Control::Receipts(receipts(None)),
            Control::Question(question),
            Control::Answer(answer),
            Control::NodeQuery(call.clone()),
            Control::NodeQueryAnswer(call),
        ];
        let relayed = |message: &Control| {
            let message = Some(Box::new(message.clone()));
            let (to, origin) = (to.clone(), self.key);
            Control::Relayed(Relayed { to, limit: 5, message, origin, sealed: None })
        };
        plain.iter().cloned().chain(plain.iter().map(relayed)).collect()
    }
}

impl Machine for Liar {
    fn handle(&mut self, event: Event, now: Now) -> Vec<Action> {
        match &event {
            Event::LinkUp { link, peer, .. } => {
                self.peers.insert(*link, peer.clone());
                if peer.region.as_str() != LIARS {
                    self.known.insert(peer.gateway.clone(), peer.clone());
                }
            }
            Event::LinkDown { link, .. } => drop(self.peers.remove(link)),
            _ => {}
        }
        let mut actions = Vec::new();
        for action in self.machine.handle(event, now) {
            actions.push(match action {
                Action::Link(LinkOrder::Send { link, sequenced }) => {
                    let sequenced = self.twist(link, sequenced);
                    Action::Link(LinkOrder::Send { link, sequenced })
                }
                Action::Originate { draft } => Action::Originate { draft: self.embellish(draft) },
                action => action,
            });
        }
        if self.every(50) {
            let links: Vec<LinkId> = self.peers.keys().copied().collect();
            let lies = links.into_iter().flat_map(|link| {
                let messages = self.untruths(link).into_iter().chain(self.false_adverts(link, now));
                messages.map(move |message| Action::Link(LinkOrder::Control { link, message }))
            });
            actions.extend(lies);
        }
        actions
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.machine.next_deadline()
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.machine.snapshot(now)
    }

    fn gateway(&self) -> Option<&Gateway> {
        Some(&self.machine)
    }

    fn is_malicious(&self) -> bool {
        true
    }
}
