//! Runs that must not pass for a deployment, and the explanations in their results.

use std::borrow::Cow;

use super::*;

/// Follows a recorded run of Puppet 8 without the daemon.
fn follow(recording: &str, inputs: &Value) -> Window {
    let recorded: Value =
        serde_json::from_str(include_str!("../../../replies/puppet_run/recorded_logs.json"))
            .unwrap();
    let mut runs = recorded["runs"].as_array().unwrap().iter();
    let recorded = runs.rfind(|run| run["name"] == recording && run["daemon"] == false).unwrap();
    let mut data = recorded["last_run_summary"].clone();
    data["initiated_at"] = recorded["initiated_at"].clone();
    (data["applying"], data["enabled"]) = (false.into(), true.into());
    let settings = Settings {
        inputs: inputs.as_object().unwrap().clone(),
        stop_at: Some(StopAt { allowed: 0, earlier: 0, earlier_successes: None }),
        ..settings(Some(1))
    };
    let mut window = Window::new(settings, vec![name("web1"), name("web2")]);
    run(&mut window, Duration::ZERO, |node, _, _| Some(reply(node, 0, "OK", &data)));
    window
}

fn kinds(window: &Window) -> Vec<ResultKind> {
    window.results().map(|(_, result)| result.kind).collect()
}

fn notes(window: &Window) -> Vec<String> {
    PuppetRun.table_notes(&window.results().collect::<Vec<(_, Cow<'_, _>)>>(), window.settings())
}

#[test]
fn cached_catalog_is_not_done_and_stops_nothing() {
    let window = follow("cached", &json!({}));
    assert_eq!(kinds(&window), [ResultKind::CachedCatalog; 2]);
    let result = only_result(&window);
    assert!(!result.status().is_ok() && result.message.contains("use_cached_catalog=false"));
}

#[test]
fn cached_catalog_is_done_if_it_was_requested() {
    let window = follow("cached", &json!({"use_cached_catalog": true}));
    assert_eq!(kinds(&window), [ResultKind::Changed; 2]);
}

#[test]
fn pending_nodes_are_named_unless_noop_was_requested() {
    let window = follow("noop", &json!({}));
    assert_eq!(kinds(&window), [ResultKind::Pending; 2]);
    assert!(notes(&window)[0].contains("not applied on web1, web2"));
    assert!(notes(&follow("noop", &json!({"noop": true}))).is_empty());
}

#[test]
fn failed_run_counts_its_further_failures_and_quotes_its_exec() {
    let result = only_result(&follow("failures", &json!({})));
    assert!(result.message.starts_with("Exec[migrate]: "), "{}", result.message);
    assert!(result.message.ends_with("one of [0] (and 3 more failed resources)"));
    assert_eq!(result.outputs["exec_output"], "step 1 → ok\nstep 2\nERROR: table orders is locked");
    assert!(!format!("{result:?}").contains("hunter2"));
}

#[test]
fn failed_services_share_their_message_and_get_one_example() {
    let mut window = Window::new(settings(None), vec![name("web1"), name("web2")]);
    run(&mut window, Duration::ZERO, |node, poll, _| {
        let mut reply = clean_run(node, poll);
        let error =
            format!("start failed!\njournalctl log:\nshop[{}]: no port", &node.as_str()[3..]);
        let source = "/Stage[main]/A/Service[shop]/ensure";
        reply.data["logs"] =
            json!([{"time": 1010, "level": "err", "source": source, "msg": error}]);
        reply.data["summary"]["resources"] = json!({"failed": 1});
        Some(reply)
    });

    assert!(window.results().all(|(_, result)| result.message == "Service[shop]: start failed!"));
    let example = "For example, on web1: Service[shop]: start failed!\n    \
                   | journalctl log:\n    | shop[1]: no port";
    assert_eq!(notes(&window), [example]);
}

/// Follows a run that fails after 60 s, on a node whose previous, clean run ended 20 s ahead of its clock.
fn after_clock_was_set_back(since_lastrun: fn(i64) -> i64) -> WorkResult {
    let mut window = Window::new(settings(None), vec![name("a")]);
    run(&mut window, Duration::ZERO, |node, poll, now| {
        let clock = 1000 + now.as_secs();
        let (last_run, failed) = if clock < 1060 { (1020, 0) } else { (1060, 1) };
        let mut reply = clean_run(node, poll);
        reply.time += Duration::from_secs(clock);
        reply.data["lastrun"] = last_run.into();
        reply.data["applying"] = (1050..1060).contains(&clock).into();
        reply.data["summary"]["resources"] = json!({"failed": failed});
        let since = since_lastrun(clock.cast_signed() - last_run);
        reply.data.insert("since_lastrun".to_owned(), since.into());
        Some(reply)
    });
    only_result(&window)
}

#[test]
fn run_from_before_the_clock_was_set_back_is_ignored_even_after_the_clock_has_passed_it() {
    assert_eq!(after_clock_was_set_back(|since| since).message, "1 resource failed");
    let like_node_of_0_9 = |since: i64| since.max(0);
    assert_eq!(after_clock_was_set_back(like_node_of_0_9).message, "1 resource failed");
}
