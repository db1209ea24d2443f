//! A command ends when the last node has answered. These commands have a timeout far beyond the patience
//! of the test, so they succeed only if they end early.

use std::{cell::Cell, collections::BTreeSet, fs, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, Peer};
use tokio::time::{Instant, timeout};

use super::{
    GATEWAYS, PATIENCE,
    expected::{at, stop},
    listed::{set, start_nodes, until_listed},
    user::{Ended, User},
};

const FIND: &str = "find --discovery-timeout 600";
const DISABLE: &str = "req puppet disable --senders";

/// Repeats a command until it ends. One that begins before the lists have settled waits for its timeout.
async fn early(user: &User, line: &str) -> Ended {
    let attempt = async || timeout(PATIENCE / 10, user.run(line)).await.ok();
    wait::until(PATIENCE, attempt).await.expect(line)
}

fn lines(ended: &Ended) -> BTreeSet<String> {
    ended.out.lines().map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_end_with_the_last_answer_of_a_cluster_and_name_a_node_that_is_off() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.brokers = 2;
        options.nodes = 2;
    })
    .await;
    let user = User::of(&fabric);
    for (index, gateway) in ["us-1", "us-2"].into_iter().enumerate() {
        let server = &fabric.lab.region("us").unwrap().broker().servers()[index];
        set(&fabric, gateway, "broker.servers", vec![server.url()]);
        set(&fabric, gateway, "broker.monitors", vec![server.monitor()]);
        fabric.restart(gateway).await;
    }
    let mut off = start_nodes(&fabric, 1, 1);
    until_listed(&fabric, "us-1", 3).await;
    off.kill().await.unwrap();
    let all = BTreeSet::from_iter(fabric.identities());

    for (line, code) in [(FIND, 0), (&format!("{DISABLE} --discovery-timeout 600"), 1)] {
        let ended = early(&user, line).await;
        assert_eq!((ended.code, lines(&ended)), (Some(code), all.clone()), "{ended:#?}");
    }
    let strict = early(&user, "ping --strict --timeout 600").await;
    let text = format!("{}{}", strict.out, strict.err);
    assert!(strict.code == Some(1) && text.contains("Missed in us: on1"), "{strict:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn subscriber_that_no_list_has_is_awaited_in_any_region() {
    const TIMEOUT: Duration = Duration::from_secs(3);
    let fabric = two_regions().await;
    let user = User::of(&fabric);
    for region in ["eu", "us"] {
        let mut tool = Peer::connect(&fabric.lab, region).await;
        tool.subscribe("mcollective.broadcast.agent.*").await;
        assert_eq!(early(&user, FIND).await.code, Some(0), "a wildcard is no node");

        tool.subscribe("mcollective.broadcast.agent.discovery").await;
        tool.barrier().await;
        let began = Instant::now();
        let ended = user.run(&format!("find --discovery-timeout {}", TIMEOUT.as_secs())).await;

        assert!(began.elapsed() >= TIMEOUT, "{region}: {ended:#?}");
        assert_eq!((ended.code, ended.err.as_str()), (Some(0), ""), "{region}");
    }
}

