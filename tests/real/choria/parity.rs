//! Wherever Choria's client succeeds, ours succeeds too, on the same nodes. The brokers and nodes are Choria's.

use std::{fs, net::SocketAddr, path::Path, time::Duration};

use antiphon_lab::{ports, process::Process};
use antiphon_tests::Fabric;
use futures_util::future::join_all;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpSocket, TcpStream},
    time::timeout,
};

use super::{
    PATIENCE,
    reach::replace_brokers,
    site::{ALL, Run, Site},
};

/// Prepares the files for the scripts.
const FILES: &str = r#"
printf '%s.example.net\n' c.us a.eu b.eu > list
echo '["b.eu.example.net", "a.eu.example.net"]' > list.json
printf -- '- %s.example.net\n' c.us b.eu > list.yaml
echo 'nodes: [{name: b.eu.example.net, collectives: [mcollective], facts: {}, classes: [db], agents: [puppet]}]
$schema: https://choria.io/schemas/choria/discovery/v1/inventory_file.json' > inventory.yaml
/bin/cp .choriarc copy.conf"#;

/// Scripts with which both clients succeed, and the nodes that act. `act` is `req puppet disable`.
const SAME_NODES: [(&str, &str); 24] = [
    ("act", ALL),
    ("act -F dc=us", "c d_1"),
    ("act --wf 'dc=~^e'", "a b"),
    ("act -C web", "a c"),
    ("act --wc /^d/ -A package", "b d_1"),
    ("act -I '/^[ad]/'", "a d_1"),
    ("act -W 'dc=eu web'", "a"),
    (r#"act -S 'with("db") or with("dc=eu")'"#, "a b d_1"),
    ("act -T mcollective --config copy.conf", ALL),
    ("act --federations us", "c d_1"),
    ("act --dm mc --discovery-timeout 3", ALL),
    ("act --discovery-window", ALL),
    ("act --dm flatfile --do file=list", "a b c"),
    ("act --dm inventory --do file=inventory.yaml", "b"),
    ("act --nodes list.json", "a b"),
    ("act --nodes list.yaml", "b c"),
    ("act --nodes list --limit 1", "c"),
    ("act --nodes list --limit 67%", "a c"),
    ("act --batch 3 --batch-sleep 1", ALL),
    ("act -j", ALL),
    ("act --display failed --np --sort -v", ALL),
    ("choria req package status package=x -j -C web | act", "a c"),
    ("fault=slow-c act", ALL),
    ("fault=slow-a act --nodes list", "a b c"),
];

/// Scripts, and the order in which the nodes act.
const SAME_ORDER: [(&str, &str); 3] = [
    ("act --batch 1 --nodes list", "c a b"),
    ("act --batch 1 --nodes list --limit 2", "c a"),
    ("act --batch 1 -I c.us.example.net -I b.eu.example.net -I a.eu.example.net", "c b a"),
];

/// Scripts with which both clients fail, and no node acts.
const FAILURES: [&str; 4] = ["act -C absent", "act -F dc", "act --nodes absent", "act -T absent"];

/// A script that is meant to end differently.
struct Difference {
    script: &'static str,
    /// The nodes that act, and whether the command succeeds.
    choria: (&'static str, bool),
    ours: (&'static str, bool),
    /// The page of the manual, and words from its explanation.
    manual: (&'static str, &'static str),
}

const FILTERS: &str = "reference/selecting-nodes.md";
const DIFFERENCES: [Difference; 7] = [
    Difference {
        script: "act -F 'dc!=/us/'",
        choria: ("c d_1", true),
        ours: ("a b", true),
        manual: (FILTERS, "as its opposite"),
    },
    Difference {
        script: "act -F 'release<9'",
        choria: ("a b d_1", true),
        ours: ("a", true),
        manual: (FILTERS, "numbers in texts"),
    },
    Difference {
        script: "act -F 'dc!=u*'",
        choria: (ALL, true),
        ours: ("", false),
        manual: (FILTERS, "take the star literally"),
    },
    Difference {
        script: "act -C '' -F dc=eu",
        choria: ("a b", true),
        ours: ("", false),
        manual: (FILTERS, "one empty condition beside others"),
    },
    Difference {
        script: "act --nodes list -C db",
        choria: ("a b c", true),
        ours: ("b", true),
        manual: (FILTERS, "also for the nodes on a list"),
    },
    Difference {
        script: "fault=fail-b act",
        choria: (ALL, true),
        ours: (ALL, false),
        manual: ("reference/commands.md", "nodes failed or did not reply"),
    },
    Difference {
        script: "act --nodes list --limit 1 --limit-seed 1",
        choria: ("c", true),
        ours: ("a", true),
        manual: (FILTERS, "not the nodes that Choria's client chooses"),
    },
];

/// The commands that run while a broker has a fault. Each chooses its first broker at random.
const COMMANDS: usize = 6;

/// Returns a site with three of Choria's brokers in each region.
async fn site() -> (Site, Vec<Process>) {
    let mut fabric = Fabric::up(|options| {
        (options.regions, options.gateways, options.brokers, options.nodes) = (2, 1, 3, 0);
    })
    .await;
    let brokers = replace_brokers(&mut fabric, "file", "");
    let site = Site::on(fabric).await;
    site.alone(FILES).await;
    (site, brokers)
}

fn outcome(run: &Run) -> (&str, bool) {
    (&run.acted, run.ended.code == Some(0))
}

async fn with_both(site: &Site, script: &str) -> [Run; 2] {
    [site.alone(script).await, site.ours(script).await]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn same_options_change_the_same_nodes_in_the_same_order() {
    let (site, _brokers) = site().await;
    let failures = FAILURES.map(|script| (script, ("", false)));
    let cases =
        [&SAME_NODES.map(|(script, nodes)| (script, (nodes, true)))[..], &failures].concat();
    for cases in cases.chunks(3) {
        let runs = join_all(cases.iter().map(|(script, _)| with_both(&site, script))).await;
        for ((script, expected), runs) in cases.iter().zip(runs) {
            assert_eq!(runs.each_ref().map(outcome), [*expected; 2], "{script}: {runs:#?}");
        }
    }
    for (script, order) in SAME_ORDER {
        let runs = with_both(&site, script).await;
        assert_eq!(runs.each_ref().map(|run| &run.order), [order; 2], "{script}: {runs:#?}");
    }
    let senders = with_both(&site, "fault=fail-a act --nodes list --senders --sort").await;
    assert_eq!(senders.map(|run| run.ended.out), ["b.eu.example.net\nc.us.example.net\n"; 2]);

    for Difference { script, choria, ours, manual: (page, words) } in DIFFERENCES {
        let runs = with_both(&site, script).await;
        assert_eq!(runs.each_ref().map(outcome), [choria, ours], "{script}: {runs:#?}");
        let text =
            fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(page));
        let text = Vec::from_iter(text.unwrap().split_whitespace().map(str::to_owned)).join(" ");
        assert!(text.contains(words), "{page} does not explain {script}");
    }
}

/// Returns the sockets that make an address drop all further connections, as a firewall does.
async fn silence(address: SocketAddr) -> (TcpListener, Vec<TcpStream>) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(address).unwrap();
    let listener = socket.listen(1).unwrap();
    let mut queued = Vec::new();
    while let Ok(stream) = timeout(Duration::from_secs(2), TcpStream::connect(address)).await {
        queued.push(stream.unwrap());
    }
    (listener, queued)
}

/// Checks that our commands succeed as soon as one of Choria's has, also behind our link.
async fn assert_no_weaker(site: &Site, fault: &str) {
    site.until_choria_reaches_all().await;
    for run in join_all((0..COMMANDS).map(|_| site.ours("act"))).await {
        assert_eq!(outcome(&run), (ALL, true), "{fault}: {run:#?}");
    }
    for run in join_all((0..COMMANDS).map(|_| site.run("link:real", "act -C web"))).await {
        assert_eq!(outcome(&run), ("a c", true), "{fault}, behind the link: {run:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn one_broker_of_three_is_frozen_stopped_or_silent() {
    let (site, mut brokers) = site().await;
    let port = site.fabric.lab.region("eu").unwrap().broker().servers()[2].port();

    brokers[2].kill();
    assert_no_weaker(&site, "stopped").await;

    let firewall = silence(ports::local(port)).await;
    assert_no_weaker(&site, "silent").await;

    // No node or gateway is connected to the broker now, so that the fault concerns only clients.
    drop(firewall);
    brokers[2].start().unwrap();
    let is_up = async || TcpStream::connect(ports::local(port)).await.ok();
    brokers[2].ready(PATIENCE, "does not accept connections", is_up).await.unwrap();
    brokers[2].pause();
    assert_no_weaker(&site, "frozen").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn name_in_dns_has_a_dead_address() {
    let site = Site::up().await;
    let broker = ports::local(site.fabric.lab.region("eu").unwrap().broker().servers()[0].port());
    let port = ports::free().unwrap();
    let _firewall = silence(ports::local(port)).await;
    let alive = TcpListener::bind(("127.0.0.2", port)).await.unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = alive.accept().await {
            let mut server = TcpStream::connect(broker).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    let home = site.user.home();
    fs::write(home.join("hosts"), "127.0.0.1 localhost\n127.0.0.2 localhost\n").unwrap();
    let config = fs::read_to_string(home.join(".choriarc")).unwrap();
    let config = config.replace(&format!(":{}", broker.port()), &format!(":{port}"));
    fs::write(home.join(".choriarc"), config + "discovery_timeout = 6\n").unwrap();

    for program in ["choria", "antiphon"] {
        let inside = format!("/bin/mount --bind hosts /etc/hosts && exec {program} \"$@\"");
        let script =
            format!("choria() {{ /usr/bin/unshare -rm /bin/sh -c '{inside}' - \"$@\"; }}; act");
        let run = site.run("real:ours", &script).await;
        assert_eq!(outcome(&run), (ALL, true), "{program}: {run:#?}");
    }
}
