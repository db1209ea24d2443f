//! A Puppet Server that is busy or down, or whose code changes.

use serde_json::json;

use super::{ECHO, Machine, from_server};
use antiphon_testkit::puppet::StandIn;

/// Starts a node and its Puppet Server, which has these tasks.
async fn start(tasks: &[(&str, &str)]) -> (Machine, StandIn) {
    let mut stand_in = None;
    let machine = Machine::prepare(tasks, async |folder, modules| {
        let started = StandIn::start(folder, modules).await;
        let config = from_server(&started);
        stand_in = Some(started);
        config
    })
    .await;
    (machine, stand_in.unwrap())
}

#[tokio::test]
async fn a_server_that_wants_to_be_asked_much_later_is_not_asked_again_at_once() {
    let (mut machine, stand_in) = start(&[("t/tasks/init.sh", ECHO)]).await;
    let task = machine.inputs("t", &json!({}));
    assert_eq!(machine.call("download", &task).await["data"]["downloads"], 1);
    // The node keeps the description of the task, so it asks only for the file.
    std::fs::remove_dir_all(machine.server.file("spool/.cache")).unwrap();
    stand_in.asked.lock().unwrap().clear();
    stand_in.busy.lock().unwrap().push("600".to_owned());

    let reply = machine.call("download", &task).await;

    assert!(reply["statusmsg"].as_str().unwrap().contains("asked again in 600 s"), "{reply}");
    assert_eq!(stand_in.asked.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn a_downloaded_task_starts_without_the_server_also_after_a_restart() {
    let tasks = [("t/tasks/good.sh", ECHO), ("t/tasks/bad.sh", "#!/bin/sh\nexit 1\n")];
    let (mut machine, stand_in) = start(&tasks).await;
    let log = machine.server.file("log");
    let [good, bad] =
        ["t::good", "t::bad"].map(|task| machine.inputs(task, &json!({"log": log.clone()})));
    for task in [&good, &bad] {
        assert_eq!(machine.call("download", task).await["data"]["downloads"], 1);
    }
    drop(stand_in);
    machine.node.take().unwrap().stop().await;
    machine.start_node().await;

    assert_eq!(machine.call("download", &good).await["data"]["downloads"], 0);
    let reply = machine.call("run_and_wait", &good).await;
    assert_eq!(reply["data"]["exitcode"], 0, "{reply}");

    // The files of another task are still refused, and so is a task that was not downloaded.
    let mut renamed = good.clone();
    renamed["files"] = bad["files"].clone();
    let mut unknown = bad.clone();
    unknown["task"] = json!("t::other");
    for data in [renamed, unknown] {
        for action in ["download", "run_and_wait"] {
            assert_eq!(machine.call(action, &data).await["statuscode"], 5, "{action} {data}");
        }
    }
    assert_eq!(std::fs::read_to_string(log).unwrap(), "ran\n");
}

#[tokio::test]
async fn a_new_version_on_the_server_does_not_stop_a_task_that_is_rolled_out() {
    let (mut machine, stand_in) = start(&[("t/tasks/init.sh", ECHO)]).await;
    let old = machine.inputs("t", &json!({"log": machine.server.file("log")}));
    machine.call("download", &old).await;
    machine.node.take().unwrap().stop().await;
    std::fs::write(machine.modules.join("t/tasks/init.sh"), "#!/bin/sh\nexit 1\n").unwrap();
    machine.start_node().await;
    stand_in.asked.lock().unwrap().clear();

    let reply = machine.call("run_and_wait", &old).await;

    assert_eq!(reply["data"]["exitcode"], 0, "{reply}");
    assert!(stand_in.asked.lock().unwrap().is_empty());
    let reply = machine.call("download", &old).await;
    assert!(reply["statusmsg"].as_str().unwrap().contains("another version of init.sh"), "{reply}");
}
