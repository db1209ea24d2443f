//! A site's own DDL for an agent that also has a built-in one.

use std::time::Duration;

use antiphon_client::request::ddl::find;
use antiphon_client::run::playbook::{Playbook, check};
use antiphon_client::{Client, Environment};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::nodes::{among, silent};
use crate::support::{Ended, Log, good, ok, run, run_in};

/// Creates a library folder with this text as the DDL of an agent.
fn library(agent: &str, text: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let agents = folder.path().join("mcollective/agent");
    std::fs::create_dir_all(&agents).unwrap();
    std::fs::write(agents.join(format!("{agent}.json")), text).unwrap();
    folder
}

fn ddl(agent: &str, timeout: u64, actions: Value) -> TempDir {
    let ddl = json!({"metadata": {"name": agent, "timeout": timeout}, "actions": actions});
    library(agent, &ddl.to_string())
}

async fn client_with(library: &TempDir) -> (Client, Log) {
    let (mut client, log) = among(&[("n1", good), ("n2", silent)]).await;
    client.config.libraries = vec![library.path().to_owned()];
    (client, log)
}

fn last_data(log: &Log) -> Value {
    let body: Value =
        serde_json::from_slice(&log.lock().unwrap().last().unwrap().1.message).unwrap();
    body["data"].clone()
}

async fn run_at_terminal(client: &mut Client, line: &str) -> Ended {
    let terminal = Environment::new([("TERM".to_owned(), "xterm".to_owned())], ".".into());
    run_in(client, &format!("{line} --np"), "", &terminal).await
}

#[tokio::test(start_paused = true)]
async fn site_adds_an_action_with_its_own_rules() {
    let input =
        json!({"service": {"type": "string"}, "gently": {"type": "boolean", "default": true}});
    let library = ddl("service", 60, json!([{"action": "reload", "input": input}]));
    let (mut client, log) = client_with(&library).await;

    let ended = run(&mut client, "req service reload service=nginx -I n1").await;

    assert_eq!(ended.code(), 0, "{ended:?}");
    assert_eq!(last_data(&log), json!({"service": "nginx", "gently": true}));
    assert_eq!(run(&mut client, "req service reload -I n1").await.code(), 64);
    assert_eq!(run(&mut client, "req service stop service=nginx -I n1").await.code(), 0);
}

#[tokio::test(start_paused = true)]
async fn site_adds_inputs_and_outputs_without_changing_known_requests() {
    let status = json!({
        "action": "status",
        "display": "failed",
        "input": {
            "service": {"type": "string", "maxlength": 2},
            "scope": {"type": "string", "optional": false},
            "depth": {"type": "integer", "default": 3},
        },
        "output": {"pong": {"display_as": "Clock"}, "pid": {"default": 1}},
    });
    let library = ddl("service", 60, json!([status]));
    let (mut client, log) = client_with(&library).await;

    let ended = run(&mut client, "req service status service=nginx -I n1").await;

    assert_eq!(last_data(&log), json!({"service": "nginx"}));
    assert!(ended.out.contains(" Clock: ") && !ended.out.contains("pid"), "{}", ended.out);
    run(&mut client, "req service status service=nginx depth=5 -I n1").await;
    assert_eq!(last_data(&log), json!({"service": "nginx", "depth": 5}));
}

#[tokio::test(start_paused = true)]
async fn site_raises_the_timeout_but_does_not_lower_it() {
    for (timeout, awaited) in [(90, 92), (5, 22), (0, 22)] {
        let library = ddl("puppet", timeout, json!([]));
        let (mut client, _) = client_with(&library).await;
        let start = tokio::time::Instant::now();

        run(&mut client, "req puppet status -I n1 -I n2").await;

        assert_eq!(start.elapsed().as_secs(), awaited, "with {timeout}");
    }
}

#[tokio::test(start_paused = true)]
async fn site_may_have_an_endless_timeout() {
    let library = ddl("puppet", u64::MAX, json!([]));
    let (mut client, _) = client_with(&library).await;
    assert_eq!(run(&mut client, "req puppet status -I n1").await.code(), 0);
}

#[test]
fn site_does_not_change_the_ddls_that_choria_has_built_in() {
    let library = ddl("rpcutil", 90, json!([{"action": "other"}]));
    let ddl = find("rpcutil", &[library.path().to_owned()]).unwrap();
    assert_eq!(ddl.timeout(), Duration::from_secs(2));
    assert!(ddl.action("other").is_err());
}

