//! Tests of policies and operators' orders that change while the gateways run.

use std::time::Duration;

use antiphon_lab::wait;
use antiphon_tests::{Fabric, even_costs, run};
use serde_json::Value;

const NO_DISCOVERY: &str = "[[accept]]\nname = \"quiet\"\nfrom = [\"eu\"]\nagents = [\"discovery\"]\n\
                            effect = \"deny\"\n";

/// Gives a policy to every gateway of `us`. Returns the output of `policy apply -o json` and its
/// exit codes.
async fn apply(fabric: &Fabric, text: &str, more: &[&str]) -> Vec<(Value, Option<i32>)> {
    let file = fabric.folder().join("policy.toml");
    std::fs::write(&file, text).unwrap();
    let file = file.display().to_string();
    let mut answers = Vec::new();
    for gateway in fabric.lab.region("us").unwrap().gateways() {
        let admin = gateway.admin();
        let mut words = vec!["policy", "apply", &file, "--admin", &admin, "-o", "json"];
        words.extend(more);
        let output = run(&words).await;
        let answer = serde_json::from_slice(&output.stdout).expect("JSON");
        answers.push((answer, output.status.code()));
    }
    answers
}

/// Checks that a dry run lists requests for which this policy would decide differently.
async fn would_change_requests(fabric: &Fabric, text: &str) {
    let tried = apply(fabric, text, &["--dry-run"]).await;
    let changes = tried.iter().map(|(one, _)| one["changes"].as_array().unwrap().len());
    assert!(changes.sum::<usize>() >= 1, "{tried:?}");
}

/// Checks that `antiphon check` counts the refusals of `us` as good, and names their caller.
async fn check_notes_the_caller(fabric: &Fabric) {
    let dir = fabric.lab.dir().display().to_string();
    let output = run(&["check", "--lab", &dir, "--no-ping", "-o", "json"]).await;
    let checked: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let mut checks = checked["checks"].as_array().unwrap().iter();
    let refused = checks.find(|check| check["code"] == "POLI-012").unwrap();
    let note = refused["result"].as_str().unwrap();
    assert_eq!(refused["state"], "good", "{note}");
    assert!(note.contains(" of choria=") && note.contains("-> antiphon requests "), "{note}");
}

fn of_region(answers: &std::collections::BTreeMap<String, u32>, region: &str) -> usize {
    answers.keys().filter(|name| name.contains(&format!(".{region}."))).count()
}

mod smoke {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_region_refuses_an_agent_from_another_without_a_restart() {
        let fabric = Fabric::up(|options| {
            options.nodes = 2;
            options.gateway_settings = even_costs();
        })
        .await;
        assert_eq!(of_region(&fabric.ping("eu").await, "us"), 2);
        would_change_requests(&fabric, NO_DISCOVERY).await;
        assert_eq!(of_region(&fabric.ping("eu").await, "us"), 2, "a dry run changes nothing");
        let applied = apply(&fabric, NO_DISCOVERY, &[]).await;
        assert!(applied.iter().all(|(one, code)| one["applied"] == true && *code == Some(0)));
        let answers = fabric.ping("eu").await;
        assert_eq!((of_region(&answers, "us"), of_region(&answers, "ap")), (0, 2), "{answers:?}");
        refusals_are_shown(&fabric).await;
        check_notes_the_caller(&fabric).await;
        assert_eq!(of_region(&fabric.ping("ap").await, "us"), 2, "requests from ap are allowed");
        let refused = apply(&fabric, "[[accept]]\nname = \"a\"\n", &[]).await;
        assert!(refused.iter().all(|(one, code)| one["applied"] == false && *code == Some(64)));
        assert_eq!(of_region(&fabric.ping("eu").await, "us"), 0, "the old policy stays in force");
        apply(&fabric, "[default]\n", &[]).await;
        assert_eq!(of_region(&fabric.ping("eu").await, "us"), 2);
        halted(&fabric).await;
        around_a_link(&fabric).await;
    }
}

