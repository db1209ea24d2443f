//! Tests of the agent `package`. The test provides the package managers.

use std::path::Path;
use std::time::Duration;

use crate::harness::machine::{Machine, REAL};
use crate::harness::wait_for;
use serde_json::json;

/// A script that imitates dpkg-query. The state of one package is in a file next to the program, which `apt-get`
/// writes.
const DPKG_QUERY: &str = r#"
for name; do :; done
if [ "$name" = zsh ] && [ -e "$(dirname "$0")/zsh" ]; then printf 'install installed 5.9-4 amd64\n'; exit 0; fi
echo "dpkg-query: no packages found matching $name" >&2; exit 1"#;

const APT_GET: &str = r#"
here=$(dirname "$0")
case "$*" in
  *"install -- zsh") : > "$here/zsh" ;;
  *"remove -- zsh") unlink "$here/zsh" 2>/dev/null || exec /bin/rm "$here/zsh" ;;
  *dist-upgrade) echo 'Inst zsh [5.8-1] (5.9-4 Debian:13/stable [amd64])' ;;
  *) echo "E: Unable to locate package" >&2; exit 100 ;;
esac"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packages_are_managed_with_apt() {
    let programs = [
        ("dpkg-query", &*DPKG_QUERY.replace("$(dirname \"$0\")", "${0%/*}")),
        ("apt-get", &APT_GET.replace("$(dirname \"$0\")", "${0%/*}")),
    ];
    let mut machine = Machine::start(REAL, &programs).await;
    let zsh = json!({"package": "zsh"});
    let status = machine.call("package", "status", zsh.clone()).await;
    assert_eq!((&status["statuscode"], &status["data"]["ensure"]), (&json!(0), &json!("purged")));
    let installed = machine.call("package", "install", zsh.clone()).await;
    assert_eq!(installed["data"]["ensure"], "5.9-4", "{installed}");
    assert_eq!(installed["data"].get("simulated"), None);
    let outdated = machine.call("package", "checkupdates", json!({})).await;
    assert_eq!(outdated["data"]["package_manager"], "apt");
    assert_eq!(outdated["data"]["outdated_packages"][0]["package"], "zsh");
    let removed = machine.call("package", "uninstall", zsh).await;
    assert_eq!(removed["data"]["ensure"], "purged");
    let unknown = machine.call("package", "install", json!({"package": "nosuch"})).await;
    assert_eq!(unknown["statuscode"], 1);
    assert!(unknown["statusmsg"].as_str().unwrap().contains("Unable to locate"), "{unknown}");
    for data in [json!({"package": "zsh-"}), json!({"package": "zsh", "version": "5.9-"})] {
        let opposite = machine.call("package", "install", data.clone()).await;
        assert_eq!(opposite["statuscode"], 1, "{data}: {opposite}");
        let message = opposite["statusmsg"].as_str().unwrap();
        assert!(message.contains("would misinterpret"), "{message}");
    }
    machine.node.stop().await;
}

/// The output of apt 3.0 for a package whose dependency is missing.
const UNMET_DEPENDENCY: &str = r"
echo 'The following packages have unmet dependencies:
 shop : Depends: libshop (>= 2) but it is not installable'
echo 'E: Unable to correct problems, you have held broken packages.
E: The following information from --solver 3.0 may provide additional context:
   Unable to satisfy dependencies. Reached two conflicting decisions:
   1. shop:amd64=1.0 is selected for install
   2. shop:amd64 Depends libshop (>= 2)
      but none of the choices are installable:
      [no choices]' >&2
exit 100";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_change_returns_its_error_and_the_end_of_the_output() {
    let programs = [("dpkg-query", "exit 1"), ("apt-get", UNMET_DEPENDENCY)];
    let mut machine = Machine::start(REAL, &programs).await;

    let reply = machine.call("package", "install", json!({"package": "shop"})).await;

    let message = reply["statusmsg"].as_str().unwrap();
    assert!(message.starts_with("apt-get failed with exit code 100: E: Unable to"), "{message}");
    assert!(message.contains("shop:amd64 Depends libshop (>= 2) but none of"), "{message}");
    let output = reply["data"]["output"].as_str().unwrap();
    assert!(output.contains("but it is not installable\nE: Unable to"), "{output}");
    machine.node.stop().await;
}

