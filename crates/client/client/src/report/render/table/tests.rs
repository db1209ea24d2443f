mod last_run;
mod shapes;
mod shortening;

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde_json::{Map, Value, json};

use super::fit::SHORTENED;
use super::lines::width_of;
use super::*;
use crate::replies::grouping::{Census, Columns, Node};
use crate::replies::outputs::Output;

const PIPE: Form = Form {
    space: None,
    has_regions: true,
    names_failures: true,
    names_missed: true,
    follows_whole: false,
    style: Style::Plain,
};
const TERMINAL: Form = Form { space: Some(Space { columns: 80, lines: 18 }), ..PIPE };

/// A node with its region, and its reply or what it has instead.
type Entry = (String, String, Result<Map<String, Value>, Status<'static>>);

fn reply(name: &str, region: &str, data: Value) -> Entry {
    (name.to_owned(), region.to_owned(), Ok(serde_json::from_value(data).unwrap()))
}

fn census(entries: &[Entry]) -> Census<'_> {
    let mut census = Census::default();
    for (name, region, result) in entries {
        let node = Node { name, region: Some(region.as_str()).filter(|region| !region.is_empty()) };
        match result {
            Ok(data) => census.add_reply(node, data),
            Err(status) => census.add_other_reply(node, *status),
        }
    }
    census
}

fn columns(action: &str) -> Columns {
    let (agent, action) = action.split_once(' ').unwrap();
    Columns::of_action(
        agent,
        crate::request::ddl::find(agent, &[]).unwrap().action(action).unwrap(),
    )
}

fn groups_text(groups: &Groups<'_>, form: Form) -> String {
    Table::of(groups, form).text
}

fn table(action: &str, entries: &[Entry], form: Form) -> String {
    groups_text(&census(entries).group(&columns(action)), form)
}

/// Returns as many nodes in each of three regions, with the replies of `data`.
fn fleet(each: usize, data: impl Fn(&str, usize) -> Value) -> Vec<Entry> {
    let in_region = |region: &'static str| (1..=each).map(move |number| (region, number));
    let nodes = ["ap", "eu", "us"].into_iter().flat_map(in_region);
    let entry = |(region, number)| {
        reply(&format!("web{number:02}.{region}.example.net"), region, data(region, number))
    };
    nodes.map(entry).collect()
}

#[test]
fn versions_are_counted_by_region_and_gaps_come_last() {
    let mut entries = fleet(30, |region, number| match (region, number) {
        ("us", 7) => json!({"ensure": "3.0.9-1", "arch": null}),
        ("ap", ..=18 | 28) => json!({"ensure": "3.0.11-1~deb12u2", "arch": null}),
        (_, 29..) => json!({"ensure": "3.0.7-27.el9", "arch": "x86_64"}),
        _ => json!({"ensure": "3.0.15-1~deb12u1", "arch": null}),
    });
    entries.push((
        "db09.eu.example.net".into(),
        "eu".into(),
        Err(Status::Failed("rpmdb open failed")),
    ));
    entries.push(("db10.example.net".into(), String::new(), Err(Status::Silent)));
    let mut census = census(&entries);
    census.add_blind(Some("sa"), Blind::Unreached);
    let text = groups_text(&census.group(&columns("package status")), TERMINAL);
    assert_eq!(text, include_str!("tests/versions.txt"), "{text}");
}

#[test]
fn a_lock_message_is_shown_although_the_status_tells_its_nodes_apart() {
    let message = "Disabled via MCollective by choria=alice.mcollective at 2027-01-02 06:33";
    let entries = fleet(1, |region, _| {
        let (status, message) =
            if region == "eu" { ("disabled", message) } else { ("stopped", "") };
        json!({"status": status, "enabled": region != "eu", "disable_message": message, "lastrun": region})
    });
    let text = table("puppet status", &entries, PIPE);
    let expected = format!(
        "STATUS    NODES  ap  eu  us  WHICH (.example.net)\n\
         stopped       2   1   -   1  web01.ap web01.us\n\
         disabled      1   -   1   -  web01.eu\n    disable_message:\n    | {message}\n"
    );
    assert_eq!(text, expected, "{text}");
}

