mod forged;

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
    /// The size of each message that was sent.
    sizes: Arc<Lock<Vec<u64>>>,
    tasks: JoinSet<()>,
}

struct Running {
    gossip: Arc<Gossip>,
    events: mpsc::Receiver<GossipEvent>,
    known: BTreeMap<String, Member>,
    refused: Vec<&'static str>,
    /// The number of members that were reported as gone.
    gone: usize,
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
            sizes: Arc::default(),
            tasks: JoinSet::new(),
        }
    }

    fn start(&mut self, name: &str, incarnation: u64) {
        self.start_with(name, incarnation, self.authority.notary(name));
    }

    fn start_with(&mut self, name: &str, incarnation: u64, notary: Arc<Notary>) {
        let identity = Identity {
            fabric: self.fabric.clone(),
            gateway: name.parse().unwrap(),
            incarnation: Incarnation(incarnation),
        };
        let send = self.sender(name);
        let (gossip, driver, events) = gossip(identity, Arc::clone(&notary), send);
        let gossip = Arc::new(gossip);
        let stop = CancellationToken::new();
        self.tasks.spawn(driver.run(stop.clone()));
        self.receivers.lock().unwrap().insert(name.to_owned(), Arc::clone(&gossip));
        let (known, refused) = (BTreeMap::new(), Vec::new());
        let running = Running { gossip, events, known, refused, gone: 0, stop, notary };
        running.publish(&member(name, incarnation));
        self.members.insert(name.to_owned(), running);
    }

    /// Returns a function that delivers the messages of one member, if there is a link.
    fn sender(&self, from: &str) -> SendOverLink {
        let (links, receivers) = (Arc::clone(&self.links), Arc::clone(&self.receivers));
        let from: GatewayId = from.parse().unwrap();
        let sizes = Arc::clone(&self.sizes);
        Arc::new(move |link, message: Bytes| {
            sizes.lock().unwrap().push(message.len() as u64);
            let names: Vec<String> = receivers.lock().unwrap().keys().cloned().collect();
            let Some(gateway) = names.iter().find(|name| partner(name).1 == link) else { return };
            let pair = (from.to_string(), gateway.to_string());
            let linked = links.lock().unwrap().contains(&pair);
            let receiver = receivers.lock().unwrap().get(gateway.as_str()).cloned();
            if let (true, Some(receiver)) = (linked, receiver) {
                receiver.receive(&from, message);
            }
        })
    }

    fn link(&mut self, name: &str, other: &str) {
        for (from, to) in [(name, other), (other, name)] {
            self.links.lock().unwrap().insert((from.to_owned(), to.to_owned()));
        }
        self.name_partners();
    }

    fn stop(&mut self, name: &str) {
        self.members.remove(name).unwrap().stop.cancel();
        self.receivers.lock().unwrap().remove(name);
        self.links.lock().unwrap().retain(|(from, to)| from != name && to != name);
        self.name_partners();
    }

    /// Makes the gateways at the ends of each link partners, as their cores would.
    fn name_partners(&self) {
        let links = self.links.lock().unwrap();
        for (name, running) in &self.members {
            let partners = links.iter().filter(|(from, _)| from == name);
            running.gossip.set_partners(&partners.map(|(_, to)| partner(to)).collect());
        }
    }

    /// Lets virtual time pass.
    async fn run(&mut self, time: Duration) {
        sleep(time).await;
        self.members.values_mut().for_each(Running::take_events);
    }

    /// Lets virtual time pass until the condition holds. Fails after 5 s, long before a round.
    async fn until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(5);
        while !condition(self) {
            assert!(Instant::now() < deadline, "timed out: {what}");
            self.run(Duration::from_millis(100)).await;
        }
    }

    /// Starts `sa-1` with a link to one of the six, and waits until all know each other.
    async fn admit_newcomer(&mut self) {
        self.start("sa-1", 1);
        self.link("sa-1", "us-2");
        self.until("the newcomer is found", |net| {
            net.members.keys().all(|name| net.knows(name).len() == 6)
        })
        .await;
    }

    fn has_no_trouble(&self) -> bool {
        self.members.values().all(|running| running.refused.is_empty())
    }

    fn knows(&self, name: &str) -> BTreeSet<&str> {
        self.members[name].known.keys().map(String::as_str).collect()
    }
}

impl Running {
    fn publish(&self, member: &Member) {
        let sealed = self.notary.sign_endpoint(member.clone()).unwrap();
        self.gossip.publish(&sealed).unwrap();
    }

