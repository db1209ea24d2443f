//! The secret inputs of playbooks, which are neither stored nor shown.

use antiphon_client::run::playbook::{
    Event, Outcome, Playbook, Secrets, Setup, check, check_tasks, page,
};
use antiphon_client::run::tasks::{Modules, Source};
use serde_json::{Value, json};

use crate::nodes::{among, silent};
use crate::playbook::{Notes, Stage, write_task};
use crate::support::{Script, ok};

const INPUTS: &str = "
playbook: 1
name: secrets
inputs:
  word: {secret: true}
  pin: {type: integer, secret: true}
  rate: {type: number, secret: true}
  flag: {type: boolean, secret: true}
  tokens: {type: list, secret: true, match: '[a-z-]+'}
nodes: {web: {agents: [bolt_tasks]}}
";

const GIVEN: [(&str, &str); 5] = [
    ("word", "open-sesame"),
    ("pin", "471147"),
    ("rate", "0.8125"),
    ("flag", "true"),
    ("tokens", "hunter-one, hunter-two"),
];

const SECRETS: [&str; 6] = ["sesame", "471147", "0.8125", "true", "hunter-one", "hunter-two"];

const METADATA: &str = r#"{"parameters": {"word": {"type": "String"}, "pin": {"type": "Integer"},
    "rate": {"type": "Float"}, "flag": {"type": "Boolean"}, "tokens": {"type": "Array"}}}"#;

/// Simulates a node that repeats its inputs in every answer.
fn repeats(identity: &str, body: &Value) -> Vec<String> {
    let printed = json!({"word": "open-sesame", "pin": 471_147, "rate": 0.8125, "flag": true,
        "tokens": ["hunter-one", "hunter-two"], "log": "hunter-two is true"});
    match body["action"].as_str() {
        Some("download") => vec![ok(body, json!({"downloads": 0}))],
        Some("run_no_wait") => vec![ok(body, json!({"task_id": "x"}))],
        Some("task_status") => {
            let state = json!({"completed": true, "exitcode": 0, "stdout": printed.to_string()});
            vec![ok(body, state)]
        }
        Some(_) => {
            let command = &body["data"]["command"];
            vec![
                json!({"statuscode": 1, "statusmsg": command, "data": {"stdout": command}})
                    .to_string(),
            ]
        }
        None => silent(identity, body),
    }
}

/// Runs these steps. Returns the outcome, and everything that was stored or can be shown.
async fn run(steps: &str, nodes: &[(&'static str, Script)]) -> (Outcome, String) {
    let modules = tempfile::tempdir().unwrap();
    write_task(modules.path(), METADATA);
    let (mut client, _) = among(nodes).await;
    let names: Vec<_> = nodes.iter().map(|(name, _)| *name).collect();
    let stage = Stage::with(&format!("{INPUTS}{steps}"), &names, "web", &GIVEN);
    let (mut driver, _) = stage.take();
    driver.set_tasks(Source::Modules(Modules::new(vec![modules.path().to_owned()])));
    let mut notes = Notes::default();
    let outcome = driver.drive(&mut client, &mut notes, [Event::Started]).await.unwrap();
    drop(driver);
    let report = stage.report();
    let run = stage.temporary.path().join("antiphon/playbooks/update-1");
    let files = ["journal.jsonl", "run.json"].map(|name| std::fs::read_to_string(run.join(name)));
    let mut all = files.map(Result::unwrap).to_vec();
    all.extend([serde_json::to_string(&report).unwrap(), page(&report)]);
    all.extend([format!("{:?}", notes.0), format!("{outcome:?}")]);
    (outcome, all.join("\n"))
}

/// Checks that a text contains no secret. Requests, events and conditions have booleans of their own.
fn assert_masked(text: &str) {
    let text = text.replace("\"was_so\":true", "").replace("flag = true\":true", "");
    for secret in SECRETS {
        let at = text.find(secret);
        let around = at.and_then(|at| text.get(at.saturating_sub(200)..at + 100));
        assert!(at.is_none(), "{secret}: {around:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_and_answers_are_stored_without_secrets_of_any_type() {
    let (outcome, stored) = run(
        r#"
steps:
  - name: release
    on: web
    when: [flag = true]
    task: shop::deploy
    inputs: {word: "${inputs.word}", pin: "${inputs.pin}", rate: "${inputs.rate}",
      flag: "${inputs.flag}", tokens: "${inputs.tokens}"}
    expect: ["pin = ${inputs.pin}", "tokens.0 = hunter-one"]
  - name: command
    on: web
    action: shell.run
    follow: false
    inputs: {command: "x ${inputs.word} ${inputs.pin} ${inputs.rate} ${inputs.flag} ${inputs.tokens}"}
    allow_failed: 100%
"#,
        &[("eu1", repeats)],
    )
    .await;
    assert_eq!(outcome.error, None);
    assert!(stored.contains("shop::deploy") && stored.contains("shell.run command=x ********"));
    // The playbook itself names this token.
    assert_masked(&stored.replace("tokens.0 = hunter-one", ""));
}

#[tokio::test]
async fn programs_get_the_secrets_and_their_output_is_masked() {
    let (outcome, stored) = run(
        r#"
steps:
  - name: good
    command: [sh, -c, 'test "$P" = 471147 && echo "$P $F $T"']
    env: {P: "${inputs.pin}", F: "${inputs.flag}", T: "${inputs.tokens}"}
  - name: bad
    command: [sh, -c, 'echo "no $W" >&2; exit 3']
    env: {W: "${inputs.word}"}
"#,
        &[],
    )
    .await;
    assert_eq!(outcome.error.as_deref(), Some("bad: exit code 3: no ********"));
    assert_masked(&stored);
}

#[tokio::test(start_paused = true)]
async fn messages_about_invalid_inputs_do_not_contain_secrets() {
    let steps = [
        (
            r#"{name: a, on: web, action: rpcutil.get_data, inputs: {source: "${inputs.word}"}}"#,
            r#"input "source" is not valid: "[redacted]" does not match ^\w+$"#,
        ),
        (
            r#"{name: b, on: web, task: "shop::deploy", inputs: {word: x, pin: "${inputs.word}",
                rate: 1.5, flag: false, tokens: []}}"#,
            r#"input "pin" of task shop::deploy must be Integer, found [redacted]"#,
        ),
    ];
    let text = format!("{INPUTS}steps: [{}, {}]", steps[0].0, steps[1].0);
    let playbook = Playbook::parse(&text).unwrap();
    let given = GIVEN.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let setup = Setup { inputs: playbook.bind(&given).unwrap(), ..Setup::default() };
    let values = setup.values(&playbook, Secrets::Plain);
    let modules = tempfile::tempdir().unwrap();
    write_task(modules.path(), METADATA);
    let source = Source::Modules(Modules::new(vec![modules.path().to_owned()]));
    let mut problems = check(&playbook, &values, &[]);
    problems.extend(check_tasks(&playbook, &values, &source).await);
    let messages: Vec<_> = problems.into_iter().map(|problem| problem.message).collect();
    assert_eq!(messages, steps.map(|(_, message)| message));

    for (step, message) in steps {
        let (outcome, stored) = run(&format!("steps: [{step}]"), &[("eu1", repeats)]).await;
        assert!(outcome.error.unwrap().ends_with(message));
        assert_masked(&stored);
    }
}
