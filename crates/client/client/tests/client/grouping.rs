//! `--group` and `--show-if`, and what a terminal shows without them.

use antiphon_client::{Client, Environment, one_line};
use clap::Parser as _;
use serde_json::{Value, json};

use crate::nodes::{among, failing, silent};
use crate::support::{Command, Ended, Log, Script, ok, run_command, run_with};

/// A node that replies to every action with data that suits several agents.
fn machine(name: &str, body: &Value) -> Vec<String> {
    if body == "ping" {
        return silent(name, body);
    }
    let is_odd = name.starts_with("db");
    let data = match body["action"].as_str().unwrap() {
        "get_fact" => json!({"value": {"family": if is_odd { "RedHat" } else { "Debian" }}}),
        _ if body["agent"] == "package" => json!({"ensure": if is_odd { "3.0.9-1" } else { "4" }}),
        _ => json!({
            "status": if is_odd { "disabled" } else { "stopped" },
            "disable_message": if is_odd { "by choria=bob" } else { "" },
            "since_lastrun": name.len(),
        }),
    };
    vec![ok(body, data)]
}

const FLEET: [(&str, Script); 6] = [
    ("web1.far.us", machine),
    ("web2.far.us", machine),
    ("web3", machine),
    ("db1.far.ap", machine),
    ("bad", failing),
    ("mute.far.us", silent),
];

/// Runs a command line with its options for discovery and jobs.
pub(crate) async fn run_in(client: &mut Client, line: &str, environment: Environment) -> Ended {
    let command = Command::of(line);
    let environment = environment.with_options(command.options());
    client.use_options(&environment);
    client.keep_jobs(&environment);
    let ended = run_command(client, command, "", &environment).await;
    client.use_options(&Environment::default());
    ended
}

async fn run(client: &mut Client, line: &str) -> Ended {
    run_in(client, line, Environment::default()).await
}

/// Returns the environment of a user whose standard error is a terminal.
fn watched() -> Environment {
    Environment::new([("TERM".to_owned(), "xterm".to_owned())], ".".into())
}