    fn take_events(&mut self) {
        while let Ok(event) = self.events.try_recv() {
            match event {
                GossipEvent::MemberSeen(member) => {
                    self.known.insert(member.gateway.to_string(), member);
                }
                GossipEvent::MemberGone(gateway) => {
                    self.gone += 1;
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
        version: env!("CARGO_PKG_VERSION").to_owned(),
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

/// Returns a gateway with the link that leads to it.
fn partner(name: &str) -> (GatewayId, LinkId) {
    let number =
        name.bytes().fold(0, |sum: u64, byte| sum.wrapping_mul(257).wrapping_add(byte.into()));
    (name.parse().unwrap(), LinkId(number))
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
    net.run(Duration::from_secs(1200)).await;
    assert!(SIX[..5].iter().all(|name| net.knows(name).len() == 4));
    net.start("ap-2", micros(1200));
    net.link("eu-1", "ap-2");
    net.until("all know the new incarnation", |net| {
        SIX[..5].iter().all(|name| net.knows(name).contains("ap-2"))
    })
    .await;
}

fn micros(seconds: u64) -> u64 {
    seconds * 1_000_000
}

#[tokio::test(start_paused = true)]
async fn a_new_address_replaces_the_old_one_at_once_after_a_restart() {
    let mut net = six_around_one_seed().await;
    net.stop("ap-2");
    net.start("ap-2", micros(10));
    let moved = Member { endpoint: "moved:7440".parse().unwrap(), ..member("ap-2", micros(10)) };
    net.members["ap-2"].publish(&moved);
    net.link("us-1", "ap-2");
    net.until("all know the new address", |net| {
        SIX[..5].iter().all(|name| net.members[*name].known["ap-2"] == moved)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_new_gateway_is_found_after_two_idle_hours() {
    let mut net = six_around_one_seed().await;
    net.run(Duration::from_secs(7200)).await;
    assert!(net.members.values().all(|running| running.gone == 0));
    net.admit_newcomer().await;
    assert!(net.has_no_trouble());
}

mod slow {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_new_gateway_is_found_after_another_has_restarted_2000_times() {
        let mut net = six_around_one_seed().await;
        let notary = Arc::clone(&net.members["ap-2"].notary);
        let (start, pause) = (Instant::now(), Duration::from_millis(10));
        for restart in 0..2000 {
            // All restarts but the first fall within the time for which a dead member is listed.
            net.run(if restart == 0 { Duration::from_secs(590) } else { pause }).await;
            net.stop("ap-2");
            let incarnation = start.elapsed().as_micros().try_into().unwrap();
            net.start_with("ap-2", incarnation, Arc::clone(&notary));
            net.link("eu-1", "ap-2");
        }
        net.admit_newcomer().await;
        assert!(net.members["sa-1"].known["ap-2"].incarnation >= Incarnation(micros(609)));
        assert!(net.has_no_trouble());
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_link_of_a_mesh_of_32_carries_5_mb_a_day_at_most() {
        /// Ample room for the headers of TCP, TLS and HTTP/2, and for an acknowledgement.
        const HEADER_BYTES: u64 = 250;
        let mut net = Net::new();
        let names: Vec<String> = (0..32).map(|number| format!("region{number}-1")).collect();
        names.iter().for_each(|name| net.start(name, 1));
        for (index, name) in names.iter().enumerate() {
            let pairs = names[..index].iter().flat_map(|other| [(name, other), (other, name)]);
            net.links.lock().unwrap().extend(pairs.map(|(from, to)| (from.clone(), to.clone())));
        }
        net.name_partners();
        net.until("all find all", |net| names.iter().all(|name| net.knows(name).len() == 31)).await;
        net.run(Duration::from_secs(100)).await;
        net.sizes.lock().unwrap().clear();
        net.run(Duration::from_secs(300)).await;
        let bytes: u64 = net.sizes.lock().unwrap().iter().map(|size| size + HEADER_BYTES).sum();
        let daily = bytes * (86_400 / 300) / (32 * 31 / 2);
        assert!((1..5_000_000).contains(&daily), "{daily}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_is_not_a_partner_gets_no_answer() {
    let mut net = six_around_one_seed().await;
    net.start("sa-1", 1);
    net.link("sa-1", "us-2");
    net.members["us-2"].gossip.set_partners(&[partner("eu-1")].into());
    net.run(Duration::from_secs(100)).await;
    assert!(net.knows("sa-1").is_empty() && !net.knows("us-2").contains("sa-1"));
    assert!(net.members["us-2"].gossip.status().traffic.discarded.load(Ordering::Relaxed) > 0);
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
async fn a_foreign_fabric_stays_unknown() {
    let mut net = six_around_one_seed().await;
    net.fabric = "other".parse().unwrap();
    net.start("xx-1", 1);
    net.link("eu-1", "xx-1");
    net.run(Duration::from_secs(100)).await;
    assert!(net.members["xx-1"].gossip.status().traffic.received.load(Ordering::Relaxed) > 0);
    assert!(net.knows("xx-1").is_empty());
    assert!(SIX.iter().all(|name| !net.knows(name).contains("xx-1")));
}

#[test]
fn a_member_with_a_chain_of_rsa_certificates_fits_the_budget() {
    let sealed = Authority::new().notary("eu-1").sign_endpoint(member("eu-1", u64::MAX)).unwrap();
    // An RSA certificate of 4096 bits takes about 1,500 bytes, and a signature 512.
    let grown = [sealed.as_ref(), &[0; 4 * 1500 + 512]].concat();
    assert!(record::value(&grown.into()).is_ok());
}
