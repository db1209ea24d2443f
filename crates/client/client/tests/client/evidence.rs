//! Commands ask the gateways on their broker which regions got a request.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use antiphon_broker::{
    BarrierId, Broker, BrokerCommand, BrokerEvent, MemoryBroker, Operation, Publication,
    SubscriptionId,
};
use antiphon_client::Client;
use antiphon_client::config::{AskGateways, Profile};
use antiphon_wire::reach::{
    ClockRange, Delivery, Limits, Nodes, Obstacle, ObstacleKind, Question, ReachAnswer,
    RegionReport, SUBJECT, Sibling,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::nodes::{on, silent};
use crate::support::{Ended, Log, client, config, good, memory, node, run, until};

mod false_alarms;
mod lists;

pub(crate) use lists::Lists;

const PINGS: &str = "mcollective.broadcast.agent.discovery";

/// The request that a question is about.
#[derive(Clone, Copy)]
pub(crate) struct Asked {
    /// Its position among the client's requests, from 0.
    number: usize,
    /// The time since the first question about it.
    age: Duration,
    /// True if the client looks for all nodes with the agent `puppet`.
    wants_puppet: bool,
}

/// Starts a gateway whose script changes a healthy answer: `us` and `ap` have confirmed the request.
/// The gateway stays silent if the script clears its name.
pub(crate) async fn gateway(
    broker: &MemoryBroker,
    name: &'static str,
    script: impl Fn(&mut ReachAnswer, Asked) + Send + 'static,
) {
    gateway_with_lists(broker, name, Lists::default(), script).await;
}

/// Starts such a gateway, which also gives tallies and names from these lists.
pub(crate) async fn gateway_with_lists(
    broker: &MemoryBroker,
    name: &'static str,
    lists: Lists,
    script: impl Fn(&mut ReachAnswer, Asked) + Send + 'static,
) {
    let Broker { commands, mut events, .. } = broker.connect(name);
    let subscribe =
        BrokerCommand::Subscribe { id: SubscriptionId(1), subject: SUBJECT.into(), group: None };
    commands.send(subscribe).await.unwrap();
    commands.send(BrokerCommand::Barrier { id: BarrierId(0) }).await.unwrap();
    until(&mut events, |event| matches!(event, BrokerEvent::BarrierPassed { .. })).await;
    tokio::spawn(async move {
        let mut requests = BTreeMap::new();
        while let Some(BrokerEvent::Message(message)) = events.recv().await {
            let reply = |payload: Vec<u8>| {
                let subject = message.reply.clone().unwrap();
                let publication =
                    Publication { subject, headers: Default::default(), payload: payload.into() };
                commands.send(BrokerCommand::Publish(publication))
            };
            let question = match Question::decode(&message.payload).unwrap() {
                Question::Reach(question) => question,
                Question::Names(question) => {
                    reply(lists.names(&question).encode()).await.unwrap();
                    continue;
                }
            };
            let next = (requests.len(), Instant::now());
            let (number, first) = *requests.entry(question.request).or_insert(next);
            let confirmed =
                RegionReport { delivery: Some(Delivery::Confirmed), ..RegionReport::default() };
            let mut answer = ReachAnswer {
                sequence: question.sequence,
                gateway: name.to_owned(),
                is_ready: true,
                carried: 1,
                receipt_wait_ms: 5000,
                limits: Some(Limits::default()),
                regions: ["ap", "us"].map(|name| (name.to_owned(), confirmed.clone())).into(),
                ..ReachAnswer::default()
            };
            let wants_puppet = question.wanted_agent.as_deref() == Some("puppet");
            script(&mut answer, Asked { number, age: first.elapsed(), wants_puppet });
            lists.complete(&mut answer);
            if !answer.gateway.is_empty() {
                reply(serde_json::to_vec(&answer).unwrap()).await.unwrap();
            }
        }
    });
}

/// Returns a client with one gateway. A node of `us` answers every filter, and `ap` is silent.
async fn beside(
    script: impl Fn(&mut ReachAnswer, Asked) + Send + 'static,
) -> (Client, MemoryBroker) {
    let broker = memory();
    gateway(&broker, "eu-1", script).await;
    let (client, _) = on(&broker, &[("n1", good), ("n2.far.us", good)]).await;
    (client, broker)
}

fn region<'a>(answer: &'a mut ReachAnswer, name: &str) -> &'a mut RegionReport {
    answer.regions.get_mut(name).unwrap()
}

