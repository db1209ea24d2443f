//! A selection of nodes that is piped into a playbook, which selects its nodes itself.

use std::fs;

use antiphon_tests::{Fabric, program};
use tokio::process::Command;

/// A pipeline whose first command looks like Choria's client, and runs until the second one has printed.
const PIPELINE: &str = r#"
sh -c 'touch started; until [ -s said ]; do sleep 0.05; done' choria req |
  (until [ -e started ]; do sleep 0.05; done; exec "$0" playbook "$1" ping.yaml --lab lab > said 2>&1)
code=$?; cat said; rm started said; exit $code"#;

#[tokio::test(flavor = "multi_thread")]
async fn plan_refuses_it_like_run() {
    let fabric = Fabric::up(|it| (it.regions, it.gateways, it.nodes) = (1, 1, 1)).await;
    let folder = fabric.folder();
    let playbook = "{playbook: 1, name: ping, nodes: {all: {}}, \
                    steps: [{name: ping, on: all, action: rpcutil.ping}]}";
    fs::write(folder.join("ping.yaml"), playbook).unwrap();

    for command in ["plan", "run"] {
        let mut shell = Command::new("sh");
        shell.args(["-c", PIPELINE]).arg(program()).arg(command);
        let output =
            shell.current_dir(folder).env("XDG_STATE_HOME", folder).output().await.unwrap();

        let said = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(64), "{command}: {said}");
        assert!(said.contains("would be ignored"), "{command}: {said}");
    }
}
