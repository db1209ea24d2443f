//! Help from the DDLs of agents.

use std::{fs, process::Command};

use serde_json::json;

/// Runs `antiphon` in a home folder whose configuration has a library with `service_ddl`. Returns the
/// exit code, standard output and standard error.
fn antiphon_with(service_ddl: &str, line: &str) -> (i32, String, String) {
    let home = tempfile::tempdir().unwrap();
    let agents = home.path().join("mcollective/agent");
    fs::create_dir_all(&agents).unwrap();
    fs::write(agents.join("service.json"), service_ddl).unwrap();
    let config = format!(
        "libdir = {}\nplugin.choria.middleware_hosts = 127.0.0.1:1\nplugin.security.provider = file\n\
         plugin.security.file.certificate = a\nplugin.security.file.key = b\nplugin.security.file.ca = c\n",
        home.path().display()
    );
    fs::write(home.path().join("client.conf"), config).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
    command.args(line.split(' ')).current_dir(home.path());
    let output =
        command.env_clear().env("HOME", home.path()).env("COLUMNS", "80").output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn antiphon(line: &str) -> (i32, String, String) {
    let input = json!({
        "mode": {"type": "list", "list": ["soft", "hard"], "default": "soft", "description": "How"},
        "unit": {"type": "string", "description": "The \u{1b}[2Junit"},
    });
    let reload = json!({"action": "reload", "description": "Reloads a service", "input": input});
    antiphon_with(&json!({"metadata": {"name": "service"}, "actions": [reload]}).to_string(), line)
}

#[test]
fn agent_without_an_action_lists_its_actions_and_exits_with_64() {
    for (line, expected) in [
        ("req puppet", "  runonce           Starts one Puppet run\n"),
        ("req -C web puppet --batch 3", "  last_run_summary  "),
        ("req service --config client.conf", "  reload   Reloads a service\n"),
        ("req pupet --config client.conf", "did you mean puppet?"),
        ("req", "<AGENT>"),
        ("req puppet status --batch-sleep 1", "--batch <SIZE>"),
    ] {
        let (code, out, err) = antiphon(line);
        assert_eq!((code, &*out), (64, ""), "{line}");
        assert!(err.contains(expected), "{line}: {err}");
    }
}

#[test]
fn list_of_actions_mentions_a_damaged_ddl() {
    let (code, _, err) = antiphon_with("{", "req service --config client.conf");
    assert_eq!(code, 64);
    assert!(err.contains("  restart  ") && err.contains("service.json is malformed"), "{err}");
}

#[test]
fn help_of_an_action_ends_with_its_inputs() {
    let (code, out, err) = antiphon("req puppet runonce --help");

    assert_eq!((code, &*err), (0, ""));
    let (options, action) = out.split_once("\nAction puppet runonce:\n").unwrap();
    assert!(options.contains("--batch <SIZE>"), "{out}");
    assert!(action.contains("  noop=true|false  ") && action.contains("initiated_at"), "{action}");
    assert!(action.lines().count() < 23, "{action}");
}

#[test]
fn short_help_of_an_action_shows_the_rules_of_the_site_ddl() {
    let (code, out, _) = antiphon("req service reload -h --config client.conf");

    let expected = "\
Action service reload:
  Reloads a service

Inputs:
  unit=TEXT  The \u{fffd}[2Junit [required]
  mode=TEXT  How [default: \"soft\"] [possible values: soft, hard]

To see the options, run 'antiphon req -h'.
";
    assert_eq!((code, &*out), (0, expected));
}

#[test]
fn help_succeeds_for_unknown_agents_and_actions() {
    for (line, expected) in [
        ("req puppet --help", "Actions of puppet:"),
        ("req puppet fly --help", "puppet has no action \"fly\".\n\nActions of puppet:"),
        ("req nosuch go --help --config client.conf", "unknown agent \"nosuch\""),
    ] {
        let (code, out, _) = antiphon(line);
        assert!(code == 0 && out.contains("--batch") && out.contains(expected), "{line}: {out}");
    }
}
