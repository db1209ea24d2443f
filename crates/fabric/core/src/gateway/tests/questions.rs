//! Questions of operators that cross the fabric.

use super::*;
use crate::{
    Answer, AnswerPart, AskFailure, PART_BYTES_MAX, PARTS_MAX, Question, QuestionKey, Relayed,
};

fn ask(to: &str) -> Event {
    Event::Ask {
        ticket: 5,
        to: to.parse().unwrap(),
        topic: "report".to_owned(),
        body: Bytes::from_static(b"{}"),
        timeout: Duration::from_secs(3),
    }
}

fn asked(from: &str) -> QuestionKey {
    QuestionKey { from: from.parse().unwrap(), incarnation: Incarnation(1), number: 1 }
}

fn question(from: &str, to: &str, part: u32) -> Event {
    let message = Control::Question(Question {
        asked: asked(from),
        to: to.parse().unwrap(),
        limit: 3,
        part,
        topic: "report".to_owned(),
        body: Bytes::new(),
    });
    Event::Link(LinkFact::FromPeer { link: LINK, message })
}

fn answer(to: &str, from: &str, content: AnswerPart) -> Event {
    let answer = Answer { asked: asked(to), from: from.parse().unwrap(), limit: 3, content };
    let mut message = Control::Answer(answer);
    if (from, to) == ("ap-1", "eu-1") {
        let (to, origin) = (to.parse().unwrap(), Some(testing::key(from)));
        let signed = Some(Box::new(message));
        message = Control::Relayed(Relayed { to, limit: 3, message: signed, origin, sealed: None });
    }
    Event::Link(LinkFact::FromPeer { link: LINK, message })
}

fn part(part: u32, parts: u32, body: &'static [u8]) -> AnswerPart {
    AnswerPart::Part { part, parts, body: Bytes::from_static(body) }
}

/// Returns the recipient and the part of each question that was sent.
fn questions(actions: &[Action]) -> Vec<(String, u32)> {
    let sent = actions.iter().filter_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Question(question), .. }) => {
            Some(question)
        }
        Action::Link(LinkOrder::Control { message: Control::Relayed(relayed), .. }) => {
            let Control::Question(question) = relayed.message.as_deref()? else { return None };
            Some(question)
        }
        _ => None,
    });
    sent.map(|question| (question.to.to_string(), question.part)).collect()
}

fn answers(actions: &[Action]) -> Vec<AnswerPart> {
    let sent = actions.iter().filter_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Answer(answer), .. }) => {
            Some(answer.content.clone())
        }
        _ => None,
    });
    sent.collect()
}

/// Returns the result of our question.
fn end(actions: &[Action]) -> Option<Result<Bytes, AskFailure>> {
    actions.iter().find_map(|action| match action {
        Action::Answered { ticket: 5, answer } => Some(answer.clone()),
        _ => None,
    })
}

#[test]
fn an_answer_is_fetched_part_by_part() {
    let mut bench = Bench::new();
    assert_eq!(questions(&bench.handle(ask("us-1"))), [("us-1".to_owned(), 0)]);
    let first = bench.handle(answer("eu-1", "us-1", part(0, 2, b"an")));
    assert_eq!((questions(&first), end(&first)), (vec![("us-1".to_owned(), 1)], None));
    let second = bench.handle(answer("eu-1", "us-1", part(1, 2, b"swer")));
    assert_eq!(end(&second), Some(Ok(Bytes::from_static(b"answer"))));
    assert_eq!(end(&bench.handle(answer("eu-1", "us-1", part(1, 2, b"swer")))), None);
}

#[test]
fn only_the_gateway_that_was_asked_answers() {
    let mut bench = Bench::new();
    bench.handle(ask("us-1"));
    for (from, content) in [("ap-1", part(0, 1, b"lie")), ("us-1", part(1, 2, b"later"))] {
        assert_eq!(end(&bench.handle(answer("eu-1", from, content))), None, "{from}");
    }
    let refusal = || AnswerPart::Refused("no route".to_owned());
    assert_eq!(end(&bench.handle(answer("eu-1", "ap-1", refusal()))), None);
    let refused = bench.handle(answer("eu-1", "us-1", refusal()));
    assert_eq!(end(&refused), Some(Err(AskFailure::Refused("no route".to_owned()))));
}

#[test]
fn a_refusal_by_another_gateway_does_not_end_a_question_before_its_timeout() {
    let mut bench = Bench::new();
    bench.learn_of_ap();
    let refusal = || answer("eu-1", "ap-1", AnswerPart::Refused("no route".to_owned()));
    bench.handle(ask("us-1"));
    assert_eq!(end(&bench.handle(refusal())), None);
    let answered = bench.handle(answer("eu-1", "us-1", part(0, 1, b"yes")));
    assert_eq!(end(&answered), Some(Ok(Bytes::from_static(b"yes"))));
    let mut bench = Bench::new();
    bench.learn_of_ap();
    bench.handle(ask("us-1"));
    bench.handle(refusal());
    let reason = "no answer in time; ap-1 reports: no route".to_owned();
    assert_eq!(end(&bench.wait(3)), Some(Err(AskFailure::Refused(reason))));
}

#[test]
fn a_question_ends_without_a_route_and_after_its_timeout() {
    let mut bench = Bench::new();
    assert_eq!(end(&bench.handle(ask("ap-1"))), Some(Err(AskFailure::NoRoute)));
    bench.handle(ask("us-1"));
    assert_eq!(end(&bench.wait(2)), None);
    assert_eq!(end(&bench.wait(1)), Some(Err(AskFailure::Late)));
}

