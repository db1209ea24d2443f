//! The manual's playbook for a load balancer, with a real HAProxy in front of four servers under load.

mod farm;
mod signals;

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::time::timeout;

use self::farm::Farm;
use super::{PATIENCE, antiphon, run};

const LINE: &str = "playbook run restart.yaml --job restart --lab lab";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs HAProxy: make test-balancer"]
async fn all_servers_restart_and_no_request_fails() {
    let farm = Farm::up().await;

    for _ in 0..2 {
        let (output, said) = run(farm.folder(), LINE).await;
        assert!(output.status.success(), "{said}");
    }

    assert_eq!((farm.restarts(), farm.drained().await), ([1; 4], [false; 4]));
    farm.assert_no_request_failed();

    // The load does notice a restart without the playbook.
    run(farm.folder(), "req service restart service=nginx -I n1.eu.example.net --lab lab").await;
    farm.until_a_request_fails().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs HAProxy: make test-balancer"]
async fn unhealthy_server_stays_drained_and_later_ones_are_untouched() {
    let farm = Farm::up().await;
    farm.break_at_restart("n2.eu.example.net");

    let (output, said) = run(farm.folder(), LINE).await;

    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("middle of their steps:\n    failed: n2.eu.example.net\n"), "{said}");
    assert_eq!(
        (farm.restarts(), farm.drained().await),
        ([1, 1, 0, 0], [false, true, false, false])
    );
    farm.assert_no_request_failed();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs HAProxy: make test-balancer"]
async fn run_is_finished_after_a_kill_at_each_step() {
    let farm = Farm::up().await;
    let mut line = LINE;
    for step in [
        "n1.eu.example.net: drain",
        "let requests finish: 5s",
        "n1.eu.example.net: restart",
        "n2.eu.example.net: healthy",
        "n3.eu.example.net: healthy (attempt 2 of 15)",
        "n3.eu.example.net: restore",
    ] {
        let mut child = antiphon(farm.folder(), line).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        let mut next = async || timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap();
        while !next().await.expect(step).ends_with(step) {}
        child.kill().await.unwrap();
        line = "playbook resume";
    }

    let (output, said) = run(farm.folder(), line).await;

    assert!(output.status.success() && said.contains("4 done"), "{said}");
    // The first node may have restarted twice, while it was drained.
    assert!(matches!(farm.restarts(), [1 | 2, 1, 1, 1]), "{:?}", farm.restarts());
    assert_eq!(farm.drained().await, [false; 4]);
    farm.assert_no_request_failed();
}
