//! Options and pipes that seem to narrow a request either do so, or stop the command.

use std::{fs, process::Command};

/// The error of a command that goes on to connect, because the client has no certificate.
const CONNECTS: &str = "none.pem";
const NOTE: &str = "note: standard input does not narrow this request; add --nodes -";

pub(crate) const CONFIG: &str = "
plugin.choria.use_srv = false
plugin.choria.middleware_hosts = 127.0.0.1:1
plugin.security.provider = file
plugin.security.file.certificate = none.pem
plugin.security.file.key = none.pem
plugin.security.file.ca = none.pem
";

/// A client that prints its second argument only when a later command waits for it, or has failed.
const SLOW_CLIENT: &str = "until [ -s output ]; do sleep 0.05; done; printf %s \"$2\"";

/// Runs a shell script, and returns all that it prints. `act` runs a request in a function.
fn output_of(script: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join(".choriarc"), CONFIG).unwrap();
    fs::write(folder.path().join("choria"), SLOW_CLIENT).unwrap();
    let script = format!(
        "exec >>output 2>&1 </dev/null; act() {{ \"$A\" req puppet disable \"$@\"; true; }}; {script}; true"
    );
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).current_dir(&folder).env_clear().env("PATH", "/usr/bin:/bin");
    shell.env("HOME", folder.path()).env("MCOLLECTIVE_CERTNAME", "alice.mcollective");
    shell.env("A", env!("CARGO_BIN_EXE_antiphon")).status().unwrap();
    fs::read_to_string(folder.path().join("output")).unwrap()
}

#[track_caller]
fn assert_stops(script: &str, message: &str) {
    let output = output_of(script);
    assert!(output.contains(message) && !output.contains(CONNECTS), "{script}: {output}");
}

#[test]
fn region_without_a_lab_stops_actions_and_warns_readers() {
    let options = "--config .choriarc --region us";
    for command in ["req puppet disable", "tasks run package", "playbook run job.yaml"] {
        assert_stops(&format!("\"$A\" {command} {options}"), "use --federations us");
    }
    for command in ["ping", "find", "facts os"] {
        let output = output_of(&format!("\"$A\" {command} {options}"));
        assert!(output.contains("warning: --region") && output.contains(CONNECTS), "{output}");
    }
}

#[test]
fn empty_condition_beside_others_stops_actions_and_warns_readers() {
    for option in ["-F", "-C", "-A", "-I", "-W", "-S"] {
        assert_stops(&format!("act -F dc=eu {option} ''"), &format!("({option}) is empty"));
    }
    assert_stops("\"$A\" tasks run package -F dc=eu -C ''", "(-C) is empty");
    let output = output_of("\"$A\" find -F dc=eu -C ''");
    assert!(output.contains("warning: a filter") && output.contains(CONNECTS), "{output}");
    assert!(output_of("act -I n1 -I ''").contains(CONNECTS));
}

#[test]
fn discovery_option_that_would_be_ignored_is_refused() {
    for options in [
        "--do file=list",
        "--nodes list --do filter=groups.web",
        "--dm external --do site=ams -S 'with(\"web\")'",
    ] {
        assert_stops(&format!("echo n1 > list; \"$A\" find {options}"), "would ignore the option");
    }
}

#[test]
fn discovery_option_that_selects_nothing_is_accepted() {
    assert_eq!(output_of("echo n1 > list; \"$A\" find --nodes list --do novalidate=1"), "n1\n");
}

#[test]
fn expression_keeps_the_configured_list() {
    let settings = "default_discovery_method = flatfile\ndefault_discovery_options = file=lost";
    let script = format!("echo '{settings}' >> .choriarc; \"$A\" find -S 'with(\"web\")'");
    assert_stops(&script, "cannot read lost");
}

#[test]
fn direct_pipe_without_a_list_stops_an_action() {
    let request = "\"$A\" req puppet disable";
    for filter in ["", "-C web"] {
        assert_stops(&format!("false | {request} {filter}"), "contains no nodes");
        assert_stops(&format!("echo | {request} {filter}"), "contains no nodes");
        assert_stops(&format!("echo n1.example.net | {request} {filter}"), "contains host names");
    }
    let script = format!("echo '#!/bin/sh\nfalse | {request}' > job; chmod +x job; ./job");
    assert_stops(&script, "contains no nodes");
    assert!(output_of(&format!("false | {request} -I n1")).contains(CONNECTS));
}

