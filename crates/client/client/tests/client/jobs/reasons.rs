//! A failed command shows its last lines. Jobs and HTML reports keep only those of standard error.

use std::fs;

use serde_json::{Value, json};

use super::{Site, Us};
use crate::puppet_nodes::with;
use crate::support::ok;

const SECRET: &str = "correct-horse-battery-staple";

/// Simulates a node whose command fails in a way that depends on its name.
fn shell(name: &str, body: &Value) -> Vec<String> {
    if body == "ping" {
        return vec!["pong".to_owned()];
    }
    if name == "refusing" {
        let message = format!("{} {SECRET}", "a".repeat(985));
        return vec![json!({"statuscode": 1, "statusmsg": message, "data": {}}).to_string()];
    }
    let (code, stdout, stderr) = match name {
        "full1" | "full2" => (1, "private", format!("first\nsecond\nthird\ndisk full on {name}\n")),
        "locked" => (1, "private", "table locked\n".to_owned()),
        "mute" => (1, "private key is missing", String::new()),
        // The line is cut in the middle of the secret.
        "leaky" => (1, "", format!("{} {SECRET} {}", "a".repeat(130), "b".repeat(400))),
        "colourful" => {
            (1, "", SECRET.replace("horse", "\u{1b}[01;31m\u{1b}[Khorse\u{1b}[m\u{1b}[K"))
        }
        _ => (0, "private", "a warning".to_owned()),
    };
    vec![ok(body, json!({"success": true, "exitcode": code, "stdout": stdout, "stderr": stderr}))]
}

