use std::time::Duration;

use antiphon_wire::Version;
use bytes::Bytes;

use super::*;
use crate::inventory::{Inventory, InventoryFiles};
use crate::processor::{Accepted, ReplyTarget};

fn call(caller: &str, action: &str) -> Call {
    let reply = ReplyTarget { version: Version::V1, reply_to: "r".to_owned(), echo: None };
    let request = Accepted {
        id: "5f0c1b0c9d3e4b7f8a21c46d1f2e3a4b".try_into().unwrap(),
        caller: caller.to_owned(),
        sender: "shell1".to_owned(),
        collective: "mcollective".try_into().unwrap(),
        agent: "service".try_into().unwrap(),
        ttl: Duration::from_secs(60),
        time: Duration::ZERO,
        payload: Bytes::new(),
        fingerprint: crate::Fingerprint::new(b"", Duration::ZERO),
        rights: None,
        reply,
    };
    let (data, received) = (serde_json::Map::new(), tokio::time::Instant::now());
    Call { request, action: action.to_owned(), data, received }
}

/// Decides about a call on a node in Germany with the class `web`. Some of the node's facts and
/// classes could not be read.
fn decide_with(files: &[(&str, &str)], default: Option<&str>, call: &Call) -> Result<(), String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let authorizer = Authorizer::new(Authorization::ActionPolicy {
        folder: folder.path().to_owned(),
        default: default.map(str::to_owned),
        allow_unconfigured: false,
    });
    let (facts, classes) = (folder.path().join("facts.yaml"), folder.path().join("classes.txt"));
    std::fs::write(&facts, "country: de\nmem: 512\nlost: .inf\n").unwrap();
    std::fs::write(&classes, b"web\ncaf\xe9\n").unwrap();
    let inventory = InventoryFiles::new(vec![facts], Some(classes)).load();
    authorizer.decide(call, &profile(&inventory))
}

fn profile(inventory: &Inventory) -> Profile<'_> {
    Profile {
        identity: "n1",
        agents: &[],
        classes: &inventory.classes,
        facts: &inventory.facts,
        unknown: &inventory.unknown,
    }
}

/// Returns true if these lines allow Alice to call `status`.
fn allows(lines: &str) -> bool {
    let status = call("choria=alice", "status");
    decide_with(&[("service.policy", lines)], None, &status).is_ok()
}

fn problems(lines: &str) -> Vec<(usize, String)> {
    let text = Text::decode(lines.as_bytes());
    let (_, problems) = Policy::parse(Path::new("service.policy"), &text);
    problems.into_iter().map(|problem| (problem.line, problem.reason)).collect()
}

const POLICY: &str = "policy default deny\n\
# who may do what\n\
deny\t*\tstop\t*\t*\n\
allow\tchoria=alice.mcollective /\\.admin\\.mcollective$/\tstatus stop\tcountry=de\tweb\n\
allow\tops\t*\t*\t*\n\
allow\tchoria=mallory\tstatus\tcountry=fr\t*\n";

#[test]
fn the_first_line_that_fits_decides() {
    let may = |caller: &str, action: &str| {
        let files = [("service.policy", POLICY), ("groups", "ops choria=bob choria=carol\n")];
        decide_with(&files, None, &call(caller, action)).is_ok()
    };
    assert!(may("choria=alice.mcollective", "status"));
    assert!(!may("choria=alice.mcollective", "stop"), "denied for everyone before");
    assert!(may("choria=x.admin.mcollective", "status"));
    assert!(may("choria=carol", "restart"), "a group");
    assert!(!may("choria=mallory", "status"), "the fact is another");
    assert!(!may("choria=eve", "status"), "the default");
    assert!(problems(POLICY).is_empty());
}

#[test]
fn without_a_policy_everything_is_denied_unless_there_is_a_default_policy() {
    let status = call("choria=alice", "status");
    let default = ("default.policy", "policy default allow\n");
    assert!(decide_with(&[], None, &status).is_err());
    assert!(decide_with(&[], Some("default"), &status).is_err());
    assert!(decide_with(&[default], Some("default"), &status).is_ok());
}

