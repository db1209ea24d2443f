//! The user's own lists of nodes to spare.

use antiphon_client::{Environment, one_line};
use tokio_util::sync::CancellationToken;

use crate::support::{Ended, Log, client, config, good, memory, node, run_with};

/// Runs a command with a list of nodes to spare. Returns its end, and the nodes that have acted.
async fn run_except(line: &str, list: &str) -> (Ended, String) {
    let (broker, log) = (memory(), Log::default());
    for name in ["db1.eu", "db2.eu", "web1.eu"] {
        node(broker.connect(name), name, good, &log).await;
    }
    let mut client = client(config(), broker.connect("alice"), &CancellationToken::new()).await;
    client.config.origin = "/dev/null".into();
    let mut environment = Environment::default();
    environment.options.except = vec!["-".into()];
    client.keep_jobs(&environment);
    let ended = run_with(&mut client, line, list).await;
    let log = log.lock().unwrap();
    let acted = log.iter().filter_map(|(subject, _)| subject.strip_prefix("mcollective.node."));
    (ended, acted.collect::<Vec<_>>().join(" "))
}

#[tokio::test(start_paused = true)]
async fn entry_that_nearly_matches_stops_the_command() {
    for line in ["req puppet disable", "find", "find -o bolt"] {
        let (ended, acted) = run_except(line, "db2.eu\nDB1\n").await;
        let error = one_line(ended.result.as_ref().unwrap_err());
        assert!(error.contains("DB1 (line 2) matches no node, but resembles db1.eu"), "{error}");
        assert_eq!((ended.code(), ended.out.as_str(), acted.as_str()), (64, "", ""));
    }
}

#[tokio::test(start_paused = true)]
async fn other_unmatched_entries_are_named_with_the_effect() {
    let (ended, acted) = run_except("req puppet disable", "db1.eu\ndb2.eu\nweb1.us\nbd1\n").await;
    assert_eq!((ended.code(), acted.as_str()), (0, "web1.eu"));
    let effect =
        "--except leaves out 2 of 3 nodes; these listed names match none of them: web1.us, bd1\n";
    assert!(ended.err.contains(effect), "{ended:?}");
}