async fn site(nodes: &[&'static str]) -> (Site, super::Switch) {
    let (site, us) = Site::with_us(Us::Disconnected(0), &[]).await;
    for node in nodes {
        site.start(&[(node, shell)]).await;
    }
    site.lists.set(nodes, antiphon_reach::Absence::Silent);
    (site, us)
}

const NODES: [&str; 5] = ["full1", "full2", "good", "locked", "mute"];

/// Runs a playbook with one command, and returns its output, the job's file and the HTML report.
async fn play(site: &Site, keys: &str) -> [String; 3] {
    let step =
        format!("{{name: up, on: fleet, action: shell.run, inputs: {{command: x}}, {keys}}}");
    let line = site.playbook("{}", &step);
    let path = line.rsplit(' ').next().unwrap();
    fs::write(path, fs::read_to_string(path).unwrap() + "inputs: {token: {secret: true}}\n")
        .unwrap();
    let ended = site.run(&format!("{line} token={SECRET} --job up"), &[]).await;
    let page = site.write("run.html", "");
    site.run(&format!("playbook show --html {page}"), &[]).await;
    let job = fs::read_to_string(site.file_of("up").await).unwrap();
    [ended.out, job, fs::read_to_string(page).unwrap()]
}

fn assert_keeps_only_standard_error(text: &str) {
    assert!(text.contains("exit code 1: second | third | disk full on NODE"), "{text}");
    assert!(text.contains("exit code 1: table locked"), "{text}");
    assert!(!text.contains("private") && !text.contains("a warning"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn table_shows_why_commands_with_the_same_exit_code_have_failed() {
    let (site, _us) = site(&NODES).await;

    let ended = site.run_with_options("req shell run command=x --wait --group --job up").await;

    for row in [
        "full[1-2]\n    | private\n    | second\n    | third\n    | disk full on NODE\n",
        "locked\n    | private\n    | table locked\n",
        "mute\n    | private key is missing\n",
    ] {
        assert!(ended.out.contains(row), "{}", ended.out);
    }
    assert_keeps_only_standard_error(&fs::read_to_string(site.file_of("up").await).unwrap());
}

#[tokio::test(start_paused = true)]
async fn message_in_json_is_only_the_exit_code() {
    let (site, _us) = site(&["locked"]).await;
    let result = site.run_with_options("req shell run command=x --wait -j").await.json();
    let reply = &result["replies"][0];
    assert_eq!([&reply["data"]["message"], &reply["statusmsg"]], ["exit code 1"; 2], "{result}");
}

#[tokio::test(start_paused = true)]
async fn playbook_shows_why_commands_have_failed() {
    let (site, _us) = site(&NODES).await;

    let [out, job, page] = play(&site, "follow: true").await;

    let expected = "    full1: up: exit code 1\n      | private\n      | second\n      | third\n      | disk full on NODE\n    \
                    full2: up: exit code 1, with the same output as full1\n    \
                    locked: up: exit code 1\n      | private\n      | table locked\n    \
                    mute: up: exit code 1\n      | private key is missing\n";
    assert!(out.contains(expected), "{out}");
    assert_keeps_only_standard_error(&job);
    assert_keeps_only_standard_error(&page);
}

#[tokio::test(start_paused = true)]
async fn failed_condition_puts_no_output_into_the_page() {
    let (site, _us) = site(&["good", "locked"]).await;

    let [out, job, page] = play(&site, "expect: [exitcode = 0, stdout = fine]").await;

    assert!(out.contains("| table locked") && out.contains("stdout is \"private\""), "{out}");
    assert!(page.contains("stdout is not shown") && page.contains("table locked"), "{page}");
    assert!(!(job + &page).contains("private"), "{page}");
}

#[tokio::test(start_paused = true)]
async fn secret_is_masked_before_its_line_is_cut() {
    let (site, _us) = site(&["leaky", "refusing"]).await;
    for text in play(&site, "follow: true").await {
        assert!(text.contains("a ******** b") && !text.contains("correct"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn page_has_no_titles_of_changed_resources() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| {
        node.edit_summary = |reply| {
            let source = "/Stage[main]/A/User[private]/ensure";
            let line = json!({"time": reply["lastrun"], "level": "notice", "source": source, "msg": "created"});
            reply["logs"].as_array_mut().unwrap().push(line);
        };
    });
    let step = "{name: puppet, on: fleet, action: puppet.runonce, follow: true}";
    let ended = site.run(&format!("{} -j", site.playbook("{}", step)), &[]).await;
    let page = site.write("run.html", "");
    site.run(&format!("playbook show --html {page}"), &[]).await;

    let page = fs::read_to_string(page).unwrap();
    assert!(ended.out.contains("User[private]"), "{ended:?}");
    assert!(page.contains("changed_resources") && !page.contains("private"), "{page}");
}

#[tokio::test(start_paused = true)]
async fn secret_with_a_coloured_part_is_masked() {
    let (site, _us) = site(&["colourful"]).await;
    for text in play(&site, "follow: true").await {
        assert!(text.contains("********") && !text.contains("battery"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn failed_undo_shows_its_last_lines() {
    let (site, _us) = site(&["locked"]).await;

    let keys = "follow: false, undo: {action: shell.run, inputs: {command: y}, follow: true}";
    let [out, ..] = play(&site, keys).await;

    assert!(out.contains("| table locked"), "{out}");
}

#[tokio::test]
async fn standard_output_of_a_local_command_is_shown_but_not_kept() {
    let (site, _us) = site(&["good"]).await;
    let script = site.write("drain", "echo private; exit 1");
    let step = format!(r#"{{name: drain, command: [sh, {script}, "${{batch.nodes}}"]}}"#);
    let rollout = format!("{{name: roll, on: fleet, rollout: {{batch: 1}}, steps: [{step}]}}");

    let ended = site.run(&format!("{} --job up", site.playbook("{}", &rollout)), &[]).await;

    let page = site.write("run.html", "");
    site.run(&format!("playbook show --html {page}"), &[]).await;
    assert!(ended.out.contains("private"), "{ended:?}");
    for kept in [site.file_of("up").await, page].map(|file| fs::read_to_string(file).unwrap()) {
        assert!(kept.contains("exit code 1") && !kept.contains("private"), "{kept}");
    }
}
