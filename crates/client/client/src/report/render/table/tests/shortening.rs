//! A terminal leaves out what is common, and keeps what differs.

use std::collections::BTreeSet;

use super::*;

/// Returns the label and the number of nodes of each row.
fn counts(text: &str) -> Vec<(String, usize)> {
    let start = text.find("NODES").unwrap();
    let rows = text.lines().skip(1).filter(|line| !line.starts_with([' ', '<', 'A', 'N', 'S']));
    let split = |line: &str| {
        (line[..start].trim_end().to_owned(), line[start..start + 5].trim().parse().unwrap())
    };
    rows.map(split).collect()
}

pub(super) fn nodes_in_rows(text: &str, label: &str) -> usize {
    counts(text).iter().filter(|(it, _)| it.starts_with(label)).map(|(_, nodes)| nodes).sum()
}

/// Returns the table for a command whose output on a node is these lines.
pub(super) fn outputs(lines: impl Fn(&str, usize) -> Vec<String>) -> String {
    let data =
        |region: &str, number| json!({"exitcode": 0, "stdout": lines(region, number).join("\n")});
    let text = table("shell run", &fleet(100, data), TERMINAL);
    assert!(text.lines().count() <= 18, "{text}");
    text
}

/// Returns a word without digits that stands for a number, so that no two rows have the same shape.
pub(super) fn word(number: usize) -> String {
    format!("{number:03}").bytes().map(|digit| char::from(digit - b'0' + b'k')).collect()
}

pub(super) fn settings() -> Vec<String> {
    (1..=28).map(|number| format!("Setting{number} default")).collect()
}

#[test]
fn many_locks_do_not_hide_that_their_nodes_are_disabled() {
    let entries = fleet(100, |region, number| {
        let message =
            format!("Disabled via MCollective by choria={region}{}.mcollective", word(number));
        if number <= 6 {
            json!({"status": "disabled", "disable_message": message})
        } else {
            json!({"status": "stopped", "disable_message": ""})
        }
    });
    let text = table("puppet status", &entries, TERMINAL);
    assert_eq!((nodes_in_rows(&text, "disabled"), nodes_in_rows(&text, "stopped")), (18, 282));
    assert!(text.contains(" more messages)  "), "{text}");
    assert!(text.contains("\nNodes in total: 18 with status disabled\n"), "{text}");
    assert!(text.ends_with(&format!("\n{SHORTENED}\n")) && text.lines().count() <= 18, "{text}");
    let whole = table("puppet status", &entries, PIPE);
    assert!(whole.matches("choria=").count() == 18 && !whole.contains(SHORTENED), "{whole}");
}

#[test]
fn failures_are_summed_up_only_with_those_of_the_same_label() {
    let messages: Vec<&'static str> = (0..20).map(|it| &*format!("error {it}").leak()).collect();
    let mut entries = fleet(1, |_, _| json!({"status": "running"}));
    for (number, message) in messages.into_iter().enumerate() {
        entries.push((format!("a{number}"), "eu".into(), Err(Status::Failed(message))));
        entries.push((format!("b{number}"), "eu".into(), Err(Status::NotRun(message))));
    }
    let text = table("service status", &entries, TERMINAL);
    assert_eq!((nodes_in_rows(&text, "failed"), nodes_in_rows(&text, "not run")), (20, 20));
    assert!(text.contains("\nNodes in total: 20 failed, 20 not run\n"), "{text}");
}

#[test]
fn rarest_value_is_kept_beside_the_most_frequent() {
    let entries = fleet(
        100,
        |region, number| json!({"ensure": if (region, number) == ("us", 7) { "odd".into() } else { format!("1.{}", number % 25) }}),
    );
    let text = table("package status", &entries, TERMINAL);
    assert_eq!((nodes_in_rows(&text, "odd"), nodes_in_rows(&text, "")), (1, 300), "{text}");
    assert!(text.contains("\n(11 other values)"), "{text}");
}

#[test]
fn line_that_differs_is_shown_instead_of_the_shared_ones() {
    let text = outputs(|region, number| {
        let mut lines = settings();
        let is_odd = region == "us" && number <= 5;
        lines[23] = format!("PermitRootLogin {}", if is_odd { "yes" } else { "no" });
        lines
    });
    let expected = format!(
        "EXITCODE  NODES   ap   eu   us  WHICH (.example.net)\n\
         0           295  100  100   95  all others\n    \
         stdout: (27 shared lines not shown)\n  24| PermitRootLogin no\n\
         0             5    -    -    5  web[01-05].us\n    \
         stdout: (27 shared lines not shown)\n  24| PermitRootLogin yes\n{SHORTENED}\n"
    );
    assert_eq!(text, expected, "{text}");
}

#[test]
fn lines_that_are_missing_added_or_moved_are_shown() {
    let text = outputs(|region, number| {
        let mut lines = settings();
        match (region, number) {
            ("ap", 1) => drop(lines.remove(9)),
            ("eu", 1) => lines.insert(20, "Setting1 default".to_owned()),
            ("us", 1) => lines.swap(25, 26),
            _ => {}
        }
        lines
    });
    for line in
        ["    lacks | Setting10 default", "  21| Setting1 default", "  26| Setting27 default"]
    {
        assert!(text.lines().any(|it| it == line), "{line}\n{text}");
    }
}

#[test]
fn line_that_tells_a_row_from_the_other_odd_ones_comes_first() {
    let text = outputs(|region, number| {
        let mut lines = settings();
        if region == "us" && number <= 4 {
            lines[0] = "# edited by hand".to_owned();
            lines[20] = format!("Port 220{number}");
        }
        lines
    });
    assert_eq!(text.matches("  21| Port 220").count(), 4, "{text}");
    assert!(text.contains("stdout: (1 differing and 26 shared lines not shown)"), "{text}");
}