/// Changes an answer to that of a gateway whose sibling `eu-2` got the request.
fn leave_to_sibling(answer: &mut ReachAnswer) -> &mut Sibling {
    answer.carried = 0;
    answer.regions.values_mut().for_each(|report| report.delivery = None);
    answer.siblings = vec![Sibling {
        gateway: "eu-2".into(),
        is_older: false,
        heard_ms: None,
        incarnation: None,
    }];
    &mut answer.siblings[0]
}

#[track_caller]
fn assert_ends(ended: &Ended, code: u8, text: &str) {
    assert!(ended.code() == code && ended.err.contains(text), "{code}, {text}: {ended:?}");
}

#[tokio::test(start_paused = true)]
async fn question_costs_no_time_with_or_without_gateways() {
    let (with, _) = beside(|_, _| {}).await;
    let (without, _) = on(&memory(), &[("n1", good)]).await;
    for mut client in [with, without] {
        let began = Instant::now();
        let ended = run(&mut client, "find -C web").await;
        assert_eq!((ended.code(), &*ended.err, began.elapsed()), (0, "", Duration::from_secs(2)));
    }
}

#[tokio::test(start_paused = true)]
async fn silent_region_is_missing_only_if_all_its_nodes_were_asked() {
    let missing = "region ap was not reached: none of its nodes answered";
    for (nodes, line, code, text) in [
        (Nodes::Present, "ping", 2, missing),
        (Nodes::Present, "find", 2, missing),
        (Nodes::Present, "req rpcutil ping", 2, missing),
        (Nodes::Present, "find -A puppet", 2, missing),
        (Nodes::Present, "find -C web", 0, ""),
        (Nodes::Absent, "find", 0, ""),
        (Nodes::Unknown, "find", 0, "note: no node of region ap answered"),
    ] {
        let (mut client, _) = beside(move |answer, _| region(answer, "ap").nodes = nodes).await;
        assert_ends(&run(&mut client, line).await, code, text);
    }
}