#[test]
fn equal_replies_keep_a_column_and_times_divide_no_row() {
    let entries = fleet(
        40,
        |_, number| json!({"failed_resources": 0, "changed_resources": 0, "total_time": number, "pong": number}),
    );
    let form = Form { has_regions: false, ..TERMINAL };
    assert_eq!(
        table("puppet last_run_summary", &entries, form),
        "RESULT     NODES  WHICH (.example.net)\nunchanged    120  web[01-40].ap web[01-40].eu web[01-40].us\n"
    );
    assert!(
        table("rpcutil ping", &entries, form)
            .starts_with("RESULT  NODES  WHICH (.example.net)\nok        120  ")
    );
}

#[test]
fn output_of_a_command_is_printed_once_and_cannot_pass_for_a_row() {
    let entries = fleet(
        2,
        |_, _| json!({"exitcode": 0, "stdout": "a\tb\r\n\u{1b}[2Jfailed\r\n", "stderr": ""}),
    );
    let text = table("shell run", &entries, PIPE);
    assert!(text.ends_with("\n    stdout:\n    | a       b\n    | \u{fffd}[2Jfailed\n"), "{text}");
    assert!(text.starts_with("EXITCODE  NODES") && !text.contains("stderr"), "{text}");
}

#[test]
fn without_summaries_only_identical_replies_share_a_row() {
    let entries =
        fleet(1, |region, _| json!({"handle": if region == "us" { json!(1) } else { json!("1") }}));
    assert_eq!(table("shell start", &entries, PIPE).lines().count(), 3);
}

#[test]
fn many_outputs_do_not_push_out_the_node_with_another_exit_code() {
    let entries = fleet(
        10,
        |region, number| json!({"exitcode": u8::from((region, number) == ("us", 9)), "stdout": format!("{region}{number}")}),
    );
    let text = table("shell run", &entries, TERMINAL);
    assert!(text.lines().any(|row| row.starts_with("1 ") && row.ends_with("web09.us")), "{text}");
}

#[test]
fn a_value_cannot_pass_for_a_label() {
    let entries =
        fleet(1, |region, _| json!({"status": if region == "us" { "failed\n" } else { "failed" }}));
    let text = table("service status", &entries, PIPE);
    assert!(text.contains("\n\"failed\"      3  "), "{text}");
}

#[test]
fn an_output_that_no_reply_has_is_pointed_out() {
    let entries = fleet(1, |_, _| json!({"v": 1}));
    let columns = Columns::Chosen(vec![Output::at("V"), Output::at("w")]);
    let text = groups_text(&census(&entries).group(&columns), PIPE);
    assert!(
        text.contains("\n1  -  ") && text.ends_with("\nNo reply has a value for w\n"),
        "{text}"
    );
}

#[test]
fn many_regions_are_listed_in_each_row() {
    let shop = |number| {
        let data = json!({"status": if number == 3 { "stopped" } else { "running" }});
        reply(&format!("pos.shop{number}"), &format!("shop{number}"), data)
    };
    let text = table("service status", &(1..=20).map(shop).collect::<Vec<_>>(), PIPE);
    assert!(text.ends_with("stopped      1  pos.shop3\n    regions: shop3 (1)\n"), "{text}");
    assert_eq!(text.matches(" (1)").count(), 20, "{text}");
}

#[test]
fn three_regions_with_long_names_keep_their_columns() {
    for regions in
        [["ap-southeast", "eu-central", "us-east"], ["ap-southeast-2", "eu-central-1", "us-east-1"]]
    {
        let node = |number: usize| {
            let data = json!({"status": if number == 7 { "stopped" } else { "running" }});
            reply(&format!("web{number}.example.net"), regions[number % 3], data)
        };
        let mut entries: Vec<_> = (0..30).map(node).collect();
        entries.push(("db1.example.net".into(), regions[0].into(), Err(Status::MaybeMissed)));
        for form in [PIPE, TERMINAL] {
            let text = table("service status", &entries, form);
            let heading = text.lines().next().unwrap();
            assert!(regions.iter().all(|region| heading.contains(region)), "{text}");
            assert!(text.contains("web7") && text.contains("db1"), "{text}");
            assert!(text.lines().all(|line| width_of(line) <= 80), "{text}");
        }
    }
}

