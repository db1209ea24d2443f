//! Tests of the window and the watch, without a broker.

mod absence;
mod commands;
mod fleet;
mod machine;
mod properties;
mod puppet_results;
mod recordings;

use std::time::{Duration, SystemTime};

use antiphon_wire::Identity;
use serde_json::{Value, json};

use super::puppet::PuppetRun;
use super::puppet::watch::PuppetPoll;
use super::shell::run::ShellRun;
use super::shell::start::ShellStart;
use super::watch::Poll;
use super::*;
use crate::job::{Acceptance, AcceptedRun, Start, StopAt};
use crate::replies::results::{RpcReply, Status};
use crate::run::rpc::Batches;

const SECOND: Duration = Duration::from_secs(1);

fn settings(slots: Option<usize>) -> Settings {
    Settings {
        work: &PuppetRun,
        inputs: json!({"force": true}).as_object().unwrap().clone(),
        batches: slots.map(|size| Batches { size, pause: SECOND }),
        stop_at: None,
        reply_timeout: 22 * SECOND,
        ping_timeout: 2 * SECOND,
        limits: RunLimits::default(),
        is_strict: false,
    }
}

fn name(text: &str) -> Identity {
    text.parse().unwrap()
}

fn reply(node: &Identity, status: u8, message: &str, data: &Value) -> RpcReply {
    RpcReply {
        sender: node.to_string(),
        action: String::new(),
        status: Status(status),
        message: message.to_owned(),
        data: data.as_object().cloned().unwrap_or_default(),
        time: SystemTime::UNIX_EPOCH,
    }
}

/// A request to a node.
#[derive(Clone, Debug, PartialEq)]
enum Request {
    Ping,
    Start,
    Poll(Poll),
}

/// Runs a window to its end, second by second. `answer` replies to each request at once, or loses it.
/// Returns the time of the end.
fn drive(
    window: &mut Window,
    mut now: Duration,
    mut answer: impl FnMut(&Identity, &Request, Duration) -> Option<RpcReply>,
) -> Duration {
    let mut ignored = Vec::<(Identity, Duration)>::new();
    while !window.is_over() {
        assert!(now < 100_000 * SECOND, "{window:?}");
        window.advance(now);
        for (node, at) in ignored.extract_if(.., |(_, at)| *at + 2 * SECOND <= now) {
            if window.awaits_pong(&node, at) {
                window.on_ping_timeout(&node, now);
            }
        }
        for node in window.take_pings(now, |_| true) {
            match answer(&node, &Request::Ping, now) {
                Some(_) => window.on_pong(&node, now),
                None => ignored.push((node, now)),
            }
        }
        let nodes = window.startable();
        window.on_sent(&nodes, now);
        for node in &nodes {
            answer(node, &Request::Start, now).inspect(|it| window.on_start_reply(node, it, now));
        }
        for (poll, nodes) in window.take_polls(now, |_| true) {
            for node in &nodes {
                answer(node, &Request::Poll(poll.clone()), now)
                    .inspect(|it| window.on_poll_reply(node, it, now, now));
            }
        }
        now += SECOND;
    }
    now
}

/// Does the same with nodes that reply to every ping. The second argument of `answer` is `None` for the start.
fn run(
    window: &mut Window,
    now: Duration,
    mut answer: impl FnMut(&Identity, Option<PuppetPoll>, Duration) -> Option<RpcReply>,
) -> Duration {
    drive(window, now, |node, request, now| match request {
        Request::Ping => Some(pong(node)),
        Request::Start => answer(node, None, now),
        Request::Poll(poll) => answer(node, Some(puppet_poll(poll)), now),
    })
}

fn pong(node: &Identity) -> RpcReply {
    reply(node, 0, "OK", &json!({}))
}

fn puppet_poll(poll: &Poll) -> PuppetPoll {
    let all = [PuppetPoll::Status, PuppetPoll::SummaryWithLog, PuppetPoll::Summary];
    all.into_iter().find(|it| it.poll() == *poll).unwrap()
}

