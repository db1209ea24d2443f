//! Test that `simulations/scenarios.md` lists exactly the keys of scenario files.

use std::{collections::BTreeSet, fs};

use antiphon_sim::Scenario;

use super::{root, spans};

/// The headings with tables of keys. Each has a scenario with an unknown key in the table that the
/// heading is about.
const TABLES: [(&str, &str); 8] = [
    ("Top level", "nosuch = 1"),
    ("`regions`", "regions.eu.nosuch = 1"),
    ("`places`", "places.a.nosuch = 1"),
    ("`links`", "links = [{ nosuch = 1 }]"),
    ("`gateway`", "gateway.nosuch = 1"),
    ("`traffic`", "traffic = [{ nosuch = 1 }]"),
    ("`step`", "step = [{ nosuch = 1 }]"),
    ("`expect`", "expect = [{ nosuch = 1 }]"),
];

/// Returns the keys that can be in a table, which the error about an unknown key lists.
fn known(text: &str) -> BTreeSet<String> {
    let error = Scenario::parse("a.toml", text).unwrap_err().to_string();
    let (_, expected) = error.split_once("expected one of ").unwrap_or_else(|| panic!("{error}"));
    spans(expected).collect()
}

/// Returns the keys in the first column of the tables below a heading.
fn documented(section: &str) -> BTreeSet<String> {
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    rows.flat_map(|row| spans(row.split('|').nth(1).unwrap_or_default())).collect()
}

#[test]
fn every_key_of_a_scenario_is_documented() {
    let page = fs::read_to_string(root().join("simulations/scenarios.md")).unwrap();
    for (heading, text) in TABLES {
        let (_, rest) = page.split_once(&format!("\n## {heading}\n")).unwrap();
        let section = rest.split("\n## ").next().unwrap();
        assert_eq!(documented(section), known(text), "{heading}");
    }
}
