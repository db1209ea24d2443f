//! Tests of all tables, at two widths, and of all documents, from one recorded report.
//!
//! `UPDATE=1 cargo test --workspace --profile dev --test cli golden::` rewrites the golden files. Review the
//! difference.

use std::{fs, path::PathBuf, time::Duration};

use antiphon_admin::{
    Report,
    nodes::{NodeState, NodeView},
};
use antiphon_cli::{
    command::read::{tables, whole_document},
    output::{pick::PickArgs, render, screen::Screen},
    resource::{self, Held, Resource, nodes::Shown},
    source::{
        archive::{Archive, Silent},
        nodes::{FabricNodes, RegionNodes, UnknownNodes},
        view::View,
    },
};
use antiphon_core::{DropReason, Incarnation, ObservedView, Stamp};
use serde_json::{Value, json};

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

fn report() -> Report {
    let text = fs::read(folder().join("report.json")).expect("the report is there");
    serde_json::from_slice(&text).expect("the report is readable")
}

/// Returns the versions of our advert that two other gateways hold: the newest one and an older
/// one.
fn held() -> Held {
    let newest = report()
        .core
        .gateways
        .iter()
        .find_map(|one| (one.gateway.as_str() == "eu-1").then_some(one.advert).flatten());
    let newest = newest.expect("we have an advert");
    let older = Stamp { incarnation: Incarnation(newest.incarnation.0), version: 1 };
    let held = [("us-1", newest), ("eu-2", older)];
    held.into_iter().map(|(name, stamp)| (name.parse().expect("a name"), stamp)).collect()
}

/// Returns the report from which the tables of a resource are drawn.
fn report_for(resource: &Resource) -> Report {
    let mut report = report();
    if matches!(resource, Resource::Observe) {
        let refused = [(DropReason::PolicyExport, 10), (DropReason::SubjectMismatch, 1)];
        report.core.observes = true;
        report.core.observed = vec![ObservedView {
            collective: "staging".parse().expect("a collective"),
            since: Some(report.at - Duration::from_secs(24 * 3600)),
            requests: 1204,
            elsewhere: 311,
            refused: refused.into(),
        }];
    }
    report
}

fn resources() -> Vec<(&'static str, Resource)> {
    vec![
        ("status", Resource::Status { strict: false }),
        ("regions", Resource::Regions),
        ("gateways", Resource::Gateways),
        ("links", Resource::Links),
        ("routes", Resource::Routes { to: None, all: false }),
        (
            "routes-to-us",
            Resource::Routes { to: Some("us".parse().expect("a region")), all: false },
        ),
        ("routes-all", Resource::Routes { to: None, all: true }),
        ("collectives", Resource::Collectives),
        ("drops", Resource::Drops { examples: 10 }),
        ("halts", Resource::Halts),
        ("policy", Resource::Policy),
        ("observe", Resource::Observe),
    ]
}