fn only_result(window: &Window) -> WorkResult {
    window.results().next().unwrap().1.into_owned()
}

/// Returns the replies of a node whose clean run began at second 1,000 of its clock, and took ten seconds.
fn clean_run(node: &Identity, poll: Option<PuppetPoll>) -> RpcReply {
    let time = json!({"total": 10, "catalog_application": 1});
    let logs =
        if poll == Some(PuppetPoll::SummaryWithLog) { json!([{"time": 1010}]) } else { json!({}) };
    let data = json!({
        "initiated_at": 1000, "applying": false, "enabled": true, "lastrun": 1010,
        "summary": {"time": time}, "logs": logs,
    });
    reply(node, 0, "OK", &data)
}

#[test]
fn agent_that_cannot_return_the_log_is_judged_by_its_counters() {
    for is_silent in [false, true] {
        for (is_strict, expected) in [(false, ResultKind::Unchanged), (true, ResultKind::Unknown)] {
            let settings = Settings { is_strict, ..settings(None) };
            let mut window = Window::new(settings, vec![name("a")]);

            run(&mut window, Duration::ZERO, |node, poll, _| match poll {
                Some(PuppetPoll::SummaryWithLog) if is_silent => None,
                Some(PuppetPoll::SummaryWithLog) => {
                    Some(reply(node, 5, "undefined method", &json!({})))
                }
                None | Some(PuppetPoll::Status | PuppetPoll::Summary) => {
                    Some(clean_run(node, poll))
                }
            });

            let result = only_result(&window);
            assert_eq!((result.kind, result.note()), (expected, "unconfirmed"));
        }
    }
}

#[test]
fn outage_during_the_request_for_the_log_does_not_cost_the_log() {
    let mut window = Window::new(settings(Some(1)), vec![name("a"), name("b")]);
    let mut outage = None;

    run(&mut window, Duration::ZERO, |node, poll, now| {
        if poll == Some(PuppetPoll::SummaryWithLog) {
            outage.get_or_insert(now..now + 600 * SECOND);
        }
        (!outage.as_ref().is_some_and(|it| it.contains(&now))).then(|| clean_run(node, poll))
    });

    assert!(window.results().all(|(_, result)| result.kind.is_done() && !result.is_unconfirmed()));
    assert_eq!(window.tally().done, 2);
}

#[test]
fn refused_polls_give_an_unknown_result_with_the_reason() {
    for refused in ["status", "last_run_summary"] {
        let mut window = Window::new(settings(None), vec![name("a")]);

        run(&mut window, Duration::ZERO, |node, poll, _| {
            let is_refused = poll.is_some_and(|poll| poll.poll().action == refused);
            Some(if is_refused {
                reply(node, 1, "denied", &json!({}))
            } else {
                clean_run(node, poll)
            })
        });

        let result = only_result(&window);
        assert_eq!(result.kind, ResultKind::Unknown);
        assert_eq!(result.message, format!("puppet {refused} was refused: denied"));
    }
}

#[test]
fn node_that_stays_busy_holds_no_slot_and_is_not_run() {
    let mut window = Window::new(settings(Some(1)), vec![name("a"), name("b")]);
    let mut second_start = None;

    let end = run(&mut window, Duration::ZERO, |node, poll, now| {
        if node.as_str() == "a" {
            return Some(reply(node, 1, "Puppet is currently applying a catalog", &json!({})));
        }
        second_start.get_or_insert(now);
        Some(clean_run(node, poll))
    });

    assert_eq!(second_start, Some(SECOND));
    assert_eq!(only_result(&window).message, "busy with another run for 30m");
    assert!((1800..1805).contains(&end.as_secs()));
}

#[test]
fn unanswered_node_of_an_earlier_command_keeps_its_slot_until_its_limit() {
    let mut window = Window::new(settings(Some(1)), vec![name("b")]);
    let start = Start::at(0);
    window.resume(EarlierStart { node: name("a"), start, is_silent: true }, 1000 * SECOND);
    assert!(window.is_stalled());
    let mut requests = Vec::new();

    run(&mut window, 1000 * SECOND, |node, poll, now| {
        requests.push((node.to_string(), now.as_secs()));
        Some(clean_run(node, poll))
    });

    assert_eq!(requests[0], ("b".to_owned(), 1801));
    assert!(requests.iter().all(|(node, _)| node == "b"));
}