/// Returns the lines of a text, each with single spaces between its words.
pub(crate) fn rows(text: &str) -> Vec<String> {
    text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

fn actions(log: &Log) -> usize {
    log.lock().unwrap().iter().filter(|(subject, _)| subject.contains(".node.")).count()
}

#[tokio::test(start_paused = true)]
async fn table_replaces_the_blocks_and_counts_every_node() {
    let (mut client, _) = among(&FLEET).await;

    let ended = run(&mut client, "req package status package=openssl --group").await;

    assert_eq!(ended.code(), 2);
    let mut rows = rows(&ended.out);
    assert!(rows.pop().unwrap().starts_with("Finished processing 5 / 6 hosts"), "{ended:?}");
    assert_eq!(
        rows,
        [
            "ENSURE NODES ap local us WHICH",
            "4 3 - 1 2 web3 web[1-2].far.us",
            "3.0.9-1 1 1 - - db1.far.ap",
            "failed: no luck 1 - 1 - bad",
            "silent (no reply) 1 - - 1 mute.far.us",
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn region_of_a_node_that_has_never_replied_is_not_guessed() {
    let (mut client, _) = among(&FLEET).await;
    let ended = run(&mut client, "req rpcutil ping -I web3 -I db1.far.ap -I gone --group").await;
    let rows = rows(&ended.out);
    assert_eq!(rows[0], "RESULT NODES ap local unknown WHICH");
    assert_eq!(rows[2], "silent (no reply) 1 - - 1 gone");
}

#[tokio::test(start_paused = true)]
async fn without_gateways_there_are_no_regions() {
    let (mut client, _) = among(&[("db1", machine), ("web1", machine), ("web2", machine)]).await;
    for (line, expected) in [
        (
            "req puppet status --group",
            ["STATUS DISABLE_MESSAGE NODES WHICH", "stopped - 2 web[1-2]"],
        ),
        (
            "req puppet status --group-by Since_Lastrun",
            ["SINCE_LASTRUN NODES WHICH", "4 2 web[1-2]"],
        ),
        ("facts os --group", ["OS NODES WHICH", r#"{"family":"Debian"} 2 web[1-2]"#]),
        ("facts os --group-by family", ["FAMILY NODES WHICH", "Debian 2 web[1-2]"]),
        ("facts os --group-by os.family", ["OS.FAMILY NODES WHICH", "Debian 2 web[1-2]"]),
    ] {
        let ended = run(&mut client, line).await;
        assert_eq!(rows(&ended.out)[..2], expected, "{line}");
        assert_eq!(ended.code(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn mistakes_are_refused_before_anything_is_sent() {
    let (mut client, log) = among(&FLEET).await;
    for (line, expected) in [
        ("req puppet status --group -j", "--group: prints a table"),
        ("facts os --group-by a -o yaml", "--group-by: prints a table"),
        (
            "req puppet status --group-by statu",
            "--group-by: the action status has no output \"statu\"",
        ),
        ("req puppet status --show-if mesage=x", "--show-if: the action status has no output"),
        ("req puppet status --show-if enabled", "is not a condition"),
        ("req puppet status --show-if status=x --display failed", "--display failed"),
    ] {
        let ended = run(&mut client, line).await;
        assert_eq!(ended.code(), 64, "{line}");
        let error = one_line(&ended.result.unwrap_err());
        assert!(error.contains(expected), "{line}: {error}");
    }
    for options in ["--group --senders", "--group-by a --reply-to x", "--show-if a= --reply-to x"] {
        let error = Command::try_parse_from(format!("req a b {options}").split(' ')).unwrap_err();
        assert_eq!(error.kind(), clap::error::ErrorKind::ArgumentConflict, "{options}");
    }
    assert!(log.lock().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn table_follows_the_blocks_only_if_they_have_filled_a_terminal() {
    const LINE: &str = "req package status package=openssl --sort";
    let (mut client, _) = among(&FLEET[..5]).await;
    let piped = run(&mut client, LINE).await;
    assert!(!piped.err.contains("failed"), "cron gets no new message: {piped:?}");

    for (environment, has_table) in [
        (watched().with_terminal(80, 10), true),
        (watched().with_terminal(80, 100), false),
        (watched(), false),
    ] {
        let ended = run_in(&mut client, LINE, environment).await;
        assert_eq!(ended.out, piped.out);
        assert_eq!(rows(&ended.err).contains(&"3.0.9-1 1 1 - - db1.far.ap".to_owned()), has_table);
        assert!(ended.err.contains("Failed on bad: no luck\n"), "{ended:?}");
    }
    let redirected = run_in(&mut client, LINE, Environment::default().with_terminal(80, 10)).await;
    assert_eq!(redirected.err, piped.err);
}

#[tokio::test(start_paused = true)]
async fn selection_narrows_every_format_but_hides_no_failed_or_silent_node() {
    let (mut client, log) = among(&FLEET).await;
    for format in ["", "--senders", "-j", "-o yaml", "--group", "-v"] {
        let before = actions(&log);
        // The DDL of this action displays only failures.
        let line = format!("req package update package=openssl --show-if ensure=3.0.9-1 {format}");

        let ended = run(&mut client, &line).await;

        assert_eq!((ended.code(), actions(&log) - before), (2, FLEET.len()), "{line}");
        assert!(ended.out.contains("db1.far.ap"), "{ended:?}");
        assert!(["web", "no luck"].iter().all(|it| !ended.out.contains(it)), "{ended:?}");
        // The request's random ID may contain these three letters, so compare whole words.
        let mut words = ended.out.split(|it: char| !it.is_alphanumeric());
        assert!(words.all(|word| word != "bad"), "{ended:?}");
        assert!(ended.err.contains("warning: bad failed: no luck\n"), "{ended:?}");
        assert!(
            ended.out.contains("mute") || ended.err.contains("no reply from mute"),
            "{ended:?}"
        );
    }
    let table = run(&mut client, "req package status package=a --show-if ensure=4 --group").await;
    assert_eq!(rows(&table.out)[2..4], ["not selected 1 1 - -", "failed 1 - 1 -"]);
}

#[tokio::test(start_paused = true)]
async fn value_that_is_not_a_number_is_reported() {
    let (mut client, _) = among(&FLEET[2..4]).await;
    let ended = run(&mut client, "req package status package=a --show-if ensure<5 --senders").await;
    assert_eq!((ended.code(), ended.out.as_str()), (2, "web3\n"));
    assert!(ended.err.contains("not a number: db1.far.ap;"), "{ended:?}");
}

/// A node whose package and whose command's output are `8.10`.
fn eight_ten(name: &str, body: &Value) -> Vec<String> {
    if body == "ping" {
        return silent(name, body);
    }
    vec![ok(body, json!({"ensure": "8.10", "stdout": "8.10\n", "exitcode": 0}))]
}

#[tokio::test(start_paused = true)]
async fn version_with_one_dot_is_not_a_number() {
    let (mut client, _) = among(&[("n1", eight_ten)]).await;
    let line = "req package status package=a --show-if Ensure<8.6 --senders";
    let ended = run(&mut client, line).await;
    assert_eq!((ended.code(), ended.out.as_str()), (2, ""));
    let advice = "it is a version, not a number: n1; select versions with ensure=/regex/\n";
    assert!(ended.err.ends_with(advice), "{ended:?}");
    let text = run(&mut client, "req shell run command=a --show-if stderr<8 --senders").await;
    assert!(text.err.ends_with("it is not a number there: n1\n"), "{text:?}");
}

#[tokio::test(start_paused = true)]
async fn decimal_that_may_be_a_version_gets_a_note_at_a_terminal() {
    let (mut client, _) = among(&[("n1", eight_ten)]).await;
    for (bound, environment, has_note) in [
        ("8.6", watched(), true),
        ("9.1", watched(), false),
        ("8.6", Environment::default(), false),
    ] {
        let line = format!("req shell run command=a --show-if stdout<{bound} --senders");
        let ended = run_in(&mut client, &line, environment).await;
        assert_eq!((ended.code(), ended.out.as_str()), (0, "n1\n"));
        assert_eq!(ended.err.contains("reads 8.10 as a decimal number"), has_note, "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn next_command_takes_only_the_selected_nodes() {
    let (mut client, log) = among(&FLEET).await;
    let none = run(&mut client, "req puppet status -j --show-if disable_message=by").await;
    let before = actions(&log);
    assert_eq!(none.json()["replies"], json!([]));
    let enabled = run_with(&mut client, "req puppet enable --nodes -", &none.out).await;
    assert_eq!((enabled.code(), actions(&log)), (3, before), "{enabled:?}");

    let selected =
        run(&mut client, "req puppet status -j --show-if disable_message=/choria=bob$/").await;
    assert_eq!(selected.json()["replies"][0]["region"], "ap");
    let enabled =
        run_with(&mut client, "req puppet enable --senders --nodes -", &selected.out).await;
    assert_eq!(enabled.out, "db1.far.ap\n");
}

#[tokio::test(start_paused = true)]
async fn except_refuses_a_selection_of_the_same_action() {
    let folder = tempfile::tempdir().unwrap();
    let (mut client, log) = among(&FLEET).await;
    for (name, format) in [("locked.json", "json"), ("locked.yaml", "yaml")] {
        let file = folder.path().join(name).display().to_string();
        let line = format!("req puppet status --show-if status=disabled -o {format}");
        std::fs::write(&file, run(&mut client, &line).await.out).unwrap();
        let before = actions(&log);

        let same = run(&mut client, &format!("req puppet status --except {file}")).await;
        let other = run(&mut client, &format!("req puppet runonce -j --except {file}")).await;

        assert_eq!(same.code(), 64);
        assert!(one_line(&same.result.unwrap_err()).contains("--show-if"));
        assert_eq!(actions(&log) - before, FLEET.len() - 1);
        assert!(!other.out.contains("db1.far.ap"), "{other:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_reply_in_a_document_has_its_region() {
    let (mut client, _) = among(&FLEET[1..4]).await;
    let document = run(&mut client, "req puppet status -j --sort").await.json();
    let regions: Vec<_> =
        document["replies"].as_array().unwrap().iter().map(|it| &it["region"]).collect();
    assert_eq!(regions, ["ap", "us", "local"]);
    assert_eq!(document.get("show_if"), None);
}

#[tokio::test(start_paused = true)]
async fn senders_warn_that_failed_nodes_are_left_out() {
    let (mut client, _) = among(&[("bad", failing), ("web1", machine)]).await;
    let plain = run(&mut client, "req puppet disable --senders --sort").await;
    assert_eq!(plain.out, "web1\n");
    assert!(plain.err.contains("bad"), "{plain:?}");
    let good = run(&mut client, "req puppet disable --senders --display ok").await;
    assert_eq!((good.out.as_str(), good.err.as_str()), ("web1\n", ""));
}
