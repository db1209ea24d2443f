//! Test that kills all gateways while a caller is halted.

use std::{fs, time::Duration};

use antiphon_tests::{Fabric, run};

const PATIENCE: Duration = Duration::from_secs(30);
const GATEWAYS: [&str; 2] = ["eu-1", "us-1"];

/// Runs a command at `eu-1`, and returns its messages.
async fn order(fabric: &Fabric, command: &[&str]) -> String {
    let admin = fabric.lab.gateway("eu-1").unwrap().admin();
    let output = run(&[command, &["--caller", "choria=*", "--admin", &admin]].concat()).await;
    let messages = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{messages}");
    messages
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
    assert!(order(&fabric, &["halt", "--forever"]).await.contains("halted until it is lifted"));
    kill_and_start_all(&mut fabric).await;
    let answers = fabric.answers(&["ping", "--region", "us", "--timeout", "2"]).await;
    assert!(answers.keys().all(|node| fabric.nodes_of("us").contains(node)), "{answers:?}");
    let halted = antiphon_tests::drops(fabric.lab.gateway("us-1").unwrap()).await;
    assert!(halted.contains_key("halted"), "{halted:?}");

    // `us-1` has stored the halt, and misses its lift.
    kill(&mut fabric, "us-1");
    order(&fabric, &["resume"]).await;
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