#[tokio::test(start_paused = true)]
async fn damaged_file_is_mentioned_only_at_a_terminal_or_in_a_refusal() {
    let library = library("service", "{\n\"metadata\": ");
    let (mut client, _) = client_with(&library).await;
    let known = "req service status service=nginx -I n1 -j";

    let in_pipe = run(&mut client, known).await;
    let at_terminal = run_at_terminal(&mut client, known).await;
    let refused = run(&mut client, "req service reload service=nginx -I n1").await;

    assert_eq!((in_pipe.code(), &*in_pipe.err), (0, ""));
    assert_eq!((at_terminal.code(), refused.code()), (0, 64));
    for err in [at_terminal.err, refused.err] {
        assert_eq!(err.matches("service.json is malformed").count(), 1, "{err}");
        assert!(err.contains("line 2"), "{err}");
    }
}

#[test]
fn playbooks_use_the_site_ddl_and_name_a_damaged_one() {
    let text = "playbook: 1\nname: web\nnodes: {web: {agents: [service]}}\n\
                steps:\n  - {name: reload, on: web, action: service.reload}\n";
    let playbook = Playbook::parse(text).unwrap();
    let problems =
        |library: TempDir| check(&playbook, &Default::default(), &[library.path().to_owned()]);

    assert!(problems(ddl("service", 60, json!([{"action": "reload"}]))).is_empty());
    let refusal = &problems(library("service", "{"))[0].message;
    assert!(refusal.contains("service.json is malformed"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn puppet_resource_shows_its_result() {
    fn applied(_: &str, body: &Value) -> Vec<String> {
        vec![ok(body, json!({"result": "ensure changed to present", "changed": true}))]
    }
    let (mut client, _) = among(&[("n1", applied)]).await;
    let ended = run(&mut client, "req puppet resource type=host name=db -I n1").await;
    assert!(ended.out.contains("Result: ensure changed to present\n"), "{}", ended.out);
}

#[test]
fn unknown_scout_agent_names_the_source_of_its_ddl() {
    let error = find("scout", &[]).unwrap_err().to_string();
    assert!(error.contains("'choria plugin doc scout --json'"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn conflicting_inputs_get_a_warning_at_a_terminal() {
    let (mut client, log) = among(&[("n1", good)]).await;
    let line = "req puppet runonce tags=a TAGS=b noop=yes noop=true -I n1 -j";

    let at_terminal = run_at_terminal(&mut client, line).await;

    let warning =
        "warning: input \"tags\" is given more than once; only its last value, \"b\", is sent\n";
    let note = "note: Puppet was only started. With --wait, you would see where it fails\n";
    assert_eq!(at_terminal.err, format!("{warning}{note}"));
    assert_eq!(last_data(&log), json!({"tags": "b", "noop": true}));
    assert_eq!(run(&mut client, line).await.err, "");
}

#[test]
fn null_is_read_as_an_empty_value() {
    let input = json!({"type": null, "optional": null, "maxlength": null, "list": null});
    let actions = json!([
        null,
        {"action": "bare", "input": null, "output": null, "aggregate": null, "display": null},
        {
            "action": "full",
            "input": {"a": input, "b": {"type": "list", "list": ["x", null]}},
            "output": {"c": null},
            "aggregate": [null, {"function": "summary", "args": ["c"]}, {"function": null, "args": null}],
        },
    ]);
    let metadata = json!({"name": "site", "version": null, "timeout": null, "service": null});
    let read = |actions| {
        let folder =
            library("site", &json!({"metadata": metadata, "actions": actions}).to_string());
        find("site", &[folder.path().to_owned()]).unwrap()
    };

    let ddl = read(actions);

    let full = ddl.action("full").unwrap();
    assert_eq!(full.inputs(&["a=1".to_owned(), "b=x".to_owned()]).unwrap()["a"], "1");
    assert!(full.output.contains_key("c") && full.aggregate[0].function == "summary");
    assert!(read(Value::Null).actions.is_empty());
}

#[tokio::test(start_paused = true)]
async fn file_with_the_name_of_another_agent_only_extends_a_built_in_ddl() {
    let text = json!({"metadata": {"name": "other"}, "actions": [{"action": "look"}]}).to_string();
    let own = library("site", &text);
    let (mut client, log) = client_with(&own).await;

    let refused = run(&mut client, "req site look -I n1").await;

    assert_eq!((refused.code(), log.lock().unwrap().len()), (64, 0));
    let error = refused.result.unwrap_err().to_string();
    assert!(error.contains("site.json has the metadata.name \"other\""), "{error}");
    let extended = find("service", &[library("service", &text).path().to_owned()]).unwrap();
    assert!(extended.metadata.name == "service" && extended.action("look").is_ok());
}