/// Returns the text of a golden file. With `UPDATE=1`, writes the file first.
fn golden(name: &str, actual: &str) -> String {
    let path = folder().join(name);
    if std::env::var_os("UPDATE").is_some_and(|value| value == "1") {
        fs::write(&path, actual).expect("golden files can be written");
    }
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn drawn(resource: &Resource, width: u16) -> String {
    let screen = Screen { width: Some(width), colour: false };
    let tables = resource.tables(&report_for(resource), &held());
    tables.iter().map(|table| render::table(table, screen)).collect::<Vec<_>>().join("\n")
}

#[test]
fn gateway_that_has_not_compared_does_not_deny_halts() {
    let mut report = report();
    report.core.orders.clear();
    for (is_uncompared, words) in [(false, "nothing is halted"), (true, "no halt is known")] {
        report.core.is_uncompared = is_uncompared;
        let sentence = resource::halts::rows(&report).empty.unwrap();
        assert!(sentence.contains(words), "{sentence}");
    }
}

#[test]
fn every_table_is_as_recorded_and_fits_its_width() {
    for (name, resource) in resources() {
        for width in [80, 160] {
            let actual = drawn(&resource, width);
            assert_eq!(actual, golden(&format!("{name}.{width}.txt"), &actual), "{name}");
            for line in actual.lines() {
                assert!(line.chars().count() <= width.into(), "{name} at {width}: {line}");
            }
        }
    }
}

#[test]
fn every_document_is_as_recorded_and_names_its_schema() {
    for (name, resource) in resources() {
        let report = report_for(&resource);
        let actual = json!(resource.document(&report, &held()));
        let text = golden(&format!("{name}.json"), &format!("{actual:#}\n"));
        // Compared as JSON, because the order of keys may change.
        assert_eq!(actual, serde_json::from_str::<Value>(&text).unwrap(), "{name}");
        assert_eq!(actual["schema"], format!("antiphon.{}.v1", resource.name()));
    }
}

/// Returns the nodes of region `eu`, of which one is silent and one has left. Those of `us` are
/// unknown.
pub(crate) fn nodes() -> FabricNodes {
    let read = report().at - Duration::from_secs(40);
    let node = |name: &str, state, hours: u64| NodeView {
        name: name.to_owned(),
        state,
        collectives: vec!["mcollective".to_owned()],
        server: "nats-1".to_owned(),
        since_secs: read.as_secs() - 9 * 86_400,
        seen_secs: read.as_secs() - hours * 3600,
        changed_ms: 0,
        details: None,
        duplicate: false,
    };
    let region = RegionNodes {
        region: "eu".parse().expect("a name"),
        gateway: "eu-1".parse().expect("a name"),
        read,
        problem: String::new(),
        nodes: vec![
            node("db1.eu.example.net", NodeState::Connected, 0),
            node("web1.eu.example.net", NodeState::Left, 3),
            node("web2.eu.example.net", NodeState::Connected, 0),
        ],
        silent: ["web2.eu.example.net".to_owned()].into(),
    };
    let reason = "us-1: no answer in time".to_owned();
    let unknown = UnknownNodes { region: "us".parse().expect("a name"), reason, away: false };
    FabricNodes { regions: vec![region], unknown: vec![unknown] }
}

#[test]
fn nodes_are_shown_as_recorded() {
    let (nodes, report) = (nodes(), report());
    for (name, shown) in [("nodes", Shown::All), ("nodes-missing", Shown::Missing)] {
        for width in [80, 160] {
            let table = resource::nodes::rows(&nodes, shown, report.at);
            let actual = render::table(&table, Screen { width: Some(width), colour: false });
            assert_eq!(actual, golden(&format!("{name}.{width}.txt"), &actual), "{name}");
        }
    }
    let actual = json!(resource::nodes::document((&report).into(), &nodes, Shown::All));
    let text = golden("nodes.json", &format!("{actual:#}\n"));
    assert_eq!(actual, serde_json::from_str::<Value>(&text).expect("JSON"));
}

/// Returns the answers of two gateways, with a third one that did not answer.
fn everybody() -> View {
    let mut other = report();
    other.core.gateway = "us-1".parse().expect("a name");
    other.core.region = "us".parse().expect("a name");
    other.core.alarms.clear();
    // The report is that of eu, which does not follow us. A gateway of us would.
    other.core.orders.retain(|view| view.followed);
    let silent = Silent {
        away: false,
        gateway: "sa-1".parse().expect("a name"),
        region: "sa".parse().expect("a name"),
        reason: "no route to it".to_owned(),
    };
    View::of_all(Archive::new(report().core.gateway, vec![report(), other], vec![silent]))
}

#[test]
fn what_several_gateways_say_is_shown_side_by_side() {
    let view = everybody();
    for (name, resource) in
        [("status", Resource::Status { strict: false }), ("links", Resource::Links)]
    {
        for width in [80, 160] {
            let screen = Screen { width: Some(width), colour: false };
            let tables = tables(&resource, &view, &PickArgs::default()).expect("tables");
            let drawn: Vec<String> = tables.iter().map(|one| render::table(one, screen)).collect();
            let actual = drawn.join("\n");
            assert_eq!(actual, golden(&format!("all-{name}.{width}.txt"), &actual), "{name}");
            for line in actual.lines() {
                assert!(line.chars().count() <= width.into(), "{name} at {width}: {line}");
            }
        }
    }
    let links = whole_document(&Resource::Links, &view, &PickArgs::default()).expect("a document");
    let links = Value::Object(links);
    let text = golden("all-gateways.json", &format!("{links:#}\n"));
    assert_eq!(links, serde_json::from_str::<Value>(&text).expect("JSON"));
}

#[test]
fn an_archive_comes_back_from_its_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("fabric.gz");
    let archive = Archive::new(report().core.gateway, vec![report()], Vec::new());
    archive.write(&path).expect("it is written");
    assert_eq!(Archive::read(&path).expect("it is read"), archive);
    // A report from the admin API is read as an archive of one gateway.
    fs::write(&path, serde_json::to_vec(&report()).expect("JSON")).expect("it is written");
    assert_eq!(Archive::read(&path).expect("it is read"), archive);
    fs::write(&path, r#"{"schema":"antiphon.links.v1"}"#).expect("it is written");
    assert!(
        Archive::read(&path).expect_err("no archive").to_string().contains("antiphon.links.v1")
    );
}