#[test]
fn white_space_is_as_choria_has_it() {
    for policy in [
        "\u{feff}policy default deny\r\nallow\t*\t*\t*\t*\r\n",
        "  # indented\n\t\npolicy\tdefault\tdeny\nallow\t\t*\t\t*\t*\t\t*",
        "allow\t choria=bob  choria=alice \tstatus stop\t*\t*\t\npolicy default deny # always\n",
        "allow\t*\t*\t*\n",
        "allow\tchoria=alice\t*\tcountry=de mem>=512\n",
    ] {
        assert!(allows(policy), "{policy:?}");
        assert!(problems(policy).is_empty(), "{policy:?}: {:?}", problems(policy));
    }
    assert!(!allows("policy  default  deny\n"));
}

/// Conditions, with their results on a node in Germany with 512 of memory and the class `web`.
const CONDITIONS: [(&str, bool); 20] = [
    ("country=uk or country=de", true),
    ("country=uk and country=de", false),
    ("country=de and not mem<512", true),
    ("!country=de or country=uk", false),
    ("not (country=uk or web)", false),
    ("(country=uk and web) or (country=de and !db)", true),
    ("web and /^w/ and country=/^D/", true),
    ("country=uk or country=de and db", false),
    ("country=uk and db or country=de", true),
    ("country = de and mem > 100", true),
    ("country!=de or mem!=511", true),
    ("country!=/^d/ or db", false),
    ("country=~/^d/", true),
    ("(country=de)", true),
    ("not(country=de)", false),
    ("not not country=de", true),
    ("((web))", true),
    ("country='de'", true),
    ("nosuch=de or nosuch!=de", false),
    ("not nosuch=de", true),
];

#[test]
fn facts_and_classes_are_joined_by_and_or_not_and_brackets() {
    for (condition, holds) in CONDITIONS {
        let line = |verdict, classes| format!("{verdict}\t*\t*\t{condition}{classes}\n");
        for classes in ["", "\t*", "\tweb or db"] {
            assert_eq!(allows(&line("allow", classes)), holds, "allow {condition}{classes}");
            let denying = format!("policy default allow\n{}", line("deny", classes));
            assert_eq!(allows(&denying), !holds, "deny {condition}{classes}");
        }
    }
}

/// Conditions whose result is unknown on this node.
const UNKNOWN: [&str; 7] = [
    "lost=x",
    "not lost=x",
    "lost!=x",
    "country=de and lost=x",
    "country=uk or not lost=x",
    "puppet().enabled=false and country=de",
    "(resource('File[/srv/a b]').managed=true)",
];

#[test]
fn what_cannot_be_known_allows_nothing_and_denies() {
    let classes = ["café", "/é/", "not café"].map(|class| format!("*\t{class}"));
    for unknown in UNKNOWN.map(str::to_owned).into_iter().chain(classes) {
        assert!(!allows(&format!("allow\t*\t*\t{unknown}\n")), "allow {unknown}");
        let denying = format!("policy default allow\ndeny\t*\t*\t{unknown}\n");
        assert!(!allows(&denying), "deny {unknown}");
    }
    assert!(
        allows("policy default allow\ndeny\t*\t*\tcountry=uk and lost=x\t*\n"),
        "it is not in the UK"
    );
    assert!(allows("allow\t*\t*\tcountry=de or lost=x\n"), "it is in Germany");
}

/// Lines without their `allow` or `deny`, which are invalid or misleading.
const UNREADABLE: [&str; 20] = [
    " * * * *",
    "\t*\t*",
    "\t*\t \t*\t*",
    "\t*\t*\t*\t*\t*",
    "\t/(/\t*\t*\t*",
    "\t/alice\t*\t*\t*",
    "\t* choria=bob\t*\t*\t*",
    "\tchoria=alice,\t*\t*\t*",
    "\t*\tstatus,stop\t*\t*",
    "\t*\tstat*\t*\t*",
    "\t*\t*\tcountry=de AND web\t*",
    "\t*\t*\tcountry=de && web\t*",
    "\t*\t*\tcountry=de, mem=512\t*",
    "\t*\t*\t(country=de\t*",
    "\t*\t*\tcountry=de and\t*",
    "\t*\t*\tcountry=de web or db\t*",
    "\t*\t*\tcountry=/(/\t*",
    "\t*\t*\tweb\t*",
    "\t*\t*\t*\tcountry=de",
    "\tchoria=\u{fffd}\t*\t*\t*",
];

