//! The shared parts of these tests: a real broker with mutual TLS, nodes, and clients.

#![allow(dead_code, unreachable_pub, reason = "the tests of the workspace use a part of it")]

pub(crate) mod broker;
pub(crate) mod caller;
pub(crate) mod client;
pub(crate) mod machine;
pub(crate) mod nodes;
pub(crate) mod requests;
pub(crate) mod vectors;

use std::time::Duration;

/// The longest time that a test waits for a condition.
pub(crate) const DEADLINE: Duration = Duration::from_secs(20);

/// Waits until `condition` holds.
pub(crate) async fn wait_for(what: &str, mut condition: impl FnMut() -> bool) {
    let waited = tokio::time::timeout(DEADLINE, async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    });
    assert!(waited.await.is_ok(), "{what} did not happen in time");
}
