use std::io::{self, Write};

use antiphon_node_list::{FoundNode, NodeState, NodeView, Reading, ServerGlance};
use antiphon_wire::reach::Scope;

use super::*;
use crate::testing::core_config;

/// Returns the list of a gateway `eu-1` whose clock begins at this minute.
fn open(folder: &Path, minute: u64) -> Arc<Nodes> {
    let clock = Clock::starting_at(Duration::from_secs(1_800_000_000 + minute * 60));
    Arc::new(Nodes::open(clock, Some(folder), &core_config()))
}

fn found(nodes: &Nodes, names: &[&str]) {
    let collectives = ["mcollective".parse().unwrap()].into();
    let agents = ["puppet".parse().unwrap()].into();
    nodes.change(|list, now| {
        list.begin(now);
        for name in names {
            list.found(&FoundNode {
                name,
                server: "nats1",
                server_id: "N1",
                connection: 1,
                since: Duration::ZERO,
                collectives: &collectives,
                agents: &agents,
            });
        }
        let servers = vec![ServerGlance { id: "N1".to_owned(), ..ServerGlance::default() }];
        list.end(Reading { servers, collectives, ..Reading::default() }, now);
    });
}

fn absent_with(nodes: &Nodes, agent: &str) -> NamesPage {
    let scope = Scope { collective: "mcollective".parse().unwrap(), agent: agent.parse().ok() };
    nodes.names(&NamesQuery { scope, answered: None, after: None })
}

#[tokio::test]
async fn the_list_survives_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = open(folder.path(), 0);
    found(&nodes, &["a", "crashed", "dismissed", "stopped"]);
    found(&nodes, &["a", "crashed", "stopped"]);
    nodes.change(NodeList::dismiss_absent);
    nodes.change(|list, now| list.on_node_shutdown("stopped", now));
    nodes.save().await;

    let again = open(folder.path(), 60);
    found(&again, &["a"]);
    again.save().await;

    for nodes in [again, open(folder.path(), 61)] {
        assert_eq!(absent_with(&nodes, "puppet").disconnected, ["crashed"]);
        assert_eq!(absent_with(&nodes, "puppet").stopped, ["stopped"]);
        assert_eq!(absent_with(&nodes, "shell"), NamesPage::default());
    }
}

#[tokio::test]
async fn file_without_details_opens_whole() {
    const HEADER: &str = r#"{"format":"antiphon.nodes-file.v1","region":"eu"}"#;
    const PAGE: &str = r#"{"read_secs":1800000000,"problem":"","version":7,"more":false,"nodes":[
        {"name":"a","state":"connected","collectives":["mcollective"],"server":"nats1",
         "since_secs":1,"seen_secs":1800000000,"changed_ms":1000,"duplicate":true},
        {"name":"b","state":"silent","collectives":["mcollective"],"server":"nats1",
         "since_secs":1,"seen_secs":1799999000,"changed_ms":2000}]}"#;
    let folder = tempfile::tempdir().unwrap();
    let file = std::fs::File::create(folder.path().join("eu-1.nodes")).unwrap();
    let mut packed = flate2::write::GzEncoder::new(file, flate2::Compression::fast());
    writeln!(packed, "{HEADER}\n{}", PAGE.replace('\n', "")).unwrap();
    packed.finish().unwrap();

    let nodes = open(folder.path(), 1);

    let page = NodesView { version: 7, ..nodes.page(&NodesQuery::default()) };
    assert_eq!(page, serde_json::from_str(PAGE).unwrap());
    assert_eq!(absent_with(&nodes, "any").disconnected, ["b"]);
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
    assert_eq!(open(folder.path(), 1).list().counts(), None);
}

fn found_many(nodes: &Nodes, count: usize) {
    let names: Vec<_> = (0..count).map(|number| format!("n{number}.example.net")).collect();
    found(nodes, &names.iter().map(String::as_str).collect::<Vec<_>>());
}

/// The lengths of the writes.
#[derive(Default)]
struct Writes(Vec<usize>);

impl Write for Writes {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.push(bytes.len());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn compressor_gets_one_write_for_each_line() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = open(folder.path(), 0);
    found_many(&nodes, 1000);
    let mut writes = Writes::default();

    file::write_lines(&mut writes, &core_config().region, |query| nodes.page(query)).unwrap();

    assert_eq!(writes.0.len(), 2);
}

#[test]
fn page_that_exceeds_a_line_is_written_in_parts() {
    let line_max = usize::try_from(file::LINE_BYTES_MAX).unwrap();
    let node = |name: &str| NodeView {
        name: name.to_owned(),
        state: NodeState::Connected,
        collectives: vec!["c".repeat(line_max / 2)],
        server: String::new(),
        since_secs: 0,
        seen_secs: 0,
        changed_ms: 0,
        duplicate: false,
        details: None,
    };
    let page = |query: &NodesQuery| {
        let mut names = ["a", "b"].into_iter().filter(|name| Some(*name) > query.after.as_deref());
        let nodes = names.by_ref().take(query.limit.unwrap_or(usize::MAX)).map(node).collect();
        NodesView { nodes, more: names.next().is_some(), ..NodesView::default() }
    };
    let mut writes = Writes::default();

    file::write_lines(&mut writes, &core_config().region, page).unwrap();

    assert_eq!(writes.0.len(), 3);
    assert!(writes.0.iter().all(|bytes| *bytes <= line_max), "{:?}", writes.0);
}

#[test]
fn overlong_line_is_refused() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut packed = flate2::write::GzEncoder::new(&file, flate2::Compression::none());
    packed.write_all(&vec![b' '; usize::try_from(file::LINE_BYTES_MAX).unwrap() + 1]).unwrap();
    packed.finish().unwrap();

    let error = file::read(file.path(), &core_config().region, drop).unwrap_err();

    assert_eq!(error.to_string(), "line 1 is longer than 32 MiB");
}

#[tokio::test(start_paused = true)]
async fn changes_of_a_large_list_are_saved_together() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = open(folder.path(), 0);
    found_many(&nodes, 2500);
    let saving = tokio::spawn(Arc::clone(&nodes).keep_saved());
    let saved = || nodes.file.as_ref().unwrap().written.lock().unwrap().version;
    let mut versions = std::collections::BTreeSet::new();

    for number in 0..15 {
        nodes.change(|list, now| list.on_node_shutdown(&format!("n{number}.example.net"), now));
        sleep(Duration::from_millis(100)).await;
        versions.insert(saved());
    }
    sleep(Duration::from_secs(1)).await;

    assert_eq!(versions.len(), 2, "no file, and then one after a second");
    assert_eq!(saved(), nodes.page(&NodesQuery::default()).version, "no change is left out");
    saving.abort();
}

#[tokio::test]
async fn first_copy_is_awaited_only_without_a_stored_list() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = open(folder.path(), 0);
    assert!(nodes.lacks_first_copy());
    found(&nodes, &["a"]);
    assert!(nodes.lacks_first_copy(), "a reading does not show the nodes that are off");

    nodes.save().await;
    assert!(!open(folder.path(), 1).lacks_first_copy());

    std::fs::write(folder.path().join("eu-1.nodes"), "damaged").unwrap();
    assert!(open(folder.path(), 2).lacks_first_copy());
    assert!(!Nodes::unused(Clock::system(), &core_config()).lacks_first_copy());
}
