//! Shell commands: the replies that were recorded from both kinds of node, their output, and their slots.

use super::*;
use crate::run::rollout::shell::output::BEYOND_THE_END;

const NODES: [&str; 2] = ["choria", "antiphon"];

fn situations() -> Vec<Value> {
    let recorded: Value = serde_json::from_str(include_str!("commands.json")).unwrap();
    recorded["situations"].as_array().unwrap().clone()
}

fn window_for(work: &'static dyn FollowedWork, inputs: &Value, nodes: &[&str]) -> Window {
    let inputs = inputs.as_object().unwrap().clone();
    let nodes = nodes.iter().copied().map(name).collect();
    Window::new(Settings { work, inputs, ..settings(Some(1)) }, nodes)
}

/// Converts a recorded reply, which is `null` if it was lost.
fn recorded(node: &Identity, recording: &Value) -> Option<RpcReply> {
    let status = u8::try_from(recording["statuscode"].as_u64()?).unwrap();
    Some(reply(node, status, recording["statusmsg"].as_str().unwrap_or("OK"), &recording["data"]))
}

/// Returns the handle that occurs first in the replies.
fn handle_in(replies: &Value) -> String {
    let pattern = regex::Regex::new("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}").unwrap();
    let text = format!("{}{}{replies}", replies["start"], replies["list"]);
    pattern.find(&text).map_or("handle", |found| found.as_str()).to_owned()
}

/// Follows a recorded command. `list` is the reply for the recordings that have none.
fn replay_start(replies: &Value, status: &Value, list: Option<Value>) -> WorkResult {
    let handle = handle_in(replies);
    let started = json!({"statuscode": 0, "data": {"handle": handle}});
    let list = list.map(|entry| json!({"statuscode": 0, "data": {"jobs": {handle: entry}}}));
    let list = replies.get("list").cloned().or(list).unwrap_or_default();
    let mut window = window_for(&ShellStart, &json!({}), &["a"]);
    drive(&mut window, Duration::ZERO, |node, request, _| match request {
        Request::Ping => Some(pong(node)),
        Request::Start => recorded(node, replies.get("start").unwrap_or(&started)),
        Request::Poll(poll) if poll.action == "list" => recorded(node, &list),
        Request::Poll(poll) => {
            let is_far = |name: &str| poll.inputs[name] == BEYOND_THE_END;
            let far = replies
                .get("status far")
                .filter(|_| is_far("stdout_offset") && is_far("stderr_offset"));
            recorded(node, far.unwrap_or(status))
        }
    });
    only_result(&window)
}

/// Returns each recorded state of a command that `status` has shown, or `null` if there is none.
fn states(replies: &Value) -> Vec<&Value> {
    let keys = ["status", "status at once", "status after end", "status after kill"];
    let states: Vec<_> = keys.iter().filter_map(|key| replies.get(key)).collect();
    if states.is_empty() { vec![&Value::Null] } else { states }
}

/// Returns the result that a client should report for an action on a kind of node.
fn right<'a>(situation: &'a Value, action: &str, node: &str) -> &'a str {
    let right = &situation["right"];
    let keys = [format!("{action} on {node}"), action.to_owned(), node.to_owned()];
    let word = keys.iter().find_map(|key| right.get(key)).unwrap_or(right);
    word.as_str().unwrap().split(',').next().unwrap()
}

#[test]
fn every_recorded_start_gets_its_result() {
    let mut replayed = 0;
    for situation in situations() {
        for node in NODES {
            let Some(replies) = situation.get(node) else { continue };
            let has_start = ["start", "list"].iter().any(|key| replies.get(key).is_some());
            if !has_start
                && replies.as_object().unwrap().keys().all(|key| !key.starts_with("status"))
            {
                continue;
            }
            let expected = match (situation["name"].as_str().unwrap(), node) {
                // These recordings have no start of this client, or no poll that was not lost.
                ("other-caller", _) | ("server-restart", "antiphon") => "unknown",
                // Only the sender of `kill` could know, and the client never sends it.
                ("kill-handled", "choria") => "succeeded",
                ("kill-ignored", "choria") => "unknown",
                // The recorded node has reported the end too early.
                ("kill-ignored", "antiphon") => "failed",
                _ => right(&situation, "start", node),
            };
            for status in states(replies) {
                let result = replay_start(replies, status, Some(json!({"signal": 0})));
                assert_eq!(
                    result.kind.word(),
                    expected,
                    "{} on {node}: {result:?}",
                    situation["name"]
                );
            }
            replayed += 1;
        }
    }
    assert_eq!(replayed, 58);
}

