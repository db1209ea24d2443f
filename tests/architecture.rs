//! Tests of the architecture: crates depend on each other only as designed, and pure crates are
//! pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use antiphon_tests::{metadata, normal_tree, workspace_root};
use cargo_metadata::DependencyKind;
use toml::Table;

mod parts;
mod rooms;
mod tiers;

/// The folders in `crates`, and the other folders whose crates each may depend on.
///
/// `fabric`, `client` and `node` do not use each other. That proves that the fabric works with nodes and
/// clients that do not know of it.
const GROUPS: &[(&str, &[&str])] = &[
    ("cli", &["fabric", "client", "node", "common", "support", "lab"]),
    ("fabric", &["common", "support"]),
    ("client", &["common", "support"]),
    ("node", &["common", "support"]),
    ("common", &["support"]),
    ("support", &[]),
    ("lab", &["common", "support"]),
    ("testing", &["fabric", "client", "common", "lab"]),
];

/// The crates of the workspace, and the workspace crates that each may depend on. Add a new crate
/// or dependency here and to `ARCHITECTURE.md`, with a reason.
///
/// `cli` and `tests` may use everything. The adapters `broker` and `identity` know neither each other
/// nor the core: the programs that use them translate between them.
const ARROWS: &[(&str, &[&str])] = &[
    ("wire", &[]),
    ("core", &["wire"]),
    ("buckets", &["core"]),
    ("node-list", &["core", "wire"]),
    ("jetstream", &["broker", "buckets", "core"]),
    ("text", &[]),
    ("filter", &["wire"]),
    ("playbook", &["text"]),
    ("reach", &["text", "wire"]),
    ("sim", &["core", "node-list", "reach", "wire"]),
    ("proto", &["core", "wire"]),
    ("https", &[]),
    ("host", &[]),
    ("errors", &[]),
    ("output", &["text"]),
    ("broker", &["errors", "https", "text"]),
    ("identity", &["errors", "host", "https", "text", "wire"]),
    ("admin", &["buckets", "core", "https", "identity", "node-list", "proto"]),
    ("config", &["broker", "text"]),
    ("ddl", &[]),
    (
        "gateway",
        &[
            "admin",
            "broker",
            "buckets",
            "config",
            "core",
            "errors",
            "host",
            "https",
            "identity",
            "jetstream",
            "node-list",
            "proto",
            "text",
            "wire",
        ],
    ),
    ("choria-config", &["text"]),
    ("puppet", &["https", "identity", "text"]),
    (
        "node",
        &[
            "broker",
            "config",
            "ddl",
            "errors",
            "filter",
            "host",
            "identity",
            "puppet",
            "choria-config",
            "text",
            "wire",
        ],
    ),
    (
        "client",
        &[
            "broker",
            "config",
            "ddl",
            "errors",
            "filter",
            "host",
            "https",
            "identity",
            "output",
            "playbook",
            "puppet",
            "reach",
            "choria-config",
            "text",
            "wire",
        ],
    ),
    ("lab", &["https", "identity", "output"]),
    (
        "cli",
        &[
            "admin",
            "broker",
            "client",
            "core",
            "errors",
            "gateway",
            "host",
            "https",
            "identity",
            "lab",
            "node",
            "output",
            "playbook",
            "proto",
            "puppet",
            "choria-config",
            "sim",
            "text",
            "wire",
        ],
    ),
    ("fuzz", &["admin", "broker", "buckets", "core", "gateway", "playbook", "proto", "wire"]),
    ("testkit", &["broker", "identity", "lab", "puppet"]),
    ("bench", &["broker", "core", "gateway", "identity", "lab", "tests", "wire"]),
    (
        "tests",
        &[
            "admin",
            "broker",
            "client",
            "core",
            "errors",
            "gateway",
            "identity",
            "lab",
            "node",
            "output",
            "playbook",
            "proto",
            "puppet",
            "choria-config",
            "sim",
            "wire",
        ],
    ),
];

/// Crates whose results depend only on their input.
const PURE: &[&str] = &["wire", "core", "buckets", "node-list", "playbook", "reach", "sim"];

/// Crates that read clocks, randomness, files or sockets, or run tasks in the background.
const IMPURE: &[&str] = &[
    "async-nats",
    "async-std",
    "chitchat",
    "chrono",
    "fastrand",
    "futures-util",
    "getrandom",
    "h2",
    "hyper",
    "hyper-util",
    "instant",
    "libc",
    "mio",
    "nix",
    "quanta",
    "rand",
    "rayon",
    "reqwest",
    "ring",
    "rustix",
    "rustls",
    "smol",
    "socket2",
    "tempfile",
    "time",
    "tokio",
    "tokio-util",
    "tonic",
    "tracing-subscriber",
    "uuid",
];

