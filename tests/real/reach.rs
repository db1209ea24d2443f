//! Exit code 0 means that every region got the request, also for a user without admin rights.

mod counted;
mod early;
mod expected;
mod listed;
mod uninstall;
pub(crate) mod user;

use std::{cell::Cell, fs, path::Path, time::Duration};

use antiphon_lab::{
    Relayed,
    relay::{Direction, Relay},
};
use antiphon_tests::{Fabric, program};
use futures_util::future::join_all;

use self::user::User;

const PATIENCE: Duration = Duration::from_secs(60);
const GATEWAYS: [&str; 4] = ["eu-1", "us-1", "eu-2", "us-2"];
/// A search that no node of `us` answers, so that only a receipt shows that it arrived.
const ONLY_EU: &str = "find -F region=eu";
const PLAYBOOK: &str = "playbook: 1\nname: ping\nnodes: {all: {agents: [rpcutil]}}\n\
    steps: [{name: ping, on: all, action: rpcutil.ping}]\n";

/// Freezes a gateway, whose broker then keeps giving it messages. Every command must have all nodes
/// of `us`, or name that region. After the gateway's connection has ended, commands are good again.
pub(crate) async fn assert_dead_gateway_is_noticed(
    fabric: &mut Fabric,
    user: &User,
    gateway: &str,
) {
    fs::write(user.home().join("ping.yaml"), PLAYBOOK).unwrap();
    user.until_good().await;
    fabric.lab.gateway(gateway).unwrap().process().pause();

    let lines =
        ["ping", "find", "find -C profiles::base", "playbook plan ping.yaml -o json"].repeat(2);
    let (hasty, others) = tokio::join!(
        user.run("find -F region=eu --discovery-timeout 0.2"),
        join_all(lines.iter().map(|line| user.run(line)))
    );
    assert!(gateway.starts_with("eu") || hasty.fails_with("region us"), "{gateway}: {hasty:#?}");
    for ended in others {
        let is_whole = fabric.nodes_of("us").iter().all(|node| ended.out.contains(node));
        assert!(is_whole || ended.fails_with("region us"), "{gateway}: {ended:#?}");
    }

    fabric.lab.gateway_mut(gateway).unwrap().process_mut().kill();
    user.until_good().await;
}