async fn two_regions() -> Fabric {
    Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.nodes = 1;
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn site_that_is_away_delays_no_command_and_is_named() {
    let mut fabric = two_regions().await;
    set(&fabric, "eu-1", "spokes.regions", vec!["us"]);
    set(&fabric, "eu-1", "spokes.away", "3d");
    fabric.restart("eu-1").await;
    let user = User::of(&fabric);
    user.until_good().await;

    stop(&mut fabric, "us-1").await;

    for (line, code) in [(FIND, 0), (&format!("{DISABLE} --discovery-timeout 600"), 1)] {
        let ended = early(&user, line).await;
        assert_eq!((ended.code, lines(&ended)), (Some(code), fabric.nodes_of("eu")), "{ended:#?}");
        assert!(ended.err.contains("1 site away: us"), "{ended:#?}");
    }
    let strict = early(&user, &format!("{FIND} --strict")).await;
    assert_ne!(strict.code, Some(0), "{strict:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn adapter_delays_no_search_and_check_names_a_subscriber_that_does() {
    const DISCOVERY: &str = "mcollective.broadcast.agent.discovery";
    let fabric = two_regions().await;
    let user = User::of(&fabric);
    let mut tool = Peer::connect(&fabric.lab, "us").await;
    tool.join(DISCOVERY, "adapter").await;
    tool.barrier().await;
    assert_eq!(early(&user, FIND).await.code, Some(0));

    tool.subscribe(DISCOVERY).await;

    let advised = wait::until(PATIENCE, async || {
        user.run("find").await;
        let (_, text) = at(&fabric, "eu-1", "check -o short").await;
        text.split_once("BROK-045 warning").map(|(_, advice)| advice.to_owned())
    });
    let advice = advised.await.expect("check names the cause");
    assert!(advice.contains("us-1 in region us") && advice.contains("subscribers"), "{advice}");
}

/// Restarts gateways and some nodes in turn, until this many commands have found all other nodes.
async fn assert_restarts_hide_no_node(commands: usize) {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 3;
        options.gateway_settings = toml::from_str("nodes.may_lose = '100%'").unwrap();
    })
    .await;
    let user = User::of(&fabric);
    early(&user, FIND).await;
    let steady = BTreeSet::from_iter(fabric.identities());
    let (count, is_over) = (Cell::new(0), Cell::new(false));
    let ask = async {
        while !is_over.get() {
            let ended = user.run("find").await;
            assert!(lines(&ended).is_superset(&steady), "{ended:#?}");
            count.set(count.get() + 1);
        }
    };
    let restart = async {
        while count.get() < commands {
            for gateway in GATEWAYS {
                let mut nodes = start_nodes(&fabric, 0, 2);
                fabric.restart(gateway).await;
                fabric.whole().await;
                early(&user, FIND).await;
                nodes.kill().await.unwrap();
            }
        }
        is_over.set(true);
    };
    tokio::join!(ask, restart);
    println!("{} commands have found all nodes that were connected throughout", count.get());
}

#[tokio::test(flavor = "multi_thread")]
async fn restarts_of_gateways_and_nodes_hide_no_node() {
    assert_restarts_hide_no_node(1).await;
}

mod soak {
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "takes minutes: make soak-real"]
    async fn restarts_hide_no_node_from_500_commands() {
        super::assert_restarts_hide_no_node(500).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn named_node_that_is_off_is_not_awaited() {
    let fabric = two_regions().await;
    let user = User::of(&fabric);
    user.until_good().await;

    let line = format!("{DISABLE} --timeout 600 -I n1.eu.example.net -I gone.us.example.net");
    let ended = early(&user, &line).await;

    assert!(
        ended.fails_with("no region knows in this collective: gone.us.example.net"),
        "{ended:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn named_node_behind_an_export_rule_is_not_awaited() {
    const RULE: &str = "your region's policy does not export puppet disable to region us";
    let fabric = two_regions().await;
    let user = User::of(&fabric);
    user.until_good().await;
    let apply = async |agents: &str| {
        let file = fabric.folder().join("policy.toml");
        let rule = format!(
            "[[export]]\nname = 'home'\nto = ['us']\nagents = [{agents}]\neffect = 'deny'\n"
        );
        fs::write(&file, rule).unwrap();
        let (code, text) = at(&fabric, "eu-1", &format!("policy apply {}", file.display())).await;
        assert_eq!(code, Some(0), "{text}");
    };
    let [near, far] = ["n1.eu.example.net", "n1.us.example.net"];

    apply("'puppet'").await;
    let alone = early(&user, &format!("{DISABLE} --timeout 600 -I {far}")).await;
    assert!(
        alone.code == Some(3) && alone.err.contains(&format!("{RULE}, where {far} is")),
        "{alone:#?}"
    );
    let both = early(&user, &format!("{DISABLE} --timeout 600 -I {far} -I {near}")).await;
    assert!(both.fails_with(RULE) && both.out.contains(near), "{both:#?}");

    // Without an answer to the ping, the node may be anywhere.
    apply("'puppet', 'discovery'").await;
    let began = Instant::now();
    let unknown = user.run(&format!("{DISABLE} --timeout 4 -I {far}")).await;
    assert!(began.elapsed() >= Duration::from_secs(4), "{unknown:#?}");
    assert!(
        unknown.code == Some(3) && unknown.err.contains(&format!("{RULE}, where {far} may be")),
        "{unknown:#?}"
    );
}
