//! Searches that end before their timeout. The client is in `eu`, and each region has one gateway.

use antiphon_wire::reach::{
    Attendance, ConfirmedServers, NamesAnswer, NamesPage, Obstacle, ObstacleKind, ReachQuestion,
    Tally,
};

use super::*;
use crate::{Absence, Judgement};

/// The time from which the gateway knows the attendance of `us`.
const CHECKED: Duration = Duration::from_millis(200);

/// A fabric in which `eu1` and `us1` answer at once, and `us2` is off.
struct Fabric {
    filter: Filter,
    /// The milliseconds after which each node answers, in order. Its name begins with its region.
    replies: VecDeque<(u64, &'static str)>,
    /// The subscribers in `us`, which its list has too.
    present: Vec<&'static str>,
    gives_names: bool,
    /// Changes each answer of the gateway.
    edit: fn(&mut ReachAnswer),
}

fn fabric() -> Fabric {
    Fabric {
        filter: Filter::default(),
        replies: [(5, "eu1"), (90, "us1")].into(),
        present: vec!["us1"],
        gives_names: true,
        edit: |_| {},
    }
}

fn senders(names: &[&str]) -> Senders {
    names.iter().map(|name| SenderHash::of(name)).fold(Senders::default(), Senders::with)
}

fn us(answer: &mut ReachAnswer) -> &mut RegionReport {
    answer.regions.get_mut("us").unwrap()
}

impl Fabric {
    fn answer(&self, question: &ReachQuestion, now: Duration) -> ReachAnswer {
        let own = RegionReport {
            is_local: true,
            tallies: [("eu-1".to_owned(), Tally { known: senders(&["eu1"]), ..<_>::default() })]
                .into(),
            ..RegionReport::default()
        };
        let present = senders(&self.present);
        let tally =
            Tally { known: present.merged(senders(&["us2"])), absent: 1, is_partial: false };
        let share = Share { gateway: "us-1".to_owned(), senders: senders(&["us1"]), refused: 0 };
        let is_counted = now >= TIMEOUT - Duration::from_millis(150);
        let tally_if = |has: bool| has.then(|| ("us-1".to_owned(), tally)).into_iter().collect();
        let other = RegionReport {
            delivery: Some(Delivery::Confirmed),
            count: Some(if is_counted { Count::Taken(vec![share]) } else { Count::Awaited(None) }),
            tallies: tally_if(is_counted),
            early_tallies: tally_if(now >= CHECKED && question.wants_attendance),
            ..RegionReport::default()
        };
        let nodes = [("N1".to_owned(), senders(&["eu1"]))].into();
        let attendance = [
            ("eu".to_owned(), Attendance::Servers(ConfirmedServers { nodes, ..<_>::default() })),
            (
                "us".to_owned(),
                if now >= CHECKED { Attendance::Nodes(present) } else { Attendance::Awaited },
            ),
        ];
        let mut answer = ReachAnswer {
            sequence: question.sequence,
            gateway: "eu-1".to_owned(),
            region: Some("eu".to_owned()),
            is_ready: true,
            carried: 1,
            regions: [("eu".to_owned(), own), ("us".to_owned(), other)].into(),
            attendance: attendance.into_iter().filter(|_| question.wants_attendance).collect(),
            ..ReachAnswer::default()
        };
        (self.edit)(&mut answer);
        answer
    }

