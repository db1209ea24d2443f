//! Which subscriptions count, and how they are read: leaf connections, accounts and pages.

use std::{collections::BTreeSet, time::Duration};

use antiphon_broker::{MonitorUrl, Monitors, ServerSubscribers, Subscriber, WantedSubject};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
    time::timeout,
};

use crate::support::{Client, NatsServer, config};

const NODE: &str = "mcollective.node.n1.example.net";
const DISCOVERY: &str = "mcollective.broadcast.agent.discovery";

async fn read(servers: &[&str]) -> (BTreeSet<String>, Option<String>) {
    let urls: Vec<MonitorUrl> = servers.iter().map(|url| url.parse().unwrap()).collect();
    let monitors = Monitors::new(urls, None);
    let mut found = BTreeSet::new();
    let mut note = |subscriber: &Subscriber<'_>| {
        let subjects = subscriber.subjects.iter();
        found.extend(subjects.filter(|subject| subject.starts_with("mcollective.")).cloned());
    };
    let coverage = monitors.read(&mut note).await;
    let (listeners, asked) = loop {
        let answer = monitors.question(NODE).listeners().await;
        // The time limit for this query is short.
        if !answer.1.problem.as_ref().is_some_and(|why| why.contains("took too long")) {
            break answer;
        }
    };
    assert_eq!(asked.problem, coverage.problem);
    // Newer servers do not list the subscriptions of leaf connections in this answer.
    assert!(!listeners.is_empty() || coverage.problem.is_some(), "the other question");
    (found, coverage.problem)
}

#[tokio::test]
async fn nodes_behind_a_leaf_connection_are_known_by_its_own_monitor_or_without() {
    // A server does not report its port for leaf nodes, so the test chooses one.
    let free = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = free.local_addr().unwrap();
    drop(free);
    let hub = NatsServer::start(&format!("leafnodes {{ listen: \"{address}\" }}")).await;
    let remote = format!("leafnodes {{ remotes: [ {{ url: \"nats-leaf://{address}\" }} ] }}");
    let leaf = NatsServer::start(&format!("server_name: leaf\n{remote}")).await;
    let mut node = Client::connect(config(&[leaf.url()])).await;
    node.subscribed(NODE).await;
    // The leaf connection is up when a message from the hub arrives.
    let sender = Client::connect(config(&[hub.url()])).await;
    while node.broker.events.is_empty() {
        sender.publish(NODE, "x").await;
        tokio::task::yield_now().await;
    }
    let (hub, leaf) = (hub.monitor(), leaf.monitor());
    let (found, problem) = read(&[&hub, &leaf]).await;
    assert_eq!((found, problem), ([NODE.to_owned()].into(), None));
    let mut clients = Vec::new();
    let reader = Monitors::new(vec![hub.parse().unwrap()], None);
    reader.read(|found| clients.extend(found.connection.map(|_| found.subjects.to_vec()))).await;
    assert!(!clients.concat().contains(&NODE.to_owned()), "it is not a client of the hub");
    let (found, problem) = read(&[&hub]).await;
    if NatsServer::version() < [2, 10] {
        assert_eq!(
            (found, problem),
            ([NODE.to_owned()].into(), None),
            "the server does not report its name"
        );
    } else {
        assert!(problem.unwrap().contains("leaf"), "its monitor is missing");
    }
}