/// Runs at least this number of commands, while each gateway in turn restarts as each of the programs.
async fn assert_restarts_raise_no_alarm(programs: &[&Path], commands: usize, users: usize) {
    let mut fabric = Fabric::up(|options| options.regions = 2).await;
    let user = User::of(&fabric);
    user.until_good().await;
    let count = Cell::new(0);
    let is_over = Cell::new(false);
    let lines = [ONLY_EU, "ping", "req rpcutil ping", "find -F region=eu --federations eu,us"];
    let ask = async |line: &&str| {
        while !is_over.get() {
            let ended = user.run(line).await;
            assert_eq!(ended.code, Some(0), "{line}: {ended:#?}");
            count.set(count.get() + 1);
        }
    };
    let restart = async {
        while count.get() < commands {
            for program in programs {
                for gateway in GATEWAYS {
                    fabric.restart_as(gateway, program).await;
                    fabric.whole().await;
                    // Other releases are noticed by commands that run in between.
                    if programs.len() > 1 {
                        assert_eq!(user.run(ONLY_EU).await.code, Some(0), "{gateway}");
                    }
                }
            }
        }
        is_over.set(true);
    };
    tokio::join!(restart, join_all(lines.iter().cycle().take(users).map(ask)));
    println!("{} commands without a false alarm", count.get());
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_gateway_at_either_end_is_noticed() {
    let mut fabric = Fabric::up(|options| options.regions = 2).await;
    let user = User::of(&fabric);
    for gateway in ["eu-2", "us-2"] {
        assert_dead_gateway_is_noticed(&mut fabric, &user, gateway).await;
    }
}

/// On a busy machine, such routes also arise with all links up, because two can be cheaper than one.
#[tokio::test(flavor = "multi_thread")]
async fn answers_that_return_through_a_dead_sibling_are_not_missed() {
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.relayed = Relayed::LinksAndBrokers;
    })
    .await;
    let user = User::of(&fabric);
    for other in ["eu-1", "us-1"] {
        let relays = [fabric.lab.link_relay("us-2", other), fabric.lab.link_relay(other, "us-2")];
        relays.into_iter().flatten().for_each(Relay::cut);
    }
    user.until_good().await;
    fabric.lab.gateway("eu-2").unwrap().process().pause();

    for ended in join_all([(); 8].map(|()| user.run("find -C profiles::base"))).await {
        let is_whole = fabric.nodes_of("us").iter().all(|node| ended.out.contains(node));
        assert!(is_whole || ended.fails_with("region us"), "{ended:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_broker_lost_region_and_dead_gateways_are_named() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
    })
    .await;
    let user = User::of(&fabric);
    user.until_good().await;

    fabric.lab.region("us").unwrap().broker().servers()[0].process().pause();
    let (plain, federated) =
        tokio::join!(user.run(ONLY_EU), user.run("find --federations eu,us,su"));
    assert!(plain.fails_with("region us"), "{plain:?}");
    assert!(
        federated.fails_with("region us") && federated.fails_with("region su"),
        "{federated:?}"
    );

    fabric.lab.gateway_mut("eu-1").unwrap().process_mut().kill();
    let ended = user.run("find --discovery-timeout 0.1").await;
    assert!(ended.fails_with("no gateway answers on the broker"), "{ended:?}");

    let (_, file) = ended.err.lines().find_map(|line| line.split_once(": rm ")).unwrap();
    fs::remove_file(file).unwrap();
    let ended = user.run("find").await;
    assert_eq!((ended.code, &*ended.err), (Some(0), ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_behind_a_line_slower_than_the_timeout_are_found() {
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.relayed = Relayed::LinksAndBrokers;
    })
    .await;
    let user = User::of(&fabric);
    user.until_good().await;
    for relay in fabric.lab.link_relays("eu", "us") {
        relay.set_delay(Direction::Forward, Duration::from_millis(900));
        relay.set_delay(Direction::Backward, Duration::from_millis(900));
    }
    let ended = user.run("find -C profiles::base --discovery-timeout 1").await;
    assert_eq!((ended.code, ended.out.lines().count()), (Some(0), 4), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_that_is_denied_the_question_keeps_working() {
    let fabric = Fabric::up(super::permissions::settle).await;
    let ended = User::of(&fabric).run("find").await;
    assert_eq!((ended.code, ended.err.matches("note: ").count()), (Some(0), 1), "{ended:?}");

    let lab = fabric.lab.dir().display().to_string();
    let check = antiphon_tests::run(&["check", "--no-ping", "-o", "json", "--lab", &lab]).await;
    assert!(String::from_utf8_lossy(&check.stdout).contains("may not answer clients"), "{check:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_that_is_denied_its_answers_does_not_seem_to_hang() {
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.broker_extra = |_| {
            let user = r#"{ user: all, password: all, permissions: { publish: { deny: "antiphon.reply.>" } } }"#;
            format!("authorization {{ users = [{user}] }}\nno_auth_user: all\n")
        };
    })
    .await;
    let ended = User::of(&fabric).run("find").await;
    assert_eq!((ended.code, ended.err.matches("note: ").count()), (Some(0), 1), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_raises_no_alarm() {
    assert_restarts_raise_no_alarm(&[&program()], 1, 4).await;
}

mod soak {
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "takes three minutes: make soak-real"]
    async fn thousand_commands_during_rolling_restarts_raise_no_alarm() {
        super::assert_restarts_raise_no_alarm(&[&super::program()], 1000, 12).await;
    }
}

mod upgrade {
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs the previous release: make test-upgrade"]
    async fn previous_release_at_either_end_raises_no_alarm() {
        let previous = std::env::var_os("PREVIOUS").expect("PREVIOUS is the path of a program");
        super::assert_restarts_raise_no_alarm(&[previous.as_ref(), &super::program()], 1, 4).await;
    }
}
