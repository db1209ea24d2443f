//! Replies that differ only in names, times and numbers share a row, if the screen has no room for all.

use super::shortening::{nodes_in_rows, outputs, settings, word};
use super::*;
use crate::report::render::table::shape::LEGEND;

/// Returns what `systemctl status nginx` prints on a node.
fn systemctl(host: &str, number: usize, is_failed: bool) -> Value {
    let (pid, day) = (700 + number * 131 % 9000, 1 + number % 4);
    let time = format!("{:02}:{:02}:{:02}", number % 24, number * 7 % 60, number * 13 % 60);
    let weekday = ["Fri", "Sat", "Sun", "Mon"][day - 1];
    let age = [format!("{}h {}min", 1 + number % 23, number % 60), format!("{day} days")];
    let since = format!("since {weekday} 2027-01-0{day} {time} UTC; {} ago", age[number % 2]);
    let unit = "nginx.service - A high performance web server\n     \
                Loaded: loaded (/lib/systemd/system/nginx.service; enabled; preset: enabled)";
    let journal = format!("Jan 0{day} {time} {host} systemd[1]:");
    let stdout = if is_failed {
        format!(
            "× {unit}\n     Active: failed (Result: exit-code) {since}\n       Docs: man:nginx(8)\n    \
             Process: {pid} ExecStartPre=/usr/sbin/nginx -t (code=exited, status=1/FAILURE)\n        \
             CPU: {number}ms\n\n{journal} Failed to start nginx.service."
        )
    } else {
        format!(
            "● {unit}\n     Active: active (running) {since}\n       Docs: man:nginx(8)\n   \
             Main PID: {pid} (nginx)\n      Tasks: {} (limit: 4558)\n     Memory: {}.{}M\n        \
             CPU: {}ms\n     CGroup: /system.slice/nginx.service\n             └─{pid:>4} nginx\n\n\
             {journal} Started nginx.service.",
            [3, 5, 9][number % 3],
            2 + number % 40,
            number % 10,
            number * 9
        )
    };
    json!({"exitcode": if is_failed { 3 } else { 0 }, "stdout": stdout})
}

fn failures(messages: impl Iterator<Item = String>) -> Vec<Entry> {
    let entry = |(number, message): (usize, String)| {
        (format!("db{number}.eu.example.net"), "eu".into(), Err(Status::Failed(message.leak())))
    };
    messages.enumerate().map(entry).collect()
}

#[test]
fn failed_service_is_found_among_times_and_process_ids() {
    let entries = fleet(100, |region, number| {
        systemctl(&format!("web{number:02}"), number, region == "us" && number % 20 == 7)
    });
    let text = table("shell run", &entries, TERMINAL);
    assert_eq!((nodes_in_rows(&text, "0"), nodes_in_rows(&text, "3")), (295, 5), "{text}");
    assert_eq!(text.matches("stdout:").count(), 2, "{text}");
    for part in ["web[07,27,47,67,87].us", "Active: failed", "Active: active", "<time>", LEGEND] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    assert!(!table("shell run", &entries, PIPE).contains('<'));
}

#[test]
fn own_name_is_marked_and_a_full_disk_stands_out() {
    let text = outputs(|region, number| {
        let used = if (region, number) == ("eu", 40) { 99 } else { 12 + number % 50 };
        vec![format!("web{number:02}.{region}.example.net uses {used}% of 40G")]
    });
    for part in ["<node> uses <12..61>% of 40G", "web40.eu.example.net uses 99% of 40G"] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    assert_eq!(nodes_in_rows(&text, "0"), 300, "{text}");
}

#[test]
fn number_that_may_be_a_version_gets_no_range() {
    let text = outputs(|_, number| vec![format!("psql (PostgreSQL) 15.{number} took {number}.5s")]);
    assert!(text.contains("psql (PostgreSQL) <n> took <1.5s..100.5s>"), "{text}");
}

#[test]
fn ranges_give_way_if_a_line_is_full_but_a_percentage_keeps_its_own() {
    let padding = "x".repeat(50);
    let text = outputs(|_, number| {
        vec!["df".into(), format!("{padding} {} {number}%", 1_000_000_000 + number)]
    });
    assert!(text.contains("x <n> <1..100>%\n"), "{text}");
}

#[test]
fn marked_line_is_shown_from_the_end_of_a_long_value() {
    let text = outputs(|_, number| [settings(), vec![format!("/var {number}%")]].concat());
    assert!(text.contains("\n  29| /var <1..100>%\n"), "{text}");
}

