//! With `--strict` or `--job`, a listed node is missed if it answers no ping, whatever gateways know.

use serde_json::json;

use super::{JOB, Site, Us, assert_ends};
use crate::support::{Script, good};

const MISSED: &str = "Missed among the listed nodes: dead (silent)\n";

#[tokio::test(start_paused = true)]
async fn dead_node_is_missed_whatever_the_filter() {
    for filter in ["-C web", "-A package", "-I /^[ad]/"] {
        let (site, _) = Site::listed(&["a", "plain", "b.far.us"]).await;
        let options = format!("{filter} --nodes {}", site.write("list", "a\nplain\ndead\n"));

        for command in ["find --strict", &format!("{JOB} --strict"), &format!("{JOB} --job x")] {
            assert_ends(&site.run(&format!("{command} {options}"), &[]).await, 1, MISSED);
        }

        let plain = site.run(&format!("find {options}"), &[]).await;
        assert_eq!((plain.code(), &*plain.err), (0, ""));
    }
}

#[tokio::test(start_paused = true)]
async fn dead_node_of_the_identity_filter_is_missed_beside_another_filter() {
    let (site, _) = Site::listed(&["a", "plain", "b.far.us"]).await;
    let job = format!("{JOB} --job x");

    for command in ["find --strict", "ping --strict", &format!("{JOB} --strict"), &job] {
        let ended = site.run(&format!("{command} -C web -I a -I plain -I dead"), &[]).await;
        assert_ends(&ended, 1, MISSED);
    }

    assert_ends(&site.run("ping --strict -I a -I dead", &[]).await, 1, MISSED);
    assert_eq!(site.run("ping --strict -C web -I a -I plain", &[]).await.code(), 0);
    assert_eq!(site.run("ping -I a -I dead", &[]).await.code(), 0);
}

#[tokio::test(start_paused = true)]
async fn job_asks_the_dead_node_when_it_is_back() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    let line = format!("{JOB} -j --job x -C web --nodes {}", site.write("list", "a\ndead\n"));
    let first = site.run(&line, &[]).await;
    assert_eq!(first.json()["missed_nodes"]["*"]["silent"], json!(["dead"]));
    assert_eq!(site.run(&line, &[]).await.code(), 1);

    site.connect(&["dead"]).await;

    assert_ends(&site.run(&line, &[]).await, 0, "was finished");
    assert_eq!(site.acted(), ["a", "dead"]);
}

#[tokio::test(start_paused = true)]
async fn live_nodes_need_neither_the_agent_nor_a_list_of_their_region() {
    let nodes = ["a", "plain", "lean.far.us"].map(|node| (node, good as Script));
    let (site, _) = Site::with_us(Us::Disconnected(3), &nodes).await;
    let list = site.write("list", "a\nplain\nlean.far.us\n");

    for options in ["--strict", "--strict --job x"] {
        let ended = site.run(&format!("{JOB} {options} -C web --nodes {list}"), &[]).await;
        assert_eq!(ended.code(), 0, "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn strict_find_pings_the_nodes_that_are_only_named() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    let listed = format!("--nodes {}", site.write("list", "dead\nb.far.us\na\n"));
    let spared = site.write("spared", "dead\n");

    for options in [listed.as_str(), "-I dead -I b.far.us -I a"] {
        let line = format!("find --strict {options}");
        let ended = site.run(&line, &[]).await;

        assert_ends(&ended, 1, MISSED);
        assert_eq!(ended.out, "b.far.us\na\n");
        assert_eq!(site.run(&line, &[&spared]).await.code(), 0, "as the message advises");
        assert!(site.run(&format!("find {options}"), &[]).await.out.contains("dead"));
    }
}
