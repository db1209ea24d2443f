use antiphon_core::policy::{Effect, Follow, Rate};

use super::*;

fn read(text: &str) -> Policy {
    policy_text(Path::new("policy.toml"), text).unwrap()
}

fn problems(text: &str) -> Vec<String> {
    let problems = policy_text(Path::new("policy.toml"), text).expect_err("it has problems");
    problems.list().iter().map(ToString::to_string).collect()
}

#[test]
fn an_empty_file_is_the_default() {
    assert_eq!(read(""), Policy::default());
}

#[test]
fn every_key_is_read() {
    let policy = read(
        r#"
[default]
accept = "deny"
[limits]
caller = { per_second = 50, burst = 500 }
region = { per_second = 1000, burst = 5000 }
regions = { us = { per_second = 10, burst = 20 } }
[[export]]
name = "no-shell"
to = ["us"]
agents = ["shell"]
effect = "deny"
[[accept]]
name = "operators"
from = ["us", "ap"]
collectives = ["mcollective"]
actions = ["run", "st*"]
callers = ["choria=*.ops"]
effect = "allow"
"#,
    );
    assert_eq!((policy.export.otherwise, policy.accept.otherwise), (Effect::Allow, Effect::Deny));
    assert_eq!(policy.limits.caller, Some(Rate { per_second: 50, burst: 500 }));
    assert_eq!(policy.limits.regions.len(), 1);
    let [shell] = policy.export.rules.as_slice() else { panic!("{policy:?}") };
    assert_eq!((shell.name.as_str(), shell.effect), ("no-shell", Effect::Deny));
    assert_eq!(shell.agents, ["shell".parse().unwrap()]);
    let [operators] = policy.accept.rules.as_slice() else { panic!("{policy:?}") };
    assert_eq!(operators.from.len(), 2);
    assert_eq!(operators.actions.len(), 2);
    assert!(policy.names_callers());
}

#[test]
fn every_problem_is_reported_with_its_line_and_key() {
    let found = problems(
        r#"colour = "red"
[default]
export = "maybe"
[limits]
caller = { per_second = 0, burst = 1 }
[[export]]
name = "a"
from = ["us"]
effect = "deny"
[[export]]
name = "a"
agents = []
efect = "deny"
[[accept]]
name = "a b"
callers = ["x y"]
effect = "allow"
"#,
    );
    let expected = [
        "policy.toml:1: colour: is unknown",
        "policy.toml:3: default.export: ",
        "policy.toml:5: limits.caller: per_second and burst must be more than zero",
        "policy.toml:8: export.0.from: is always our own region in export",
        "policy.toml:12: export.1.agents: is empty: leave it out to match everything",
        "policy.toml:13: export.1.efect: is unknown",
        "policy.toml:15: accept.0.name: must be 1 to 64 characters",
        "policy.toml:16: accept.0.callers: \"x y\" is not a name",
    ];
    for line in expected {
        assert!(
            found.iter().any(|problem| problem.starts_with(line)),
            "{line:?} not in {found:#?}"
        );
    }
    assert!(
        found.iter().any(|problem| problem.contains("export.1.effect: is missing")),
        "{found:#?}"
    );
    assert_eq!(found.len(), expected.len() + 1, "{found:#?}");
}

#[test]
fn a_name_is_used_once() {
    let rule = "[[transit]]\nname = \"a\"\neffect = \"deny\"\n";
    let found = problems(&rule.repeat(2));
    assert_eq!(found, ["policy.toml:5: transit.1.name: \"a\" is the name of an earlier rule"]);
}

#[test]
fn invalid_toml_and_a_number_instead_of_a_list_are_reported() {
    assert!(problems("[[export]\n")[0].starts_with("policy.toml:1"));
    assert!(problems("\nexport = 3\n")[0].starts_with("policy.toml:2: export: "));
}

#[test]
fn the_example_for_operators_is_good() {
    let policy = read(include_str!("../../../../../../deploy/policy.toml"));
    assert_eq!(policy.accept.rules.len(), 3);
    assert!(policy.names_callers());
}

