use serde_json::json;

use super::*;

const EXPECTED: ExpectedRun<'_> =
    ExpectedRun { node: "web1", after: 100, node_clock: None, environment: None };

fn judge(failed: u64, logs: Value) -> RunVerdict {
    let summary = json!({"resources": {"failed": failed}, "time": {"catalog_application": 0.1}});
    let data = json!({"lastrun": 110, "summary": summary, "logs": logs});
    RunSummary(data.as_object().unwrap()).judge(EXPECTED)
}

fn error(time: u64, source: &str, message: &str) -> Value {
    json!({"time": time, "level": "err", "source": source, "msg": message})
}

#[test]
fn failure_is_explained_by_its_cause_and_not_by_a_harmless_error() {
    let logs = [error(101, "Facter", "bad fact"), error(102, "/Stage[main]/A/Exec[b]", "exit 1")];
    let verdict = judge(1, json!(logs));
    assert_eq!(verdict.result, RunResult::Failed("Exec[b]: exit 1".to_owned()));
    assert_eq!(verdict.errors, ["bad fact", "Exec[b]: exit 1"]);
}

#[test]
fn errors_of_an_earlier_run_are_not_quoted() {
    let verdict = judge(2, json!([error(100, "/Exec[old]", "exit 1")]));
    assert_eq!(verdict.result, RunResult::Failed("2 resources failed".to_owned()));
    assert!(verdict.errors.is_empty() && !verdict.is_unconfirmed);
}

#[test]
fn fatal_error_counts_beyond_the_errors_that_are_kept() {
    let mut logs = vec![error(101, "Facter", "bad fact"); ERRORS_MAX];
    logs.push(error(102, "Puppet", "Could not retrieve catalog; skipping run"));
    let verdict = judge(0, json!(logs));
    assert!(matches!(verdict.result, RunResult::Failed(_)));
    assert_eq!(verdict.errors.len(), ERRORS_MAX);
}

#[test]
fn reply_without_a_log_is_unconfirmed() {
    for logs in [json!({}), json!([]), Value::Null] {
        assert!(judge(0, logs).is_unconfirmed);
    }
}

#[test]
fn splay_is_read_from_the_quoted_command() {
    let splay = |summary: &str| splay_seconds(json!({"summary": summary}).as_object().unwrap());
    assert_eq!(splay("using the 'puppet agent --splay --splaylimit 600' command"), Some(600));
    assert_eq!(splay("using the 'puppet agent --no-splay' command"), Some(0));
    assert_eq!(splay("Signalled the running Puppet Daemon"), Some(0));
    assert_eq!(splay("Started a Puppet run in the background"), None);
}

#[test]
fn simulated_run_needs_no_time_for_its_catalog() {
    let interrupted = RunResult::Failed("the run was interrupted".to_owned());
    for (simulated, expected) in [(true, RunResult::Unchanged), (false, interrupted)] {
        let data = json!({"simulated": simulated, "summary": {"resources": {"total": 42}}});
        assert_eq!(RunSummary(data.as_object().unwrap()).judge(EXPECTED).result, expected);
    }
}

#[test]
fn log_from_after_the_clock_of_the_node_belongs_to_an_earlier_run() {
    let data = json!({"summary": {"time": {"catalog_application": 1}}, "logs": [{"time": 500}]});
    let expected = ExpectedRun { node_clock: Some(110), ..EXPECTED };
    assert!(RunSummary(data.as_object().unwrap()).judge(expected).is_unconfirmed);
}

#[test]
fn changes_beyond_the_limit_make_the_list_incomplete() {
    let change = |number| {
        let source = format!("/Stage[main]/A/File[/ssl/web1/{number:03}]/ensure");
        json!({"time": 101, "level": "notice", "source": source, "msg": "created"})
    };
    let resources = json!({"changed": 101, "out_of_sync": 101});
    let data =
        json!({"summary": {"resources": resources}, "logs": Vec::from_iter((0..101).map(change))});

    let changes = RunSummary(data.as_object().unwrap()).changes(EXPECTED);

    assert_eq!((changes.names.len(), changes.is_incomplete), (100, true));
    assert_eq!(changes.names[0], "File[/ssl/NODE/000]");
}

#[test]
fn failed_package_is_explained_by_the_error_of_apt() {
    for (output, reason) in [
        (
            include_str!("../../../../../common/puppet/tests/apt/unknown.txt"),
            "E: Unable to locate package nope",
        ),
        (
            include_str!("../../../../../common/puppet/tests/apt/dependency.txt"),
            "Depends: libgone (>= 2)",
        ),
        (
            include_str!("../../../../../common/puppet/tests/apt/postinst.txt"),
            "nginx: [emerg] unknown",
        ),
    ] {
        let message = format!(
            "change from 'purged' to 'present' failed: Execution of '/usr/bin/apt-get -q -y install a' returned 100: {output}"
        );
        let logs = [error(101, "/Stage[main]/A/Package[a]/ensure", &message)];

        let data = json!({"lastrun": 110, "summary": {"resources": {"failed": 1}}, "logs": logs});
        let text = RunSummary(data.as_object().unwrap()).failures(EXPECTED).message().unwrap();

        assert!(text.starts_with("Package[a]: ") && text.contains(reason), "{text}");
        assert!(!text.contains("Reading package lists"), "{text}");
    }
}