/// A script that imitates apt-get. It logs its arguments, and ends when a file `gate` exists.
const SLOW_APT_GET: &str = r#"
here=${0%/*}
echo "$*" >> "$here/log"
while [ ! -e "$here/gate" ]; do /bin/sleep 0.05; done
: > "$here/zsh""#;

/// Starts a node with a slow package manager, and a change of a package.
async fn change(action: &str, data: serde_json::Value, status: &str) -> Machine {
    let query = format!("echo '{status}'");
    let programs = [
        ("dpkg-query", &*query),
        ("apt-get", SLOW_APT_GET),
        ("apt-mark", "echo \"mark $*\" >> \"${0%/*}/log\""),
    ];
    let mut machine = Machine::start(REAL, &programs).await;
    machine.caller.ask(ID, "package", action, &data).await;
    let log = machine.server.file("programs/log");
    wait_for("the package manager", || read(&log).contains("Lock::Timeout")).await;
    machine
}

/// The id of the request that changes a package.
const ID: &str = "45250c07824f5922be68468d08f6b76c";

fn read(file: &Path) -> String {
    std::fs::read_to_string(file).unwrap_or_default()
}

/// A package may restart the node that updates it, and then waits for the old node to stop.
#[tokio::test]
async fn a_package_manager_outlives_the_node_that_started_it() {
    let mut machine =
        change("update", json!({"package": "zsh"}), "install installed 5.8-1 amd64").await;

    machine.node.stop().await;

    let reply = machine.caller.answer(ID).await;
    assert_eq!(reply["statuscode"], 1, "{reply}");
    assert!(reply["statusmsg"].as_str().unwrap().starts_with("still running: "), "{reply}");
    std::fs::write(machine.server.file("programs/gate"), "").unwrap();
    let changed = machine.server.file("programs/zsh");
    wait_for("the end of the change", || changed.exists()).await;
}

#[tokio::test]
async fn a_caller_is_told_in_time_that_a_change_continues() {
    let mut machine = change("install", json!({"package": "zsh"}), "unknown not-installed").await;

    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(170)).await;
    tokio::time::resume();

    let reply = machine.caller.answer(ID).await;
    assert!(reply["statusmsg"].as_str().unwrap().starts_with("still running: "), "{reply}");
    std::fs::write(machine.server.file("programs/gate"), "").unwrap();
    let changed = machine.server.file("programs/zsh");
    wait_for("the end of the change", || changed.exists()).await;
    machine.node.stop().await;
}

#[tokio::test]
async fn a_given_version_may_be_older_and_edited_files_and_holds_do_not_prevent_it() {
    let data = json!({"package": "zsh", "version": "5.7-1"});
    let mut machine = change("install", data, "hold installed 5.8-1 amd64").await;
    std::fs::write(machine.server.file("programs/gate"), "").unwrap();

    let reply = machine.caller.answer(ID).await;

    assert_eq!((&reply["statuscode"], &reply["data"]["mark"]), (&json!(0), &json!("hold")));
    let log = read(&machine.server.file("programs/log"));
    let (mark, install) = log.split_once('\n').unwrap();
    assert_eq!(mark, "mark unhold -- zsh");
    assert!(install.contains(" Dpkg::Options::=--force-confold "), "{log}");
    assert!(install.ends_with(" --allow-downgrades install -- zsh=5.7-1\n"), "{log}");
    machine.node.stop().await;
}

#[tokio::test]
async fn a_needless_change_is_refused_with_the_state_of_the_package() {
    let programs = [("dpkg-query", &*DPKG_QUERY.replace("$(dirname \"$0\")", "${0%/*}"))];
    let mut machine = Machine::start(REAL, &programs).await;
    let zsh = json!({"package": "zsh"});
    for action in ["update", "uninstall"] {
        let reply = machine.call("package", action, zsh.clone()).await;
        assert_eq!(reply["statusmsg"], "Package is not present on the system");
        assert_eq!((&reply["statuscode"], &reply["data"]["ensure"]), (&json!(1), &json!("purged")));
    }
    std::fs::write(machine.server.file("programs/zsh"), "").unwrap();
    let reply = machine.call("package", "install", zsh).await;
    assert_eq!(reply["statusmsg"], "Package is already installed");
    assert_eq!((&reply["statuscode"], &reply["data"]["ensure"]), (&json!(1), &json!("5.9-4")));
    machine.node.stop().await;
}

#[tokio::test]
async fn a_simulated_package_is_upgraded_to_a_given_version() {
    let mut machine = Machine::start("backends.simulated = true", &[]).await;
    for version in ["1.2-1", "1.3-1", "1.1-1"] {
        let data = json!({"package": "nginx", "version": version});
        let reply = machine.call("package", "install", data).await;
        assert_eq!((&reply["statuscode"], &reply["data"]["ensure"]), (&json!(0), &json!(version)));
    }
    machine.node.stop().await;
}

/// A script that imitates rpm.
const RPM: &str = r#"
for name; do :; done
if [ "$name" = bash ]; then printf '0 5.1.8 9.el9 x86_64\n'; exit 0; fi
echo "package $name is not installed"; exit 1"#;

const DNF: &str = r#"
case "$*" in
  *check-update) printf '\nbash.x86_64 5.2.0-1.el9 baseos\n'; exit 100 ;;
  *) echo "Error: Unable to find a match" >&2; exit 1 ;;
esac"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packages_are_managed_with_dnf_where_there_is_no_dpkg() {
    let mut machine = Machine::start(REAL, &[("rpm", RPM), ("dnf", DNF)]).await;
    let status = machine.call("package", "status", json!({"package": "bash"})).await;
    assert_eq!(status["data"]["ensure"], "5.1.8-9.el9", "{status}");
    assert_eq!(status["data"]["provider"], "dnf");
    let absent = machine.call("package", "status", json!({"package": "zsh"})).await;
    assert_eq!(absent["data"]["ensure"], "purged");
    let outdated = machine.call("package", "checkupdates", json!({})).await;
    assert_eq!(outdated["data"]["outdated_packages"][0]["version"], "5.2.0-1.el9");
    let failed = machine.call("package", "update", json!({"package": "zsh"})).await;
    assert_eq!(failed["statuscode"], 1);
    machine.node.stop().await;
}
