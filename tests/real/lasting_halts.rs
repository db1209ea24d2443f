//! Tests that kill gateways, and replace their files, while a caller is halted.

use std::{fs, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, run};

const PATIENCE: Duration = Duration::from_secs(30);
const GATEWAYS: [&str; 2] = ["eu-1", "us-1"];

/// Runs a command at a gateway, and returns all that it prints.
pub(super) async fn at(fabric: &Fabric, gateway: &str, command: &str) -> String {
    exiting_with(0, fabric, gateway, command).await
}

pub(super) async fn exiting_with(
    code: i32,
    fabric: &Fabric,
    gateway: &str,
    command: &str,
) -> String {
    let admin = fabric.lab.gateway(gateway).unwrap().admin();
    let words: Vec<_> = command.split(' ').chain(["--admin", &admin]).collect();
    let output = run(&words).await;
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

/// Waits until exactly these callers are halted at each of these gateways.
pub(super) async fn until_halted(fabric: &Fabric, gateways: &[&str], callers: &[&str]) {
    let expected: Vec<_> = callers.iter().map(|caller| format!("choria={caller}")).collect();
    for gateway in gateways {
        let halted = async || {
            let text = at(fabric, gateway, "halt list -o json").await;
            // A warning follows the document while the gateway has reached no peer.
            let mut documents = serde_json::Deserializer::from_str(&text).into_iter();
            let list: serde_json::Value = documents.next().unwrap().unwrap();
            let halts = list["halts"].as_array().unwrap().iter();
            let in_force = halts.filter(|halt| halt["state"] == "in force");
            in_force.map(|halt| halt["caller"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
        };
        let found = wait::until(PATIENCE, async || (halted().await == expected).then_some(()));
        assert!(found.await.is_some(), "{gateway} halts {:?}, not {callers:?}", halted().await);
    }
}

async fn order(fabric: &Fabric, command: &str) -> String {
    at(fabric, "eu-1", &format!("{command} --caller choria=*")).await
}

fn kill(fabric: &mut Fabric, name: &str) {
    fabric.lab.gateway_mut(name).unwrap().process_mut().kill();
}

async fn kill_and_start_all(fabric: &mut Fabric) {
    GATEWAYS.iter().for_each(|name| kill(fabric, name));
    for name in GATEWAYS {
        fabric.lab.gateway_mut(name).unwrap().process_mut().start().unwrap();
    }
    fabric.whole().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_halt_and_its_lift_survive_the_death_of_all_gateways() {
    let mut fabric =
        Fabric::up(|options| (options.regions, options.gateways, options.nodes) = (2, 1, 1)).await;
    assert!(order(&fabric, "halt").await.contains("halted until it is lifted"));
    kill_and_start_all(&mut fabric).await;
    let answers = fabric.answers(&["ping", "--region", "us", "--timeout", "2"]).await;
    assert!(answers.keys().all(|node| fabric.nodes_of("us").contains(node)), "{answers:?}");
    let halted = antiphon_tests::drops(fabric.lab.gateway("us-1").unwrap()).await;
    assert!(halted.contains_key("halted"), "{halted:?}");

    // `us-1` has stored the halt, and misses its lift.
    kill(&mut fabric, "us-1");
    order(&fabric, "resume").await;
    kill_and_start_all(&mut fabric).await;
    assert_eq!(fabric.ping("us").await.len(), 2);

    kill(&mut fabric, "eu-1");
    let gateway = fabric.lab.gateway_mut("eu-1").unwrap();
    let file = gateway.config().with_file_name("eu-1.orders");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, &text[..text.len() / 2]).unwrap();
    gateway.process_mut().start().unwrap();
    let status = gateway.process_mut().end(PATIENCE).await;
    assert_eq!(status.and_then(|status| status.code()), Some(64));
    let log = fs::read_to_string(gateway.process().log()).unwrap();
    assert!(log.contains("eu-1.orders: cannot read the stored halts"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_that_starts_alone_warns_that_it_may_lack_halts() {
    const WARNING: &str = "the halts of eu-1 were not compared with any peer";
    let mut fabric =
        Fabric::up(|options| (options.regions, options.gateways, options.nodes) = (2, 1, 1)).await;
    kill(&mut fabric, "eu-1");
    at(&fabric, "us-1", "halt --caller choria=missed --wait 0s").await;
    kill(&mut fabric, "us-1");
    fabric.lab.gateway_mut("eu-1").unwrap().process_mut().start().unwrap();
    let admin = fabric.lab.gateway("eu-1").unwrap().admin();
    let answers = async || run(&["halt", "--admin", &admin]).await.status.success().then_some(());
    wait::until(PATIENCE, answers).await.expect("eu-1 has started");

    let resume = "resume --caller choria=missed --wait 0s";
    for (command, code) in [
        ("halt", 0),
        ("halt list", 0),
        ("halt list -o json", 0),
        ("resume --all", 0),
        (resume, 2),
        ("link up us", 2),
    ] {
        let text = exiting_with(code, &fabric, "eu-1", command).await;
        assert_eq!(text.matches(WARNING).count(), 1, "{command}: {text}");
        assert!(!text.contains("nothing is halted"), "{command}: {text}");
    }

    fabric.lab.gateway_mut("us-1").unwrap().process_mut().start().unwrap();
    fabric.whole().await;
    until_halted(&fabric, &GATEWAYS, &["missed"]).await;
    assert!(!at(&fabric, "eu-1", &format!("{resume} --issued-by us")).await.contains(WARNING));
    until_halted(&fabric, &GATEWAYS, &[]).await;
}

mod smoke {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn gateways_with_old_files_or_none_learn_the_halts_of_a_lost_region() {
        let mut fabric =
            Fabric::up(|options| (options.regions, options.gateways, options.nodes) = (3, 1, 1))
                .await;
        let file = |fabric: &Fabric, name: &str| {
            fabric.lab.gateway(name).unwrap().config().with_file_name(format!("{name}.orders"))
        };
        let given = at(&fabric, "us-1", "halt --caller choria=old --forever --wait 30s").await;
        assert!(given.contains("confirmed by 3 of 3 gateways"), "{given}");
        let last_week = fs::read(file(&fabric, "us-1")).unwrap();
        at(&fabric, "us-1", "resume --caller choria=old --wait 30s").await;
        at(&fabric, "ap-1", "halt --caller choria=lost --forever --wait 30s").await;
        kill(&mut fabric, "ap-1");
        let given = at(&fabric, "us-1", "halt --caller choria=new --forever").await;
        assert!(given.contains("not confirmed by ap-1"), "{given}");
        until_halted(&fabric, &["eu-1"], &["lost", "new"]).await;

        for (name, content) in [("us-1", Some(last_week)), ("eu-1", None)] {
            kill(&mut fabric, name);
            let file = file(&fabric, name);
            content.map_or_else(|| fs::remove_file(&file), |old| fs::write(&file, old)).unwrap();
            fabric.lab.gateway_mut(name).unwrap().process_mut().start().unwrap();
            let has_signed_halts = async || {
                let stored = fs::read_to_string(&file).ok()?;
                ["ap-1", "us-1"]
                    .map(|signer| format!("\"signer\":\"{signer}\""))
                    .iter()
                    .all(|it| stored.contains(it))
                    .then_some(())
            };
            assert!(wait::until(PATIENCE, has_signed_halts).await.is_some(), "{name}");
            until_halted(&fabric, &GATEWAYS, &["lost", "new"]).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn routine_commands_name_the_emergency_halt_that_they_touch() {
    const INCIDENT: &str = "the halt of caller choria=a by region eu (incident; forever)";
    let fabric =
        Fabric::up(|options| (options.regions, options.gateways, options.nodes) = (2, 1, 1)).await;
    let prints = async |gateway: &str, command: &str, expected: &[&str]| {
        let text = at(&fabric, gateway, &format!("{command} --caller choria=a --wait 30s")).await;
        assert!(expected.iter().all(|part| text.contains(part)), "{command}: {text}");
    };
    let incident = "halt --reason incident";
    prints("eu-1", incident, &["enter or leave eu, us"]).await;
    prints("us-1", "halt --for 1h", &[INCIDENT]).await;
    until_halted(&fabric, &GATEWAYS, &["a", "a"]).await;
    prints("us-1", "resume --own", &[&format!("still in force: {INCIDENT}"), "2 of 2"]).await;
    for command in ["halt --for 1h", "halt --for 1h --no-shorten"] {
        prints("eu-1", command, &[&format!("in force: {INCIDENT}"), "(warning)"]).await;
    }
    let shorten = "halt --for 1h --shorten";
    prints("eu-1", shorten, &[&format!("shortens {INCIDENT}"), "restore it: antiphon halt"]).await;
    prints("eu-1", incident, &[]).await;
    prints("us-1", "resume --issued-by eu", &[&format!("lifted {INCIDENT}")]).await;
    let list = at(&fabric, "eu-1", "halt list --lifted").await;
    assert!(list.contains("incident") && list.contains("LIFTED IN"), "{list}");
    prints("eu-1", shorten, &[&format!("shortens {INCIDENT}"), "us had lifted it"]).await;
    prints("eu-1", incident, &[]).await;
    prints("us-1", "resume --issued-by eu", &[]).await;

    let policy = fabric.folder().join("separate.toml");
    fs::write(&policy, "halts = 'separate'\n").unwrap();
    for command in ["policy apply --dry-run", "policy apply"] {
        let text = at(&fabric, "us-1", &format!("{command} {}", policy.display())).await;
        assert!(
            text.contains(&format!("{INCIDENT} returns")) && !text.contains("nothing changes"),
            "{text}"
        );
    }
    at(&fabric, "us-1", "halt --caller choria=b --wait 0s").await;
    exiting_with(2, &fabric, "us-1", "resume --all --issued-by eu").await;
    exiting_with(1, &fabric, "us-1", "resume --all").await;
    until_halted(&fabric, &["us-1"], &["a"]).await;
    prints("eu-1", "resume", &[&format!("lifted {INCIDENT}")]).await;
    until_halted(&fabric, &GATEWAYS, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn resume_leaves_the_halt_of_another_region_and_offers_to_lift_it_only_if_that_is_lost() {
    let mut fabric =
        Fabric::up(|options| (options.regions, options.gateways, options.nodes) = (2, 1, 1)).await;
    at(&fabric, "eu-1", "halt --caller choria=a* --reason incident --wait 30s").await;
    for subject in ["--caller choria=a*", "--caller choria=alice"] {
        at(&fabric, "us-1", &format!("halt {subject} --for 1h --wait 30s")).await;
        // The second time, this region has no halt of its own.
        for _ in 0..2 {
            let text = exiting_with(1, &fabric, "us-1", &format!("resume {subject}")).await;
            let names = ["(incident; forever)", "at eu-1", "ask the operators of eu"];
            assert!(names.iter().all(|part| text.contains(part)), "{text}");
            assert!(!text.contains("--issued-by"), "{text}");
        }
    }
    exiting_with(1, &fabric, "us-1", "resume --all").await;
    at(&fabric, "us-1", "resume --all --own").await;
    until_halted(&fabric, &GATEWAYS, &["a*"]).await;

    kill(&mut fabric, "eu-1");
    let offer = async || {
        let text = exiting_with(1, &fabric, "us-1", "resume --all").await;
        text.contains("antiphon resume --issued-by eu --caller").then_some(())
    };
    wait::until(PATIENCE, offer).await.expect("eu is lost");
    at(&fabric, "us-1", "resume --all --issued-by eu --wait 0s").await;
    until_halted(&fabric, &["us-1"], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn link_stays_down_until_it_is_lifted() {
    let fabric =
        Fabric::up(|options| (options.regions, options.gateways, options.nodes) = (2, 1, 1)).await;
    let text = at(&fabric, "eu-1", "link down us").await;
    assert!(text.contains("held down until it is lifted"), "{text}");
}