#[test]
fn result_that_is_fetched_long_after_the_limit_counts_and_names_a_later_run() {
    for (initiated_at, expected) in [(995, ""), (500, "from a later run")] {
        let mut window = Window::new(settings(None), Vec::new());
        let acceptance = Some(Acceptance::PuppetRun(AcceptedRun {
            initiated_at,
            splay_seconds: 0,
            has_appeared: false,
            future_lastrun: None,
        }));
        let start = Start { acceptance, ..Start::at(0) };
        window.resume(EarlierStart { node: name("a"), start, is_silent: true }, 9000 * SECOND);
        let mut is_first = true;

        run(&mut window, 9000 * SECOND, |node, poll, _| {
            (!std::mem::take(&mut is_first)).then(|| clean_run(node, poll))
        });

        let result = only_result(&window);
        assert_eq!((result.kind, result.note()), (ResultKind::Unchanged, expected));
    }
}

/// Returns the result that a later command gets for a node that has accepted a run at second 500.
fn fetch(has_appeared: bool, data: &Value) -> WorkResult {
    let mut window = Window::new(settings(None), Vec::new());
    let acceptance = Some(Acceptance::PuppetRun(AcceptedRun {
        initiated_at: 500,
        splay_seconds: 0,
        has_appeared,
        future_lastrun: None,
    }));
    let start = Start { acceptance, ..Start::at(0) };
    window.resume(EarlierStart { node: name("a"), start, is_silent: false }, 9000 * SECOND);
    run(&mut window, 9000 * SECOND, |node, _, _| Some(reply(node, 0, "OK", data)));
    only_result(&window)
}

#[test]
fn later_noop_run_does_not_make_up_for_the_requested_one() {
    let mut data = Value::Object(clean_run(&name("a"), Some(PuppetPoll::SummaryWithLog)).data);
    data["summary"]["events"] = json!({"noop": 1});
    assert_eq!(fetch(true, &data).kind, ResultKind::Unknown);
}

#[test]
fn run_that_an_earlier_command_has_seen_and_that_left_no_summary_has_failed() {
    let disabled = json!({"applying": false, "enabled": false, "lastrun": 400});
    assert_eq!(fetch(true, &disabled).kind, ResultKind::Failed);
    assert_eq!(fetch(false, &disabled).kind, ResultKind::Disabled);
}

#[test]
fn node_cannot_extend_its_time_limit_without_end() {
    let mut window = Window::new(settings(None), vec![name("a")]);

    let end = run(&mut window, Duration::ZERO, |node, _, now| {
        let mut data = json!({
            "initiated_at": 1, "applying": false, "enabled": true, "lastrun": now.as_secs(),
            "summary": {"application": {"run_mode": "user"}},
        });
        if now.is_zero() {
            data["summary"] = "--splaylimit 99999999999".into();
        }
        Some(reply(node, 0, "OK", &data))
    });

    assert_eq!(only_result(&window).kind, ResultKind::Unknown);
    assert!(end < 6000 * SECOND);
}

#[test]
fn second_machine_with_the_same_name_is_not_hidden() {
    for work in [&PuppetRun as &dyn FollowedWork, &ShellRun, &ShellStart] {
        let (node, mut window) =
            (name("a"), Window::new(Settings { work, ..settings(None) }, vec![name("a")]));
        let exit = |code: u8| {
            reply(&node, 0, "OK", &json!({"initiated_at": 1, "handle": "h", "exitcode": code}))
        };
        window.on_discovered(|_| true);
        window.on_sent(&window.startable(), Duration::ZERO);

        window.on_start_reply(&node, &exit(0), SECOND);
        window.on_repeated_reply(&node, &exit(1));

        assert!(window.is_over() && only_result(&window).kind.counts_towards_stop());
    }
}