#[test]
fn a_wide_terminal_is_used_and_a_pipe_is_not() {
    let message = "Disabled via MCollective by choria=alice.mcollective at 2027-01-02 06:33";
    let entries = fleet(1, |_, _| json!({"status": "disabled", "disable_message": message}));
    let wide = Form { space: Some(Space { columns: 160, lines: 18 }), ..PIPE };
    let row = format!("\ndisabled  {message}      3");
    assert!(table("puppet status", &entries, wide).contains(&row));
    assert!(table("puppet status", &entries, PIPE).lines().all(|line| width_of(line) <= 80));
}

#[test]
fn group_by_is_suggested_if_times_divide_whole_replies() {
    let columns = Columns::Identical { declared: vec!["md5".into(), "mtime".into()] };
    let text = |mtime: fn(&str) -> &str| {
        let entries = fleet(1, |region, _| json!({"md5": "ab", "mtime": mtime(region)}));
        groups_text(&census(&entries).group(&columns), PIPE).replace('\n', " ")
    };
    assert!(text(|region| region).ends_with("use --group-by with any of:     md5, mtime "));
    assert!(!text(|_| "noon").contains("--group-by"));
}

#[test]
fn an_agent_that_succeeds_with_a_failed_command_does_not_look_healthy() {
    let updates = |broken: &'static str| {
        fleet(
            1,
            |region, _| json!({"exitcode": u8::from(region == broken), "outdated_packages": []}),
        )
    };
    for action in ["package checkupdates", "package yum_checkupdates"] {
        let text = table(action, &updates("us"), PIPE);
        let row = text.lines().last().unwrap();
        assert!(row.starts_with("1 ") && row.ends_with("  1  web01.us"), "{text}");
        assert!(table(action, &updates("none"), PIPE).starts_with("OUTDATED_PACKAGES  NODES"));
    }
    let timeouts = fleet(1, |_, _| json!({"success": false, "stdout": "started"}));
    assert!(table("shell run", &timeouts, PIPE).contains("\nfalse    started  "));
    let tasks = fleet(1, |_, _| json!({"task": "a::b", "exitcode": 0, "completed": false}));
    assert!(table("bolt_tasks task_status", &tasks, PIPE).starts_with("COMPLETED  "));
}

#[test]
fn a_second_reply_counts_once_and_its_failure_is_not_hidden() {
    let good = reply("n1", "eu", json!({"status": "running"}));
    let entries = [good.clone(), ("n1".into(), "eu".into(), Err(Status::Failed("no"))), good];
    assert_eq!(
        table("service status", &entries, PIPE),
        "STATUS      NODES  eu  WHICH\nfailed: no      1   1  n1\n\
         Replied more than once, and counted once: n1\n"
    );
}

/// Returns the names that a word of the table stands for.
fn expand(word: &str) -> Vec<String> {
    if word.starts_with('"') {
        return vec![serde_json::from_str(word).unwrap()];
    }
    let Some((prefix, rest)) = word.split_once('[') else { return vec![word.to_owned()] };
    let (list, suffix) = rest.split_once(']').unwrap();
    let names = list.split(',').flat_map(|span| {
        let (first, last) = span.split_once('-').unwrap_or((span, span));
        let numbers = first.parse::<u64>().unwrap()..=last.parse().unwrap();
        numbers.map(move |number| format!("{prefix}{number:0width$}{suffix}", width = first.len()))
    });
    names.collect()
}

/// A row as it is printed: its label, its numbers and its names.
struct Printed {
    label: String,
    all: usize,
    by_region: BTreeMap<String, usize>,
    names: Vec<String>,
}

/// Reads a table for a pipe, whose labels are single words and fit their cells.
fn read(text: &str) -> Vec<Printed> {
    let mut lines: Vec<_> = text.lines().collect();
    let note = lines.pop_if(|line| line.starts_with("All names end in "));
    let (headings, which) = lines.remove(0).split_once("WHICH").unwrap();
    let domain =
        note.map_or(which.trim_matches([' ', '(', ')']), |note| note.rsplit(' ').next().unwrap());
    let regions: Vec<_> = headings.split_whitespace().skip(2).collect();
    let mut rows = Vec::new();
    for line in lines {
        let mut words = line.split_whitespace();
        if !line.starts_with(' ') {
            let (label, all) =
                (words.next().unwrap().to_owned(), words.next().unwrap().parse().unwrap());
            let numbers = regions.iter().zip(words.by_ref().take(regions.len()));
            let by_region =
                numbers.filter_map(|(region, n)| Some(((*region).to_owned(), n.parse().ok()?)));
            rows.push(Printed { label, all, by_region: by_region.collect(), names: Vec::new() });
        }
        let names = words.flat_map(expand).map(|name| name + domain);
        rows.last_mut().unwrap().names.extend(names);
    }
    rows
}