/// Uses the documents of nats-server 2.9.10.
#[tokio::test]
async fn a_leaf_connection_without_a_name_is_read_from_this_end() {
    let leaf = |more: &str| {
        format!(
            r#"{{"leafs":[{{"account":"$G","ip":"10.0.0.7","port":4222,"subscriptions":1{more}}}]}}"#
        )
    };
    let (url, _server) = stand_in(vec![
        ("/varz", r#"{"server_id":"A","server_name":"a","leafnodes":1}"#.to_owned()),
        ("/routez", r#"{"routes":[]}"#.to_owned()),
        ("/leafz", leaf("")),
        ("/leafz?subs=1", leaf(&format!(r#","subscriptions_list":["{NODE}","x.>"]"#))),
        ("/connz", r#"{"total":0,"connections":[]}"#.to_owned()),
        ("/subsz", r#"{"subscriptions_list":[]}"#.to_owned()),
    ])
    .await;
    assert_eq!(read(&[&url]).await, ([NODE.to_owned()].into(), None));
}

/// Uses the subjects of two regions that mirror streams as in docs/tools/events.md. The gateways of the
/// other region subscribe with wildcards.
#[tokio::test]
async fn a_leaf_connection_without_nodes_needs_no_monitor() {
    let problem = async |subject: &str| {
        let leaf = |more: &str| {
            format!(r#"{{"leafs":[{{"name":"centre","account":"$G","subscriptions":2{more}}}]}}"#)
        };
        let subjects = format!(r#","subscriptions_list":["$JS.us.API.>","{subject}"]"#);
        let node = format!(r#"{{"subscriptions_list":[{{"account":"$G","subject":"{NODE}"}}]}}"#);
        let (url, _server) = stand_in(vec![
            ("/varz", r#"{"server_id":"A","server_name":"a","leafnodes":1}"#.to_owned()),
            ("/routez", r#"{"routes":[]}"#.to_owned()),
            ("/leafz", leaf("")),
            ("/leafz?subs=1", leaf(&subjects)),
            ("/connz", r#"{"total":0,"connections":[]}"#.to_owned()),
            ("/subsz", node),
        ])
        .await;
        let problem = read(&[&url]).await.1;
        problem.map(|problem| (problem.contains("server centre"), problem.contains(&url)))
    };
    assert_eq!(problem("mcollective.node.>").await, None);
    assert_eq!(problem(NODE).await, Some((true, true)), "with the monitor that shows it");
}

#[tokio::test]
async fn only_the_account_of_our_own_connection_counts() {
    let other = "OTHER { users: [{user: other, password: secret}] }";
    for ours in [
        format!("accounts {{ PROD {{ users: [{{user: prod, password: x}}] }}, {other} }}"),
        format!("authorization {{ users: [{{user: prod, password: x}}] }}\naccounts {{ {other} }}"),
    ] {
        let server = NatsServer::start(&format!("{ours}\nno_auth_user: prod")).await;
        let mut node = Client::connect(config(&[server.url()])).await;
        node.subscribed(NODE).await;
        let address = server.url().trim_start_matches("nats://").to_owned();
        let mut tenant = BufReader::new(TcpStream::connect(address).await.unwrap());
        let orders = "CONNECT {\"verbose\":false,\"user\":\"other\",\"pass\":\"secret\"}\r\n\
                      SUB mcollective.node.payroll 1\r\nPING\r\n";
        tenant.write_all(orders.as_bytes()).await.unwrap();
        let mut heard = String::new();
        for _ in ["INFO", "PONG"] {
            timeout(Duration::from_secs(60), tenant.read_line(&mut heard)).await.unwrap().unwrap();
        }
        assert!(heard.ends_with("PONG\r\n"), "{heard}");
        let mut gateway = Client::start(config(&[server.url()]));
        let monitors = Monitors::new(vec![server.monitor().parse().unwrap()], None);
        monitors.set_connection(&gateway.connected().await);

        let mut subjects = Vec::new();
        let coverage = monitors.read(|found| subjects.extend(found.subjects.to_vec())).await;

        assert_eq!((subjects, coverage.problem), (vec![NODE.to_owned()], None), "{ours}");
        assert_eq!(monitors.question("mcollective.node.payroll").listeners().await.0, []);
    }
}

async fn subscribers(
    monitors: &Monitors,
    server: &str,
    subjects: &[WantedSubject],
) -> Result<Vec<ServerSubscribers>, String> {
    loop {
        let found = monitors.subscribers([server.to_owned()].into(), subjects).await;
        // The time limit for this query is short.
        if !found.as_ref().is_err_and(|why| why.contains("took too long")) {
            return found;
        }
    }
}

#[tokio::test]
async fn queue_groups_count_as_subscribers_only_for_services() {
    const SERVICE: &str = "mcollective.broadcast.service.registry";
    let server = NatsServer::start("").await;
    let mut node = Client::start(config(&[server.url()]));
    let connection = node.connected().await;
    node.subscribed(DISCOVERY).await;
    let address = server.url().rsplit('/').next().unwrap().to_owned();
    let mut adapter = BufReader::new(TcpStream::connect(address).await.unwrap());
    let commands = format!(
        "CONNECT {{\"verbose\":false}}\r\nSUB {DISCOVERY} ingest 1\r\nSUB {SERVICE} all 2\r\nPING\r\n"
    );
    adapter.write_all(commands.as_bytes()).await.unwrap();
    let mut heard = String::new();
    while !heard.ends_with("PONG\r\n") {
        assert_ne!(adapter.read_line(&mut heard).await.unwrap(), 0, "{heard}");
    }
    let monitors = Monitors::new(vec![server.monitor().parse().unwrap()], None);
    let wanted = [
        WantedSubject::Broadcast(DISCOVERY.to_owned()),
        WantedSubject::Service(SERVICE.to_owned()),
    ];

    let found = subscribers(&monitors, &connection.id, &wanted).await.unwrap();

    let [discovery, service] = &found[0].connections[..] else { panic!("{found:?}") };
    assert_eq!((discovery.len(), service.len()), (1, 1));
    assert_ne!(discovery, service);
}

#[tokio::test]
async fn subscribers_are_exact_and_unknown_beside_an_imported_service() {
    let import = "imports: [{service: {account: OTHER, subject: 'mcollective.broadcast.agent.>'}}]";
    for imports in ["", import] {
        let server = NatsServer::start(&format!(
            "accounts {{\nPROD {{ users: [{{user: prod, password: x}}]\n{imports} }}\n\
             OTHER {{ exports: [{{service: 'mcollective.broadcast.agent.>'}}] }} }}\nno_auth_user: prod"
        ))
        .await;
        let mut node = Client::connect(config(&[server.url()])).await;
        node.subscribed(DISCOVERY).await;
        let mut tool = Client::start(config(&[server.url()]));
        let connection = tool.connected().await;
        tool.subscribed("mcollective.>").await;
        let monitors = Monitors::new(vec![server.monitor().parse().unwrap()], None);
        monitors.set_connection(&connection);
        let mut read = Vec::new();
        let of_node =
            |found: &Subscriber<'_>| found.connection.filter(|_| found.subjects == [DISCOVERY]);
        monitors.read(|found| read.extend(of_node(found))).await;

        let wanted = [WantedSubject::Broadcast(DISCOVERY.to_owned())];
        let found = subscribers(&monitors, &connection.id, &wanted).await;

        if imports.is_empty() {
            assert_eq!((read.len(), &found.unwrap()[0].connections), (1, &vec![read.clone()]));
        } else {
            assert!(found.unwrap_err().contains("another account"));
        }
    }
}

#[tokio::test]
async fn room_of_the_own_connection_is_what_max_pending_leaves() {
    let (ours, other) =
        (NatsServer::start("max_pending: 200MB").await, NatsServer::start("").await);
    let monitor = |server: &NatsServer| server.monitor().parse().unwrap();
    let mut gateway = Client::start(config(&[ours.url()]));
    let connection = gateway.connected().await;
    let both = Monitors::new(vec![monitor(&other), monitor(&ours)], None);
    let only_other = Monitors::new(vec![monitor(&other)], None);
    assert_eq!(both.own_room().await, None, "before the connection is known");
    both.set_connection(&connection);
    only_other.set_connection(&connection);

    let room = both.own_room().await.unwrap();
    assert!((199 << 20..=200 << 20).contains(&room), "{room}");
    assert_eq!(only_other.own_room().await, None);
}

/// Returns a page with these connections, of 1,200 in all.
fn connections(numbers: std::ops::Range<u32>) -> String {
    let connections: Vec<_> = numbers.map(|cid| serde_json::json!({"cid": cid + 1})).collect();
    serde_json::json!({"total": 1200, "connections": connections}).to_string()
}

#[tokio::test]
async fn pages_are_large_unless_that_fails() {
    let small = vec![
        ("/connz", "too large".to_owned()),
        ("/connz?subs=1&sort=cid&limit=1000&offset=0", connections(0..1000)),
        ("/connz?subs=1&sort=cid&limit=1000&offset=950", connections(950..1200)),
    ];
    let large = vec![
        ("/connz", connections(0..1200)),
        ("/connz?subs=1&sort=cid&limit=1000&offset=0", "too small".to_owned()),
    ];
    for mut pages in [small, large] {
        pages.push(("/varz", r#"{"connections":1200,"subscriptions":12000}"#.to_owned()));
        pages.push(("/routez", "{}".to_owned()));
        let (url, _server) = stand_in(pages).await;
        let mut count = 0;
        let coverage = Monitors::new(vec![url.parse().unwrap()], None).read(|_| count += 1).await;
        assert_eq!((count, coverage.problem), (1200, None));
    }
}

#[tokio::test]
async fn a_client_that_has_just_left_is_found_after_the_clock_was_set_back() {
    let closed = |stop: &str, subject: &str| {
        let stop = format!("2026-01-01T{stop}Z");
        serde_json::json!({"cid": 1, "stop": stop, "subscriptions_list": [subject]})
    };
    let connections =
        [closed("13:00:00", "before"), closed("11:59:59", "recent"), closed("11:00:00", "old")];
    let (url, _server) = stand_in(vec![
        ("/varz", r#"{"now":"2026-01-01T12:00:00Z"}"#.to_owned()),
        ("/connz", serde_json::json!({"total": 3, "connections": connections}).to_string()),
    ])
    .await;
    let monitors = Monitors::new(vec![url.parse().unwrap()], None);
    for (subject, has_left) in [("before", false), ("recent", true), ("old", false)] {
        assert_eq!(
            monitors.question(subject).has_left(Duration::from_secs(3)).await,
            Ok(has_left),
            "{subject}"
        );
    }
}

/// Serves these pages. A page without a query also answers queries that have no page of their own.
async fn stand_in(pages: Vec<(&'static str, String)>) -> (String, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let serving = tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut stream = BufReader::new(stream);
            let mut line = String::new();
            while stream.read_line(&mut line).await.is_ok_and(|count| count > 0) {
                if let Some(path) = line.strip_prefix("GET ") {
                    let path = path.split(' ').next().unwrap();
                    let is_exact = |page: &&(&str, String)| page.0 == path;
                    let is_base = |page: &&(&str, String)| Some(page.0) == path.split('?').next();
                    let page = pages.iter().find(is_exact).or(pages.iter().find(is_base));
                    let body = &page.unwrap().1;
                    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
                    stream.write_all((head + body).as_bytes()).await.unwrap();
                }
                line.clear();
            }
        }
    });
    (url, serving)
}