#[test]
fn no_recorded_start_succeeds_without_a_usable_list() {
    for situation in situations() {
        for mut replies in NODES.iter().filter_map(|node| situation.get(node).cloned()) {
            let refused = json!({"statuscode": 1, "statusmsg": "not authorized", "data": {}});
            let empty = json!({"statuscode": 0, "data": {"jobs": {}}});
            for list in [Value::Null, refused, empty] {
                replies["list"] = list;
                let result = replay_start(&replies, states(&replies)[0], None);
                assert!(!result.kind.is_done(), "{}: {result:?}", situation["name"]);
            }
        }
    }
}

#[test]
fn every_recorded_run_gets_its_result() {
    let mut hidden = Vec::new();
    for situation in situations() {
        for node in NODES {
            let Some(run) = situation[node].get("run") else { continue };
            let mut window = window_for(&ShellRun, &json!({}), &["a"]);

            drive(&mut window, Duration::ZERO, |node, request, _| {
                if *request == Request::Ping { Some(pong(node)) } else { recorded(node, run) }
            });

            let (result, situation_name) =
                (only_result(&window), situation["name"].as_str().unwrap());
            let expected = if run.is_null() { "unknown" } else { right(&situation, "run", node) };
            if node == "choria" && result.kind.is_done() && expected == "failed" {
                hidden.push(situation_name.to_owned());
            } else {
                assert_eq!(result.kind.word(), expected, "{situation_name} on {node}");
            }
        }
    }
    // The reply to `run` does not reveal a signal.
    assert_eq!(hidden, ["sigkill", "sigsegv", "sigkill-bash", "sigkill-exec-suffix"]);
}

/// Follows a failed command that has printed this, on a kind of node. Returns its result, and the polls.
fn fetch_output(stdout: &[u8], kind: &str) -> (WorkResult, usize) {
    let mut window = window_for(&ShellStart, &json!({}), &["a"]);
    let mut polls = 0;
    drive(&mut window, Duration::ZERO, |node, request, _| {
        let Request::Poll(poll) = request else {
            return Some(reply(node, 0, "OK", &json!({"handle": "h"})));
        };
        polls += 1;
        let offset = usize::try_from(poll.inputs["stdout_offset"].as_u64().unwrap()).unwrap();
        let rest = stdout.get(offset..).unwrap_or_default();
        let text = match (kind, std::str::from_utf8(rest)) {
            ("choria", Err(_)) => return Some(reply(node, 1, "Cannot decode output", &json!({}))),
            ("choria", Ok(_)) if rest.len() > 700_000 => return None,
            ("choria", Ok(text)) => text.into(),
            _ => String::from_utf8_lossy(&rest[..rest.len().min(260_000)]),
        };
        Some(reply(
            node,
            0,
            "OK",
            &json!({"status": "stopped", "exitcode": 100, "stdout": text, "stderr": ""}),
        ))
    });
    (only_result(&window), polls)
}

#[test]
fn end_of_large_or_undecodable_output_is_found() {
    let end = b"E: disk full\n".as_slice();
    let line = "unpacking a package → done\n".as_bytes();
    for kind in NODES {
        for beginning in
            [line.repeat(20_000), line.repeat(110_000), line.repeat(700_000), b"caf\xe9\n".to_vec()]
        {
            let (result, polls) = fetch_output(&[&beginning, end].concat(), kind);

            let stdout = result.outputs["stdout"].as_str().unwrap();
            assert!(
                stdout.ends_with("E: disk full\n") && stdout.len() <= 64 << 10,
                "{kind}: {result:?}"
            );
            assert_eq!(
                (result.kind, result.message.as_str()),
                (ResultKind::Failed, "exit code 100")
            );
            assert!(
                polls <= 40
                    && (beginning.len() < 100
                        || result.note() == "only the end of stdout was fetched")
            );
        }
    }
}

