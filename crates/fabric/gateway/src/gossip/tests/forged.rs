//! Gossip with a peer that sends invalid data, or changes the states of other members.

use super::*;

/// Returns an ACK in chitchat's own format that sets a key of a member in its first generation.
fn overwrite(gateway: &str, key: &str, value: &str, version: u64) -> Bytes {
    let text = |text: &str| {
        let length = u16::try_from(text.len()).unwrap().to_le_bytes();
        [&length, text.as_bytes()].concat()
    };
    let SocketAddr::V6(address) = literal(gateway) else { panic!("not IPv6") };
    let address = [&[6], &address.ip().octets()[..], &address.port().to_le_bytes()].concat();
    let member = [vec![0], text(gateway), vec![0; 8], address, vec![0; 16]].concat();
    let key = [vec![1], text(key), text(value), version.to_le_bytes().to_vec(), vec![0]];
    let ops = [member, key.concat()].concat();
    let length = u16::try_from(ops.len()).unwrap().to_le_bytes();
    [&[0x53, 0xb0, 0, 2, 2][..], &length, &ops, &[0]].concat().into()
}

/// A version above those of the members in these tests.
const LATER: u64 = 1 << 40;

impl Net {
    /// Passes a message of `ap-2` to the seed.
    fn inject(&self, message: Bytes) {
        self.members["eu-1"].gossip.receive(&"ap-2".parse().unwrap(), message);
    }

    fn record_of(&self, signer: &str, member: Member) -> String {
        record::value(&self.members[signer].notary.sign_endpoint(member).unwrap()).unwrap()
    }

    /// Waits until a change of the record of `us-1` has reached a gateway beyond the seed.
    async fn until_news_arrive(&mut self) {
        let draining = Member { state: GatewayState::Draining, ..member("us-1", 1) };
        self.members["us-1"].publish(&draining);
        self.until("news arrive", |net| net.members["ap-1"].known.get("us-1") == Some(&draining))
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_overwrites_the_records_of_others_hides_nobody() {
    let mut net = six_around_one_seed().await;
    for (round, version) in [LATER, LATER * 2, u64::MAX].into_iter().enumerate() {
        for name in &SIX[..5] {
            net.inject(overwrite(name, record::RECORD, &format!("junk {round}"), version));
            net.run(Duration::from_millis(1500)).await;
        }
    }
    assert!(net.members["eu-1"].refused.contains(&"malformed"));
    assert!(SIX.iter().all(|name| net.knows(name).len() == 5));
    net.admit_newcomer().await;
}

#[tokio::test(start_paused = true)]
async fn a_valid_record_outlasts_junk_and_replays_while_its_gateway_cannot_answer() {
    let mut net = six_around_one_seed().await;
    let replay = net.record_of("us-1", member("us-1", 0));
    let foreign = net.record_of("ap-2", member("ap-2", 9));
    net.stop("us-1");
    for (version, record) in (LATER..).zip(["junk", &replay, &foreign]) {
        net.inject(overwrite("us-1", record::RECORD, record, version));
        net.run(Duration::from_secs(1)).await;
        for running in ["eu-1", "ap-1"].map(|name| &net.members[name]) {
            assert_eq!((&running.known["us-1"], running.gone), (&member("us-1", 1), 0));
        }
    }
    assert_eq!(net.members["ap-1"].refused, ["malformed", "not-its-own"]);
}

#[tokio::test(start_paused = true)]
async fn a_forged_record_is_counted_and_ignored() {
    let mut net = six_around_one_seed().await;
    net.start("sa-1", 1);
    net.members["sa-1"].publish(&member("us-2", 9));
    net.link("eu-1", "sa-1");
    net.until("all refuse", |net| {
        SIX.iter().all(|name| net.members[*name].refused == ["not-its-own"])
    })
    .await;
    assert!(!net.knows("eu-1").contains("sa-1"));
    assert_eq!(net.members["eu-1"].known["us-2"], member("us-2", 1));
}

#[tokio::test(start_paused = true)]
async fn a_region_that_uses_the_name_of_another_gateway_does_not_hide_its_record() {
    let authority = Authority::new();
    let (ourselves, notary) = ("eu-1".parse().unwrap(), authority.notary("eu-1"));
    let mut members = Members::default();
    let id = chitchat::ChitchatId::new("eu-2", 0, literal("eu-2"));
    let mut states = BTreeMap::from([(id, chitchat::NodeState::for_test())]);
    for (region, incarnation) in [("eu", 1), ("sa", 9)] {
        let uri = format!("antiphon://acme/{region}/eu-2");
        let signer = crate::testing::notary(&authority.issue(region, &[&uri], &[]));
        let member = Member { region: region.parse().unwrap(), ..member("eu-2", incarnation) };
        let record = record::value(&signer.sign_endpoint(member.clone()).unwrap()).unwrap();
        states.values_mut().for_each(|state| state.set(record::RECORD, &record));
        assert!(members.take(&states));
        assert_eq!(members.verify(&ourselves, &notary), [GossipEvent::MemberSeen(member)]);
    }
    assert_eq!(members.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_change_of_trust_applies_to_known_records() {
    let mut net = six_around_one_seed().await;
    let trusted = net.members["ap-1"].notary.credentials();
    let other = Authority::named("other").notary("ap-1").credentials();
    let record = net.members["ap-1"].notary.sign_endpoint(member("ap-1", 1)).unwrap();
    for (credentials, known) in [(other, 0), (trusted, 5)] {
        net.members["ap-1"].notary.renew(credentials);
        net.members["ap-1"].gossip.publish(&record).unwrap();
        net.until("the records are verified again", |net| net.knows("ap-1").len() == known).await;
    }
    assert!(net.has_no_trouble());
}

#[tokio::test(start_paused = true)]
async fn invalid_messages_are_discarded_and_gossip_continues() {
    let mut net = six_around_one_seed().await;
    for message in [vec![], vec![0xff; 40], vec![0; MESSAGE_BYTES_MAX + 1]] {
        net.inject(message.into());
    }
    let traffic = Arc::clone(&net.members["eu-1"].gossip.status().traffic);
    net.until("they are counted", |_| traffic.discarded.load(Ordering::Relaxed) == 3).await;
    net.until_news_arrive().await;
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_changes_our_state_is_overruled() {
    let mut net = six_around_one_seed().await;
    net.inject(overwrite("us-1", "state", "left", LATER));
    net.until_news_arrive().await;
    assert!(net.has_no_trouble());
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_damages_our_state_causes_one_restart() {
    let mut net = six_around_one_seed().await;
    net.inject(overwrite("us-1", "state", "left", u64::MAX));
    net.run(Duration::from_secs(100)).await;
    let reason = "another member raised our own state to an absurd version";
    assert_eq!(net.members["us-1"].refused, [reason]);
    net.until_news_arrive().await;
}

#[tokio::test(start_paused = true)]
async fn a_large_state_is_neither_kept_nor_passed_on() {
    let mut net = six_around_one_seed().await;
    net.run(Duration::from_secs(1)).await;
    net.inject(overwrite("us-1", "ballast", &"x".repeat(2 * MEMBER_BYTES_MAX), LATER));
    net.run(Duration::from_secs(100)).await;
    let restarts =
        SIX.map(|name| net.members[name].gossip.status().restarts.load(Ordering::Relaxed));
    assert_eq!(restarts, [1, 0, 0, 0, 0, 0]);
    net.until_news_arrive().await;
}