#[test]
fn a_line_that_cannot_be_read_opens_nothing_and_is_named() {
    for rest in UNREADABLE {
        for (verdict, before) in [("allow", "deny"), ("deny", "allow")] {
            let policy = format!("policy default {before}\n{verdict}{rest}\n");
            assert!(!allows(&policy), "{policy:?}");
            let found = problems(&policy);
            assert_eq!(found.first().map(|(line, _)| *line), Some(2), "{policy:?}: {found:?}");
        }
    }
    for line in
        ["Deny\t*\t*\t*\t*", "dney\t*\t*\t*\t*", "  deny\t*\t*\t*\t*", "policy default: allow"]
    {
        assert!(!allows(&format!("policy default allow\n{line}\n")), "{line:?}");
    }
}

#[test]
fn a_default_in_quotes_denies() {
    let policy =
        |text: &str| Policy::parse(Path::new("a.policy"), &Text::decode(text.as_bytes())).0;
    let inventory = Inventory::default();
    let status = call("choria=alice", "status");
    let decide = |text: &str| {
        policy(text).decide(&status, &profile(&inventory), &Groups::default(), true).is_ok()
    };
    assert!(decide("# nothing"), "what is not configured is allowed here");
    assert!(!decide("\"policy default deny\"\n"));
}

#[test]
fn what_a_broken_line_cannot_have_meant_stays_as_it_is() {
    let before = "allow\tchoria=alice\t*\t*\t*\ndeny\t*\n";
    assert!(allows(before), "a line before it decides");
    assert!(allows("some words\nallow\t*\t*\t*\t*\n"), "words are no rule");
    assert!(allows("allow * * * *\nallow\t*\t*\t*\t*\n"), "the next line allows it");
}

#[test]
fn a_group_that_may_be_missing_denies() {
    let deny = ("service.policy", "policy default allow\ndeny\tops\t*\t*\t*\n");
    let may = |groups: &str, caller: &str| {
        decide_with(&[deny, ("groups", groups)], None, &call(caller, "status")).is_ok()
    };
    assert!(!may("ops choria=bob\n", "choria=bob") && may("ops choria=bob\n", "choria=eve"));
    assert!(may("ops\n", "choria=eve"), "an empty group");
    assert!(!may("ops: choria=bob\n", "choria=bob"), "its line cannot be read");
    assert!(!may("", "choria=ops"), "perhaps the caller of this name is meant");
    assert!(may("ops choria=bob\nops choria=eve\n", "choria=bob"), "the last line counts");
}

#[test]
fn a_changed_policy_counts_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let authorizer = Authorizer::new(Authorization::ActionPolicy {
        folder: folder.path().to_owned(),
        default: None,
        allow_unconfigured: false,
    });
    let (inventory, status) = (Inventory::default(), call("choria=alice", "status"));
    for (word, allowed) in [("allow", true), ("never", false), ("allow", true)] {
        let policy = format!("policy default {word}\n");
        std::fs::write(folder.path().join("service.policy"), policy).unwrap();
        assert_eq!(authorizer.decide(&status, &profile(&inventory)).is_ok(), allowed);
    }
}

#[test]
fn a_token_allows_what_it_lists() {
    let mut status = call("up=alice", "status");
    let inventory = Inventory::default();
    let mut may = |rights: Option<&[&str]>, opa_policy| {
        status.request.rights = rights.map(|agents| crate::security::Rights {
            agents: agents.iter().map(ToString::to_string).collect(),
            opa_policy,
        });
        Authorizer::new(Authorization::Token).decide(&status, &profile(&inventory)).is_ok()
    };
    assert!(may(Some(&["service.status"]), false));
    assert!(may(Some(&["puppet.*", "service.*"]), false));
    assert!(may(Some(&["*"]), false));
    assert!(!may(Some(&["service.stop"]), false));
    assert!(!may(Some(&["*"]), true), "Rego cannot be evaluated");
    assert!(!may(None, false));
}
