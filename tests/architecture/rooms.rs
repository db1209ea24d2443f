//! The order of the top modules of some crates: each uses only itself and those below it.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use antiphon_tests::workspace_root;

/// The crates whose top modules have an order, and these modules from the lowest to the highest.
const CRATES: &[(&str, &[&str])] = &[
    ("core", &["model", "rules", "fabric", "delivery", "gateway"]),
    (
        "gateway",
        &[
            "clock",
            "json",
            "users",
            "record",
            "link",
            "credentials",
            "config",
            "environment",
            "gossip",
            "audit",
            "nodes",
            "servers",
            "shell",
            "operator",
            "preflight",
            "daemon",
            "run",
        ],
    ),
    (
        "client",
        &[
            "text",
            "environment",
            "config",
            "request",
            "shortfall",
            "job",
            "connection",
            "replies",
            "discovery",
            "gateways",
            "run",
            "report",
            "cli",
        ],
    ),
    (
        "cli",
        &[
            "suggest",
            "runtime",
            "failure",
            "output",
            "context",
            "source",
            "identity",
            "drawing",
            "resource",
            "simulation",
            "replay",
            "top",
            "installer",
            "check",
            "command",
            "console",
            "args",
            "run",
        ],
    ),
];

/// Files at the top of a crate that have no place in the order.
const UNORDERED: [&str; 3] = ["lib", "main", "testing"];

/// The most files at the top of the core, and at the top of its module `gateway`, so that a
/// newcomer can survey them.
const FILES_AT_THE_TOP: usize = 12;

#[test]
fn no_module_uses_a_higher_one() {
    let mut wrong = Vec::new();
    for (name, modules) in CRATES {
        let source = super::folder_of(name).join("src");
        let exported = exports(&read(&source.join("lib.rs")));
        let height = |module: &str| modules.iter().position(|listed| *listed == module);
        let mut seen = 0;
        for file in files(&source) {
            let path = file.strip_prefix(&source).expect("the file is in this folder");
            let module = path.iter().next().map(Path::new).and_then(Path::file_stem);
            let module = module.and_then(|stem| stem.to_str()).unwrap_or_default();
            if UNORDERED.contains(&module) {
                continue;
            }
            let Some(here) = height(module) else {
                wrong.push(format!("{name}: the module {module} is not in the list"));
                continue;
            };
            for used in used(&read(&file)) {
                let there = height(&used).or_else(|| height(exported.get(&used)?));
                seen += usize::from(there.is_some());
                if there.is_some_and(|there| there > here) {
                    wrong.push(format!("{name}: {} uses {used}", path.display()));
                }
            }
        }
        assert!(seen > 100, "{name}: the check finds only {seen} dependencies");
    }
    wrong.dedup();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_core_is_seen_in_one_look() {
    for folder in ["crates/fabric/core/src", "crates/fabric/core/src/gateway"] {
        let entries = fs::read_dir(workspace_root().join(folder)).expect(folder);
        let files = entries.filter_map(|entry| entry.ok()?.path().extension().map(|_| ())).count();
        assert!((1..=FILES_AT_THE_TOP).contains(&files), "{folder}: {files} files");
    }
}

/// Returns the names that follow `crate::` in the code of a file, without its tests.
fn used(text: &str) -> Vec<String> {
    let code = text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code = lines.collect::<Vec<_>>().join("\n");
    let after = code.split("crate::").skip(1);
    after
        .flat_map(|rest| match rest.strip_prefix('{') {
            Some(group) => heads(group),
            None => vec![word(rest)],
        })
        .collect()
}

/// Returns the first word of each item in a `use` group, up to the closing brace.
fn heads(group: &str) -> Vec<String> {
    let (mut heads, mut depth, mut start) = (Vec::new(), 0, 0);
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth > 0 => depth -= 1,
            ',' | '}' if depth == 0 => {
                heads.extend(group.get(start..at).map(|part| word(part.trim_start())));
                start = at + 1;
                if c == '}' {
                    break;
                }
            }
            _ => {}
        }
    }
    heads.retain(|head| !head.is_empty());
    heads
}

fn word(text: &str) -> String {
    text.chars().take_while(|c| is_in_word(*c)).collect()
}

pub(super) fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the top module of each name that the crate exports.
fn exports(lib: &str) -> BTreeMap<String, String> {
    let uses = lib.split("pub use ").skip(1).filter_map(|rest| rest.split(';').next());
    uses.flat_map(|path| {
        let names = path.split(|c: char| !is_in_word(c)).filter(|name| !name.is_empty());
        names.map(|name| (name.to_owned(), word(path)))
    })
    .collect()
}

/// Returns the source files below a folder, without tests.
pub(super) fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder of sources").filter_map(Result::ok);
    let paths = entries
        .map(|entry| entry.path())
        .filter(|path| path.file_stem().is_none_or(|name| name != "tests"));
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

pub(super) fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
