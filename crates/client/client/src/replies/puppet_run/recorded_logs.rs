//! Reads the logs of real runs of Puppet 7 and 8, with and without the daemon.

use super::*;

/// Returns the summary of each recorded run of this name, with the run that it describes.
fn runs(name: &str) -> Vec<(Data, ExpectedRun<'static>)> {
    let recorded: Value = serde_json::from_str(include_str!("recorded_logs.json")).unwrap();
    let runs = recorded["runs"].as_array().unwrap().iter().filter(|run| run["name"] == name);
    let read = |run: &Value| {
        let after = run["initiated_at"].as_u64().unwrap();
        let expected =
            ExpectedRun { node: "web1.example.net", after, node_clock: None, environment: None };
        (run["last_run_summary"].as_object().unwrap().clone(), expected)
    };
    let runs: Vec<_> = runs.map(read).collect();
    assert_eq!(runs.len(), 4, "{name}");
    runs
}

#[test]
fn changes_are_the_resources_without_containers_and_skipped_ones() {
    let names = [
        "Exec[/bin/echo a]/b hunter2-title]",
        "Exec[reload]",
        "File[/srv/a[1]]",
        "File[/srv/app.conf]",
        "File[/srv/spool/old]",
        "File[/srv/vhost-shop]",
        "Notify[hello]",
        "Service[app]",
    ];
    for (data, expected) in runs("noop").into_iter().chain(runs("changed")) {
        let changes = RunSummary(&data).changes(expected);
        assert_eq!(changes.names, names);
        assert!(!changes.is_incomplete);
    }
}

#[test]
fn changes_are_incomplete_if_the_log_lacks_a_resource() {
    for (mut data, expected) in runs("hidden") {
        let changes = RunSummary(&data).changes(expected);
        assert_eq!(changes.names, ["File[/srv/app.conf]", "Service[app]"]);
        assert!(changes.is_incomplete);

        data.remove("logs");
        assert!(RunSummary(&data).changes(expected).is_incomplete);
    }
}

#[test]
fn cached_catalog_is_revealed_with_and_without_the_daemon() {
    for name in ["cached", "noop", "changed", "hidden", "warning"] {
        for (data, expected) in runs(name) {
            assert_eq!(
                RunSummary(&data).has_used_cached_catalog(expected),
                name == "cached",
                "{name}"
            );
        }
    }
}

#[test]
fn skipped_plugins_are_not_taken_for_a_cached_catalog() {
    let (mut data, expected) = runs("cached").pop().unwrap();
    let error =
        serde_json::json!({"level": "err", "source": "Puppet", "msg": "Error 500 on SERVER"});
    data["logs"].as_array_mut().unwrap().push(error);
    assert!(!RunSummary(&data).has_used_cached_catalog(expected));
}

#[test]
fn failures_are_equal_in_all_runs_and_have_only_the_output_of_failed_execs() {
    let mut shared = std::collections::BTreeSet::new();
    for (data, expected) in runs("failures") {
        let RunFailures { listed, further } = RunSummary(&data).failures(expected);

        let [migrate, file, reload, service] = listed.as_slice() else { panic!("{listed:?}") };
        assert_eq!(further, 3);
        assert_eq!(migrate.output, ["step 1 → ok", "step 2", "ERROR: table orders is locked"]);
        assert_eq!(reload.output, ["syntax error in line 3"]);
        assert!(file.headline.contains("/srv/no/such/file*.lock"), "{file:?}");
        assert!(service.headline.ends_with("Systemd start for shop failed!"), "{service:?}");
        assert!(service.quoted.iter().any(|line| line.contains("Address already in use")));
        assert!(!format!("{listed:?}").contains("hunter2"));
        shared.insert(listed.into_iter().map(|failure| failure.headline).collect::<Vec<_>>());
    }
    assert_eq!(shared.len(), 1, "{shared:?}");
}

#[test]
fn changes_of_a_failed_run_lack_the_failed_resources() {
    for (data, expected) in runs("failures") {
        let changes = RunSummary(&data).changes(expected);
        assert_eq!(changes.names, ["Exec[talks]", "File[/srv/app.conf]"]);
        assert!(!changes.is_incomplete);
    }
}
