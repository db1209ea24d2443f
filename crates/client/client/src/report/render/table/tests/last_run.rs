//! The table of `puppet last_run_summary` shows whether each run has succeeded.

use super::*;
use crate::replies::show_if;
use crate::replies::show_if::{Condition, Match};

const NOW: u64 = 1_800_000_000;

/// Returns the reply after a run of eight resources, or after one that got no catalog.
fn run(has_catalog: bool, [failed, changed, pending]: [usize; 3]) -> Value {
    let mut time = json!({"total": 3.5, "last_run": NOW});
    if has_catalog {
        time["catalog_application"] = 1.into();
    }
    let total = if has_catalog { 8 } else { 0 };
    let resources = json!({"total": total, "failed": failed, "changed": changed});
    json!({
        "failed_resources": failed, "changed_resources": changed, "out_of_sync_resources": pending,
        "lastrun": NOW, "logs": {},
        "summary": {"resources": resources, "events": {"noop": pending}, "time": time},
    })
}

fn with_error(node: &str) -> Entry {
    let mut data = run(true, [0; 3]);
    let message = format!("Could not retrieve catalog for {node}");
    data["logs"] = json!([{"level": "err", "source": "Puppet", "time": NOW - 2, "msg": message}]);
    reply(node, "eu", data)
}

fn entries() -> Vec<Entry> {
    vec![
        reply("clean", "eu", run(true, [0; 3])),
        reply("busy", "eu", run(true, [0, 2, 0])),
        reply("drifted", "eu", run(true, [0, 0, 1])),
        reply("hurt", "eu", run(true, [3, 1, 0])),
        reply("broken", "eu", run(false, [0; 3])),
        reply("new", "eu", json!({"failed_resources": 0, "lastrun": 0, "summary": {}})),
        with_error("cached1"),
        with_error("cached2"),
    ]
}

#[test]
fn runs_without_a_failed_resource_are_not_all_clean() {
    let text = table("puppet last_run_summary", &entries(), Form { has_regions: false, ..PIPE });
    let expected = "\
        RESULT     DETAIL                               NODES  WHICH\n\
        failed     Could not retrieve catalog for NODE      2  cached[1-2]\n\
        changed    2 resources                              1  busy\n\
        failed     3 resources failed                       1  hurt\n\
        failed     Puppet has never run                     1  new\n\
        failed     no catalog was applied                   1  broken\n\
        pending    1 resource (noop)                        1  drifted\n\
        unchanged  -                                        1  clean\n";
    assert_eq!(text, expected, "{text}");
}

#[test]
fn condition_on_the_result_selects_all_failed_runs() {
    let ddl = crate::request::ddl::find("puppet", &[]).unwrap();
    let action = ddl.action("last_run_summary").unwrap();
    let conditions = [Condition::parse("result=failed", "puppet", action).unwrap()];
    let mut selected = entries();
    selected
        .retain(|(_, _, data)| show_if::test(&conditions, data.as_ref().unwrap()) == Match::Yes);
    let names: Vec<_> = selected.iter().map(|(name, ..)| name).collect();
    assert_eq!(names, ["hurt", "broken", "new", "cached1", "cached2"]);
}

#[test]
fn result_and_detail_can_be_chosen_as_columns() {
    let ddl = crate::request::ddl::find("puppet", &[]).unwrap();
    let action = ddl.action("last_run_summary").unwrap();
    let outputs = ["result", "DETAIL"].map(|name| Output::of("puppet", action, name).unwrap());
    let (chosen, entries) = (Columns::Chosen(outputs.into()), entries());
    let text = groups_text(&census(&entries).group(&chosen), PIPE);
    assert_eq!(text, table("puppet last_run_summary", &entries, PIPE));
}

#[test]
fn impossible_result_is_refused() {
    let ddl = crate::request::ddl::find("puppet", &[]).unwrap();
    let parse = |typed| Condition::parse(typed, "puppet", ddl.action("last_run_summary").unwrap());
    for typed in ["result=failure", "RESULT!=ok", "result==Failed"] {
        let error = parse(typed).unwrap_err().to_string();
        assert!(error.ends_with("the results are unchanged, changed, pending, failed"), "{error}");
    }
    assert!(parse("result=/^fail/").is_ok() && parse("detail=failure").is_ok());
}
