//! Faults of gateways' processes, hosts and networks.

use std::{path::PathBuf, process::Command, time::Duration};

use antiphon_lab::{ports, process::Process, relay::Direction, wait};
use antiphon_tests::{program, run};

use crate::causes::bench::Bench;

pub(crate) async fn killed(bench: &mut Bench) {
    bench.settle().await;
    bench.fabric.lab.gateway_mut("us-2").unwrap().process_mut().kill();
    bench.names("a gateway is killed", &["no gateway can reach us-2"]).await;
    bench.start_again("us-2");
}

pub(crate) async fn frozen(bench: &mut Bench) {
    bench.settle().await;
    bench.fabric.lab.gateway("us-2").unwrap().process().pause();
    bench.names("a gateway is frozen", &["no gateway can reach us-2"]).await;
    bench.fabric.lab.gateway("us-2").unwrap().process().resume();
}

/// Starts a copy of a gateway at other addresses.
pub(crate) async fn one_name_twice(bench: &mut Bench) {
    bench.settle().await;
    let folder = bench.fabric.folder().to_owned();
    let address = || format!("127.0.0.1:{}", ports::free().unwrap());
    let mut copy: toml::Table =
        std::fs::read_to_string(bench.config("us-2")).unwrap().parse().unwrap();
    let link = address();
    copy["link"]["listen"] = link.clone().into();
    copy["link"]["advertise"] = link.into();
    copy["http"]["listen"] = address().into();
    copy["admin"]["listen"] = format!("unix:{}", folder.join("copy.sock").display()).into();
    let file = folder.join("copy.toml");
    std::fs::write(&file, copy.to_string()).unwrap();
    let arguments = vec!["gateway".into(), "run".into(), "--config".into(), file.into()];
    let mut process = Process::new("copy", &program(), arguments, &folder.join("copy.log"));
    process.start().unwrap();
    bench.names("two gateways have one name", &["IDENT-008 problem", "us-2"]).await;
    process.kill();
}

pub(crate) async fn clock_ten_minutes_off(bench: &mut Bench) {
    bench.settle().await;
    let program = with_clock_ahead(bench, 600);
    bench.start_program("us-2", &program);
    bench.names("a clock is 10 minutes off", &["the clock of us-2", "10m"]).await;
    bench.start_again("us-2");
}

/// Returns a program that runs `antiphon` with a clock that is ahead.
fn with_clock_ahead(bench: &Bench, seconds: u32) -> PathBuf {
    let folder = bench.fabric.folder();
    let (library, script) = (folder.join("clock.so"), folder.join("antiphon-ahead"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/causes/clock.c");
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", &format!("-DOFFSET={seconds}"), source, "-o"]);
    assert!(compiler.arg(&library).status().unwrap().success());
    let program = std::path::absolute(program()).unwrap();
    let (library, program) = (library.display(), program.display());
    let text = format!("#!/bin/sh\nLD_PRELOAD='{library}' exec '{program}' \"$@\"\n");
    std::fs::write(&script, text).unwrap();
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&script, executable).unwrap();
    script
}

/// A firewall lets `us` dial `eu`, but not `eu` dial `us`.
pub(crate) async fn port_blocked_in_one_direction(bench: &mut Bench) {
    const BLOCKED: [(&str, &str); 4] =
        [("eu-1", "us-1"), ("eu-1", "us-2"), ("eu-2", "us-1"), ("eu-2", "us-2")];
    bench.settle().await;

    BLOCKED.iter().for_each(|(from, to)| bench.fabric.lab.link_relay(from, to).unwrap().cut());
    // A gateway that starts dials first, so `us` may have opened these links. They have to end too.
    for (to, from) in BLOCKED {
        bench.fabric.lab.link_relay(from, to).unwrap().reset();
    }
    let words = ["us-", "cannot be reached at", "by eu-"];
    bench.names("a port is blocked in one direction", &words).await;
    BLOCKED.iter().for_each(|(from, to)| bench.fabric.lab.link_relay(from, to).unwrap().restore());
}

/// The only other gateway is off when this one starts.
pub(crate) async fn all_seeds_down(bench: &mut Bench) {
    bench.settle().await;
    bench.fabric.lab.gateway_mut("eu-1").unwrap().process_mut().kill();
    bench.warns("us-1", &["region lost", "region=eu"]).await;
    bench.start_again("us-1");
    let admin = bench.fabric.lab.gateway("us-1").unwrap().admin();
    let words = ["the seed", "of us-1 does not answer", "refused"];
    bench.names_with("all seeds are down", &["--admin", &admin], &words).await;
    bench.start_again("eu-1");
}

/// Every round trip between the regions takes 7 s. All gateways must still get to answer.
pub(crate) async fn behind_a_slow_line(bench: &mut Bench) {
    bench.settle().await;
    let delay = |delay| {
        for relay in bench.fabric.lab.link_relays("eu", "us") {
            relay.set_delay(Direction::Forward, delay);
            relay.set_delay(Direction::Backward, delay);
        }
    };
    delay(Duration::from_millis(3500));
    let admin = bench.fabric.lab.gateway("eu-1").unwrap().admin();
    let mut last = String::new();
    let answered = wait::until(Duration::from_secs(120), async || {
        let output = run(&["check", "--no-ping", "-o", "short", "--admin", &admin]).await;
        last = String::from_utf8_lossy(&output.stdout).into_owned();
        let is_blamed = ["MEMB-016 ", "E2E-004 "].iter().any(|code| last.contains(code));
        (last.contains("LINK-013 warning") && !is_blamed).then_some(())
    });
    assert!(answered.await.is_some(), "{last}");
    delay(Duration::ZERO);
}
