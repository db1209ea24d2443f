//! Replays the replies that Choria's agent has given with a real Puppet.

use super::*;

fn situations() -> Vec<Value> {
    let recorded: Value = serde_json::from_str(include_str!("recordings.json")).unwrap();
    recorded["situations"].as_array().unwrap().clone()
}

/// Follows a recorded run whose polls see these states. The last one lasts.
fn replay(situation: &Value, states: &[&Value]) -> WorkResult {
    let inputs = situation["request"].as_object().unwrap().clone();
    let settings = Settings { inputs, ..settings(None) };
    let mut window = Window::new(settings, vec![name("web1.example.net")]);
    let mut polls = 0_usize;
    run(&mut window, Duration::ZERO, |node, poll, _| {
        polls += usize::from(poll == Some(PuppetPoll::Status));
        let state = states[polls.saturating_sub(1).min(states.len() - 1)];
        let runonce = &situation["runonce"];
        Some(match poll {
            None => {
                let status = u8::try_from(runonce["statuscode"].as_u64().unwrap()).unwrap();
                reply(node, status, runonce["statusmsg"].as_str().unwrap_or("OK"), &runonce["data"])
            }
            Some(PuppetPoll::Status) => reply(node, 0, "OK", state),
            Some(PuppetPoll::SummaryWithLog | PuppetPoll::Summary) => {
                let summary =
                    state.get("last_run_summary").unwrap_or(&situation["last_run_summary"]);
                reply(node, 0, "OK", summary)
            }
        })
    });
    only_result(&window)
}

fn replay_whole(situation: &Value) -> WorkResult {
    replay(situation, &Vec::from_iter(situation["status"].as_array().unwrap()))
}

#[test]
fn every_recording_gets_its_result() {
    assert_eq!(situations().len(), 39);
    for situation in situations() {
        let result = replay_whole(&situation);
        let word = if result.is_unconfirmed() { "unconfirmed" } else { result.kind.word() };
        assert_eq!(word, situation["rule"], "{}: {result:?}", situation["name"]);
    }
}

#[test]
fn no_failed_run_is_a_plain_success_whichever_states_the_polls_miss() {
    let has_failed = |it: &Value| it["truth"] == "failed" || it["truth"] == "not run";
    for situation in situations().into_iter().filter(has_failed) {
        let (last, earlier) = situation["status"].as_array().unwrap().split_last().unwrap();
        for seen in 0..1 << earlier.len() {
            let states = earlier.iter().enumerate().filter(|(index, _)| seen & (1 << index) != 0);
            let states: Vec<_> = states.map(|(_, state)| state).chain([last]).collect();
            let result = replay(&situation, &states);
            assert!(!result.kind.is_done() || result.is_unconfirmed(), "{}", situation["name"]);
        }
    }
}

#[test]
fn results_quote_errors_but_no_diff() {
    let result_of = |wanted: &str| {
        replay_whole(&situations().into_iter().find(|it| it["name"] == wanted).unwrap())
    };
    for (situation, message) in [
        ("compile-cached", "Unknown variable: 'prot' (file: web.pp, line: 7)"),
        ("server-down", "Could not retrieve catalog from remote server: No more routes to puppet"),
        ("sigterm", "the run was interrupted"),
        ("disabled", "disabled (freeze by bob)"),
    ] {
        assert_eq!(result_of(situation).message, message);
    }
    assert_eq!(result_of("notify-err").note(), "error: disk is old");
    assert!(!format!("{:?}", result_of("changed")).contains("password"));
}