#[test]
fn long_output_within_the_limit_is_whole() {
    let printed = "unpacking\n".repeat(5000);
    let (result, polls) = fetch_output(printed.as_bytes(), "antiphon");
    assert_eq!((result.outputs["stdout"].as_str(), result.note(), polls), (Some(&*printed), "", 4));
}

#[test]
fn short_output_is_whole_after_one_poll_for_each_stream() {
    let (result, polls) = fetch_output(b"one\ntwo\n", "choria");
    assert_eq!(
        (result.outputs["stdout"].as_str(), result.note(), polls),
        (Some("one\ntwo\n"), "", 3)
    );
}

#[test]
fn output_that_cannot_be_fetched_does_not_change_the_result() {
    let (result, _) = fetch_output(b"caf\xe9", "choria");
    assert_eq!((result.kind, result.note()), (ResultKind::Failed, "stdout could not be fetched"));
}

/// Runs a window whose nodes reply to pings, and otherwise with this data. Returns the starts, and the end.
fn starts_with(window: &mut Window, begin: u32, data: Option<&Value>) -> (Vec<u64>, u64) {
    let mut starts = Vec::new();
    let end = drive(window, begin * SECOND, |node, request, now| {
        starts.extend((*request == Request::Start).then_some(now.as_secs()));
        if *request == Request::Ping {
            Some(pong(node))
        } else {
            data.map(|data| reply(node, 0, "OK", data))
        }
    });
    (starts, end.as_secs())
}

#[test]
fn command_that_runs_at_its_limit_keeps_its_slot_in_this_command_and_the_next() {
    let running = json!({"handle": "h", "status": "running"});
    let mut first = window_for(&ShellStart, &json!({}), &["a", "b"]);
    let mut second = window_for(&ShellStart, &json!({}), &["b"]);
    let start =
        Start { acceptance: Some(Acceptance::Command { handle: "h".to_owned() }), ..Start::at(0) };
    second.resume(EarlierStart { node: name("a"), start, is_silent: true }, 9000 * SECOND);

    assert_eq!(starts_with(&mut first, 0, Some(&running)), (vec![0], 1801));
    assert_eq!(starts_with(&mut second, 9000, Some(&running)), (vec![], 9001));

    for window in [first, second] {
        assert_eq!(only_result(&window).message, "still running after 30m");
        assert_eq!(Vec::from_iter(window.blocking()), [&name("a")]);
    }
}

#[test]
fn unanswered_run_that_fills_the_window_ends_the_command() {
    let mut window = window_for(&ShellRun, &json!({}), &["a", "b"]);

    assert_eq!(starts_with(&mut window, 0, None), (vec![0], 23));
    assert_eq!(Vec::from_iter(window.blocking()), [&name("a")]);
}

#[test]
fn unanswered_run_keeps_its_slot_in_later_commands_until_its_limit() {
    let succeeded = json!({"success": true, "exitcode": 0});
    for (inputs, limit) in [(json!({}), 1800), (json!({"timeout": 60}), 60)] {
        for (begin, expected) in [(limit - 1, 0), (limit, 1)] {
            let mut window = window_for(&ShellRun, &inputs, &["b"]);
            window.resume(
                EarlierStart { node: name("a"), start: Start::at(0), is_silent: true },
                begin * SECOND,
            );

            let (starts, _) = starts_with(&mut window, begin, Some(&succeeded));

            assert_eq!(starts.len(), expected, "{inputs} at {begin}");
        }
    }
}

#[test]
fn run_with_undecodable_output_holds_no_slot_in_a_later_command() {
    let mut window = window_for(&ShellRun, &json!({}), &["b"]);
    let start = Start { last_reply_ms: Some(500), ..Start::at(0) };
    window.resume(EarlierStart { node: name("a"), start, is_silent: true }, SECOND);

    assert_eq!(starts_with(&mut window, 1, None).0, [1]);
}

#[test]
fn client_waits_for_the_reply_to_a_run_with_a_long_timeout() {
    let time = |inputs: Value| {
        ShellRun.rules().reply_time(
            180 * SECOND,
            inputs.as_object().unwrap(),
            RunLimits::default().end,
        )
    };
    assert_eq!(
        [json!({}), json!({"timeout": 5}), json!({"timeout": 600})].map(time),
        [180, 180, 610].map(Duration::from_secs)
    );
}
