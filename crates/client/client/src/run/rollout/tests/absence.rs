//! Nodes that are offline in their turn, or fall silent after their start.

use super::*;

fn names(names: &[&str]) -> Vec<Identity> {
    names.iter().copied().map(name).collect()
}

fn stopping_at_first_failure(slots: usize) -> Settings {
    Settings {
        stop_at: Some(StopAt { allowed: 0, earlier: 0, earlier_successes: None }),
        ..settings(Some(slots))
    }
}

/// Runs Puppet on nodes that are online whenever `is_online` is true. Returns the starts, and the end.
fn roll_out(
    window: &mut Window,
    begin: u64,
    is_online: impl Fn(&str, u64) -> bool,
) -> (Vec<(String, u64)>, u64) {
    let mut starts = Vec::new();
    let end = drive(window, Duration::from_secs(begin), |node, request, now| {
        starts.extend((*request == Request::Start).then(|| (node.to_string(), now.as_secs())));
        is_online(node.as_str(), now.as_secs()).then(|| match request {
            Request::Ping => pong(node),
            Request::Start => clean_run(node, None),
            Request::Poll(poll) => clean_run(node, Some(puppet_poll(poll))),
        })
    });
    (starts, end.as_secs())
}

#[test]
fn offline_node_is_missed_and_stops_nothing() {
    let mut window = Window::new(stopping_at_first_failure(1), names(&["a", "b"]));

    let (starts, end) = roll_out(&mut window, 0, |node, _| node != "a");

    assert_eq!(starts, [("b".to_owned(), 1)]);
    assert_eq!(Vec::from_iter(window.missed()), [&name("a")]);
    assert!(window.take_changes().contains(&(name("a"), Change::Missed)));
    assert!((14..20).contains(&end), "{end}");
}

#[test]
fn node_that_returns_starts_after_the_others_and_ten_seconds_later() {
    let others: Vec<_> = (0..20).map(|number| name(&format!("n{number:02}"))).collect();
    for (others, earliest) in [(&others[..1], 12), (&others[..], 60)] {
        let mut window = Window::new(settings(Some(1)), [&[name("a")], others].concat());

        let (starts, _) = roll_out(&mut window, 0, |node, now| node != "a" || now > 0);

        let (last, at) = starts.last().unwrap();
        assert!(last == "a" && *at >= earliest, "{starts:?}");
        assert_eq!(window.tally().done, others.len() + 1);
    }
}

#[test]
fn row_of_offline_nodes_hardly_delays_the_next_one() {
    let mut window = Window::new(settings(Some(1)), names(&["a", "b", "c", "d", "e", "f", "g"]));
    let mut rounds = Vec::new();

    for now in [0, 500, 1000].map(Duration::from_millis) {
        window.advance(now);
        rounds.push(window.take_pings(now, |_| true).len());
    }

    assert_eq!(rounds, [1, 2, 4]);
}

#[test]
fn old_reply_to_a_ping_starts_no_node() {
    let mut window = Window::new(settings(Some(1)), names(&["a", "b", "c"]));

    // `b` and `c` are pinged together, and `c` leaves while `b` is at work.
    let mut starts = Vec::new();
    drive(&mut window, Duration::ZERO, |node, request, now| {
        starts.extend((*request == Request::Start).then(|| node.to_string()));
        let is_online = node.as_str() == "b" || (node.as_str() == "c" && now <= SECOND);
        is_online.then(|| match request {
            Request::Ping => pong(node),
            Request::Start => clean_run(node, None),
            Request::Poll(poll) => clean_run(node, Some(puppet_poll(poll))),
        })
    });

    assert_eq!((starts, window.tally().missed), (vec!["b".to_owned()], 2));
}

#[test]
fn rollout_waits_for_a_reboot_and_starts_no_other_node_meanwhile() {
    let mut window = Window::new(stopping_at_first_failure(1), names(&["a", "b"]));

    let (starts, _) = roll_out(&mut window, 0, |node, now| node != "a" || !(1..500).contains(&now));

    assert!(starts[1].1 >= 500, "{starts:?}");
    assert_eq!(window.tally().done, 2);
}

#[test]
fn wait_ends_ten_minutes_after_the_last_reply_or_at_the_time_limit() {
    for (limit, expected) in [(1800, 600), (200, 200)] {
        let limits = RunLimits { end: limit * SECOND, ..RunLimits::default() };
        let settings = Settings { limits, ..stopping_at_first_failure(1) };
        let mut window = Window::new(settings, names(&["a", "b"]));

        let (starts, end) = roll_out(&mut window, 0, |_, now| now == 0);

        assert_eq!((starts.len(), end), (1, expected + 1));
        assert!(window.take_changes().contains(&(name("a"), Change::LastReply(Duration::ZERO))));
    }
}

#[test]
fn later_command_waits_only_for_the_rest_of_the_ten_minutes() {
    for (begin, expected) in [(300, 700..702), (900, 960..980)] {
        let mut window = Window::new(settings(None), Vec::new());
        let run = AcceptedRun {
            initiated_at: 1000,
            splay_seconds: 0,
            has_appeared: true,
            future_lastrun: None,
        };
        let acceptance = Some(Acceptance::PuppetRun(run));
        let start = Start { sent_ms: 0, acceptance, last_reply_ms: Some(100_000) };
        window.resume(
            EarlierStart { node: name("a"), start, is_silent: true },
            Duration::from_secs(begin),
        );

        let (_, end) = roll_out(&mut window, begin, |_, _| false);

        assert!(expected.contains(&end), "{end}");
    }
}

#[test]
fn command_does_not_wait_for_a_node_that_refuses_its_polls() {
    let mut window = Window::new(settings(None), names(&["a"]));

    let end = run(&mut window, Duration::ZERO, |node, poll, _| {
        Some(poll.map_or(clean_run(node, None), |_| reply(node, 1, "denied", &json!({}))))
    });

    assert!(end < 10 * SECOND);
}
