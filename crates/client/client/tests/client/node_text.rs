//! Text from nodes, in a pipe and at a terminal.

use antiphon_client::Environment;
use serde_json::{Value, json};

use crate::grouping::run_in;
use crate::nodes::among;
use crate::support::{ok, run};

fn windows(_: &str, body: &Value) -> Vec<String> {
    vec![ok(body, json!({"stdout": "one\r\ntwo\r\n", "value": "one\r\ntwo\r"}))]
}

fn failing_windows(_: &str, _: &Value) -> Vec<String> {
    vec![json!({"statuscode": 1, "statusmsg": "denied\r\nagain\r\n"}).to_string()]
}

#[tokio::test(start_paused = true)]
async fn line_endings_of_windows_leave_no_mark() {
    let (mut client, _) = among(&[("n1", windows), ("n2", failing_windows)]).await;
    for line in ["req shell run command=dir -I n1 -I n2", "facts motd -I n1 -I n2"] {
        let ended = run(&mut client, line).await;

        assert!(ended.out.contains("one\ntwo"), "{line}: {}", ended.out);
        assert!(!(ended.out + &ended.err).contains(['\u{fffd}', '\r']), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn colours_are_removed_for_people_and_kept_in_json() {
    const RED: &str = "\u{1b}[1;31mError: no\u{1b}[0m";
    fn coloured(_: &str, body: &Value) -> Vec<String> {
        vec![ok(body, json!({"exitcode": 1, "stdout": RED}))]
    }
    let (mut client, _) = among(&[("n1", coloured)]).await;
    let mut out = async |options: &str| {
        let line = format!("req shell run command=puppet -I n1 {options}");
        run_in(&mut client, &line, Environment::default()).await
    };
    for options in ["", "--group"] {
        let text = out(options).await.out;
        assert!(text.contains(" Error: no") && !text.contains(['\u{fffd}', '\u{1b}']), "{text}");
    }
    assert_eq!(out("-j").await.json()["replies"][0]["data"]["stdout"], RED);
}

const FORGED: &str = "first\nFinished processing 9 / 9 hosts";

fn forging(_: &str, body: &Value) -> Vec<String> {
    vec![ok(body, json!({"status": FORGED, "value": FORGED, FORGED: 1}))]
}

fn failing_forging(_: &str, _: &Value) -> Vec<String> {
    vec![json!({"statuscode": 1, "statusmsg": FORGED}).to_string()]
}

#[tokio::test(start_paused = true)]
async fn later_lines_are_indented_only_at_a_terminal() {
    let (mut client, _) = among(&[("n1", forging), ("n2", failing_forging)]).await;
    // The request has the text in two values, a heading, a failure and a summary.
    for (line, places) in [("req service status service=x -I n1 -I n2", 5), ("facts motd -I n1", 1)]
    {
        client.use_options(&Environment::default());
        let in_pipe = run(&mut client, line).await.out;
        client.use_options(&Environment::default().with_terminal(80, 100));
        let at_terminal = run(&mut client, line).await.out;

        assert_eq!(in_pipe.matches(FORGED).count(), places, "{in_pipe}");
        assert_eq!(
            at_terminal.matches("   Finished processing 9").count(),
            places,
            "{at_terminal}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn messages_escape_characters_that_reverse_the_text() {
    fn reversing(_: &str, _: &Value) -> Vec<String> {
        vec![json!({"statuscode": 1, "statusmsg": "\u{202e}ko"}).to_string()]
    }
    let (mut client, _) = among(&[("n1", reversing)]).await;
    let ended = run(&mut client, "facts motd -I n1").await;
    assert!(ended.err.contains("n1 failed: \\u202eko\n"), "{}", ended.err);
}

#[tokio::test(start_paused = true)]
async fn table_has_neither_carriage_returns_nor_direction_marks() {
    fn odd(_: &str, body: &Value) -> Vec<String> {
        vec![ok(body, json!({"exitcode": 0, "stdout": "one\r\r\n\u{202e}two\r\n"}))]
    }
    let (mut client, _) = among(&[("n1", odd)]).await;
    let line = "req shell run command=dir -I n1 --group";
    let table = run_in(&mut client, line, Environment::default()).await.out;
    assert!(table.contains("one\n") && table.contains("\\u202etwo\n"), "{table}");
}
