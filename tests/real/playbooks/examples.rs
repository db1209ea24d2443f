//! The example playbooks, in a fabric of three regions where some nodes fail.

use std::{fs, path::Path, process::Output};

use antiphon_tests::{Fabric, workspace_root};

use super::{antiphon, hook::Hook, run};

/// Writes a task of a Puppet module into the lab.
fn task(folder: &Path, name: &str, script: &str) {
    let (module, task) = name.split_once("::").unwrap();
    let tasks = folder.join("lab/modules").join(module).join("tasks");
    fs::create_dir_all(&tasks).unwrap();
    fs::write(tasks.join(format!("{task}.sh")), format!("#!/bin/sh\n{script}\n")).unwrap();
}

/// Writes an example playbook, with changes where a lab differs from a real fleet.
fn example(folder: &Path, name: &str, changes: &[(&str, &str)]) {
    let examples = workspace_root().join("crates/client/playbook/tests/examples");
    let mut text = fs::read_to_string(examples.join(name)).unwrap();
    for (from, to) in changes {
        assert!(text.contains(from), "{name}: {from}");
        text = text.replace(from, to);
    }
    fs::write(folder.join(name), text).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_examples_begin_in_one_region_and_stop_where_too_much_fails() {
    // The third node of each region is a web server.
    let fabric = Fabric::up(|options| (options.nodes, options.gateways) = (3, 1)).await;
    update_package(fabric.folder()).await;
    deploy_shop(fabric.folder()).await;
    restart_search(fabric.folder()).await;
    fabric.conserved().await;
}

/// Updates a package. One node fails the last step, and another client has disabled Puppet on
/// another node.
async fn update_package(folder: &Path) {
    let verify = "        expect: [\"ensure = ${inputs.version}\"]\n";
    let more = "      - name: no old package\n        action: package.status\n        \
                inputs: {package: old}\n        expect: [ensure = purged]\n";
    let verify_more = format!("{verify}{more}");
    let changes =
        [("at_least: 100", "at_least: 9"), ("settle: 5m", "settle: 0s"), (verify, &verify_more)];
    example(folder, "update-package.yaml", &changes);
    for words in [
        "req package install package=old version=0-1 -I n1.eu.example.net --lab lab",
        "req puppet disable message=mine -I n2.us.example.net --lab lab",
    ] {
        let (output, said) = run(folder, words).await;
        assert!(output.status.success(), "{words}: {said}");
    }

    let words = "playbook run update-package.yaml package=nginx version=1-1 reason=test --lab lab";
    let (output, said) = run(folder, words).await;

    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("update: wave 1 of 3, ap, 3 nodes"), "{said}");
    assert!(said.contains("update: 1 of 3 nodes failed in eu (allowed: 0)"), "{said}");
    let (_, packages) = run(folder, "req package status package=nginx -o json --lab lab").await;
    assert_eq!(packages.matches("\"ensure\": \"1-1\"").count(), 6, "{packages}");
    assert_eq!(packages.matches("\"ensure\": \"purged\"").count(), 3, "region us is unchanged");
    let (_, puppets) = run(folder, "req puppet status -o json --lab lab").await;
    assert_eq!(puppets.matches("\"enabled\": true").count(), 8, "{puppets}");
    assert_eq!(puppets.matches("\"disable_message\": \"mine\"").count(), 1, "{puppets}");
}

/// Deploys twice: the first run succeeds, the second fails in one of two regions. The chat server
/// gets a message about each, and its secret address appears in no output.
async fn deploy_shop(folder: &Path) {
    let well = "command: [test, -e, \"${region}.well\"]";
    let changes = [
        ("settle: 15m", "settle: 0s"),
        ("command: [curl, -fsS, \"https://shop.${region}.example.net/health\"]", well),
        ("every: 30s", "every: 1s"),
    ];
    example(folder, "deploy-shop.yaml", &changes);
    for region in ["ap", "eu", "us"] {
        fs::write(folder.join(format!("{region}.well")), "").unwrap();
    }
    task(folder, "shop::deploy", "echo \"shop $PT_version\"");
    task(folder, "shop::check", "echo '{\"status\": \"ok\"}'");
    let hook = Hook::start().await;
    let deploy = async |version: &str| -> (Output, String) {
        let words = format!("playbook run deploy-shop.yaml version={version} --yes --lab lab");
        let output = antiphon(folder, &words).env("CHAT_HOOK", hook.url()).output().await.unwrap();
        let said = [&*output.stdout, &*output.stderr].concat();
        (output, String::from_utf8(said).unwrap())
    };

    let (output, said) = deploy("1.2.3").await;

    assert!(output.status.success(), "{said}");
    assert!(said.contains("wave 1 of 2, ap, 1 nodes"), "{said}");
    assert!(said.contains("wave 2 of 2, eu and us, 2 nodes"), "{said}");
    assert_eq!(hook.heard(), [r#"{"text":"shop 1.2.3 is deployed in all regions"}"#]);

    let fails = "case $PT__installdir in *n3.eu.*) exit 1;; esac";
    task(folder, "shop::deploy", fails);
    let (output, said) = deploy("1.2.4").await;

    assert_eq!(output.status.code(), Some(2), "{said}");
    let heard = hook.heard().concat();
    assert!(
        heard.contains("1 of 2 nodes failed in eu and us (allowed: 0); n3.eu.example.net"),
        "{heard}"
    );
    let (output, shown) = run(folder, "playbook show -o json").await;
    assert!(antiphon_tests::document(&output).is_object());
    assert!(!shown.contains(&hook.url()) && !said.contains(&hook.url()), "the address is a secret");
}

/// Restarts one node at a time. When the cluster does not recover, the run ends and undoes the
/// settings that it made for the restart.
async fn restart_search(folder: &Path) {
    let changes =
        [("elasticsearch", "nginx"), ("{times: 30, every: 20s}", "{times: 2, every: 1s}")];
    example(folder, "restart-search.yaml", &changes);
    let nodes = ["ap", "eu", "us"].map(|region| format!("n1.{region}.example.net\n"));
    fs::write(folder.join("search-nodes.txt"), nodes.concat()).unwrap();
    let log = folder.join("search.log");
    let node = "node=$(echo \"$PT__installdir\" | grep -o 'n1[.][a-z]*' | head -n 1)";
    let write = format!("{node}; echo \"$node $PT_enable\" >> {}", log.display());
    task(folder, "search::allocation", &write);
    // The node of `eu` does not recover after its restart.
    let health = format!(
        "{node}; colour=green; [ \"$node\" = n1.eu ] && grep -qs n1.eu {} && colour=red\n\
         echo \"{{\\\"cluster\\\": \\\"$colour\\\"}}\"",
        log.display()
    );
    task(folder, "search::health", &health);

    let words = "playbook run restart-search.yaml --yes --lab lab";
    let (output, said) = run(folder, words).await;

    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("restart: 1 of 1 nodes failed in eu (allowed: 0)"), "{said}");
    let log = fs::read_to_string(log).unwrap();
    let steps: Vec<_> = log.lines().collect();
    assert_eq!(steps, ["n1.ap primaries", "n1.ap all", "n1.eu primaries", "n1.eu all"]);
}