#[test]
fn follow_halts_is_a_word_or_a_list() {
    assert_eq!(read("follow_halts = \"any\"").follow_halts, Follow::Any);
    assert_eq!(read("follow_halts = \"none\"").follow_halts, Follow::Regions([].into()));
    let us = Follow::Regions(["us".parse().unwrap()].into());
    assert_eq!(read("follow_halts = [\"us\"]").follow_halts, us);
    for wrong in ["follow_halts = \"some\"", "follow_halts = [\"a b\"]", "follow_halts = 1"] {
        let [problem] = &problems(wrong)[..] else { panic!("{wrong}") };
        assert!(problem.contains("policy.toml:1") && problem.contains("follow_halts"), "{problem}");
    }
}

const UNMATCHED: &str = r#"[[accept]]
name = "shell"
agents = ["shell.run"]
effect = "deny"
"#;

#[test]
fn patterns_that_no_request_matches_are_reported_with_their_line() {
    let [problem] = &problems(UNMATCHED)[..] else { panic!() };
    assert!(problem.starts_with("policy.toml:3: accept.0.agents: shell.run matches no request: "));
    let both = problems(&format!("{UNMATCHED}colour = 1\n"));
    assert_eq!(both.len(), 2, "all mistakes are reported at once: {both:?}");
    let escaped = UNMATCHED.replace("shell.run", "\\bshell");
    let backspace = "policy.toml:3: accept.0.agents: contains a backspace";
    assert!(problems(&escaped).iter().any(|problem| problem.contains(backspace)));
}

#[test]
fn an_unmatched_pattern_of_the_replaced_file_is_only_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    let [old, new] = ["policy.toml", "new.toml"].map(|name| folder.path().join(name));
    std::fs::write(&new, UNMATCHED).unwrap();
    assert_eq!(check_policy(&new, Some(&old)).unwrap().len(), 1, "on a new machine");
    std::fs::write(&old, format!("\n{UNMATCHED}")).unwrap();
    assert_eq!(check_policy(&new, Some(&old)).unwrap().len(), 1);
    std::fs::write(&old, "[default]\n").unwrap();
    let added = check_policy(&new, Some(&old)).unwrap_err().to_string();
    assert!(added.contains("new.toml:3: accept.0.agents: shell.run"), "{added}");
}

#[test]
fn patterns_that_the_gateway_accepted_at_its_start_are_accepted_again() {
    let file = Path::new("policy.toml");
    let unmatched = read_policy(file, UNMATCHED, &CallerIds::Any, Teams::One).unwrap().unmatched;
    let source = PolicySource { unmatched, ..PolicySource::default() };
    assert_eq!(source.read_text(file, &format!("\n{UNMATCHED}")).unwrap().unmatched.len(), 1);
    let added = UNMATCHED.replace("shell.run", "shell.stop");
    assert!(source.read_text(file, &added).is_err());
}

#[test]
fn an_empty_file_replaces_no_policy() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("policy.toml");
    let source = PolicySource::default();
    std::fs::write(&path, "\n").unwrap();
    assert!(source.read(&path).unwrap_err().to_string().contains("is empty"));
    std::fs::write(&path, "[default]\n").unwrap();
    assert_eq!(source.read(&path).unwrap().policy, Policy::default());
}

#[test]
fn check_refuses_an_empty_file_but_not_one_with_comments() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("policy.toml");
    for old in [None, Some(file.as_path())] {
        for text in ["", " \r\n\t\n", "\u{feff}\n"] {
            std::fs::write(&file, text).unwrap();
            assert!(check_policy(&file, old).unwrap_err().to_string().contains(EMPTY), "{text:?}");
        }
        for text in ["# Managed by Puppet\n", "[default]\n"] {
            std::fs::write(&file, text).unwrap();
            assert!(check_policy(&file, old).unwrap().is_empty());
        }
    }
}
