use antiphon_admin::nodes::NodeState;

use super::{
    list::{KEPT_FOR, NODES_MAX},
    *,
};

const MINUTE: u64 = 60;

fn at(minutes: u64) -> Duration {
    Duration::from_secs(1_800_000_000 + minutes * MINUTE)
}

/// Reads the brokers at this minute, and finds these nodes.
fn read(list: &mut NodeList, minute: u64, names: &[&str]) {
    begin(list, minute, names);
    list.end(None, at(minute));
}

fn begin(list: &mut NodeList, minute: u64, names: &[&str]) {
    list.begin(at(minute));
    let collectives = &["mcollective", "web"].map(|name| name.parse().unwrap()).into();
    for name in names {
        list.found(&FoundNode { name, server: "nats1", since: at(0), collectives });
    }
}

fn names(view: &NodesView) -> Vec<&str> {
    view.nodes.iter().map(|node| node.name.as_str()).collect()
}

/// Returns the names of the nodes that have left, with the minute at which each was last seen.
fn left(list: &NodeList) -> Vec<(String, u64)> {
    absent(list, NodeState::Left)
}

/// Returns the names of the nodes in this state, with the minute at which each was last seen.
fn absent(list: &NodeList, state: NodeState) -> Vec<(String, u64)> {
    let query = NodesQuery { absent: true, ..NodesQuery::default() };
    let minute = |secs: u64| (secs - at(0).as_secs()) / MINUTE;
    let nodes = list.page(&query).nodes.into_iter().filter(|node| node.state == state);
    nodes.map(|node| (node.name, minute(node.seen_secs))).collect()
}

#[test]
fn a_node_has_left_when_two_readings_in_a_row_miss_it() {
    let mut list = NodeList::new(at(0));
    read(&mut list, 2, &["a", "b"]);
    read(&mut list, 4, &["a"]);
    assert_eq!(left(&list), [], "it may just have changed servers");
    read(&mut list, 6, &["a"]);
    assert_eq!(left(&list), [("b".to_owned(), 2)]);
    assert_eq!(list.counts(), Some(NodeCounts { connected: 1, left: 1, ..NodeCounts::default() }));
    read(&mut list, 8, &["a", "b"]);
    assert_eq!(left(&list), []);
    let all = list.page(&NodesQuery::default());
    assert_eq!(all.nodes[1].collectives, ["mcollective", "web"]);
    assert_eq!((all.nodes[1].since_secs, all.nodes[1].seen_secs), (at(0).as_secs(), all.read_secs));
}

#[test]
fn a_node_whose_server_closed_the_connection_is_silent() {
    let mut list = NodeList::new(at(0));
    read(&mut list, 2, &["a", "b", "c", "d"]);
    assert!(!list.has_unexplained());
    read(&mut list, 4, &["d"]);
    let collectives = &["mcollective".parse().unwrap()].into();
    let closed = |name, since| FoundNode { name, server: "nats1", since, collectives };
    list.closed(&closed("a", at(0)), true);
    list.closed(&closed("b", at(0)), false);
    assert!(list.has_unexplained());
    // An earlier connection, and a node that is still connected.
    list.closed(&closed("c", at(0) - Duration::from_secs(1)), true);
    list.closed(&closed("d", at(0)), true);
    assert!(list.has_unexplained());
    read(&mut list, 6, &["d"]);
    assert_eq!(absent(&list, NodeState::Silent), [("a".to_owned(), 2)]);
    assert_eq!(left(&list), [("b".to_owned(), 2), ("c".to_owned(), 2)]);
    assert_eq!(
        list.counts(),
        Some(NodeCounts { connected: 1, silent: 1, left: 2, ..NodeCounts::default() })
    );
}

#[test]
fn an_incomplete_reading_shows_no_node_as_left() {
    let mut list = NodeList::new(at(0));
    assert_eq!(list.counts(), None);
    read(&mut list, 2, &["a", "b"]);
    for minute in [4, 6, 8] {
        begin(&mut list, minute, &["a", "c"]);
        list.end(Some("nats2 does not answer"), at(minute));
    }
    assert_eq!(left(&list), []);
    let all = list.page(&NodesQuery::default());
    assert_eq!((names(&all), all.problem.as_str()), (vec!["a", "b", "c"], "nats2 does not answer"));
    assert_eq!(all.read_secs, at(2).as_secs());
}

