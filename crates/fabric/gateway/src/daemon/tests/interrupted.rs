//! A gateway whose peer has died with a request on its way.

use antiphon_admin::{Address, Client};
use antiphon_core::{DrainEnd, DrainStart};

use super::*;

/// Returns a fabric in which `eu-1` has sent a request that no gateway will confirm.
async fn with_unconfirmed_request() -> Fabric {
    let mut fabric = Fabric::of(&["eu-1", "us-1"]).await;
    fabric.until_meshed().await;
    publish(&fabric.bus("eu"), PING, recorded_ping().0.to_string());
    drop(fabric.gateways.remove("us-1"));
    let is_pending = |report: &Report| report.core.tallies.iter().any(|view| view.pending == 1);
    fabric.until("waits for a receipt", is_pending).await;
    fabric
}

#[tokio::test(start_paused = true)]
async fn drain_reports_its_first_time_limit_and_its_loss() {
    let mut fabric = with_unconfirmed_request().await;
    let mut leaving = fabric.gateways.remove("eu-1").unwrap();
    let grace = Duration::from_millis(200);
    let first = leaving.shell().drain(Some(grace)).await.unwrap();
    assert_eq!(first, DrainStart { left: grace, was_draining: false });
    // Virtual time would jump while the calls wait for the real socket.
    tokio::time::resume();
    let address = Address::Unix(fabric.sockets.path().join("eu-1.sock"));
    let mut client = Client::connect(&address, None).await.unwrap();

    let second = client.drain(None, String::new()).await.unwrap();
    let end = client.drained().await.unwrap();

    assert!(second.was_draining && second.left <= grace, "{second:?}");
    assert_eq!(end, DrainEnd { timed_out: true, held_messages: true, unconfirmed: 1 });
    leaving.wait().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn doubt_is_recent_for_five_minutes() {
    let fabric = with_unconfirmed_request().await;
    let recent = |report: &Report| -> u64 {
        let units = report.daemon.troubles.recent_units.as_ref().unwrap();
        units.values().map(|counts| counts.in_doubt).sum()
    };
    tokio::time::sleep(Duration::from_secs(240)).await;
    assert_eq!(recent(&*fabric.report("eu-1").await), 1);

    tokio::time::sleep(Duration::from_secs(300)).await;

    let report = fabric.report("eu-1").await;
    assert_eq!((recent(&report), report.core.tallies[0].tally.in_doubt), (0, 1));
}