#[test]
fn a_question_ends_if_the_route_is_lost_between_two_parts() {
    let mut bench = origin::bench(config("eu", "eu-1"), Some(testing::key("ap-1")));
    assert_eq!(questions(&bench.handle(ask("ap-1"))), [("ap-1".to_owned(), 0)]);
    let mut between = topology_of("us-1", "us", "eu-1");
    between.draft.stamp.version = 3;
    let message = Control::Adverts { adverts: vec![between], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let actions = bench.handle(answer("eu-1", "ap-1", part(0, 2, b"an")));
    assert_eq!(end(&actions), Some(Err(AskFailure::NoRoute)));
}

#[test]
fn a_gateway_answers_its_own_questions() {
    let mut bench = Bench::new();
    let actions = bench.handle(ask("eu-1"));
    let asked = actions.iter().find_map(|action| match action {
        Action::Answer { asked, .. } => Some(asked.clone()),
        _ => None,
    });
    let done = Event::Answer { asked: asked.unwrap(), answer: Ok(Bytes::from_static(b"me")) };
    assert_eq!(end(&bench.handle(done)), Some(Ok(Bytes::from_static(b"me"))));
}

#[test]
fn a_large_answer_is_kept_until_its_last_part_is_fetched() {
    let mut bench = Bench::new();
    let actions = bench.handle(question("us-1", "eu-1", 0));
    assert!(actions.iter().any(|action| matches!(action, Action::Answer { .. })), "{actions:?}");
    let large = Bytes::from(vec![7; PART_BYTES_MAX + 1]);
    let done = Event::Answer { asked: asked("us-1"), answer: Ok(large) };
    let lengths = |actions: &[Action]| -> Vec<usize> {
        let parts = answers(actions).into_iter();
        let body = |part| match part {
            AnswerPart::Part { parts: 2, body, .. } => body.len(),
            other => panic!("{other:?}"),
        };
        parts.map(body).collect()
    };
    assert_eq!(lengths(&bench.handle(done)), [PART_BYTES_MAX]);
    assert_eq!(lengths(&bench.handle(question("us-1", "eu-1", 1))), [1]);
    let forgotten = answers(&bench.handle(question("us-1", "eu-1", 1)));
    assert!(matches!(forgotten[..], [AnswerPart::Refused(_)]), "{forgotten:?}");
}

#[test]
fn an_answer_that_is_too_large_is_refused() {
    let mut bench = Bench::new();
    bench.handle(question("us-1", "eu-1", 0));
    let huge = Bytes::from(vec![7; PART_BYTES_MAX * PARTS_MAX as usize + 1]);
    let done = Event::Answer { asked: asked("us-1"), answer: Ok(huge) };
    let refused = answers(&bench.handle(done));
    assert!(matches!(refused[..], [AnswerPart::Refused(_)]), "{refused:?}");
}

#[test]
fn a_peer_can_have_only_a_few_open_questions() {
    let mut bench = Bench::new();
    let mut worked = 0;
    for number in 0..100 {
        let Event::Link(LinkFact::FromPeer { link, message: Control::Question(mut question) }) =
            question("us-1", "eu-1", 0)
        else {
            panic!()
        };
        question.asked.number = number;
        let actions = bench
            .handle(Event::Link(LinkFact::FromPeer { link, message: Control::Question(question) }));
        worked += actions.iter().filter(|action| matches!(action, Action::Answer { .. })).count();
    }
    assert_eq!(worked, 8);
    for _ in 0..10 {
        bench.wait(1);
    }
    let later = bench.handle(question("us-1", "eu-1", 0));
    assert!(later.iter().any(|action| matches!(action, Action::Answer { .. })), "{later:?}");
}

#[test]
fn no_region_can_use_up_the_room_for_questions_of_another() {
    let mut bench = Bench::new();
    let adverts = (2..=5).map(|number| topology_of(&format!("us-{number}"), "us", "us-1"));
    let message = Control::Adverts { adverts: adverts.collect(), answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    bench.greet_over(LinkId(2), hello("ap", "ap-1", 5), vec![topology_of("ap-1", "ap", "eu-1")]);
    let mut is_answered = |link: LinkId, from: &str, number: u64| {
        let Event::Link(LinkFact::FromPeer { message: Control::Question(mut question), .. }) =
            question(from, "eu-1", 0)
        else {
            panic!()
        };
        question.asked.number = number;
        let message = Control::Question(question);
        let actions = bench.handle(Event::Link(LinkFact::FromPeer { link, message }));
        actions.iter().any(|action| matches!(action, Action::Answer { .. }))
    };
    let of_us = |number: &u64| is_answered(LINK, &format!("us-{}", 1 + number % 5), *number);
    assert_eq!((0..40).filter(of_us).count(), 16, "half of the limit");
    assert!(is_answered(LinkId(2), "ap-1", 1), "there is room for other regions");
}

#[test]
fn questions_and_answers_are_relayed_within_their_hop_limit() {
    let mut bench = Bench::new();
    bench.learn_of_ap();
    assert_eq!(questions(&bench.handle(question("ap-1", "us-1", 0))), [("us-1".to_owned(), 0)]);
    assert_eq!(answers(&bench.handle(answer("us-1", "ap-1", part(0, 1, b"yes")))).len(), 1);
    let lost = answers(&bench.handle(question("us-1", "ap-1", 0)));
    assert!(matches!(lost[..], [AnswerPart::Refused(_)]), "{lost:?}");
}
