//! Losses inside the broker of `us`, as an operator in `eu` sees them.

use std::{fs, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, run};

const PATIENCE: Duration = Duration::from_secs(60);

/// Repeats a command at `eu-1` until the function accepts its output. Returns the exit code.
async fn until(fabric: &Fabric, command: &str, accepts: impl Fn(&str) -> bool) -> Option<i32> {
    let admin = fabric.lab.gateway("eu-1").unwrap().admin();
    let arguments: Vec<&str> = command.split(' ').chain(["--admin", &admin]).collect();
    let ask = async || {
        let output = run(&arguments).await;
        let text = String::from_utf8(output.stdout).unwrap();
        (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let found = wait::until(PATIENCE, async || Some(ask().await).filter(|(_, text)| accepts(text)));
    match found.await {
        Some((code, _)) => code,
        None => panic!("{command}: {:?}", ask().await),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_gateway_is_reported_until_the_broker_drops_it() {
    const FINDING: &str = "messages are being lost in region us";
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.brokers = 2;
    })
    .await;
    fabric.answers(&["ping", "--region", "eu", "--expect", "4", "--timeout", "20"]).await;
    // Answers can overtake the receipt. If `us-2` froze before it sent that, the request would be in doubt too.
    fabric.conserved().await;

    fabric.lab.gateway("us-2").unwrap().process().pause();

    for command in ["status", "check --no-ping"] {
        assert_eq!(until(&fabric, command, |text| text.contains(FINDING)).await, Some(2));
    }
    until(&fabric, "status", |text| text.contains("eu-1") && !text.contains(FINDING)).await;
    until(&fabric, "requests -A", |text| text.contains("us: answers may be missing")).await;
    until(&fabric, "drops -A", |text| text.contains("answers from us to")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn server_without_routes_is_named_until_it_stops() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.brokers = 3;
    })
    .await;
    let server = &mut fabric.lab.region_mut("us").unwrap().broker_mut().servers_mut()[2];
    let finding = format!("routes are missing at {}", server.name());
    let config = fs::read_to_string(server.config()).unwrap();
    let refusing = "cluster {\n  authorization { user: other, password: other }";
    let config = config.replace("cluster {", refusing);
    let lines: Vec<&str> = config.lines().filter(|line| !line.contains("nats-route:")).collect();
    fs::write(server.config(), lines.join("\n")).unwrap();
    server.process_mut().kill();
    server.start().await.unwrap();

    assert_eq!(until(&fabric, "status", |text| text.contains(&finding)).await, Some(2));

    fabric.lab.region_mut("us").unwrap().broker_mut().servers_mut()[2].process_mut().kill();
    until(&fabric, "status", |text| text.contains("eu-1") && !text.contains("problem")).await;
}
