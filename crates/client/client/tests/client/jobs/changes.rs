//! A change does not pass over a known node that is offline, even without `--job` and `--strict`.

use antiphon_reach::Absence::{Disconnected, Stopped};

use super::{JOB, Site, Us, assert_ends, offered};
use crate::support::{good, run_in};

const MISSED: &str = "Missed in eu: db (stopped)\n";
const RETIRE: &str =
    "an operator can retire it at a gateway: antiphon region forget eu --node NAME\n";
const CHANGE: &str = "{name: disable, on: fleet, action: puppet.disable}";
const QUESTION: &str = "{name: status, on: fleet, action: puppet.status}";

async fn without_db() -> Site {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    site.lists.set(&["db"], Stopped);
    site
}

#[tokio::test(start_paused = true)]
async fn change_for_all_nodes_exits_with_1() {
    let site = without_db().await;
    for line in [JOB, "req puppet disable -A puppet -j", "req puppet disable --batch 1"] {
        let ended = site.run(line, &[]).await;
        assert_ends(&ended, 1, MISSED);
        assert_ends(&ended, 1, RETIRE);
    }
    for set in ["{}", "{agents: [puppet]}"] {
        assert_ends(&site.run(&site.playbook(set, CHANGE), &[]).await, 1, MISSED);
    }
}

#[tokio::test(start_paused = true)]
async fn task_exits_with_1_unless_it_changes_nothing() {
    let (site, _) = Site::of_machines(&["a"]).await;
    site.lists.set(&["db"], Stopped);
    let task = site.task();
    site.write("shop/tasks/deploy.json", r#"{"supports_noop": true}"#);

    assert_ends(&site.run(&task, &[]).await, 1, MISSED);
    assert_ends(&site.run(&format!("{task} --noop"), &[]).await, 0, MISSED);
}

#[tokio::test(start_paused = true)]
async fn offered_option_exits_with_0_once_the_node_has_the_change() {
    let site = without_db().await;
    let file = offered(&site.run(JOB, &[]).await).unwrap();
    assert_ends(&site.run(JOB, &[&file]).await, 1, MISSED);

    site.connect(&["db"]).await;

    assert_eq!(site.run(JOB, &[&file]).await.code(), 0);
    assert_eq!(site.acted(), ["a", "b.far.us", "db"]);
}

#[tokio::test(start_paused = true)]
async fn questions_limits_and_accepted_nodes_keep_exit_code_0() {
    let site = without_db().await;
    let list = site.write("excluded", "db\n");
    for line in [
        "req puppet status",
        "req puppet disable --limit 1",
        "req puppet disable --allow-missing-regions eu",
        &format!("req puppet disable --except {list}"),
    ] {
        let ended = site.run(line, &[]).await;
        assert!(ended.code() == 0 && !ended.out.contains("Missed"), "{line}: {ended:?}");
    }
    for (set, step) in [("{}", QUESTION), ("{limit: 1}", CHANGE)] {
        assert_eq!(site.run(&site.playbook(set, step), &[]).await.code(), 0, "{set} {step}");
    }
    assert_eq!(site.run(&site.playbook("{}", CHANGE), &[&list]).await.code(), 0);
}

#[tokio::test(start_paused = true)]
async fn nodes_without_names_count_unless_their_region_may_be_missing() {
    let (site, _) = Site::with_us(Us::Disconnected(2), &[("a", good), ("b.far.us", good)]).await;

    assert_ends(&site.run(JOB, &[]).await, 1, "Missed in us: 2 nodes (not connected)");
    assert_eq!(site.run(&format!("{JOB} --allow-missing-regions u*"), &[]).await.code(), 0);
}

#[tokio::test(start_paused = true)]
async fn change_with_a_filter_names_the_node_on_standard_output() {
    let site = without_db().await;
    for line in ["req puppet disable -C web", &site.playbook("{classes: [web]}", CHANGE)] {
        let ended = site.run(line, &[]).await;
        assert!(ended.out.contains(MISSED) && ended.out.ends_with(RETIRE), "{ended:?}");
        assert!(ended.code() == 0 && !ended.err.contains("Missed"), "{ended:?}");
    }
    let question = site.run("req puppet status -C web", &[]).await;
    assert!(!format!("{}{}", question.out, question.err).contains("Missed"), "{question:?}");
}

#[tokio::test(start_paused = true)]
async fn result_for_a_program_has_no_further_line() {
    let site = without_db().await;
    let playbook = format!("{} -j", site.playbook("{classes: [web]}", CHANGE));
    let requests =
        ["-j", "-o yaml", "--senders"].map(|it| format!("req puppet disable -C web {it}"));
    for line in requests.iter().chain([&playbook]) {
        let ended = site.run(line, &[]).await;
        assert_ends(&ended, 0, MISSED);
        assert!(!ended.out.contains("Missed"), "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn filter_with_several_agents_exits_with_1_too() {
    let site = without_db().await;
    site.lists.set(&["db"], Disconnected);
    for line in ["req puppet disable -A nginx", "req puppet disable -A nginx -I /db/"] {
        assert_ends(&site.run(line, &[]).await, 1, "Missed in eu: db");
    }
    let by_pattern = site.run("req puppet disable -A /^ng/", &[]).await;
    assert_ends(&by_pattern, 0, "These nodes may not match the filter");
}

#[tokio::test(start_paused = true)]
async fn playbook_may_read_all_nodes_and_change_only_some() {
    let site = without_db().await;
    let steps = format!("{QUESTION}, {}", CHANGE.replace("fleet", "web"));
    let line = site.playbook("{}, web: {classes: [web]}", &steps);

    assert_ends(&site.run(&line, &[]).await, 0, MISSED);
}

#[tokio::test(start_paused = true)]
async fn terminal_gets_the_names_once() {
    let site = without_db().await;
    for (line, code) in [(JOB, 1), ("req puppet disable -C web", 0)] {
        let client = &mut site.client(&[]).await;
        let ended = run_in(client, &format!("{line} --np"), "", &site.terminal()).await;
        assert_ends(&ended, code, MISSED);
        assert_eq!(offered(&ended).is_some(), code == 1, "{ended:?}");
        assert!(!ended.out.contains(MISSED), "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn error_after_the_first_step_exits_with_2() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    let runs = site.home.path().join(".local/state/antiphon/playbooks");
    let script =
        format!("for run in {}/roll-*/; do mkdir \"$run/report.json\"; done", runs.display());
    let script = site.write("block.sh", &script);
    let steps = format!("{CHANGE}, {{name: block, command: [/bin/sh, {script}]}}");
    let line = site.playbook("{}", &steps);
    // The paused clock would skip the step's timeout while its program runs.
    tokio::time::resume();

    assert_ends(&site.run(&line, &[]).await, 2, "report.json");
    assert_eq!(site.acted(), ["a", "b.far.us"]);
}
