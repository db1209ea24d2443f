//! Tests that the journal of a run has no secrets, and that it can be replayed without them.

use crate::world;
use crate::world::{Fate, World};
use antiphon_playbook::journal::{read, replay};
use antiphon_playbook::{MASK, News, Verdict};
use serde_json::json;

const PLAYBOOK: &str = r#"
playbook: 1
name: secrets
inputs:
  word: {secret: true, default: open-sesame}
  pin: {type: integer, secret: true, default: 471147}
  rate: {type: number, secret: true, default: 0.8125}
  flag: {type: boolean, secret: true, default: true}
  tokens: {type: list, secret: true, default: [hunter-one, hunter-two]}
nodes: {fleet: {agents: [package]}}
steps:
  - name: ask
    on: fleet
    action: package.status
    inputs: {word: "${inputs.word}", flag: "${inputs.flag}", all: "${inputs.rate} ${inputs.tokens}"}
    when: [flag = true, pin > 5]
    expect: ["word = ${inputs.word}", "pin >= ${inputs.pin}", "flag = ${inputs.flag}"]
    retry: {times: 2, every: 1s}
  - {name: never, command: [echo], when: ["word = ${inputs.tokens}"]}
  - name: run
    on: fleet
    task: shop::deploy
    inputs: {tokens: "${inputs.tokens}", pin: "${inputs.pin}", rate: "${inputs.rate}"}
    expect: ["word != ${inputs.word}"]
    allow_failed: 100%
"#;

const SECRETS: [&str; 6] = ["open-sesame", "471147", "0.8125", "true", "hunter-one", "hunter-two"];

#[test]
fn a_journal_without_secrets_leads_to_the_same_state() {
    let repeated = json!({"word": "open-sesame", "pin": 471_147, "flag": true, "rate": 0.8125,
        "stdout": "got true and hunter-two", "hunter-one": ["hunter-one"]});
    let fate = |seen: &world::Seen| match seen.attempt {
        1 if seen.step == "ask" => Fate::Refused(repeated.clone()),
        _ => Fate::Good(repeated.clone()),
    };
    let mut world = World::new(PLAYBOOK, &[("eu", 2)], fate);

    let outcome = world.run();

    assert_eq!((outcome.verdict, outcome.failed.len()), (Verdict::Good, 2), "{outcome:?}");
    let skipped = world.news.iter().filter(|news| matches!(news, News::StepSkipped { .. }));
    assert_eq!(skipped.count(), 1);
    let setup = world.setup.clone().without_secrets(&world.playbook);
    let replayed = replay(world.playbook.clone(), setup.clone(), &read(&world.journal).unwrap());
    assert_eq!(replayed.unwrap().outcome(), Some(outcome));
    let stored = format!("{} {}", world.journal, serde_json::to_string(&setup.inputs).unwrap());
    // Requests and events have booleans of their own.
    let stored = stored.replace(r#""was_so":true"#, "");
    for secret in SECRETS {
        assert!(!stored.contains(secret), "{secret}: {stored}");
        assert!(!format!("{:?}", world.news).contains(secret), "{secret}: {:?}", world.news);
    }
    assert!(stored.contains(MASK));
}

#[test]
fn an_answer_can_be_compared_with_an_empty_secret() {
    let playbook = r#"
playbook: 1
name: empty
inputs: {word: {type: string, secret: true, default: ""}}
nodes: {fleet: {agents: [package]}}
steps:
  - {name: ask, on: fleet, action: package.status, expect: ["word = ${inputs.word}"]}
"#;
    let fate = |_: &world::Seen| Fate::Good(json!({"word": ""}));
    let mut world = World::new(playbook, &[("eu", 1)], fate);
    assert_eq!(world.run().verdict, Verdict::Good);
}
