mod attendance;
mod known;
mod siblings;

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::Now;
use antiphon_wire::{Agent, Collective};

use crate::{
    list::{NODES_MAX, review::KEPT_FOR},
    *,
};

static NO_AGENTS: BTreeSet<Agent> = BTreeSet::new();

const MINUTE: u64 = 60;
const RETURN_TIME: Duration = Duration::from_secs(MINUTE);

fn at(minutes: u64) -> Duration {
    Duration::from_secs(1_800_000_000 + minutes * MINUTE)
}

fn now(minutes: u64) -> Now {
    Now { mono: Duration::from_secs(minutes * MINUTE), unix: at(minutes) }
}

fn list_at(now: Now) -> NodeList {
    let mut list = NodeList::new("eu-1".parse().unwrap(), RETURN_TIME, now);
    list.set_offline_node_retention(ONE_DAY);
    list
}

fn node<'a>(name: &'a str, collectives: &'a BTreeSet<Collective>) -> FoundNode<'a> {
    FoundNode {
        name,
        server: "nats1",
        server_id: "N1",
        connection: 1,
        since: at(0),
        collectives,
        agents: &NO_AGENTS,
    }
}

/// Returns the result of a reading of the only server.
fn whole() -> Reading {
    Reading {
        servers: vec![ServerGlance { id: "N1".to_owned(), ..ServerGlance::default() }],
        collectives: ["mcollective", "web"].map(|name| name.parse().unwrap()).into(),
        ..Reading::default()
    }
}

/// Reads the brokers at this minute, and finds these nodes.
fn read(list: &mut NodeList, minute: u64, names: &[&str]) {
    begin(list, minute, names);
    list.end(whole(), now(minute));
}

