//! The parts of the core own their state, and only `Gateway` connects them.

use std::path::{Path, PathBuf};

use antiphon_tests::workspace_root;

use super::rooms::{files, is_in_word, read};

/// The modules in `gateway/parts` that own state, each with its type.
const PARTS: &[(&str, &str)] = &[
    ("broker", "Broker"),
    ("counting", "Counting"),
    ("hints", "Hinting"),
    ("ledger", "Ledger"),
    ("members", "Members"),
    ("nodes", "KnownNodes"),
    ("rules", "Rules"),
    ("siblings", "Siblings"),
];

/// The state that `Gateway` changes itself. Parts may only read it.
const SHARED: &[&str] = &[
    "Adverts",
    "Config",
    "Database",
    "Drain",
    "Fabric",
    "Gossip",
    "Peer",
    "Peers",
    "Probes",
    "Questions",
    "Roster",
    "Routes",
    "Traffic",
];

/// The types with which a part could change what it may only read.
const CELLS: &[&str] = &["Cell", "OnceCell", "RefCell", "Mutex", "RwLock"];

#[test]
fn no_part_names_the_gateway_or_changes_another_part() {
    let folder = parts_folder();
    let mut wrong = Vec::new();
    for file in files(&folder) {
        let path = file.strip_prefix(&folder).unwrap();
        let module = Path::new(path.iter().next().unwrap()).file_stem().unwrap();
        let own = PARTS.iter().find(|(name, _)| module == *name).map(|(_, part)| *part);
        assert!(own.is_some() || module == "view", "{} is not in PARTS", path.display());
        let found = breaches(&read(&file), own).into_iter();
        wrong.extend(found.map(|breach| format!("{} {breach}", path.display())));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn fields_of_parts_are_private() {
    for (module, part) in PARTS {
        let text = read(&parts_folder().join(module).with_extension("rs"));
        let (_, rest) = text.split_once(&format!("struct {part} {{")).expect(part);
        let (fields, _) = rest.split_once("\n}").expect(part);
        assert!(!words(fields).contains(&"pub"), "{part} has a field that is not private");
    }
}

/// A struct that borrowed several parts mutably would be a second `Gateway`.
#[test]
fn no_code_outside_a_part_extends_it_or_borrows_it_mutably() {
    let folder = parts_folder();
    let gateway = folder.parent().unwrap();
    let outside = files(gateway).into_iter().filter(|file| !file.starts_with(&folder));
    for file in outside.chain([gateway.with_extension("rs")]) {
        let text = read(&file);
        let words = words(&text);
        for (_, part) in PARTS {
            assert!(!may_change(&words, part), "{} may change {part}", file.display());
        }
    }
}

#[test]
fn breaches_are_recognised() {
    let check = |code| breaches(code, Some("Ledger"));
    assert_eq!(check("fn f(gateway: &Gateway) {}"), ["names Gateway"]);
    assert_eq!(check("struct S<'a>(&'a mut super::Rules);"), ["may change Rules"]);
    assert_eq!(check("impl Peers {}"), ["may change Peers"]);
    assert_eq!(check("fn f() { crate::Gateway::new(); }"), ["names Gateway"]);
    assert_eq!(check("impl Reset for Rules {}"), ["may change Rules"]);
    assert_eq!(check("use super::Rules as Other;"), ["may change Rules"]);
    assert_eq!(check("type Other = Rules;"), ["may change Rules"]);
    assert_eq!(check("pub(crate) fn f(&mut self) -> Option<&mut Drops> {}"), ["lends its state"]);
    assert!(check("pub(crate) fn f(&mut self) -> &Drops { let mut drops; }").is_empty());
    assert!(check("impl Ledger { fn f(&mut self, rules: &Rules, id: GatewayId) {} }").is_empty());
}

/// Returns the rules that a file of the part `own` breaks.
fn breaches(text: &str, own: Option<&str>) -> Vec<String> {
    let words = words(text);
    let names: Vec<_> = code_lines(text).flat_map(|line| line.split(|c| !is_in_word(c))).collect();
    let named = CELLS.iter().chain(&["Gateway"]).filter(|name| names.contains(name));
    let others =
        PARTS.iter().map(|(_, part)| part).chain(SHARED).filter(|part| Some(**part) != own);
    let changed = others.filter(|part| may_change(&words, part));
    named
        .map(|name| format!("names {name}"))
        .chain(changed.map(|part| format!("may change {part}")))
        .chain(lends_state(text).then(|| "lends its state".to_owned()))
        .collect()
}

/// Returns true if code borrows a type mutably, adds methods to it, or hides it behind another name.
fn may_change(words: &[&str], name: &str) -> bool {
    (0..words.len()).any(|start| match words[start..] {
        ["mut" | "impl" | "for", word, ..] | ["type", _, word, ..] | [word, "as", ..] => {
            word == name
        }
        _ => false,
    })
}

/// Returns true if a function for the whole crate returns a mutable reference, which is as good as a
/// public field.
fn lends_state(text: &str) -> bool {
    let code = Vec::from_iter(code_lines(text)).join(" ").replace("const fn", "fn");
    let code = code.replace("pub(crate) fn ", "pub fn ");
    let signatures = code.split("pub fn ").skip(1).filter_map(|rest| rest.split('{').next());
    let mut results = signatures.filter_map(|signature| Some(signature.rsplit_once("->")?.1));
    results.any(|result| words(result).contains(&"mut"))
}

/// Returns the words of code. A path counts as its last word.
fn words(text: &str) -> Vec<&str> {
    let paths = code_lines(text).flat_map(|line| line.split(|c| !is_in_word(c) && c != ':'));
    paths.filter_map(|path| path.rsplit(':').find(|word| !word.is_empty())).collect()
}

/// Returns the lines of code without its comments and tests.
fn code_lines(text: &str) -> impl Iterator<Item = &str> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    code.lines().filter(|line| !line.trim_start().starts_with("//"))
}

fn parts_folder() -> PathBuf {
    workspace_root().join("crates/fabric/core/src/gateway/parts")
}