#[tokio::test(start_paused = true)]
async fn silent_region_is_missing_if_it_has_the_only_wanted_agent() {
    for (line, code) in [
        ("find -A puppet", 2),
        ("find -A puppet -A rpcutil -A puppet", 2),
        ("req rpcutil ping -A puppet", 2),
        ("find -A shell", 0),
        ("find -A /puppet/", 0),
        ("find -A puppet -A shell", 0),
        ("find -A puppet -C web", 0),
    ] {
        let (mut client, broker) =
            beside(|answer, asked| region(answer, "ap").has_agent = asked.wants_puppet).await;
        node(broker.connect("bare"), "bare.far.ap", good, &Log::default()).await;
        assert_eq!(run(&mut client, line).await.code(), code, "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn silent_region_with_a_wrong_clock_is_in_doubt() {
    for (name, offset, code, text) in [
        ("ap", 180, 2, "ahead of"),
        ("ap", -180, 2, "behind"),
        ("ap", 30, 0, ""),
        ("us", 180, 0, ""),
    ] {
        let (mut client, _) = beside(move |answer, _| {
            let time =
                SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs().saturating_add_signed(offset);
            region(answer, name).clock = Some(ClockRange { earliest: time, latest: time });
        })
        .await;
        assert_ends(&run(&mut client, "find -C web").await, code, text);
    }
}

#[tokio::test(start_paused = true)]
async fn late_receipt_is_awaited_for_a_limited_time() {
    for (seconds, code, text) in [(4, 0, ""), (60, 2, "region ap is in doubt")] {
        let (mut client, broker) = beside(move |answer, asked| {
            if asked.age.as_secs() < seconds {
                region(answer, "ap").delivery = Some(Delivery::Pending);
            }
        })
        .await;
        assert_ends(&run(&mut client, "find -C web").await, code, text);
        assert_eq!(broker.published_on(PINGS).len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn late_loss_wins_over_receipt_and_replies() {
    let (mut client, _) = beside(|answer, asked| {
        region(answer, "us").doubt = (asked.age.as_secs() >= 1).then(|| "\u{1b}[2Jsplit".into());
    })
    .await;
    let ended = run(&mut client, "find -C web").await;
    assert_ends(&ended, 2, "region us is in doubt");
    assert!(!ended.err.contains('\u{1b}'));
    assert_ends(&run(&mut client, "ping -I n2.far.us").await, 0, "");
}

#[tokio::test(start_paused = true)]
async fn swallowed_discovery_is_repeated_without_duplicates() {
    for (swallowed, pings, code, text) in [(1, 2, 0, ""), (9, 3, 2, "gateway eu-2")] {
        let (mut client, broker) = beside(move |answer, asked| {
            if asked.number < swallowed {
                leave_to_sibling(answer);
            }
        })
        .await;
        let ended = run(&mut client, "ping -C web --names").await;
        assert_ends(&ended, code, text);
        assert_eq!((ended.out.lines().count(), broker.published_on(PINGS).len()), (2, pings));
    }
}

#[tokio::test(start_paused = true)]
async fn region_without_nodes_needs_no_receipt_but_gets_a_repetition() {
    let (mut client, broker) = beside(|answer, _| {
        answer.regions.remove("us");
        region(answer, "ap").nodes = Nodes::Absent;
        leave_to_sibling(answer);
    })
    .await;
    assert_ends(&run(&mut client, "find").await, 0, "");
    assert_eq!(broker.published_on(PINGS).len(), 3);
}

#[tokio::test(start_paused = true)]
async fn empty_region_must_get_the_request_if_known_nodes_may_have_returned() {
    let denied = Delivery::Dropped("policy-accept".to_owned());
    for (disconnected, delivery, code) in
        [(0, denied.clone(), 0), (1, denied, 2), (1, Delivery::Confirmed, 0)]
    {
        let (mut client, _) = beside(move |answer, _| {
            let report = region(answer, "ap");
            report.nodes = Nodes::Absent;
            report.disconnected = disconnected;
            report.delivery = Some(delivery.clone());
        })
        .await;
        assert_eq!(run(&mut client, "find").await.code(), code, "{disconnected} disconnected");
    }
}

#[tokio::test(start_paused = true)]
async fn answer_shows_that_a_region_has_nodes_after_all() {
    let (mut client, _) = beside(|answer, _| {
        region(answer, "us").nodes = Nodes::Absent;
        region(answer, "us").doubt = Some("split".into());
    })
    .await;
    assert_ends(&run(&mut client, "find").await, 2, "region us is in doubt");
}

#[tokio::test(start_paused = true)]
async fn swallowed_action_is_in_doubt_and_not_repeated() {
    for line in ["req rpcutil ping -C web", "req rpcutil ping -C web --reply-to elsewhere"] {
        let broker = memory();
        gateway(&broker, "eu-1", |answer, asked| {
            if asked.number > 0 {
                leave_to_sibling(answer);
            }
        })
        .await;
        let (mut client, _) = on(&broker, &[("n2.far.us", silent)]).await;
        let ended = run(&mut client, line).await;
        assert_ends(&ended, 2, "region us is in doubt");
        assert!(!ended.err.contains("region ap"), "it has none of the nodes: {ended:?}");
        assert_eq!(broker.published_on("mcollective.node.n2.far.us").len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn federated_batch_that_was_swallowed_is_in_doubt() {
    for (carried, code, text) in [(2, 0, ""), (1, 2, "region us is in doubt")] {
        let (mut client, _) = beside(move |answer, _| {
            region(answer, "ap").carried = Some(2);
            region(answer, "us").carried = Some(carried);
        })
        .await;
        client.config.federations = ["ap", "us"].map(|name| name.parse().unwrap()).into();
        let line = "req rpcutil ping -I n1 -I n2 --batch 1 --reply-to elsewhere";
        assert_ends(&run(&mut client, line).await, code, text);
    }
}

#[tokio::test(start_paused = true)]
async fn mistyped_federation_is_answered_with_the_regions() {
    let (mut client, _) =
        beside(|answer, _| answer.unknown_federations = vec!["usa".to_owned()]).await;
    client.config.federations = vec!["usa".parse().unwrap()];
    let ended = run(&mut client, "req rpcutil ping -I n1 --reply-to elsewhere").await;
    assert_ends(&ended, 2, "give --federations one of the regions ap, ");
}

#[tokio::test(start_paused = true)]
async fn receipt_outlasts_the_restart_of_its_gateway() {
    let (mut client, broker) = beside(|answer, asked| {
        if asked.age.as_secs() >= 1 {
            leave_to_sibling(answer);
        }
    })
    .await;
    assert_ends(&run(&mut client, "find -C web").await, 0, "");
    assert_eq!(broker.published_on(PINGS).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn receipt_of_a_gateway_that_then_hangs_does_not_count() {
    let (mut client, broker) =
        beside(|answer, _| leave_to_sibling(answer).heard_ms = Some(9000)).await;
    gateway(&broker, "eu-2", |answer, asked| {
        if asked.number > 0 || asked.age.as_secs() >= 1 {
            answer.gateway.clear();
        }
    })
    .await;
    assert_ends(&run(&mut client, "find -C web").await, 2, "region ap is in doubt");
}

#[tokio::test(start_paused = true)]
async fn discovery_is_repeated_if_its_gateway_hangs_after_the_first_replies() {
    let (mut client, broker) = beside(|answer, asked| {
        answer.regions.remove("ap");
        if asked.number == 0 {
            leave_to_sibling(answer);
        }
    })
    .await;
    gateway(&broker, "eu-2", |answer, asked| {
        answer.regions.remove("ap");
        if asked.number > 0 || asked.age.as_secs() >= 1 {
            answer.gateway.clear();
        }
    })
    .await;
    assert_ends(&run(&mut client, "find").await, 0, "");
    assert_eq!(broker.published_on(PINGS).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn discovery_is_repeated_if_a_gateway_on_the_return_path_stays_silent() {
    for (silent, pings, code, text) in [(1, 2, 0, ""), (9, 3, 2, "gateway eu-2, which is silent")] {
        let (mut client, broker) = beside(move |answer, asked| {
            region(answer, "us").overdue_gateway = (asked.number < silent).then(|| "eu-2".into());
        })
        .await;
        assert_ends(&run(&mut client, "find -C web --discovery-timeout 0.3").await, code, text);
        assert_eq!(broker.published_on(PINGS).len(), pings);
    }
}

#[tokio::test(start_paused = true)]
async fn replies_behind_a_stalled_link_are_awaited() {
    let (mut client, broker) = beside(|answer, asked| {
        region(answer, "ap").overdue_gateway = (asked.age.as_secs() < 3).then(|| "ap-1".into());
    })
    .await;
    let began = Instant::now();
    assert_ends(&run(&mut client, "find -C web").await, 0, "");
    assert!(began.elapsed() >= Duration::from_secs(6), "the clock of this test is simulated");
    assert_eq!(broker.published_on(PINGS).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn region_that_is_lost_after_its_receipt_is_in_doubt_unless_it_has_answered() {
    for (name, since, code) in [("ap", Some(1), 2), ("us", Some(1), 0), ("ap", None, 0)] {
        let (mut client, _) = beside(move |answer, _| {
            let obstacle = Obstacle { kind: ObstacleKind::Blocked, since, cause: "off".into() };
            region(answer, name).obstacle = Some(obstacle);
        })
        .await;
        assert_eq!(run(&mut client, "find -C web").await.code(), code, "{name}, {since:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn routes_count_beside_a_sibling_that_may_not_answer() {
    // An obstacle leaves no doubt, so the discovery is not repeated, and the sibling is not noticed.
    for (kind, code, text) in [
        (None, 0, "note: gateway eu-2 is not allowed to reply"),
        (Some(ObstacleKind::Away), 0, "1 site away: ap"),
        (Some(ObstacleKind::Blocked), 2, "region ap was not reached"),
    ] {
        let (mut client, _) = beside(move |answer, _| {
            leave_to_sibling(answer).heard_ms = Some(0);
            let obstacle = |kind| Obstacle { kind, since: Some(u64::MAX), cause: "off".into() };
            region(answer, "ap").obstacle = kind.map(obstacle);
        })
        .await;
        assert_ends(&run(&mut client, "find").await, code, text);
    }
}

#[tokio::test(start_paused = true)]
async fn denied_question_gives_one_note() {
    for operation in [Operation::Publish, Operation::Subscribe] {
        let (mut client, broker) = beside(|_, _| {}).await;
        broker.deny("alice", operation, "antiphon.>");
        let ended = run(&mut client, "req rpcutil ping").await;
        assert_eq!(
            (ended.code(), ended.err.matches("note: the broker denies").count()),
            (0, 1),
            "{ended:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn setting_demands_a_gateway_or_turns_the_question_off() {
    for (setting, code) in [(AskGateways::Required, 2), (AskGateways::Off, 0)] {
        let (_, broker) = beside(|answer, _| answer.gateway.clear()).await;
        let mut profile = Profile::from(config());
        profile.ask_gateways = setting;
        let mut client = client(profile, broker.connect("bob"), &CancellationToken::new()).await;
        assert_eq!(run(&mut client, "find").await.code(), code);
        assert_eq!(broker.published_on(SUBJECT).is_empty(), setting == AskGateways::Off);
    }
}

#[tokio::test(start_paused = true)]
async fn hung_gateway_is_noticed_at_first_contact_but_a_wildcard_is_no_gateway() {
    for (subject, code, text) in [(SUBJECT, 2, "it hangs"), (">", 0, "note: ")] {
        let broker = memory();
        let listener = broker.connect("listener");
        let subscribe = BrokerCommand::Subscribe {
            id: SubscriptionId(1),
            subject: subject.into(),
            group: None,
        };
        listener.commands.send(subscribe).await.unwrap();
        let (mut client, _) = on(&broker, &[("n1", good)]).await;
        assert_ends(&run(&mut client, "find").await, code, text);
    }
}
