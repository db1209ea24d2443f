//! `antiphon jobs` at a terminal, in a pipe, and with `--lab`.

use std::{
    fs,
    process::{Command, Stdio},
};

use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_antiphon");
const SELECTION: &str = "-F role=web -F os.family=Debian -F datacentre=frankfurt -C profile::nginx";

/// Creates a state folder with the job `freeze`, whose user has a name that reverses the text direction.
fn state() -> TempDir {
    let state = tempfile::tempdir().unwrap();
    let jobs = state.path().join("antiphon/jobs");
    fs::create_dir_all(&jobs).unwrap();
    let job = include_str!("schemas/v2.job").replace("-F role=web", SELECTION);
    fs::write(jobs.join("freeze.job"), job.replace("alice", "a\u{202e}b")).unwrap();
    state
}

fn printed(command: &mut Command, state: &TempDir) -> String {
    command.env("XDG_STATE_HOME", state.path()).env("NO_COLOR", "1").stdin(Stdio::null());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn at_terminal(line: &str, columns: usize, state: &TempDir) -> String {
    let line = format!("stty rows 24 cols {columns}; exec '{PROGRAM}' {line}");
    printed(Command::new("script").args(["-qec", &line, "/dev/null"]), state)
}

fn in_pipe(line: &str, state: &TempDir) -> String {
    printed(Command::new(PROGRAM).args(line.split(' ')).env("COLUMNS", "40"), state)
}

#[test]
fn tables_fit_the_terminal_and_stay_whole_in_a_pipe() {
    let state = state();
    for (line, columns) in [("jobs", 80), ("jobs", 60), ("jobs show freeze", 60)] {
        let shown = at_terminal(line, columns, &state);

        let table = shown.split("\r\n\r\n").next().unwrap().replace("\\u202e", "");
        assert!(table.lines().all(|line| line.chars().count() <= columns), "{shown}");
        assert!(table.contains("freeze") && table.contains("missed"), "{shown}");
        assert!(in_pipe(line, &state).contains(SELECTION), "{line}");
    }
}

#[test]
fn direction_marks_are_escaped_only_at_a_terminal() {
    let state = state();
    for line in ["jobs", "jobs -j"] {
        assert!(at_terminal(line, 200, &state).contains("a\\u202eb"), "{line}");
        assert!(in_pipe(line, &state).contains("a\u{202e}b"), "{line}");
    }
}

#[test]
fn commands_for_stored_jobs_and_runs_accept_a_lab() {
    let state = state();
    for line in ["jobs", "jobs show freeze"] {
        assert!(in_pipe(&format!("{line} --lab lab"), &state).contains("freeze"), "{line}");
    }
    for line in ["jobs dismiss freeze n2", "jobs forget freeze", "playbook list"] {
        in_pipe(&format!("{line} --lab lab"), &state);
    }
    assert!(!in_pipe("jobs", &state).contains("freeze"));
}