/// Returns nodes by name and region, each with the number of its value. 0 means that it has failed.
fn nodes() -> impl Strategy<Value = BTreeMap<(String, &'static str), u8>> {
    let name = prop_oneof![
        6 => "(web|db-)0{0,2}[0-9]{1,2}(\\.dc[12])?\\.example\\.net",
        2 => "n(0?9[89]|10[01]|0?[89]|1[01])(\\.example\\.net)?",
        1 => "[a1.,ü\\[\\]\"-]{1,6}(\\.example\\.net)?",
        1 => "x9{17,21}[0-2]\\.example\\.net",
    ];
    prop::collection::btree_map(
        (name, prop::sample::select(&["ap", "eu", "unknown"][..])),
        0..4_u8,
        1..80,
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn each_node_is_in_exactly_one_row_and_the_counts_add_up(nodes in nodes()) {
        let entry = |((name, region), value): (&(String, &str), &u8)| {
            let (name, region, data) = reply(name, &region.replace("unknown", ""), json!({"v": value}));
            (name, region, if *value == 0 { Err(Status::Failed("")) } else { data })
        };
        let entries: Vec<Entry> = nodes.iter().map(entry).collect();
        let columns = Columns::Chosen(vec![Output::at("v")]);
        let text = groups_text(&census(&entries).group(&columns), PIPE);

        let rows = read(&text);
        prop_assert_eq!(rows.iter().map(|row| row.all).sum::<usize>(), nodes.len(), "{}", text);
        for Printed { label, all, by_region, mut names } in rows {
            let value = if label == "failed" { 0 } else { label.parse().unwrap() };
            let members: Vec<_> = nodes.iter().filter(|(_, it)| **it == value).map(|(node, _)| node).collect();
            let mut regions = BTreeMap::new();
            for (_, region) in &members {
                *regions.entry((*region).to_owned()).or_default() += 1;
            }
            names.sort();
            prop_assert_eq!(names, members.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>(), "{}", text);
            prop_assert_eq!((all, by_region), (members.len(), regions), "{}", text);
        }
    }

    #[test]
    fn a_table_fits_its_terminal_and_counts_every_node(
        values in prop::collection::vec(("[a-c 漢\t\n]{0,3}|[a-z \n]{0,200}", "[ab]{0,30}", 0..12_usize), 1..60),
        regions in 1..12_usize,
    ) {
        const FAILURES: [&str; 3] = ["no", "a\nb\nc\nd", "a message that is too long for the first column"];
        let entry = |(number, (a, b, kind)): (usize, &(String, String, usize))| {
            let name = format!("{}{number}.example.net", "node".repeat(1 + number % 5));
            let (name, region, data) = reply(&name, &format!("r{}", number % regions), json!({"a": a, "b": b}));
            (name, region, FAILURES.get(*kind).map_or(data, |message| Err(Status::Failed(message))))
        };
        let entries: Vec<Entry> = values.iter().enumerate().map(entry).collect();
        let columns = Columns::Identical { declared: Vec::new() };
        let groups = census(&entries).group(&columns);
        for form in [PIPE, TERMINAL] {
            let text = groups_text(&groups, form);
            prop_assert!(text.lines().all(|line| width_of(line) <= 80), "{}", text);
            prop_assert!(form.space.is_none_or(|space| text.lines().count() <= space.lines), "{}", text);
            let end = text.find("NODES").unwrap() + "NODES".len();
            let rows = text.lines().skip(1).filter(|line| !line.starts_with([' ', 'A', 'F', 'N', 'S']));
            let count = |line: &str| {
                let mut cells = line.to_owned();
                while width_of(&cells) > end {
                    cells.pop();
                }
                cells.rsplit(' ').next().unwrap().parse::<usize>().unwrap()
            };
            prop_assert_eq!(rows.map(count).sum::<usize>(), entries.len(), "{}", text);
            let has_failure = entries.iter().any(|(_, _, result)| result.is_err());
            prop_assert_eq!(text.contains("\nfailed"), has_failure, "{}", text);
        }
    }
}
