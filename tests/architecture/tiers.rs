//! Tests that `make` runs every test. It selects them by the names of their modules.

use std::{fs, path::Path};

use antiphon_tests::workspace_root;

use super::rooms::read;

/// Each tier, and the paths in which a target of `make` looks for it.
const TIERS: &[(&str, &[&str])] = &[
    ("slow", &["crates/", "tests/"]),
    ("long", &["crates/fabric/sim/tests/sim/", "crates/fabric/core/src/", "tests/real"]),
    ("real", &["tests/main.rs", "crates/client/client/tests/client/"]),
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

#[test]
fn each_ignored_test_is_selected_by_the_target_that_it_names() {
    let ignored: Vec<_> = sources().iter().flat_map(|(file, text)| ignored(file, text)).collect();
    assert!(ignored.len() > 40, "the check finds only {} ignored tests", ignored.len());
    for (test, reason) in ignored {
        // Such a test is a child process of another one.
        if reason.contains("run by the test") {
            continue;
        }
        let target = reason.split("make ").nth(1).and_then(|rest| rest.split([' ', '"']).next());
        let target = target.unwrap_or_else(|| panic!("{test}: end its reason with `make TARGET`"));
        let is_selected = commands(target).iter().any(|command| selects_ignored(command, &test));
        assert!(is_selected, "`make {target}` does not run {test}");
    }
}

/// Returns the full name of each ignored test in a file, and the line with its reason. The name
/// begins with the folders of the file.
fn ignored(file: &str, text: &str) -> Vec<(String, String)> {
    let outer = file.trim_end_matches(".rs").replace('/', "::");
    let (mut inner, mut reason, mut found) = (String::new(), None, Vec::new());
    for line in text.lines() {
        if let Some(module) = line.strip_prefix("mod ").and_then(|rest| rest.strip_suffix(" {")) {
            inner = format!("{module}::");
        } else if line == "}" {
            inner.clear();
        } else if line.trim_start().starts_with("#[ignore") {
            reason = Some(line.to_owned());
        } else if let Some((_, rest)) = line.split_once("fn ")
            && let Some(reason) = reason.take()
        {
            found.push((format!("{outer}::{inner}{}", rest.split('(').next().unwrap()), reason));
        }
    }
    found
}

/// Returns the commands in the recipe of a target.
fn commands(target: &str) -> Vec<String> {
    let parts = fs::read_dir(workspace_root().join("mk")).unwrap();
    let files = parts.map(|entry| entry.unwrap().path()).chain([workspace_root().join("Makefile")]);
    let text = files.map(|file| read(&file)).collect::<String>().replace("\\\n", " ");
    let rule = text.lines().skip_while(|line| !line.starts_with(&format!("{target}:")));
    let recipe = rule.skip(1).take_while(|line| line.starts_with('\t'));
    recipe.flat_map(|line| line.split("&&")).map(str::to_owned).collect()
}

/// Returns true if a command of a recipe runs the ignored test of this name.
fn selects_ignored(command: &str, test: &str) -> bool {
    let words: Vec<_> = command.split_whitespace().collect();
    let matching = words.windows(2).filter(|pair| pair[1].contains("::") && test.contains(pair[1]));
    let (skips, filters): (Vec<_>, Vec<_>) = matching.partition(|pair| pair[0] == "--skip");
    let runs_ignored = words.contains(&"--ignored") || words.contains(&"$(IGNORED)");
    runs_ignored && !filters.is_empty() && skips.is_empty()
}

/// Returns the name of each module, after the path of the file that declares it.
fn modules() -> Vec<(String, String)> {
    let mut modules = Vec::new();
    for (path, text) in sources() {
        for line in text.lines() {
            let mut words = line.split_whitespace().skip_while(|word| word.starts_with("pub"));
            if let (Some("mod"), Some(name)) = (words.next(), words.next()) {
                modules.push((path.clone(), name.trim_end_matches(';').to_owned()));
            }
        }
    }
    for (tier, paths) in TIERS {
        for path in *paths {
            let is_seen = modules.iter().any(|(file, _)| file.starts_with(path));
            assert!(is_seen, "the check does not see {path}, where make runs the tier {tier}");
        }
    }
    modules
}

/// Returns the path and the text of each Rust file, including those of tests.
fn sources() -> Vec<(String, String)> {
    fn add(path: &Path, found: &mut Vec<(String, String)>) {
        if path.is_dir() && !path.ends_with("target") {
            fs::read_dir(path).unwrap().for_each(|entry| add(&entry.unwrap().path(), found));
        } else if path.extension().is_some_and(|end| end == "rs") {
            let name = path.strip_prefix(workspace_root()).unwrap().display().to_string();
            found.push((name, read(path)));
        }
    }
    let mut found = Vec::new();
    for folder in ["bench", "crates", "tests"] {
        add(&workspace_root().join(folder), &mut found);
    }
    found
}