#[test]
fn line_that_differs_on_every_node_does_not_hide_the_odd_ones() {
    // The odd nodes may be sorted first or last, and the two lines may be neighbours.
    for (odd_region, own_line) in [("us", 2), ("ap", 2), ("us", 22), ("eu", 24)] {
        let text = outputs(|region, number| {
            let mut lines = settings();
            lines[own_line] = format!("ListenAddress {region}{}", word(number));
            let is_odd = region == odd_region && number <= 5;
            lines[23] = format!("PermitRootLogin {}", if is_odd { "yes" } else { "no" });
            lines
        });
        let shown: Vec<_> = text.lines().filter_map(|it| it.strip_prefix("  24| ")).collect();
        assert!(shown.starts_with(&["PermitRootLogin no", "PermitRootLogin yes"]), "{text}");
        assert!(text.contains("\nNodes that differ from most: 5 at line 24 of stdout\n"), "{text}");
        assert!(text.contains("\nexitcode 0 (29") && !text.contains("27 shared"), "{text}");
        assert_eq!(nodes_in_rows(&text, ""), 300, "{text}");
    }
}

#[test]
fn odd_line_comes_before_one_that_varies_by_role() {
    let text = outputs(|region, number| {
        let mut lines = settings();
        lines[0] = format!("# role {}", word(number % 12));
        match (region, number) {
            ("us", ..=5) => lines[23] = "PermitRootLogin yes".to_owned(),
            ("eu", 50) => lines.push("Match User guest".to_owned()),
            _ => {}
        }
        lines
    });
    for line in ["  24| PermitRootLogin yes", "  29| Match User guest"] {
        assert!(text.lines().any(|it| it == line), "{line}\n{text}");
    }
}

#[test]
fn odd_line_is_found_if_the_long_value_is_the_only_column() {
    let entries = fleet(100, |region, number| {
        let mut lines = settings();
        lines[0] = format!("ListenAddress {region}{}", word(number));
        if (region, number) == ("eu", 50) {
            lines.remove(23);
        }
        json!({"stdout": lines.join("\n")})
    });
    let chosen = Columns::Chosen(vec![Output::at("stdout")]);
    let text = groups_text(&census(&entries).group(&chosen), TERMINAL);
    assert!(text.contains("\n    lacks | Setting24 default\n"), "{text}");
}

#[test]
fn difference_in_line_endings_or_spaces_is_named() {
    let text = outputs(|region, number| {
        let end = match (region, number) {
            ("ap", 1) => "\r",
            ("eu", 1) => " ",
            _ => "",
        };
        settings().into_iter().map(|line| line + end).collect()
    });
    let remark = "\n    stdout: (differs only in spaces or line endings)\n";
    assert_eq!(text.matches(remark).count(), 2, "{text}");
}

#[test]
fn header_of_a_command_gives_way_to_its_figures() {
    let text = outputs(|region, number| {
        vec!["Filesystem Use% Mounted on".to_owned(), format!("/dev/{region}{} 1% /", word(number))]
    });
    assert!(text.contains("\n   2| /dev/apkkl 1% /\n") && !text.contains("Filesystem"), "{text}");
}

#[test]
fn difference_at_the_end_of_a_long_line_is_shown() {
    let text = outputs(|region, _| vec![format!("{} {region}-cipher", "aes256-ctr ".repeat(200))]);
    assert!(["ap", "eu", "us"].iter().all(|it| text.contains(&format!("{it}-cipher"))), "{text}");
    assert_eq!(text.matches("\n ...| ").count(), 3, "{text}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn first_values_stay_apart_while_there_is_space_and_the_counts_add_up(
        nodes in prop::collection::vec((0..1000_usize, "[a-c]{0,2}|[a-b\n]{0,12}|[a-z ]{90}"), 1..120),
        values in 1..30_usize,
        regions in 1..20_usize,
        name_length in 1..8_usize,
        columns in 78..140_usize,
        lines in 8..40_usize,
    ) {
        let entry = |(number, (first, second)): (usize, &(usize, String))| {
            let name = format!("{}{number}.example.net", "node".repeat(name_length));
            let data = json!({"a": format!("v{}", first % values), "b": second});
            reply(&name, &format!("r{}", number % regions), data)
        };
        let entries: Vec<Entry> = nodes.iter().enumerate().map(entry).collect();
        let chosen = Columns::Chosen(vec![Output::at("a"), Output::at("b")]);
        let form = Form { space: Some(Space { columns, lines }), ..PIPE };
        let text = groups_text(&census(&entries).group(&chosen), form);

        prop_assert!(text.lines().count() <= lines, "{}", text);
        prop_assert!(text.lines().all(|line| width_of(line) <= columns), "{}", text);
        prop_assert_eq!(nodes_in_rows(&text, ""), nodes.len(), "{}", text);
        let mut shown = BTreeMap::<usize, usize>::new();
        for (label, count) in counts(&text).iter().filter(|(label, _)| label.starts_with('v')) {
            *shown.entry(label[1..].split(' ').next().unwrap().parse().unwrap()).or_default() += count;
        }
        for (value, count) in &shown {
            let expected = nodes.iter().filter(|(first, _)| first % values == *value).count();
            prop_assert_eq!(*count, expected, "{}", text);
        }
        let all: BTreeSet<_> = nodes.iter().map(|(first, _)| first % values).collect();
        if shown.len() < all.len() {
            // The screen is full, and every line that is not a heading or a note has a value of its own.
            let notes = text.lines().filter(|line| line.starts_with(['A', 'N', 'S'])).count();
            prop_assert_eq!(text.lines().count(), lines, "{}", text);
            prop_assert_eq!(shown.len() + 1 + notes, lines, "{}", text);
        }
    }
}
