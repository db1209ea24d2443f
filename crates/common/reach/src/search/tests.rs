mod early;
mod missed;

use antiphon_wire::reach::{
    Count, Delivery, ReachAnswer, RegionReport, SenderHash, Senders, Share, Sibling,
};

use super::*;
use crate::{INTERRUPTED, Missing, Origin, RequestKind};

const TIMEOUT: Duration = Duration::from_secs(2);

/// The course of one ping to the region `us`. Nodes are numbers.
#[derive(Clone)]
struct Ping {
    /// The milliseconds after which each reply arrives, and its node.
    replies: VecDeque<(u64, u64)>,
    /// The gateway's report from the time at which the count is due.
    report: RegionReport,
    is_interrupted: bool,
}

#[derive(Debug, Default)]
struct Ended {
    missing: Missing,
    found: BTreeSet<u64>,
    pings: usize,
    questions: usize,
    notices: Vec<String>,
    at: Duration,
}

/// Returns a ping for which the gateway has counted the first nodes.
fn ping(counted: u64, replies: impl IntoIterator<Item = (u64, u64)>) -> Ping {
    let hashes = (0..counted).map(|node| SenderHash::of(&node.to_string()));
    let share = Share {
        gateway: "us-1".to_owned(),
        senders: hashes.fold(Senders::default(), Senders::with),
        refused: 0,
    };
    let report = RegionReport {
        delivery: Some(Delivery::Confirmed),
        count: Some(Count::Taken(vec![share])),
        ..RegionReport::default()
    };
    Ping { replies: replies.into_iter().collect(), report, is_interrupted: false }
}

fn healthy() -> Ping {
    ping(2, [(10, 0), (10, 1)])
}

/// Runs a search whose pings take these courses in turn.
fn run(pings: &[Ping]) -> Ended {
    let sent = |at| Sent {
        id: "0".repeat(32).parse().unwrap(),
        collective: "mcollective".parse().unwrap(),
        messages: 1,
        at,
        kind: RequestKind::Discovery,
    };
    let wanted = Wanted {
        filter: &Filter::default(),
        listed: None,
        timeout: TIMEOUT,
        window: false,
        thoroughness: Thoroughness::Names,
    };
    let mut ended = Ended::default();
    let mut search = Search::new(Asker::default(), &wanted, sent(ended.at), ended.at);
    loop {
        listen(&mut search, pings[ended.pings % pings.len()].clone(), &mut ended);
        ended.pings += 1;
        match search.finish() {
            Outcome::Repeat => search.on_sent(sent(ended.at), ended.at),
            Outcome::Done(Finding::Judged(judgement)) => {
                return Ended { missing: judgement.missing(), ..ended };
            }
            Outcome::Done(other) => panic!("{other:?}"),
        }
    }
}

fn listen(search: &mut Search, mut ping: Ping, ended: &mut Ended) {
    let began = ended.at;
    let origin = Origin { region: "us".to_owned(), gateway: "us-1".to_owned() };
    let time = |millis| began + Duration::from_millis(millis);
    loop {
        match search.step(ended.at) {
            Step::End => return,
            Step::TestForWildcard => {}
            Step::Ask => {
                let mut report = ping.report.clone();
                if ended.at < time(1850) {
                    report.count = report.count.map(|_| Count::Awaited(None));
                } else if ping.is_interrupted {
                    search.on_interruption();
                }
                let Question::Reach(question) = search.question(ended.at) else { panic!() };
                let answer = ReachAnswer {
                    sequence: question.sequence,
                    is_ready: true,
                    carried: 1,
                    receipt_wait_ms: 5000,
                    regions: [("us".to_owned(), report)].into(),
                    ..ReachAnswer::default()
                };
                search.on_answer(
                    &question.request,
                    Answer::Reach(answer),
                    Arrival { at: ended.at, unix: 0 },
                );
                ended.questions += 1;
            }
            Step::WaitUntil(until) => {
                assert!(until > ended.at);
                ended.at = until;
                if let Some((at, node)) = ping.replies.pop_front_if(|(at, _)| time(*at) <= until) {
                    ended.at = time(at);
                    search.on_reply(Reply {
                        request: &"0".repeat(32).parse().unwrap(),
                        sender: Some(&node.to_string()),
                        origin: Some(&origin),
                        at: ended.at,
                    });
                    ended.found.insert(node);
                    ended.notices.extend(search.take_notice());
                }
            }
        }
    }
}

#[test]
fn count_costs_no_time_and_no_question() {
    let ended = run(&[healthy()]);
    assert_eq!((ended.missing, ended.at, ended.questions), (Missing::default(), TIMEOUT, 2));
}