#[test]
fn number_on_which_most_nodes_agree_sets_the_others_apart() {
    let text = outputs(|region, number| {
        let mut lines = settings();
        lines[2] = format!("ListenAddress 10.{}.0.{number}", region.as_bytes()[0]);
        lines[23] = format!("MaxAuthTries {}", if region == "us" && number <= 5 { 30 } else { 3 });
        lines
    });
    for part in ["  24| MaxAuthTries 3\n", "  24| MaxAuthTries 30\n", "web[01-05].us"] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn rare_number_is_set_apart_from_a_few_common_ones() {
    let text = outputs(|region, number| {
        let reply = if (region, number) == ("ap", 9) { 503 } else { [200, 204, 301][number % 3] };
        vec![format!("{reply} in {}ms", number * 3)]
    });
    assert!(
        text.lines().any(|row| row.contains("503 in 27ms") && row.ends_with("web09.ap")),
        "{text}"
    );
}

#[test]
fn exit_codes_and_statuses_are_never_merged() {
    let entries = fleet(
        100,
        |_, number| json!({"exitcode": number % 3, "stdout": format!("pid {number} status={}", number % 2)}),
    );
    let text = table("shell run", &entries, TERMINAL);
    assert_eq!(["0", "1", "2"].map(|code| nodes_in_rows(&text, code)), [99, 102, 99], "{text}");
    assert_eq!([text.matches("status=0").count(), text.matches("status=1").count()], [3, 3]);

    let entries = failures((0..60).map(|it| format!("exit code {}\nlock of {it}", 1 + it % 3)));
    let text = table("shell run", &entries, TERMINAL);
    for code in 1..=3 {
        assert_eq!(nodes_in_rows(&text, &format!("failed: exit code {code}")), 20, "{text}");
    }
}

#[test]
fn versions_checksums_and_rows_that_fit_stay_as_they_are() {
    let versions: [fn(usize) -> String; 4] = [
        |number| format!("6.1.0-{}-amd64", number % 25),
        |number| format!("12.{}", number % 25),
        |number| format!("d41d8cd98f{:02}  /etc/motd", number % 25),
        |number| format!("{} upgraded", number % 5),
    ];
    for version in versions {
        let text = outputs(|_, number| vec![version(number)]);
        assert!(!text.contains('<'), "{text}");
    }
    let entries = fleet(100, |_, number| json!({"ensure": number.to_string()}));
    assert!(!table("package status", &entries, TERMINAL).contains('<'));
}

#[test]
fn few_values_stay_apart_if_merging_the_failures_is_enough() {
    let mut entries = fleet(9, |_, number| json!({"stdout": format!("{} upgraded", number % 3)}));
    entries.extend(failures((0..40).map(|pid| format!("locked by {pid}"))));
    let text = table("shell run", &entries, TERMINAL);
    assert_eq!(nodes_in_rows(&text, "failed: locked by <0..39>"), 40, "{text}");
    assert_eq!(nodes_in_rows(&text, "2 upgraded"), 9, "{text}");
}

#[test]
fn commonest_failure_keeps_its_row_on_the_smallest_screen() {
    const COMMON: &str = "Exec[migrate]: the table of the orders is locked by another transaction";
    let mut entries = fleet(5, |region, _| json!({"status": region}));
    let rare = (0..9).map(|it| format!("another long error about the resource {}", word(it)));
    entries.extend(failures(rare.chain(std::iter::repeat_n(COMMON.to_owned(), 30))));
    let lock = "disabled (by somebody who has written a long explanation)";
    entries.push(("app1.example.net".into(), "eu".into(), Err(Status::NotRun(lock))));
    entries.push(("app2.example.net".into(), "eu".into(), Err(Status::Missed)));
    let columns = columns("service status");
    let groups = census(&entries).group(&columns);
    for lines in 8..20 {
        let table = Table::of(&groups, Form { space: Some(Space { columns: 80, lines }), ..PIPE });
        assert!(table.text.contains("the table of the orders is locked"), "{}", table.text);
        assert_eq!(nodes_in_rows(&table.text, ""), entries.len(), "{}", table.text);
    }
}

#[test]
fn message_with_several_lines_keeps_its_last_ones() {
    let message = |it: usize| format!("exit code 1\nfirst\nsecond\nreason {}", word(it.min(9)));
    let text = table("shell run", &failures((0..30).map(message)), TERMINAL);
    assert!(text.contains("\n    | first\n    | second\n    | reason kkt\n"), "{text}");
    assert!(text.contains("\n ...| second\n    | reason kkk\n"), "{text}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn shapes_count_every_node_under_its_own_exit_code(
        nodes in prop::collection::vec(
            (0..3_usize, "(-?[0-9]{1,3}|[0-9]:[0-9]{2}|[0-9]\\.[0-9]|Jan|web[0-9]|[ %sMé\0\n]){0,4}"),
            1..200,
        ),
    ) {
        let entry = |(number, (code, text)): (usize, &(usize, String))| {
            reply(&format!("web{number}"), "eu", json!({"exitcode": code, "stdout": text}))
        };
        let entries: Vec<Entry> = nodes.iter().enumerate().map(entry).collect();
        let chosen = Columns::Chosen(vec![Output::at("exitcode"), Output::at("stdout")]);
        let text = groups_text(&census(&entries).group(&chosen), TERMINAL);

        prop_assert!(text.lines().count() <= 18, "{}", text);
        prop_assert!(text.lines().all(|line| width_of(line) <= 80), "{}", text);
        // The rows are read by bytes.
        let text = text.replace(['é', '\u{fffd}'], "e").replace("\nexitcode 0", "\n0 exitcode");
        let text = text.replace("\nexitcode 1", "\n1 exitcode").replace("\nexitcode 2", "\n2 exitcode");
        for code in 0..3 {
            let expected = nodes.iter().filter(|(it, _)| *it == code).count();
            prop_assert_eq!(nodes_in_rows(&text, &code.to_string()), expected, "{}", text);
        }
    }
}

#[test]
fn versions_and_statuses_that_divide_the_fleet_evenly_are_not_merged() {
    for values in [["nginx 1.18", "nginx 1.24"], ["200", "503"], ["curl: (6)", "curl: (60)"]] {
        let entries = fleet(
            20,
            |_, number| json!({"exitcode": 0, "stdout": format!("{} with pid {}", values[number % 2], 7000 + number * 13)}),
        );

        let text = table("shell run", &entries, TERMINAL);

        assert!(values.iter().all(|value| text.contains(&format!("{value} with pid <"))), "{text}");
    }
}
