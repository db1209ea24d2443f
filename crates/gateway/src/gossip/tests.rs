use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex as Lock,
};

use antiphon_core::{GatewayState, Reach};
use tokio::task::JoinSet;

use super::*;
use crate::testing::Authority;

/// Gateways in one process, joined by the links that a test adds.
struct Net {
    fabric: RegionId,
    authority: Authority,
    members: BTreeMap<String, Running>,
    links: Arc<Lock<BTreeSet<(String, String)>>>,
    receivers: Arc<Lock<BTreeMap<String, Arc<Gossip>>>>,
    tasks: JoinSet<()>,
}

struct Running {
    gossip: Arc<Gossip>,
    events: mpsc::Receiver<GossipEvent>,
    known: BTreeMap<String, Member>,
    refused: Vec<&'static str>,
    stop: CancellationToken,
    notary: Arc<Notary>,
}

impl Net {
    fn new() -> Self {
        Self {
            fabric: "acme".parse().unwrap(),
            authority: Authority::new(),
            members: BTreeMap::new(),
            links: Arc::default(),
            receivers: Arc::default(),
            tasks: JoinSet::new(),
        }
    }

    fn start(&mut self, name: &str, incarnation: u64) {
        let notary = self.authority.notary(name);
        let identity = Identity {
            fabric: self.fabric.clone(),
            gateway: name.parse().unwrap(),
            incarnation: Incarnation(incarnation),
        };
        let send = self.sender(name);
        let (gossip, driver, events) = gossip(identity, Arc::clone(&notary), send);
        gossip.follow(Advertised { members: Vec::new(), needs_gossip: true });
        let gossip = Arc::new(gossip);
        let stop = CancellationToken::new();
        self.tasks.spawn(driver.run(stop.clone()));
        self.receivers.lock().unwrap().insert(name.to_owned(), Arc::clone(&gossip));
        let (known, refused) = (BTreeMap::new(), Vec::new());
        let running = Running { gossip, events, known, refused, stop, notary };
        running.publish(&member(name, incarnation));
        self.members.insert(name.to_owned(), running);
    }

    /// Returns a function that delivers the messages of one member, if there is a link.
    fn sender(&self, from: &str) -> SendOverLink {
        let (links, receivers) = (Arc::clone(&self.links), Arc::clone(&self.receivers));
        let from: GatewayId = from.parse().unwrap();
        Arc::new(move |gateway, message| {
            let pair = (from.to_string(), gateway.to_string());
            let linked = links.lock().unwrap().contains(&pair);
            let receiver = receivers.lock().unwrap().get(gateway.as_str()).cloned();
            if let (true, Some(receiver)) = (linked, receiver) {
                receiver.receive(from.clone(), message);
            }
        })
    }

    fn link(&mut self, name: &str, other: &str) {
        for (from, to) in [(name, other), (other, name)] {
            self.links.lock().unwrap().insert((from.to_owned(), to.to_owned()));
            self.members[from].gossip.link_up(to.parse().unwrap());
        }
    }

    fn stop(&mut self, name: &str) {
        let running = self.members.remove(name).unwrap();
        running.stop.cancel();
        self.receivers.lock().unwrap().remove(name);
        let linked: Vec<_> = self.links.lock().unwrap().iter().cloned().collect();
        for (from, to) in linked.iter().filter(|(_, to)| to == name) {
            self.links.lock().unwrap().remove(&(from.clone(), to.clone()));
            self.links.lock().unwrap().remove(&(to.clone(), from.clone()));
            if let Some(running) = self.members.get(from) {
                running.gossip.link_down(&to.parse().unwrap());
            }
        }
    }

    /// Lets virtual time pass until the condition holds. Fails after two minutes.
    async fn until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let deadline = tokio::time::Instant::now() + Duration::from_secs(120);
        while !condition(self) {
            assert!(tokio::time::Instant::now() < deadline, "timed out: {what}");
            tokio::time::sleep(Duration::from_millis(100)).await;
            self.members.values_mut().for_each(Running::take_events);
        }
    }

    fn knows(&self, name: &str) -> BTreeSet<&str> {
        self.members[name].known.keys().map(String::as_str).collect()
    }
}

impl Running {
    fn publish(&self, member: &Member) {
        let sealed = self.notary.sign_endpoint(member.clone()).unwrap();
        self.gossip.publish(member, &sealed).unwrap();
    }

    fn take_events(&mut self) {
        while let Ok(event) = self.events.try_recv() {
            match event {
                GossipEvent::MemberSeen(member) => {
                    self.known.insert(member.gateway.to_string(), member);
                }
                GossipEvent::MemberGone { gateway, .. } => {
                    self.known.remove(gateway.as_str());
                }
                GossipEvent::Refused { kind, .. } => self.refused.push(kind),
                GossipEvent::Restarted { reason } => self.refused.push(reason.leak()),
            }
        }
    }
}