    /// Runs the first round of a search. Returns its result, unless it is repeated, and its duration.
    fn search(mut self) -> (Option<Box<Judgement>>, Duration) {
        let id: RequestId = "0".repeat(32).parse().unwrap();
        let mut now = Duration::ZERO;
        let sent = Sent {
            id: id.clone(),
            collective: "mcollective".parse().unwrap(),
            messages: 1,
            at: now,
            kind: RequestKind::Discovery,
        };
        let wanted = Wanted {
            filter: &self.filter,
            listed: None,
            timeout: TIMEOUT,
            window: false,
            thoroughness: Thoroughness::Names,
        };
        let mut search = Search::new(Asker::default(), &wanted, sent, now);
        let origin = Origin { region: "us".to_owned(), gateway: "us-1".to_owned() };
        loop {
            match search.step(now) {
                Step::End => break,
                Step::TestForWildcard => {}
                Step::Ask => {
                    let answer = match search.question(now) {
                        Question::Reach(question) => Answer::Reach(self.answer(&question, now)),
                        Question::Names(question) => {
                            let page =
                                NamesPage { stopped: vec!["us2".to_owned()], ..<_>::default() };
                            let page = self.gives_names.then_some(page);
                            Answer::Names(NamesAnswer { number: question.number, page })
                        }
                    };
                    search.on_answer(&id, answer, Arrival { at: now, unix: 0 });
                }
                Step::WaitUntil(until) => {
                    now = until;
                    let is_due = |(at, _): &mut (u64, _)| Duration::from_millis(*at) <= until;
                    if let Some((at, node)) = self.replies.pop_front_if(is_due) {
                        now = Duration::from_millis(at);
                        let origin = node.starts_with("us").then_some(&origin);
                        search.on_reply(Reply {
                            request: &id,
                            sender: Some(node),
                            origin,
                            at: now,
                        });
                    }
                }
            }
        }
        match search.finish() {
            Outcome::Done(Finding::Judged(judgement)) => (Some(judgement), now),
            Outcome::Done(_) | Outcome::Repeat => (None, now),
        }
    }
}

#[test]
fn early_end_has_the_result_of_the_timeout() {
    let (early, took) = fabric().search();
    let (late, waited) = Fabric { edit: |answer| answer.attendance.clear(), ..fabric() }.search();

    assert!((CHECKED..=CHECKED * 5 / 4).contains(&took), "{took:?}");
    assert_eq!(waited, TIMEOUT);
    let [early, late] = [early.unwrap(), late.unwrap()];
    assert_eq!(early.missed()["us"].named, [("us2".to_owned(), Absence::Stopped)].into());
    assert_eq!((early.missed(), early.missing()), (late.missed(), late.missing()));
    assert_eq!((early.notes(), early.unlisted()), (late.notes(), late.unlisted()));
}

#[test]
fn search_ends_at_the_moment_of_the_last_answer() {
    let replies = [(5, "eu1"), (90, "us1"), (1234, "us3")].into();
    let (_, took) = Fabric { replies, present: vec!["us1", "us3"], ..fabric() }.search();
    assert_eq!(took, Duration::from_millis(1234));
}

#[test]
fn another_node_does_not_replace_a_silent_one() {
    let replies = [(5, "eu1"), (90, "us1"), (95, "us4")].into();
    let (_, took) = Fabric { replies, present: vec!["us1", "us3"], ..fabric() }.search();
    assert!(took >= TIMEOUT, "{took:?}");
}

#[test]
fn search_with_a_filter_waits() {
    let filter = Filter { identity: vec!["/./".to_owned()], ..Filter::default() };
    assert_eq!(Fabric { filter, ..fabric() }.search().1, TIMEOUT);
}

#[test]
fn region_that_refuses_names_delays_nothing() {
    let (judgement, took) = Fabric { gives_names: false, ..fabric() }.search();
    assert!(took < TIMEOUT / 2, "{took:?}");
    assert_eq!(judgement.unwrap().missed()["us"].unnamed_disconnected, 1);
}

#[test]
fn search_that_does_not_end_early_forgets_the_early_tallies() {
    let edit = |answer: &mut ReachAnswer| us(answer).tallies.clear();
    let (judgement, _) = Fabric { present: vec!["us1", "us3"], edit, ..fabric() }.search();

    let judgement = judgement.unwrap();
    assert_eq!((judgement.missed().len(), judgement.unlisted()), (0, ["us".to_owned()].into()));
}

#[test]
fn search_waits_in_any_doubt() {
    let doubts: [fn(&mut ReachAnswer); 9] = [
        |answer| drop(answer.attendance.insert("us".to_owned(), Attendance::Unknown)),
        |answer| drop(answer.attendance.insert("us".to_owned(), Attendance::Awaited)),
        |answer| drop(answer.attendance.remove("us")),
        |answer| drop(answer.attendance.remove("eu")),
        // A region behind an export rule has no report, but its nodes get the discovery.
        |answer| {
            drop(answer.attendance.insert("ap".to_owned(), Attendance::Nodes(senders(&["ap1"]))))
        },
        |answer| us(answer).doubt = Some("its broker cluster is split".to_owned()),
        |answer| us(answer).early_tallies.values_mut().for_each(|tally| tally.is_partial = true),
        |answer| us(answer).early_tallies.values_mut().for_each(|tally| tally.absent = 0),
        |answer| {
            let gateway = "eu-2".to_owned();
            answer.siblings.push(Sibling {
                gateway,
                is_older: false,
                heard_ms: Some(10),
                incarnation: None,
            });
        },
    ];
    for (index, edit) in doubts.into_iter().enumerate() {
        let (_, took) = Fabric { edit, ..fabric() }.search();
        assert_eq!(took, TIMEOUT, "doubt {index}");
    }
}

/// Adds a site that is away, and whose discovery the gateway has dropped.
fn add_skipped_shop(answer: &mut ReachAnswer) -> &mut RegionReport {
    if !answer.attendance.is_empty() {
        answer.attendance.insert("shop".to_owned(), Attendance::Nodes(Senders::default()));
    }
    answer.regions.entry("shop".to_owned()).or_insert(RegionReport {
        obstacle: Some(Obstacle { kind: ObstacleKind::Away, since: None, cause: "off".to_owned() }),
        delivery: Some(Delivery::Dropped("away".to_owned())),
        count: Some(Count::Awaited(None)),
        ..RegionReport::default()
    })
}

#[test]
fn skipped_site_delays_nothing_and_is_named() {
    let (early, took) = Fabric { edit: |answer| _ = add_skipped_shop(answer), ..fabric() }.search();

    assert!(took <= CHECKED * 5 / 4, "{took:?}");
    let missing = early.unwrap().missing();
    assert_eq!((missing.regions.len(), missing.away[0].region.as_str()), (0, "shop"));
}

#[test]
fn search_waits_for_a_site_that_may_get_the_discovery_or_is_lost() {
    let doubts: [fn(&mut ReachAnswer); 5] = [
        |answer| add_skipped_shop(answer).delivery = Some(Delivery::Pending),
        |answer| add_skipped_shop(answer).delivery = Some(Delivery::InDoubt),
        |answer| add_skipped_shop(answer).obstacle = None,
        |answer| add_skipped_shop(answer).obstacle.as_mut().unwrap().kind = ObstacleKind::Blocked,
        // Only a receipt of another region shows the drop.
        |answer| {
            add_skipped_shop(answer);
            answer.attendance.insert("shop".to_owned(), Attendance::Unknown);
        },
    ];
    for (index, edit) in doubts.into_iter().enumerate() {
        let (_, took) = Fabric { edit, ..fabric() }.search();
        assert!(took >= TIMEOUT, "doubt {index}: {took:?}");
    }
}