/// Items that the `clippy.toml` of each pure crate must ban. Clippy does not merge such a file with
/// the one at the root.
const BANNED: &[(&str, &str)] = &[
    ("disallowed-methods", "std::time::Instant::now"),
    ("disallowed-methods", "std::time::SystemTime::now"),
    ("disallowed-methods", "std::thread::sleep"),
    ("disallowed-types", "std::collections::HashMap"),
    ("disallowed-types", "std::collections::HashSet"),
];

#[test]
fn crates_depend_on_each_other_only_as_designed() {
    let allowed: BTreeMap<_, _> = ARROWS.iter().copied().collect();
    let mut wrong = Vec::new();
    for (from, to) in arrows() {
        match allowed.get(from.as_str()) {
            None => wrong.push(format!("{from} is not in the table")),
            Some(targets) => {
                let more = to.iter().filter(|to| !targets.contains(&to.as_str()));
                wrong.extend(more.map(|to| format!("{from} must not depend on {to}")));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn pure_crates_reach_no_clock_no_randomness_and_no_socket() {
    assert!(normal_tree("antiphon-gateway").contains("tokio"), "the check finds dependencies");
    let members: BTreeSet<_> = arrows().into_keys().collect();
    for name in PURE.iter().filter(|name| members.contains(**name)) {
        let tree = normal_tree(&format!("antiphon-{name}"));
        let impure: Vec<_> = IMPURE.iter().filter(|one| tree.contains(**one)).collect();
        assert!(impure.is_empty(), "antiphon-{name} reaches {impure:?}");
    }
}

#[test]
fn groups_depend_on_each_other_only_as_designed() {
    let allowed: BTreeMap<_, _> = GROUPS.iter().copied().collect();
    let arrows = arrows();
    let groups: BTreeMap<_, _> = arrows.keys().map(|name| (name, group_of(name))).collect();
    let mut wrong = Vec::new();
    for (from, targets) in &arrows {
        let Some(group) = groups[from].as_deref() else { continue };
        let used = allowed.get(group).unwrap_or_else(|| panic!("{group} is not in the table"));
        let is_allowed = |other: &str| other == group || used.contains(&other);
        let more = targets.iter().filter(|to| !groups[to].as_deref().is_some_and(is_allowed));
        wrong.extend(more.map(|to| format!("{from} in {group} must not depend on {to}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    let found: BTreeSet<_> = groups.values().flatten().map(String::as_str).collect();
    assert_eq!(found, allowed.into_keys().collect());
}

#[test]
fn pure_crates_ban_what_would_make_them_impure() {
    for name in PURE {
        let path = folder_of(name).join("clippy.toml");
        let text =
            fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let table: Table =
            text.parse().unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        for (key, banned) in BANNED {
            let bans = table.get(*key).and_then(toml::Value::as_array).into_iter().flatten();
            let mut paths = bans.filter_map(|ban| ban.get("path").and_then(toml::Value::as_str));
            assert!(paths.any(|path| path == *banned), "{}: {banned}", path.display());
        }
    }
}

#[test]
fn every_crate_obeys_the_lints_of_the_workspace() {
    for package in metadata().workspace_packages() {
        let text = fs::read_to_string(&package.manifest_path).expect("cargo has read this file");
        let manifest: Table = text.parse().expect("cargo has parsed this file");
        let obeys = manifest.get("lints").and_then(|lints| lints.get("workspace"));
        assert_eq!(obeys.and_then(toml::Value::as_bool), Some(true), "{}", package.name);
    }
}

/// Returns the dependencies of each workspace crate on other workspace crates, without the prefix
/// `antiphon-`. Dependencies of tests do not count.
fn arrows() -> BTreeMap<String, BTreeSet<String>> {
    let metadata = metadata();
    let packages = metadata.workspace_packages().into_iter();
    packages
        .map(|package| {
            let dependencies = package.dependencies.iter();
            let ours = dependencies
                .filter(|one| one.kind != DependencyKind::Development && one.path.is_some());
            (short(&package.name), ours.map(|one| short(&one.name)).collect())
        })
        .collect()
}

/// Returns the folder of the crate `antiphon-NAME`.
fn folder_of(name: &str) -> PathBuf {
    let metadata = metadata();
    let package = metadata.workspace_packages().into_iter().find(|it| short(&it.name) == name);
    let manifest = &package.unwrap_or_else(|| panic!("{name} is not a crate")).manifest_path;
    manifest.parent().expect("a manifest is in a folder").into()
}

/// Returns the folder in `crates` that contains a crate. `bench` and `tests` have none.
fn group_of(name: &str) -> Option<String> {
    let folder = folder_of(name);
    let group = folder.strip_prefix(workspace_root().join("crates")).ok()?.iter().next()?;
    Some(group.to_string_lossy().into_owned())
}

fn short(package: &str) -> String {
    package.strip_prefix("antiphon-").unwrap_or(package).to_owned()
}