fn begin(list: &mut NodeList, minute: u64, names: &[&str]) {
    list.begin(now(minute));
    let collectives = &["mcollective", "web"].map(|name| name.parse().unwrap()).into();
    for name in names {
        list.found(&node(name, collectives));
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
    let nodes = list.page(&query, now(0)).nodes.into_iter().filter(|node| node.state == state);
    nodes.map(|node| (node.name, minute(node.seen_secs))).collect()
}

#[test]
fn a_node_has_left_when_it_has_not_returned_in_time() {
    let mut list = list_at(now(0));
    read(&mut list, 2, &["a", "b"]);
    read(&mut list, 4, &["a"]);
    read(&mut list, 4, &["a"]);
    assert_eq!(left(&list), [], "it may just have changed servers");
    assert_eq!(absent(&list, NodeState::Connected), [("b".to_owned(), 2)]);
    let counts = NodeCounts { connected: 2, disconnected: 1, ..NodeCounts::default() };
    assert_eq!(list.counts(), Some(counts));
    read(&mut list, 6, &["a"]);
    assert_eq!(left(&list), [("b".to_owned(), 2)]);
    assert_eq!(list.counts(), Some(NodeCounts { connected: 1, left: 1, ..NodeCounts::default() }));
    read(&mut list, 8, &["a", "b"]);
    assert_eq!(left(&list), []);
    let all = list.page(&NodesQuery::default(), now(0));
    assert_eq!(all.nodes[1].collectives, ["mcollective", "web"]);
    assert_eq!((all.nodes[1].since_secs, all.nodes[1].seen_secs), (at(0).as_secs(), all.read_secs));
}

#[test]
fn disconnected_nodes_are_counted_at_once_and_for_a_day() {
    let counts = |list: &NodeList, minute| -> Vec<u64> {
        let collectives = list.summary(now(minute)).unwrap().collectives;
        collectives.values().map(|nodes| nodes.all.absent).collect()
    };
    let mut list = list_at(now(0));
    read(&mut list, 2, &["a", "b", "c"]);
    read(&mut list, 4, &["a"]);
    assert_eq!(counts(&list, 4), [2, 2], "in each of their collectives");
    read(&mut list, 24 * 60, &["a", "b"]);
    assert_eq!(counts(&list, DAY), [1, 1]);
    read(&mut list, 25 * 60, &["a", "b"]);
    assert_eq!(counts(&list, 25 * 60), [0, 0]);
}

#[test]
fn a_node_whose_server_closed_the_connection_is_silent() {
    let mut list = list_at(now(0));
    read(&mut list, 2, &["a", "b", "c", "d"]);
    assert!(!list.has_unexplained());
    read(&mut list, 4, &["d"]);
    let collectives = &["mcollective".parse().unwrap()].into();
    let closed = |name, since| FoundNode { since, ..node(name, collectives) };
    list.closed(&closed("a", at(0)), Duration::ZERO, Ending::Silent);
    list.closed(&closed("b", at(0)), Duration::ZERO, Ending::Closed);
    assert!(list.has_unexplained());
    // An earlier connection, and a node that is still connected.
    list.closed(&closed("c", at(0) - Duration::from_secs(1)), Duration::ZERO, Ending::Silent);
    list.closed(&closed("d", at(0)), Duration::ZERO, Ending::Silent);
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
    let mut list = list_at(now(0));
    assert_eq!(list.counts(), None);
    read(&mut list, 2, &["a", "b"]);
    for minute in [4, 6, 8] {
        begin(&mut list, minute, &["a", "c"]);
        let failure = Some("nats1 does not answer".to_owned());
        list.end(Reading { failure, ..Reading::default() }, now(minute));
    }
    assert_eq!(left(&list), []);
    let all = list.page(&NodesQuery::default(), now(0));
    assert_eq!((names(&all), all.problem.as_str()), (vec!["a", "b", "c"], "nats1 does not answer"));
    assert_eq!(all.read_secs, at(2).as_secs());
}

#[test]
fn another_gateway_takes_over_the_changes_and_goes_on_from_there() {
    let (mut reader, mut other) = (list_at(now(0)), list_at(now(1)));
    read(&mut reader, 2, &["a", "b", "c"]);
    other.restore(reader.page(&NodesQuery::default(), now(2)), now(2));
    let known = reader.page(&NodesQuery::default(), now(0)).version;
    read(&mut reader, 4, &["a", "c"]);
    read(&mut reader, 6, &["a", "c", "d"]);
    let changes =
        reader.page(&NodesQuery { changed_after: known, ..NodesQuery::default() }, now(0));
    assert_eq!(names(&changes), ["b", "d"]);
    other.restore(changes.clone(), now(6));
    assert_eq!(left(&other), [("b".to_owned(), 2)]);
    assert_eq!(other.counts(), reader.counts());
    // The first gateway stops. The other one reads the brokers, and then gets old news.
    read(&mut other, 8, &["a", "b", "c", "d"]);
    other.restore(changes, now(8));
    assert_eq!(left(&other), []);
}

#[test]
fn a_shutdown_event_counts_as_soon_as_a_reading_confirms_it() {
    let mut list = list_at(now(0));
    read(&mut list, 2, &["a", "b"]);
    for name in ["a", "b", "unknown"] {
        list.on_node_shutdown(name, now(3));
    }
    assert_eq!(left(&list), []);
    read(&mut list, 4, &["b"]);
    assert_eq!(left(&list), [("a".to_owned(), 3)]);
    read(&mut list, 5, &[]);
    assert_eq!(left(&list).len(), 1, "the event about b was false, so it gets time to return");
}

#[test]
fn a_node_left_when_its_connection_ended() {
    let mut list = list_at(now(0));
    read(&mut list, 2, &["a", "b"]);
    read(&mut list, 10, &[]);
    let collectives = &["mcollective".parse().unwrap()].into();
    // The clock of the second server is ahead.
    for (name, until) in [("a", 7), ("b", 500)] {
        let node = node(name, collectives);
        list.closed(&node, at(until), Ending::Closed);
    }
    read(&mut list, 12, &[]);
    assert_eq!(left(&list), [("a".to_owned(), 7), ("b".to_owned(), 10)]);
}

#[test]
fn a_name_is_a_duplicate_while_two_connections_have_it_in_one_collective() {
    let mut list = list_at(now(0));
    let mut read = |connections: &[(u64, &str)]| {
        list.begin(now(1));
        for &(connection, collective) in connections {
            let collectives = &[collective.parse().unwrap()].into();
            list.found(&FoundNode { connection, ..node("a", collectives) });
        }
        list.end(whole(), now(1));
        let mut other = list_at(now(1));
        other.restore(list.page(&NodesQuery::default(), now(1)), now(1));
        assert_eq!(other.counts(), list.counts());
        list.counts().unwrap().duplicates
    };
    let twice = [(1, "web"), (2, "web")];
    assert_eq!([read(&twice), read(&twice), read(&twice)], [0, 1, 1]);
    assert_eq!(read(&[(2, "web")]), 0);
    for once in [[(1, "web"), (1, "web")], [(1, "web"), (2, "db")]] {
        assert_eq!([read(&once), read(&once)], [0, 0], "{once:?}");
    }
}

const DAY: u64 = 24 * 60;
const ONE_DAY: Duration = Duration::from_secs(DAY * MINUTE);

/// Reads the brokers at this minute, with a wall clock that shows another one.
fn read_with_clock(list: &mut NodeList, minute: u64, unix: Duration, names: &[&str]) {
    let now = Now { unix, ..now(minute) };
    list.begin(now);
    let collectives = &["mcollective".parse().unwrap()].into();
    for name in names {
        list.found(&node(name, collectives));
    }
    list.end(whole(), now);
}

#[test]
fn a_short_jump_of_the_clock_changes_neither_nodes_nor_dates() {
    let days = Duration::from_secs(400 * DAY * MINUTE);
    for wrong in [at(2 * DAY + 2) + days, at(2 * DAY + 2) - days] {
        let mut list = list_at(now(0));
        read(&mut list, 2 * DAY - 4, &["a", "b"]);
        read(&mut list, 2 * DAY - 2, &["b"]);
        read(&mut list, 2 * DAY, &["b"]);
        read_with_clock(&mut list, 2 * DAY + 2, wrong, &["b"]);
        let query = NodesQuery::seen_within(Duration::from_secs(3600), wrong);
        assert_eq!(names(&list.page(&query, Now { unix: wrong, ..now(2 * DAY + 2) })), ["a", "b"]);
        read(&mut list, 2 * DAY + 4, &[]);
        read(&mut list, 2 * DAY + 6, &[]);
        assert_eq!(left(&list), [("a".to_owned(), 2 * DAY - 4), ("b".to_owned(), 2 * DAY + 2)]);
    }
}

#[test]
fn a_start_with_a_clock_far_ahead_deletes_nothing_and_blocks_no_later_news() {
    let mut reader = list_at(now(0));
    for (minute, names) in [(2, &["a", "b"][..]), (4, &["b"]), (6, &["b"])] {
        read(&mut reader, minute, names);
    }
    let wrong = Now { unix: at(400 * DAY), ..now(7) };
    let mut list = list_at(wrong);
    list.restore(reader.page(&NodesQuery::default(), now(6)), wrong);
    read_with_clock(&mut list, 7, wrong.unix, &["b", "c"]);
    assert_eq!(left(&list), [("a".to_owned(), 2)]);
    // The clock is corrected, and the other gateway reads again.
    list.stop_reading(now(8));
    list.restore(reader.page(&NodesQuery::default(), now(8)), now(8));
    for (minute, names) in [(10, &["c"][..]), (12, &[]), (14, &[])] {
        read(&mut reader, minute, names);
    }
    list.restore(reader.page(&NodesQuery::default(), now(14)), now(14));
    assert_eq!(left(&list), left(&reader));
    assert_eq!(list.page(&NodesQuery::default(), now(14)).read_secs, at(14).as_secs());
}

#[test]
fn clock_that_was_wrong_for_long_leaves_right_dates_and_forgets_no_node() {
    let days = Duration::from_secs(40 * DAY * MINUTE);
    for is_ahead in [true, false] {
        let wrong = |minute| if is_ahead { at(minute) + days } else { at(minute) - days };
        let mut earlier = list_at(now(0));
        for (minute, names) in [(2, &["a", "b"][..]), (4, &["b"]), (6, &["b"])] {
            read(&mut earlier, minute, names);
        }
        let start = Now { unix: wrong(8), ..now(8) };
        let mut list = list_at(start);
        list.restore(earlier.page(&NodesQuery::default(), now(6)), start);
        read_with_clock(&mut list, 30, wrong(30), &["b", "c"]);
        list.on_node_shutdown("b", Now { unix: wrong(31), ..now(31) });
        read_with_clock(&mut list, 32, wrong(32), &["c"]);
        read(&mut list, 34, &["c"]);
        let query = NodesQuery::seen_within(Duration::from_secs(3600), at(34));
        assert_eq!(names(&list.page(&query, now(34))), ["a", "b", "c"], "ahead: {is_ahead}");
        for minute in [44, 2 * DAY] {
            read(&mut list, minute, &["c"]);
            assert_eq!(left(&list), [("a".to_owned(), 2), ("b".to_owned(), 31)]);
        }
    }
}

#[test]
fn pages_show_every_node_once() {
    let mut list = list_at(now(0));
    read(&mut list, 2, &["a", "b", "c", "d", "e"]);
    let mut query = NodesQuery { limit: Some(2), ..NodesQuery::default() };
    let mut seen = Vec::new();
    loop {
        let page = list.page(&query, now(0));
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
    let mut list = list_at(now(0));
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
    assert!(list.summary(now(10)).unwrap().is_partial);
    read(&mut list, 12, &["c", "d"]);
    assert_eq!(names(&list.page(&NodesQuery::default(), now(0))), ["b", "c", "d"]);
    let later = 12 + KEPT_FOR.as_secs() / MINUTE;
    read(&mut list, later, &["c", "d"]);
    assert_eq!(left(&list), [], "it left long ago");
}

/// Returns the memory that this process has allocated, in bytes.
fn memory() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() * 1024
}

#[test]
#[ignore = "needs a process to itself: make test-node-memory"]
fn each_node_takes_little_memory() {
    let mut list = list_at(now(0));
    let collectives = &["mcollective".parse().unwrap()].into();
    let (mut last, mut before) = (0, memory());
    // The first nodes are left out, because the allocator reserves memory for them in advance.
    for (minute, count) in [(2, 10_000), (4, 100_000), (6, NODES_MAX)] {
        list.begin(now(minute));
        for number in 0..count {
            let name = &format!("web{number}.frankfurt.eu.example.net");
            list.found(&node(name, collectives));
        }
        list.end(whole(), now(minute));
        let bytes = (memory() - before) / (count - last);
        println!("{last} to {count} nodes: {bytes} bytes each");
        assert!(last == 0 || bytes < 300, "{bytes}");
        (last, before) = (count, memory());
    }
}
