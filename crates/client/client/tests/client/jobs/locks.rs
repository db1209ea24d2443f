//! A thaw lifts only the locks of its freeze.

use std::cell::RefCell;
use std::collections::BTreeMap;

use antiphon_reach::Absence;
use serde_json::{Value, json};

use super::reversing::{FREEZE, THAW};
use super::{Site, Us, assert_ends};
use crate::support::ok;

const NODES: [&str; 3] = ["a", "b", "c"];
/// The lock with which a node refuses the action `status`.
const HIDDEN: &str = "hidden";

thread_local! {
    static LOCKS: RefCell<BTreeMap<String, String>> = RefCell::default();
}

/// Simulates Choria's Puppet agent, which invents a message if the request has none.
fn agent(node: &str, body: &Value) -> Vec<String> {
    let refusal = |code: u8, text: &str| json!({"statuscode": code, "statusmsg": text}).to_string();
    let reply = LOCKS.with_borrow_mut(|locks| match body["action"].as_str() {
        Some("disable") => {
            let lock = locks.entry(node.to_owned()).or_insert(format!("Disabled on {node}: today"));
            ok(body, json!({"status": format!("Succesfully locked the Puppet agent: {lock}")}))
        }
        Some("enable") if locks.remove(node).is_some() => ok(body, json!({"enabled": true})),
        Some("enable") => refusal(1, "Could not enable Puppet: Already enabled"),
        Some(_) if locks.get(node).is_some_and(|lock| lock == HIDDEN) => refusal(1, "denied"),
        Some(_) => {
            let message = locks.get(node).cloned().unwrap_or_default();
            ok(body, json!({"enabled": message.is_empty(), "disable_message": message}))
        }
        None => "pong".to_owned(),
    });
    vec![reply]
}

async fn frozen() -> Site {
    let (site, _) = Site::with_us(Us::Disconnected(0), &[]).await;
    for node in NODES {
        site.start(&[(node, agent)]).await;
    }
    site.lists.set(&NODES, Absence::Silent);
    assert_eq!(site.run(FREEZE, &[]).await.code(), 0);
    site
}

fn set_lock(node: &str, message: &str) {
    LOCKS.with_borrow_mut(|locks| locks.insert(node.to_owned(), message.to_owned()));
}

fn locked() -> Vec<String> {
    LOCKS.with_borrow(|locks| locks.keys().cloned().collect())
}

#[tokio::test(start_paused = true)]
async fn lock_of_a_colleague_stays_and_is_reported_once() {
    let site = frozen().await;
    set_lock("b", "ann: debugging");
    LOCKS.with_borrow_mut(|locks| locks.remove("c"));

    let thaw = site.run(THAW, &[]).await;

    assert_ends(
        &thaw,
        1,
        "disabled on b, because its lock is not the freeze's: \"ann: debugging\"",
    );
    assert_eq!(site.nodes_of("thaw").await["done"], json!(["a", "c"]));
    assert_eq!((site.run(THAW, &[]).await.code(), locked()), (0, vec!["b".to_owned()]));
    let stored = std::fs::read_to_string(site.path_of("freeze")).unwrap();
    assert!(!stored.contains("today"), "{stored}");
}

#[tokio::test(start_paused = true)]
async fn thaw_without_a_job_spares_that_lock_too() {
    let site = frozen().await;
    set_lock("b", "ann: debugging");

    let thaw = site.run("req puppet enable --from-job freeze", &[]).await;

    assert_eq!((thaw.code(), locked()), (1, vec!["b".to_owned()]), "{thaw:#?}");
}

#[tokio::test(start_paused = true)]
async fn node_without_a_status_stays_missed_until_it_reports_one() {
    let site = frozen().await;
    set_lock("b", HIDDEN);

    assert_ends(&site.run(THAW, &[]).await, 1, "allow the action status of the agent puppet");
    assert_eq!(site.nodes_of("thaw").await["missed"], json!(["b"]));

    set_lock("b", "Disabled on b: today");
    assert_eq!((site.run(THAW, &[]).await.code(), locked()), (0, Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn freeze_of_an_earlier_release_is_thawed_unchecked() {
    let site = frozen().await;
    let is_kept = |line: &&str| !line.contains("\"lock\"");
    site.edit("freeze", |text| text.split_inclusive('\n').filter(is_kept).collect());
    set_lock("b", "ann: debugging");

    assert_ends(&site.run(THAW, &[]).await, 0, "does not check whether they have been replaced");
    assert!(locked().is_empty());
}