fn member(name: &str, incarnation: u64) -> Member {
    Member {
        gateway: name.parse().unwrap(),
        region: name.rsplit_once('-').unwrap().0.parse().unwrap(),
        incarnation: Incarnation(incarnation),
        endpoint: format!("{name}.example.net:7440").parse().unwrap(),
        reach: Reach::All,
        state: GatewayState::Active,
        version: "0.1.0".to_owned(),
    }
}

const SIX: [&str; 6] = ["eu-1", "eu-2", "us-1", "us-2", "ap-1", "ap-2"];

async fn six_around_one_seed() -> Net {
    let mut net = Net::new();
    SIX.iter().for_each(|name| net.start(name, 1));
    SIX[1..].iter().for_each(|name| net.link("eu-1", name));
    net.until("all find all", |net| SIX.iter().all(|name| net.knows(name).len() == 5)).await;
    net
}

#[tokio::test(start_paused = true)]
async fn gateways_with_one_seed_find_all_others() {
    let net = six_around_one_seed().await;
    assert_eq!(net.knows("us-2"), ["ap-1", "ap-2", "eu-1", "eu-2", "us-1"].into());
    assert_eq!(net.members["us-2"].known["ap-1"], member("ap-1", 1));
    assert!(net.members.values().all(|running| running.refused.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn a_dead_member_disappears_and_its_next_incarnation_is_found() {
    let mut net = six_around_one_seed().await;
    net.stop("ap-2");
    net.until("all miss ap-2", |net| !SIX[..5].iter().any(|name| net.knows(name).contains("ap-2")))
        .await;
    net.start("ap-2", 2);
    net.link("eu-1", "ap-2");
    net.until("all know the new incarnation", |net| {
        SIX[..5].iter().all(|name| {
            let known = net.members[*name].known.get("ap-2");
            known.is_some_and(|known| known.incarnation == Incarnation(2))
        })
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn gossip_runs_only_while_a_gateway_needs_it() {
    let mut net = six_around_one_seed().await;
    let follow = |net: &Net, needs_gossip| {
        let advertised = Advertised { members: vec![member("sa-1", 1)], needs_gossip };
        net.members.values().for_each(|running| running.gossip.follow(advertised.clone()));
    };
    let sent = |net: &Net| net.members["eu-1"].gossip.status().traffic.sent.load(Ordering::Relaxed);
    follow(&net, false);
    net.until("adverts remain", |net| SIX.iter().all(|name| net.knows(name) == ["sa-1"].into()))
        .await;
    let before = sent(&net);
    tokio::time::advance(Duration::from_secs(60)).await;
    assert_eq!(sent(&net), before);
    follow(&net, true);
    net.until("both sources count", |net| SIX.iter().all(|name| net.knows(name).len() == 6)).await;
    assert!(net.members.values().all(|running| running.refused.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn a_change_of_state_reaches_all_gateways() {
    let mut net = six_around_one_seed().await;
    let draining = Member { state: GatewayState::Draining, ..member("us-1", 1) };
    net.members["us-1"].publish(&draining);
    let others = ["eu-1", "eu-2", "us-2", "ap-1", "ap-2"];
    net.until("all know", |net| {
        others.iter().all(|name| net.members[*name].known["us-1"] == draining)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_forged_record_is_counted_and_ignored() {
    let mut net = six_around_one_seed().await;
    let sealed = net.members["us-1"].notary.sign_endpoint(member("us-2", 1)).unwrap();
    net.members["us-1"].gossip.publish(&member("us-1", 1), &sealed).unwrap();
    net.until("all refuse", |net| {
        let others = ["eu-1", "eu-2", "us-2", "ap-1", "ap-2"];
        others.iter().all(|name| net.members[*name].refused == ["not-its-own"])
    })
    .await;
    assert!(!net.knows("eu-1").contains("us-1"));
}

#[test]
fn a_region_that_uses_the_name_of_another_gateway_does_not_hide_its_record() {
    let authority = Authority::new();
    let published = |region: &str, incarnation| {
        let uri = format!("antiphon://acme/{region}/eu-2");
        let notary = crate::testing::notary(&authority.issue(region, &[&uri], &[]));
        let member = Member { region: region.parse().unwrap(), ..member("eu-2", incarnation) };
        let sealed = notary.sign_endpoint(member.clone()).unwrap();
        let mut keys = record::keys(&"acme".parse().unwrap(), &member, &sealed).unwrap();
        let (_, record) = keys.pop().unwrap();
        (chitchat::ChitchatId::new("eu-2", incarnation, literal("eu-2")), record)
    };
    let (eu, sa) = (published("eu", 1), published("sa", 9));
    let (ourselves, notary) = ("eu-1".parse().unwrap(), authority.notary("eu-1"));
    let mut members = Members::default();
    let mut update = |live: &[&(chitchat::ChitchatId, String)]| {
        let live = live.iter().map(|(id, record)| (id, record.as_str()));
        let events =
            members.update(&ourselves, live, &notary).into_iter().map(|event| match event {
                GossipEvent::MemberSeen(member) => format!("{} seen", member.region),
                GossipEvent::MemberGone { region, .. } => format!("{region} gone"),
                other @ (GossipEvent::Refused { .. } | GossipEvent::Restarted { .. }) => {
                    panic!("{other:?}")
                }
            });
        events.collect::<Vec<_>>()
    };
    assert_eq!(update(&[&eu, &sa]), ["eu seen", "sa seen"]);
    assert_eq!(update(&[&eu, &sa]), [""; 0]);
    assert_eq!(update(&[&eu]), ["sa gone", "eu seen"]);
}

#[tokio::test(start_paused = true)]
async fn a_foreign_fabric_stays_unknown() {
    let mut net = six_around_one_seed().await;
    net.fabric = "other".parse().unwrap();
    net.start("xx-1", 1);
    net.link("eu-1", "xx-1");
    let eu = Arc::clone(&net.members["eu-1"].gossip);
    let before = eu.status().traffic.received.load(Ordering::Relaxed);
    net.until("it has been heard", |net| {
        let received = &net.members["xx-1"].gossip.status().traffic.received;
        received.load(Ordering::Relaxed) > 10
            && eu.status().traffic.received.load(Ordering::Relaxed) > before + 10
    })
    .await;
    assert!(net.knows("xx-1").is_empty());
    assert!(SIX.iter().all(|name| !net.knows(name).contains("xx-1")));
}

#[tokio::test(start_paused = true)]
async fn invalid_messages_are_discarded_and_gossip_continues() {
    let mut net = six_around_one_seed().await;
    let eu = Arc::clone(&net.members["eu-1"].gossip);
    let from: GatewayId = "us-1".parse().unwrap();
    let nonsense = [vec![], vec![0xff; 40], vec![0; MESSAGE_BYTES_MAX + 1]];
    for message in nonsense {
        eu.receive(from.clone(), message.into());
    }
    net.until("it is counted", |_| eu.status().traffic.discarded.load(Ordering::Relaxed) == 3)
        .await;
    let draining = Member { state: GatewayState::Draining, ..member("us-1", 1) };
    net.members["us-1"].publish(&draining);
    net.until("news still arrive", |net| net.members["eu-1"].known["us-1"] == draining).await;
}

/// Returns an ACK in chitchat's own format that claims to know a newer state of a member.
fn poison(gateway: &str, generation: u64, version: u64) -> Bytes {
    let text = |text: &str| {
        let length = u16::try_from(text.len()).unwrap().to_le_bytes();
        [&length, text.as_bytes()].concat()
    };
    let std::net::SocketAddr::V6(address) = literal(gateway) else { panic!("not IPv6") };
    let receiver = [
        vec![0],
        text(gateway),
        generation.to_le_bytes().to_vec(),
        [&[6], &address.ip().octets()[..], &address.port().to_le_bytes()].concat(),
        [0; 16].to_vec(),
    ]
    .concat();
    let key = [vec![1], text("state"), text("left"), version.to_le_bytes().to_vec(), vec![0]];
    let ops = [receiver, key.concat()].concat();
    let length = u16::try_from(ops.len()).unwrap().to_le_bytes();
    [&[0x53, 0xb0, 0, 2, 2][..], &length, &ops, &[0]].concat().into()
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_changes_our_state_is_overruled() {
    let mut net = six_around_one_seed().await;
    let us = Arc::clone(&net.members["us-1"].gossip);
    us.receive("eu-1".parse().unwrap(), poison("us-1", 1, 50));
    let draining = Member { state: GatewayState::Draining, ..member("us-1", 1) };
    net.members["us-1"].publish(&draining);
    net.until("the others still hear us", |net| {
        net.members["ap-1"].known.get("us-1") == Some(&draining)
    })
    .await;
    assert_eq!(us.status().restarts.load(Ordering::Relaxed), 0);
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_damages_our_state_causes_one_restart() {
    let mut net = six_around_one_seed().await;
    let us = Arc::clone(&net.members["us-1"].gossip);
    us.receive("eu-1".parse().unwrap(), poison("us-1", 1, u64::MAX));
    net.until("gossip restarts", |_| us.status().restarts.load(Ordering::Relaxed) == 1).await;
    let reason = "another member raised our own state to an absurd version";
    assert_eq!(net.members["us-1"].refused, [reason]);
    let draining = Member { state: GatewayState::Draining, ..member("us-1", 1) };
    net.members["us-1"].publish(&draining);
    net.until("the others hear of it", |net| {
        net.members["ap-1"].known.get("us-1") == Some(&draining)
    })
    .await;
}

#[test]
fn a_member_with_an_rsa_certificate_fits_the_budget() {
    let authority = Authority::new();
    let notary = authority.notary("eu-1");
    let sealed = notary.sign_endpoint(member("eu-1", u64::MAX)).unwrap();
    // An RSA certificate of 2048 bits is about 600 bytes larger than one on P-256, and its
    // signature is 190 bytes larger. Twice that leaves room for names.
    let grown = [sealed.as_ref(), &[0; 1600]].concat();
    assert!(record::keys(&"acme".parse().unwrap(), &member("eu-1", 1), &grown.into()).is_ok());
}
