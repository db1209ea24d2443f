//! Programs that this machine cannot run, or that come from Windows, and the results that tasks
//! print.

use serde_json::{Value, json};

use super::{FROM_MODULES, Machine, printed};

#[tokio::test]
async fn a_program_that_this_machine_cannot_run_is_refused_before_it_starts() {
    let windows = r#"{"implementations": [{"name": "a.ps1", "requirements": ["powershell"]}]}"#;
    let tasks = [
        ("t/tasks/a.ps1", "echo done\n"),
        ("t/tasks/b.rb", "#!/no/such/ruby\n"),
        ("t/tasks/c.json", windows),
    ];
    let mut machine = Machine::start(FROM_MODULES, &tasks).await;
    for (task, problem) in [
        ("t::a", "a.ps1 cannot run on this node: its first line names no interpreter (#!/path)"),
        ("t::b", "b.rb cannot run on this node: /no/such/ruby is not installed"),
        ("t::c", ": a.ps1 needs powershell"),
    ] {
        let data = machine.inputs(task, &json!({}));
        for action in ["download", "run_no_wait"] {
            let reply = machine.call(action, &data).await;
            assert_eq!(reply["statuscode"], 5, "{reply}");
            assert!(reply["statusmsg"].as_str().unwrap().ends_with(problem), "{reply}");
        }
    }
}

#[tokio::test]
async fn a_script_with_windows_line_ends_runs() {
    let script = "\u{feff}#!/bin/sh\r\n. \"$PT__installdir/t/files/help.sh\"\r\nexit 0\r\n";
    let tasks = [
        ("t/tasks/init.sh", script),
        ("t/tasks/init.json", "\u{feff}{\r\n\"files\": [\"t/files/help.sh\"]}\r\n"),
        ("t/files/help.sh", "echo help\r\n"),
    ];
    let mut machine = Machine::start(FROM_MODULES, &tasks).await;
    let reply = machine.run("t", json!({}), json!({})).await;
    assert_eq!(reply["statuscode"], 0, "{reply}");
    assert_eq!(printed(&reply), json!({"_output": "help\n"}));
}

#[tokio::test]
async fn the_reason_of_a_failure_is_reported_in_whatever_form_the_task_gives_it() {
    let script = "#!/bin/sh\nprintf '%s' \"$PT_print\"\nexit \"$PT_code\"\n";
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/init.sh", script)]).await;
    for (error, code, status, message) in [
        (json!("disk full"), 0, 1, "disk full"),
        (json!("disk full"), 3, 1, "disk full"),
        (json!({"message": "disk full"}), 0, 1, "disk full"),
        (Value::Null, 0, 0, "OK"),
        (Value::Null, 3, 1, "choria.tasks/task-error: The task errored with a code 3"),
    ] {
        let print = json!({"_error": error, "free": 0}).to_string();
        let reply = machine.run("t", json!({"print": print, "code": code}), json!({})).await;
        assert_eq!((&reply["statuscode"], &reply["statusmsg"]), (&json!(status), &json!(message)));
        assert_eq!(printed(&reply)["free"], 0, "{reply}");
    }
}

#[tokio::test]
async fn output_that_is_too_large_is_cut_and_does_not_make_a_task_fail() {
    let large = "#!/bin/sh\nhead -c 1500000 /dev/zero | tr '\\0' '\"'\nhead -c 900000 /dev/zero | tr '\\0' e >&2\n";
    let object = "#!/bin/sh\nprintf '{\"_error\": \"disk full\", \"a\": \"'\n\
        head -c 1500000 /dev/zero | tr '\\0' 'a'\nprintf '\"}'\n";
    let tasks = [("t/tasks/large.sh", large), ("t/tasks/object.sh", object)];
    let mut machine = Machine::start(FROM_MODULES, &tasks).await;

    let reply = machine.run("t::large", json!({}), json!({})).await;
    assert_eq!((&reply["statuscode"], &reply["data"]["exitcode"]), (&json!(0), &json!(0)));
    let output = printed(&reply)["_output"].as_str().unwrap().to_owned();
    assert!(output.starts_with("\"\"\"") && output.len() > 30_000, "{}", output.len());
    assert!(output.ends_with("\n[cut here: the task printed 1500000 bytes]\n"));

    let reply = machine.run("t::object", json!({}), json!({})).await;
    assert_eq!((&reply["statuscode"], &reply["statusmsg"]), (&json!(1), &json!("disk full")));
    let output = printed(&reply);
    assert_eq!(output["_error"], "disk full");
    assert!(output["_output"].as_str().unwrap().starts_with("{\"_error\""));
}