#[test]
fn failed_command_stops_the_script_that_reads_its_result() {
    for (failing, error) in [
        ("req puppet statsu -I a -j", "statsu"),
        ("req puppet status --jbo x -j", "unexpected argument '--jbo'"),
        ("req puppet -o json", "the action is missing"),
        ("rek puppet status -j", "unrecognized subcommand"),
        ("--config client.conf req puppet status -j", "--config"),
        ("-j find", "-j"),
        ("find -F os --json", "os"),
        ("ping --config absent.conf -j", "absent.conf"),
        ("facts -j", "<FACT>"),
        ("tasks run no::such --modules . -j", "no::such"),
    ] {
        let result = output_of(&format!("\"$A\" {failing} 2>/dev/null"));
        let result: serde_json::Value = serde_json::from_str(&result).expect(failing);
        assert!(result["error"].as_str().unwrap().contains(error), "{failing}: {result}");

        let script = format!("\"$A\" {failing} 2>/dev/null | {{ \"$A\" find; true; }}");
        assert_stops(&script, "it is the output of a command that has failed");
    }
}

#[test]
fn failed_command_that_has_exited_stops_an_action_with_its_own_nodes() {
    let playbook = "{playbook: 1, name: p, nodes: {all: {}}, steps: [{name: s, on: all, action: puppet.enable}]}";
    let failing = format!("echo '{playbook}' > p.yaml; \"$A\" find --jbo -j > result 2>/dev/null");
    for next in ["req puppet disable --dm mc", "playbook run p.yaml"] {
        let script = format!("{failing}; \"$A\" {next} < result");
        assert_stops(&script, "is the output of a command that has failed");
    }
}

#[test]
fn failed_command_prints_no_result_unless_it_owes_one() {
    for failing in
        ["req puppet statsu", "req a b --jbo", "jobs show none -j", "status --jbo -o json"]
    {
        assert_eq!(output_of(&format!("\"$A\" {failing} 2>/dev/null")), "", "{failing}");
    }
    assert_eq!(output_of("echo [] > list; \"$A\" find --nodes list -j 2>/dev/null"), "[]\n");
}

#[test]
fn redirected_list_of_any_format_stops_an_action() {
    let request = "\"$A\" req puppet disable";
    for (list, message) in [
        ("# web\nn1.example.net", "contains host names"),
        ("hostname,owner\nn1.example.net,ops", "contains host names"),
        ("- n1.example.net", "contains host names"),
        ("# n1.example.net", "contains no nodes"),
    ] {
        assert_stops(&format!("echo '{list}' > hosts; cat hosts | {request}"), message);
    }
}

#[test]
fn loop_over_a_list_with_comments_keeps_its_input() {
    let list = "printf 'n1.example.net\nn2.example.net # old\nn3.example.net\n' > hosts";
    let output = output_of(&format!("{list}; while read n rest; do act -F fqdn=$n; done < hosts"));
    assert_eq!(output.matches(CONNECTS).count(), 3, "{output}");
    // Only the second command sees plain names.
    assert_eq!(output.matches(NOTE).count(), 1, "{output}");
}

#[test]
fn configuration_above_the_limit_is_refused() {
    for file in ["big.conf", "big.toml"] {
        let script = format!("head -c 3000000 /dev/zero > {file}; act --config {file}");
        assert_stops(&script, "larger than the limit of 2 MiB");
    }
}

#[test]
fn loops_keep_their_input() {
    for command in ["act -I $node", "act -F fqdn=$node"] {
        let names = "printf 'n1.example.net\nn2.example.net\n'";
        let output = output_of(&format!("{names} | while read node; do {command}; done"));
        assert_eq!(output.lines().filter(|line| line.contains(CONNECTS)).count(), 2, "{output}");
    }
}

#[test]
fn silent_command_stops_only_a_change_without_a_filter() {
    assert_stops("sh choria tool | act", "add --nodes -");
    // This shell has another standard output while it waits.
    assert_stops("sh -c 'sh choria tool > list; cat list' | act", "add --nodes -");
    for (command, has_note) in
        [("{ \"$A\" req puppet status; true; }", true), ("act -C web", false)]
    {
        let output = output_of(&format!("sh choria tool | {command}"));
        assert!(output.contains(CONNECTS) && output.contains(NOTE) == has_note, "{output}");
    }
}

mod slow {
    use super::*;

    #[test]
    fn script_waits_for_an_earlier_client() {
        let client = r#"sh choria req '["n1"]'"#;
        for earlier in [client.to_owned(), format!("echo \"$({client})\" | cat")] {
            assert_stops(&format!("{earlier} | {{ \"$A\" find; true; }}"), "\nn1\n");
        }
    }

    #[test]
    fn earlier_client_without_a_list_stops_a_script() {
        assert_stops("sh choria req | cat | act", "contains no nodes");
        assert_stops("sh choria req '' -j | cat | act -C web", "contains no nodes");
        assert_stops("sh choria req 'Finished processing' | act", "printed no JSON");
    }

    #[test]
    fn earlier_client_stops_an_action_that_would_ignore_it() {
        // The client must be running before the request starts.
        let client = "sh -c 'touch started; . ./choria' choria req";
        let request = "until [ -e started ]; do sleep 0.05; done; exec \"$A\" req puppet disable";
        assert_stops(&format!("{client} | ({request} --dm mc)"), "would be ignored");
    }
}
