//! The clients keep working if the operator follows "Uninstall" in the manual.

use std::{os::unix::fs::symlink, process::Stdio};

use antiphon_lab::{names::USER, wait};
use antiphon_tests::{Fabric, assert_no_crash, program};
use tokio::{process::Command, time::timeout};

use super::{GATEWAYS, PATIENCE, user::User};
use crate::real::guide::blocks;

/// Puts a program behind the `choria` wrapper that only reports that it has run. The shell writes it,
/// because a file that another test's child holds open cannot run.
const FAKE_CHORIA: &str =
    r"mkdir real; printf '#!/bin/sh\necho ran\n' > real/choria; chmod +x real/choria";
const WRAPPED_REQUEST: &str = "PATH=.:real choria req rpcutil ping";

/// Runs a script as the user. Returns its output if it succeeds.
async fn shell(user: &User, script: &str) -> Option<String> {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-ec", script]).current_dir(user.home()).stdin(Stdio::null()).env_clear();
    shell.env("PATH", "/usr/bin:/bin").env("HOME", user.home()).env("MCOLLECTIVE_CERTNAME", USER);
    let output = timeout(PATIENCE, shell.kill_on_drop(true).output()).await.expect(script).unwrap();
    assert_no_crash(&output);
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_work_after_the_documented_uninstall() {
    let mut fabric = Fabric::up(|options| options.regions = 2).await;
    let user = User::of(&fabric);
    symlink(program(), user.home().join("choria")).unwrap();
    shell(&user, FAKE_CHORIA).await.unwrap();
    user.until_good().await;
    for gateway in GATEWAYS {
        fabric.lab.gateway_mut(gateway).unwrap().process_mut().kill();
    }
    let fails = async || user.run("find").await.fails_with("uninstalled").then_some(());
    assert!(wait::until(PATIENCE, fails).await.is_some(), "{:?}", user.run("find").await);
    assert_eq!(shell(&user, WRAPPED_REQUEST).await, None);

    let step = blocks("maintain.md", &["uninstall-client"]);
    shell(&user, &step.replace("/etc/choria/client.conf", ".choriarc")).await.unwrap();

    let ended = user.run("req rpcutil ping").await;
    assert!(ended.code == Some(0) && !ended.err.contains("warning"), "{ended:?}");
    assert_eq!(shell(&user, WRAPPED_REQUEST).await.as_deref(), Some("ran\n"));
}
