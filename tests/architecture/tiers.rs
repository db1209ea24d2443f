//! Tests that no test falls between the tiers, which `make` selects by the names of modules.

use std::fs;

use antiphon_tests::workspace_root;

use super::rooms::files;

/// Each tier, and the paths in which a target of `make` looks for it.
const TIERS: &[(&str, &[&str])] = &[
    ("slow", &["crates/", "tests/"]),
    ("long", &["crates/sim/tests/sim/", "crates/core/src/", "tests/real"]),
    ("real", &["tests/main.rs", "crates/client/tests/client/"]),
    ("smoke", &["tests/real"]),
];

#[test]
fn each_tier_is_only_where_make_runs_it() {
    for (file, module) in modules() {
        if let Some((_, paths)) = TIERS.iter().find(|(tier, _)| *tier == module) {
            let is_run = paths.iter().any(|path| file.starts_with(path));
            assert!(is_run, "{file}: make runs a module {module} only in {paths:?}");
        }
    }
}

/// Cargo's filters match any part of a name, so `--skip long::` would skip `too_long::` too.
#[test]
fn no_module_joins_a_tier_by_the_end_of_its_name() {
    for (file, module) in modules() {
        for (tier, _) in TIERS {
            assert!(module == *tier || !module.ends_with(tier), "{file}: rename {module}");
        }
    }
}

/// Returns the name of each module, after the path of the file that declares it.
fn modules() -> Vec<(String, String)> {
    let root = workspace_root();
    let sources = ["crates", "tests"].into_iter().flat_map(|folder| files(&root.join(folder)));
    let mut modules = Vec::new();
    for file in sources.filter(|file| file.extension().is_some_and(|end| end == "rs")) {
        let path = file.strip_prefix(&root).unwrap().display().to_string();
        for line in fs::read_to_string(&file).unwrap().lines() {
            let mut words = line.split_whitespace().skip_while(|word| word.starts_with("pub"));
            if let (Some("mod"), Some(name)) = (words.next(), words.next()) {
                modules.push((path.clone(), name.trim_end_matches(';').to_owned()));
            }
        }
    }
    assert!(modules.iter().any(|(_, module)| module == "real"), "the modules were not found");
    modules
}