/// Checks that the operators of both regions see that a rule of `us` refuses requests of `eu`.
async fn refusals_are_shown(fabric: &Fabric) {
    let question = "explain mcollective.broadcast.agent.discovery";
    let (explained, code) = say(fabric, "eu-1", question).await;
    assert!(code == Some(2) && explained.contains("refused by us"), "{explained}");
    assert!(explained.contains("accept rule quiet denies it"), "{explained}");
    until(fabric, "us-1", "requests", "us: refused (policy-accept)").await;
    would_change_requests(fabric, "[default]\n").await;
}

/// Runs a command at one gateway. Returns its output and its exit code.
async fn say(fabric: &Fabric, gateway: &str, words: &str) -> (String, Option<i32>) {
    let admin = fabric.lab.gateway(gateway).unwrap().admin();
    let words: Vec<&str> = words.split(' ').chain(["--admin", &admin]).collect();
    let output = run(&words).await;
    let said = [output.stdout, output.stderr].concat();
    (String::from_utf8_lossy(&said).into_owned(), output.status.code())
}

/// Waits until a command prints these words.
async fn until(fabric: &Fabric, gateway: &str, command: &str, words: &str) {
    let says = async || say(fabric, gateway, command).await.0.contains(words).then_some(());
    let found = wait::until(Duration::from_secs(20), says).await;
    assert!(found.is_some(), "{command}: {}", say(fabric, gateway, command).await.0);
}

/// Checks that a halt in one region takes effect in the others, which show its author and its
/// reason until an operator resumes.
async fn halted(fabric: &Fabric) {
    let halt = "halt --collective mcollective --for 1h --reason drill";
    assert_eq!(say(fabric, "eu-1", halt).await.1, Some(0));
    for gateway in fabric.gateways() {
        until(fabric, gateway.name(), "halt list -o json", "\"in force\"").await;
    }
    let answers = fabric.ping("us").await;
    assert_eq!((answers.len(), of_region(&answers, "us")), (2, 2), "its own nodes: {answers:?}");
    let dir = fabric.lab.dir().display().to_string();
    let missed = run(&["ping", "--region", "us", "--lab", &dir, "--timeout", "5"]).await;
    let said = String::from_utf8_lossy(&missed.stderr).into_owned();
    assert_eq!(missed.status.code(), Some(2), "{said}");
    assert!(said.contains("no node of regions ap, eu answered"), "{said}");
    until(fabric, "us-1", "status", "collective mcollective: halted by").await;
    let subject = "explain mcollective.broadcast.agent.discovery";
    let (explained, code) = say(fabric, "us-1", subject).await;
    assert!(code == Some(2) && explained.contains("drill"), "{explained}");
    let nothing = say(fabric, "us-1", "resume --caller choria=nobody").await;
    assert_eq!(nothing.1, Some(2), "{}", nothing.0);
    assert_eq!(say(fabric, "us-2", "resume --all --issued-by eu").await.1, Some(0));
    for gateway in fabric.gateways() {
        until(fabric, gateway.name(), "halt list", "nothing is halted").await;
    }
    assert_eq!(fabric.ping("eu").await.len(), 6);
    let eu = fabric.lab.gateway("eu-1").unwrap();
    let log = std::fs::read_to_string(eu.process().log()).unwrap();
    assert!(log.contains("what=\"halt\"") && log.contains("drill"), "an audit line: {log}");
}

/// Checks that a link that is held down carries nothing, and that all nodes are still reached.
async fn around_a_link(fabric: &Fabric) {
    assert_eq!(say(fabric, "eu-1", "link down us --reason drill").await.1, Some(0));
    until(fabric, "eu-2", "links --region us", "held down").await;
    until(fabric, "us-1", "links --region eu", "held down").await;
    until(fabric, "eu-2", "routes us", "ap-").await;
    assert_eq!(fabric.ping("eu").await.len(), 6);
    let theirs = say(fabric, "us-1", "link up eu").await;
    assert_eq!(theirs.1, Some(2), "only eu can lift it: {}", theirs.0);
    assert_eq!(say(fabric, "eu-2", "link up us").await.1, Some(0));
    until(fabric, "us-1", "halt list", "no link is held down").await;
}
