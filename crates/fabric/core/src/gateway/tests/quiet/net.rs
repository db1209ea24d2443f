//! Several gateways, joined by links without delay.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::*;
use crate::{CollectiveInterest, IdentityHash, InterestRead};

/// The gateways `REGION-1`, by region.
#[derive(Default)]
pub(crate) struct Net {
    pub(crate) gateways: BTreeMap<&'static str, Gateway>,
    links: BTreeMap<LinkId, [&'static str; 2]>,
    next_link: u64,
    pub(crate) now: Duration,
    /// The time by which the wall clock of a gateway is behind.
    pub(crate) behind: BTreeMap<&'static str, Duration>,
    /// The time by which the wall clock of a gateway is ahead.
    pub(crate) ahead: BTreeMap<&'static str, Duration>,
    /// Gateways whose messages wait in `delayed`.
    pub(crate) muted: BTreeSet<&'static str>,
    /// Gateways that refuse all adverts, as if they did not verify.
    pub(crate) refusing: BTreeSet<&'static str>,
    /// The sender, the receiver and the content of each message on a link.
    pub(crate) sent: Vec<(&'static str, &'static str, LinkOrder)>,
    /// The subjects of dropped messages.
    pub(crate) dropped: Vec<String>,
    /// The connections that carry nothing.
    pub(crate) dead: Vec<Connection>,
    delayed: Vec<(&'static str, Event)>,
    queue: VecDeque<(&'static str, Event)>,
}

pub(crate) fn id(region: &str) -> GatewayId {
    format!("{region}-1").parse().unwrap()
}

impl Net {
    /// Returns gateways in a row, each with a link to the next.
    pub(crate) fn row(regions: &[&'static str]) -> Self {
        let mut net = Self::default();
        regions.iter().for_each(|region| net.start(region, |_| {}));
        regions.windows(2).for_each(|pair| net.link(pair[0], pair[1]));
        net
    }

    pub(crate) fn start(&mut self, region: &'static str, adjust: impl FnOnce(&mut Config)) {
        let mut config = config(region, id(region).as_str());
        config.incarnation = Incarnation(self.now.as_secs() + 1);
        adjust(&mut config);
        self.gateways.insert(region, Gateway::new(config, 1, self.clocks(region)));
        self.handle(region, Event::BrokerUp(broker()));
    }

    pub(crate) fn link(&mut self, region: &'static str, other: &'static str) {
        self.next_link += 1;
        let link = LinkId(self.next_link);
        self.links.insert(link, [region, other]);
        for (at, peer) in [(region, other), (other, region)] {
            let version = self.gateways[peer].config.contact.version.clone();
            let peer = hello(peer, id(peer).as_str(), self.gateways[peer].me.incarnation.0);
            let peer = Hello { version, ..peer };
            self.queue.push_back((at, Event::LinkUp { link, peer, dialed: None }));
        }
        self.deliver();
    }

    /// Ends all links of a gateway.
    pub(crate) fn cut(&mut self, region: &str) {
        for (link, ends) in self.links.extract_if(.., |_, ends| ends.contains(&region)) {
            self.queue.extend(ends.map(|at| (at, Event::LinkDown { link, reason: String::new() })));
        }
        self.deliver();
    }

    pub(crate) fn unmute(&mut self) {
        self.muted.clear();
        self.queue.extend(self.delayed.drain(..));
        self.deliver();
    }

    pub(crate) fn handle(&mut self, region: &'static str, event: Event) {
        self.queue.push_back((region, event));
        self.deliver();
    }

    /// Lets time pass. The messages of earlier calls are forgotten.
    pub(crate) fn run(&mut self, seconds: u64) {
        self.sent.clear();
        let end = self.now + Duration::from_secs(seconds);
        for _ in 0..100_000 {
            let deadlines =
                self.gateways.iter().filter_map(|(at, it)| Some((it.next_deadline()?, *at)));
            let Some((due, region)) = deadlines.min().filter(|(due, _)| *due <= end) else {
                self.now = end;
                return;
            };
            self.now = self.now.max(due);
            self.handle(region, Event::Tick);
        }
        panic!("the gateways do not come to rest at {:?}", self.now);
    }

    /// Returns the control messages that a gateway has got.
    pub(crate) fn received(&self, region: &str) -> Vec<&Control> {
        let controls = self.sent.iter().filter_map(|(_, to, order)| match order {
            LinkOrder::Control { message, .. } if *to == region => Some(message),
            _ => None,
        });
        controls.collect()
    }

    /// Returns the adverts that a gateway has got.
    pub(crate) fn adverts(&self, region: &str) -> Vec<&AdvertDraft> {
        let adverts = self.received(region).into_iter().flat_map(|message| match message {
            Control::Adverts { adverts, .. } => adverts.as_slice(),
            _ => &[],
        });
        adverts.map(|advert| &advert.draft).collect()
    }

    /// Returns true if a gateway has the topology, the offer and the hints of another one.
    pub(crate) fn knows(&self, region: &str, other: &str) -> bool {
        [AdvertKind::Topology, AdvertKind::Offer, AdvertKind::Hints].into_iter().all(|kind| {
            self.gateways[region].adverts.get(&AdvertKey { gateway: id(other), kind }).is_some()
        })
    }

    pub(crate) fn reaches(&self, region: &str, other: &str) -> bool {
        self.gateways[region].reachable().unwrap().contains(&other.parse::<RegionId>().unwrap())
    }

    pub(crate) fn clocks(&self, region: &str) -> Now {
        let behind = self.behind.get(region).copied().unwrap_or_default();
        let ahead = self.ahead.get(region).copied().unwrap_or_default();
        Now { mono: self.now, unix: at(0).unix + self.now + ahead - behind }
    }

    fn deliver(&mut self) {
        for _ in 0..100_000 {
            let Some((region, event)) = self.queue.pop_front() else { return };
            let now = self.clocks(region);
            for action in self.gateways.get_mut(region).unwrap().handle(event, now) {
                self.perform(region, action);
            }
        }
        panic!("the messages do not end");
    }

    fn perform(&mut self, region: &'static str, action: Action) {
        let event = match action {
            Action::Originate { draft } => {
                Event::Originated { advert: Advert { draft, sealed: Bytes::new() } }
            }
            Action::SignOrder { mut entry } => {
                entry.signer = Some(id(region));
                Event::OrderSigned { entry }
            }
            Action::Barrier { barrier, .. } => Event::BarrierPassed { barrier },
            Action::ReadInterest { .. } => Event::InterestRead(reading(region)),
            Action::Link(order) => return self.send(region, order),
            Action::Dropped(dropped) => return self.dropped.push(dropped.subject),
            _ => return,
        };
        self.queue.push_back((region, event));
    }

    fn send(&mut self, from: &'static str, order: LinkOrder) {
        let (link, fact) = match order.clone() {
            LinkOrder::Ping { connection, .. } | LinkOrder::Pong { connection, .. }
                if self.dead.contains(&connection) =>
            {
                return;
            }
            LinkOrder::Control { .. } if self.dead.contains(&Connection::Control) => return,
            LinkOrder::Ping { link, connection, nonce } => {
                (link, LinkFact::Ping { link, connection, nonce })
            }
            LinkOrder::Pong { link, connection, nonce } => {
                (link, LinkFact::Pong { link, connection, nonce })
            }
            LinkOrder::Control { link, message } => (link, LinkFact::FromPeer { link, message }),
            LinkOrder::CloseLink { .. } | LinkOrder::Send { .. } => return,
        };
        let Some(to) = self.links.get(&link).into_iter().flatten().find(|end| **end != from) else {
            return;
        };
        let is_advert = matches!(fact, LinkFact::FromPeer { message: Control::Adverts { .. }, .. });
        self.sent.push((from, to, order));
        if self.muted.contains(from) {
            self.delayed.push((to, Event::Link(fact)));
        } else if !(is_advert && self.refusing.contains(to)) {
            self.queue.push_back((to, Event::Link(fact)));
        }
    }
}

/// Returns a reading with so many nodes that the filters of other regions match some of them.
fn reading(region: &str) -> InterestRead {
    let nodes = (0..1000).map(|number| IdentityHash::of(&format!("n{number}.{region}")));
    let nodes = CollectiveInterest {
        collective: "mcollective".parse().unwrap(),
        identities: nodes.collect::<BTreeSet<_>>().into_iter().collect(),
        agents: Vec::new(),
        services: Vec::new(),
    };
    InterestRead { complete: true, servers: 1, collectives: vec![nodes], ..InterestRead::default() }
}