#[test]
fn another_gateway_takes_over_the_changes_and_goes_on_from_there() {
    let (mut reader, mut other) = (NodeList::new(at(0)), NodeList::new(at(1)));
    read(&mut reader, 2, &["a", "b", "c"]);
    other.merge(reader.page(&NodesQuery::default()));
    let known = reader.page(&NodesQuery::default()).version;
    read(&mut reader, 4, &["a", "c"]);
    read(&mut reader, 6, &["a", "c", "d"]);
    let changes = reader.page(&NodesQuery { changed_after: known, ..NodesQuery::default() });
    assert_eq!(names(&changes), ["b", "d"]);
    other.merge(changes.clone());
    assert_eq!(left(&other), [("b".to_owned(), 2)]);
    assert_eq!(other.counts(), reader.counts());
    // The first gateway stops. The other one reads the brokers, and then gets old news.
    read(&mut other, 8, &["a", "b", "c", "d"]);
    other.merge(changes);
    assert_eq!(left(&other), []);
}

#[test]
fn pages_show_every_node_once() {
    let mut list = NodeList::new(at(0));
    read(&mut list, 2, &["a", "b", "c", "d", "e"]);
    let mut query = NodesQuery { limit: Some(2), ..NodesQuery::default() };
    let mut seen = Vec::new();
    loop {
        let page = list.page(&query);
        query.after = page.nodes.last().map(|node| node.name.clone());
        seen.extend(page.nodes.into_iter().map(|node| node.name));
        if !page.more {
            break;
        }
    }
    assert_eq!(seen, ["a", "b", "c", "d", "e"]);
}

#[test]
fn new_nodes_replace_those_that_left_first() {
    let mut list = NodeList::new(at(0));
    list.nodes_max = 3;
    read(&mut list, 2, &["a", "b", "c"]);
    read(&mut list, 4, &["b", "c"]);
    read(&mut list, 6, &["c"]);
    read(&mut list, 8, &["c"]);
    read(&mut list, 10, &["c", "d"]);
    assert_eq!(
        list.counts(),
        Some(NodeCounts { connected: 1, left: 1, omitted: 1, ..NodeCounts::default() })
    );
    read(&mut list, 12, &["c", "d"]);
    assert_eq!(names(&list.page(&NodesQuery::default())), ["b", "c", "d"]);
    let later = 12 + KEPT_FOR.as_secs() / MINUTE;
    read(&mut list, later, &["c", "d"]);
    assert_eq!(left(&list), [], "it left long ago");
}

/// Returns the list of a gateway `eu-1` whose clock begins at this minute.
fn open(folder: &Path, minute: u64) -> Arc<Nodes> {
    let region = "eu".parse().unwrap();
    Arc::new(Nodes::open(Clock::starting_at(at(minute)), Some(folder), "eu-1", &region))
}

fn found(nodes: &Nodes, names: &[&str]) {
    nodes.begin();
    let collectives = &["mcollective".parse().unwrap()].into();
    let node = |name| FoundNode { name, server: "nats1", since: at(0), collectives };
    nodes.found(names.iter().copied().map(node));
    nodes.end(None);
}

#[tokio::test]
async fn the_list_survives_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = open(folder.path(), 0);
    found(&nodes, &["a", "b"]);
    nodes.save().await;
    let again = open(folder.path(), 60);
    found(&again, &["a"]);
    found(&again, &["a"]);
    assert_eq!(left(&again.list()), [("b".to_owned(), 0)]);
    again.save().await;
    assert_eq!(left(&open(folder.path(), 61).list()), [("b".to_owned(), 0)]);
}

#[tokio::test]
async fn a_file_that_is_not_this_regions_list_is_not_used() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = open(folder.path(), 0);
    found(&nodes, &["a"]);
    nodes.save().await;
    let path = folder.path().join("eu-1.nodes");
    let read = |region: &str| {
        let mut pages = 0;
        file::read(&path, &region.parse().unwrap(), |_| pages += 1).map(|()| pages)
    };
    assert_eq!(read("eu").unwrap(), 1);
    let error = read("us").unwrap_err();
    assert_eq!(error.to_string(), "it belongs to region eu");
    std::fs::write(&path, "not compressed").unwrap();
    assert!(read("eu").is_err());
    assert_eq!(open(folder.path(), 1).counts(), None);
}

/// Returns the memory that this process has allocated, in bytes.
fn memory() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() * 1024
}

#[test]
#[ignore = "a measurement, which prints its results"]
fn each_node_takes_little_memory() {
    let mut list = NodeList::new(at(0));
    let collectives = &["mcollective".parse().unwrap()].into();
    let (mut last, mut before) = (0, memory());
    // The first nodes are left out, because the allocator reserves memory for them in advance.
    for (minute, count) in [(2, 10_000), (4, 100_000), (6, NODES_MAX)] {
        list.begin(at(minute));
        for number in 0..count {
            let name = &format!("web{number}.frankfurt.eu.example.net");
            list.found(&FoundNode { name, server: "nats-1", since: at(0), collectives });
        }
        list.end(None, at(minute));
        let bytes = (memory() - before) / (count - last);
        println!("{last} to {count} nodes: {bytes} bytes each");
        assert!(last == 0 || bytes < 300, "{bytes}");
        (last, before) = (count, memory());
    }
}
