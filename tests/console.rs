//! Test of the console in a real browser: `make test-console`. The script in `console/` checks the
//! pages. It writes commands that break and repair a lab, one a line, and this test executes them.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

use std::{path::PathBuf, process::Stdio, time::Duration};

use antiphon_lab::{Gateway, Relayed};
use antiphon_tests::{Fabric, even_costs, program, run, workspace_root};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, Command},
    time::timeout,
};

/// The time limit of the whole test, which takes half of it on two cores.
const PATIENCE: Duration = Duration::from_secs(480);

#[tokio::test(flavor = "multi_thread")]
async fn the_console_shows_a_fabric_that_goes_from_trouble_to_trouble() {
    let tools = std::env::var_os("CONSOLE_TOOLS").expect("run make test-console");
    let mut fabric = Fabric::up(|options| {
        options.relayed = Relayed::Links;
        options.gateway_settings = even_costs();
    })
    .await;
    let admin = fabric.lab.gateway("eu-1").map(Gateway::admin).unwrap();
    let (_console, address) = console(&["--admin", &admin]).await;
    let lab = fabric.lab.dir().display().to_string();
    let (_lab_console, lab_address) = console(&["--lab", &lab, "--gateway", "eu-1"]).await;
    let mut script = Command::new("node")
        .arg(workspace_root().join("tests/console/views.mjs"))
        .env("CONSOLE_TOOLS", PathBuf::from(tools))
        .env("CONSOLE", &address)
        .env("LAB_CONSOLE", &lab_address)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("node runs");
    let mut answers = script.stdin.take().unwrap();
    let mut orders = BufReader::new(script.stdout.take().unwrap()).lines();
    let obeyed = timeout(PATIENCE, async {
        while let Some(order) = orders.next_line().await.unwrap() {
            let said = obey(&mut fabric, &order).await;
            answers.write_all(format!("{said}\n").as_bytes()).await.unwrap();
        }
        script.wait().await.unwrap()
    });
    assert!(obeyed.await.expect("the script ends in time").success());
}

/// Starts a console, and returns it with the address that it prints.
async fn console(arguments: &[&str]) -> (Child, String) {
    let mut command = Command::new(program());
    command.args(["console", "--no-open"]).args(arguments).stdout(Stdio::piped());
    let mut console = command.kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(console.stdout.take().unwrap()).lines();
    let address = lines.next_line().await.unwrap().expect("the console prints its address");
    (console, address)
}

/// Executes a command of the script: breaks or repairs something in the lab, or runs `antiphon`.
async fn obey(fabric: &mut Fabric, order: &str) -> String {
    let words: Vec<&str> = order.split(' ').collect();
    match words.as_slice() {
        ["cut", one, other] => fabric.lab.link_relays(one, other).iter().for_each(|one| one.cut()),
        ["heal", one, other] => {
            fabric.lab.link_relays(one, other).iter().for_each(|one| one.restore());
        }
        ["kill", name] => fabric.lab.gateway_mut(name).unwrap().process_mut().kill(),
        ["freeze", name] => fabric.lab.gateway_mut(name).unwrap().process_mut().pause(),
        ["thaw", name] => fabric.lab.gateway_mut(name).unwrap().process_mut().resume(),
        ["broker", region, order] => {
            for server in fabric.lab.region_mut(region).unwrap().broker_mut().servers_mut() {
                server.process_mut().kill();
                if *order == "start" {
                    server.start().await.unwrap();
                }
            }
        }
        ["start", name] => {
            let gateway = fabric.lab.gateway_mut(name).unwrap();
            gateway.start().await.unwrap();
        }
        ["antiphon", arguments @ ..] => {
            let dir = fabric.lab.dir().display().to_string();
            let arguments: Vec<&str> = arguments
                .iter()
                .map(|one| if *one == "LAB" { dir.as_str() } else { one })
                .collect();
            let output = run(&arguments).await;
            return output.status.code().unwrap_or(-1).to_string();
        }
        _ => panic!("unknown command: {order}"),
    }
    "done".to_owned()
}
