//! Inventories that arrive faster than a link takes them.

use antiphon_core::{DropReason, UnitKind};

use super::*;

const NODES: u64 = 100;
const REPLIES: &str = "choria.federation.us.collective";

/// Lets the nodes of `us` answer at once with 3 MB, twelve times what the queue holds. Then one node
/// answers another user. Returns the numbers of answers to the inventory that arrived and that were
/// counted as dropped.
async fn inventory(intake_bytes: u64) -> (u64, u64) {
    let mut fabric = Fabric::of(&["eu-1"]).await;
    let mut config = fabric.config("us-1", vec!["eu-1"]);
    config.intake_bytes = intake_bytes;
    config.core.limits.queue_bytes_max = 256 << 10;
    fabric.start_with(config).await;
    fabric.until_meshed().await;
    let (eu, us) = (fabric.bus("eu"), fabric.bus("us"));
    let client_subject = |request: &str| format!("mcollective.reply.{0}.{0}", request.repeat(32));
    let answer = |request: &str, data: String| {
        let (_, mut reply) = recorded_ping();
        reply["data"] = data.into();
        reply["headers"]["federation"] = serde_json::json!({
            "req": request.repeat(32),
            "reply-to": format!("antiphon.return.eu.eu-1.c.0.{}", client_subject(request)),
        });
        publish(&us, REPLIES, reply.to_string());
    };

    for node in 0..NODES {
        answer("a", format!("{node:04}{}", "fact".repeat(7500)));
    }
    answer("b", "pong".to_owned());

    assert_eq!(published(&eu, &client_subject("b")).await.len(), 1, "the other user's answer");
    let is_settled = |report: &Report| report.core.tallies.iter().all(|view| view.pending == 0);
    fabric.until("has an account without open units", is_settled).await;
    let report = fabric.report("us-1").await;
    let replies = report.core.tallies.iter().filter(|view| view.key.kind == UnitKind::Reply);
    let dropped = replies.filter_map(|view| view.tally.dropped.get(&DropReason::QueueFull)).sum();
    (eu.published_on(&client_subject("a")).len() as u64, dropped)
}

#[tokio::test(start_paused = true)]
async fn inventory_that_fits_the_intake_arrives_whole() {
    assert_eq!(inventory(8 << 20).await, (NODES, 0));
}

#[tokio::test(start_paused = true)]
async fn full_intake_drops_and_counts_answers_of_the_inventory_only() {
    let (arrived, dropped) = inventory(512 << 10).await;
    assert!(dropped > 0 && arrived > NODES / 2, "{arrived} arrived, {dropped} dropped");
    assert_eq!(arrived + dropped, NODES);
}