#[test]
fn search_waits_for_replies_that_are_still_arriving() {
    let ended = run(&[ping(200, (0..200).map(|node| (node * 100, node)))]);
    assert_eq!((ended.missing, ended.found.len(), ended.pings), (Missing::default(), 200, 1));
    assert_eq!(ended.notices, ["replies from region us are still arriving: waiting up to 30s"]);
}

#[test]
fn lost_reply_is_found_by_a_repetition() {
    let ended = run(&[ping(2, [(10, 0)]), healthy()]);
    assert_eq!((ended.missing, ended.found.len(), ended.pings), (Missing::default(), 2, 2));
}

#[test]
fn replies_to_different_pings_do_not_add_up() {
    let ended = run(&[ping(2, [(10, 0)]), ping(2, [(10, 1)])]);
    assert_eq!(ended.missing.regions[0].reason, "in doubt: only 1 of its 2 answers arrived");
    assert_eq!(ended.pings, ATTEMPTS_MAX);
}

#[test]
fn neither_a_duplicate_nor_a_late_node_replaces_a_lost_reply() {
    for substitute in [0, 2] {
        assert_eq!(run(&[ping(2, [(10, 0), (1950, substitute)])]).missing.regions.len(), 1);
    }
}

#[test]
fn endless_node_causes_no_doubt_and_no_endless_wait() {
    let same_name = (1..1000).map(|step| (step * 100, 0));
    let new_names = (0..1000).map(|step| (step * 100, step));
    for ping in [ping(1, same_name.clone()), ping(18, new_names)] {
        let ended = run(&[ping]);
        assert_eq!((ended.missing, ended.at), (Missing::default(), TIMEOUT));
    }
    let beside_a_loss = run(&[ping(2, same_name)]);
    assert_eq!((beside_a_loss.missing.regions.len(), beside_a_loss.at.as_secs()), (1, 96));
}

#[test]
fn refused_reply_is_not_awaited() {
    let mut ping = ping(2, [(10, 1)]);
    let Some(Count::Taken(shares)) = &mut ping.report.count else { unreachable!() };
    shares[0].refused = 1;
    assert_eq!(run(&[ping]).missing, Missing::default());
}

#[test]
fn missing_count_is_a_doubt() {
    for count in [Count::Elsewhere, Count::Awaited(None), Count::Failed("broken".to_owned())] {
        let mut ping = healthy();
        ping.report.count = Some(count);
        let ended = run(&[ping]);
        assert_eq!((ended.missing.regions.len(), ended.pings), (1, ATTEMPTS_MAX));
    }
}

#[test]
fn silent_peer_matters_only_without_a_count() {
    let mut ping = healthy();
    ping.report.overdue_gateway = Some("eu-2".to_owned());
    assert_eq!(run(&[ping.clone()]).missing, Missing::default());
    ping.report.count = None;
    assert_eq!(run(&[ping]).missing.regions.len(), 1);
}

#[test]
fn interrupted_ping_is_repeated_although_the_counts_match() {
    let interrupted = Ping { is_interrupted: true, ..healthy() };
    let ended = run(&[interrupted.clone(), healthy()]);
    assert_eq!((ended.missing, ended.pings), (Missing::default(), 2));
    assert_eq!(run(&[interrupted]).missing.sources, [INTERRUPTED]);
}

#[test]
fn region_stays_whole_in_a_repetition() {
    let ended = run(&[Ping { is_interrupted: true, ..healthy() }, ping(2, [])]);
    assert_eq!((ended.missing, ended.pings), (Missing::default(), 2));
}

#[test]
fn sibling_that_lived_only_between_two_questions_excuses_no_receipt() {
    for (named_from_ms, is_mute) in [(0, true), (1900, false)] {
        let sent = Sent {
            id: "0".repeat(32).parse().unwrap(),
            collective: "mcollective".parse().unwrap(),
            messages: 1,
            at: Duration::ZERO,
            kind: RequestKind::Discovery,
        };
        let mut inquiry = Inquiry::new(Asker::default(), Audience::All, sent, Duration::ZERO);
        let mut judge_at = |millis| {
            let at = Duration::from_millis(millis);
            let Question::Reach(question) = inquiry.question(at) else { panic!() };
            let sibling = Sibling {
                gateway: "eu-2".into(),
                is_older: false,
                heard_ms: Some(500),
                incarnation: None,
            };
            let answer = ReachAnswer {
                sequence: question.sequence,
                siblings: Vec::from_iter((millis >= named_from_ms).then_some(sibling)),
                regions: [("us".to_owned(), RegionReport::default())].into(),
                ..ReachAnswer::default()
            };
            inquiry.on_answer(&question.request, Answer::Reach(answer), Arrival { at, unix: 0 });
            inquiry.finish()
        };
        judge_at(20);

        let Finding::Judged(judgement) = judge_at(1900) else { panic!() };

        assert_eq!(judgement.missing().regions.is_empty(), is_mute);
    }
}
