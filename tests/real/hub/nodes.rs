//! What each view must show about a node.

use super::{
    AP,
    fabric::{HubFabric, Printed},
    views::until_page,
};
use crate::real::partial::Console;

/// A node, and what is true about a request for it from `ap`.
pub(super) struct NodeCase<'a> {
    /// Its name without `.example.net`.
    pub(super) node: &'a str,
    pub(super) collective: &'a str,
    /// The words with which views describe its state, or the problem of the request.
    pub(super) words: &'a str,
    /// Its state in `antiphon nodes`, if it is listed.
    pub(super) listed: Option<&'a str>,
    pub(super) replies: bool,
}

/// Waits until `explain`, `trace`, `nodes` and the console agree with a case. A ping shows that it is true.
pub(super) async fn assert_node(fabric: &HubFabric, console: &Console, case: NodeCase<'_>) {
    let NodeCase { node, collective, words, listed, replies } = case;
    let (name, code) = (format!("{node}.example.net"), if replies { 0 } else { 2 });
    for command in ["explain", "trace"] {
        let line = format!("{command} {name} --collective {collective}");
        fabric.until_prints(AP, &line, code, &[words]).await;
        let agrees = |it: &Printed| it.json["node"]["reachable"] == replies;
        fabric.until(AP, &format!("{line} -o json"), agrees).await;
    }
    let ping = format!("trace {name} --collective {collective} --deliver --client CLIENT -o json");
    fabric.until(AP, &ping, |it| it.json["delivery"]["answered"] == replies).await;

    let has_state = |it: &Printed| {
        let mut nodes = it.json["nodes"].as_array().into_iter().flatten();
        let entry = nodes.find(|entry| entry["node"] == name);
        it.code == 0 && entry.and_then(|entry| entry["state"].as_str()) == listed
    };
    fabric.until(AP, "nodes -o json", has_state).await;

    let path = format!("/explain?from=ap&collective={collective}&node={name}");
    let is_green = |page: &str| page.contains(r#"<span class="good">goes to"#);
    until_page(console, &path, |page| page.contains(words) && (replies || !is_green(page))).await;
    let is_gone = listed == Some("left");
    until_page(console, "/nodes", |page| {
        page.contains("Connected") && page.contains(&name) == is_gone
    })
    .await;
}
