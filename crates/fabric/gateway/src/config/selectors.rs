//! Finds patterns that no request can match, because they are not written like the names that they
//! select. Policies, halts and `[vouch]` use the same rules.
//!
//! A pattern is only reported if no ordinary name fits it. `alice.*` is accepted: it matches
//! `alice.mcollective`, although its author may think of a regular expression.

use antiphon_core::policy::{Pattern, Rule};
use antiphon_identity::v1::CallerLists;
use antiphon_wire::{CallerParts, EventKind};

use crate::credentials::callers::CallerTrust;

const DISCOVERY: &str = "discovery";
const LIFECYCLE: &str = EventKind::Lifecycle.label();
const MACHINE: &str = EventKind::Machine.label();
const REGISTRATION: &str = EventKind::Registration.label();

/// A check of one pattern. Its result is the reason why no name matches, if there is one.
type Reason = fn(&str) -> Option<String>;

/// The ids that callers can have, as far as that is known.
#[derive(Clone, Debug)]
pub enum CallerIds {
    /// Some callers may have tokens (protocol v2), whose ids have any form.
    Any,
    /// All callers have certificates (protocol v1), and these names are accepted.
    Certificates(CallerLists),
}

impl From<&CallerTrust> for CallerIds {
    fn from(trust: &CallerTrust) -> Self {
        if trust.ca.is_none() || trust.speaks_v2() {
            return Self::Any;
        }
        // Signing services may sign for callers with any name.
        let any = [String::new()];
        let has_services = trust.privileged.as_ref().is_some_and(|services| !services.is_empty());
        let allow = if has_services { Some(any.as_slice()) } else { trust.allow.as_deref() };
        // An invalid expression is reported where the files are loaded.
        CallerLists::configured(allow, trust.privileged.as_deref())
            .map_or(Self::Any, Self::Certificates)
    }
}

/// Returns the caller id that an operator means: `alice.mcollective` is short for
/// `choria=alice.mcollective`.
pub fn complete_caller(text: &str) -> String {
    let is_whole = text.is_empty() || text.contains('=') || text.starts_with('*');
    if is_whole { text.to_owned() } else { CallerParts::plain_id(text) }
}

/// Returns the reason why no caller matches a pattern, or `None` if one may match.
pub fn unmatched_caller(pattern: &Pattern, ids: &CallerIds) -> Option<String> {
    caller(pattern.as_str(), ids).map(|reason| format!("{pattern} matches no caller: {reason}"))
}

/// Returns the patterns of a rule that no request can match, each with its key and the reason.
pub(super) fn unmatched(rule: &Rule, ids: &CallerIds) -> Vec<(&'static str, String)> {
    let mut found = absent(rule);
    let names: [(_, &[Pattern], Reason); 3] = [
        ("collectives", &rule.collectives, collective),
        ("agents", &rule.agents, agent),
        ("actions", &rule.actions, action),
    ];
    for (key, patterns, reason) in names {
        let reasons = patterns.iter().filter_map(|pattern| {
            let reason = reason(pattern.as_str())?;
            Some((key, format!("{pattern} matches no request: {reason}")))
        });
        found.extend(reasons);
    }
    let callers = rule.callers.iter().filter_map(|pattern| unmatched_caller(pattern, ids));
    found.extend(callers.map(|reason| ("callers", reason)));
    found
}

/// Returns the keys that never match because the rule selects only agents whose messages lack this
/// property. Discovery pings have no action. Events of nodes have no caller either, and only
/// registration data has a collective.
fn absent(rule: &Rule) -> Vec<(&'static str, String)> {
    let lacks = |agents: &[&str]| {
        !rule.agents.is_empty() && rule.agents.iter().all(|agent| agents.contains(&agent.as_str()))
    };
    // `*` also matches a missing collective or caller, but not a missing action.
    let needs = |patterns: &[Pattern]| {
        !patterns.is_empty() && !patterns.iter().any(|pattern| pattern.matches(""))
    };
    let found = [
        ("collectives", needs(&rule.collectives) && lacks(&[LIFECYCLE, MACHINE])),
        (
            "actions",
            !rule.actions.is_empty() && lacks(&[DISCOVERY, LIFECYCLE, MACHINE, REGISTRATION]),
        ),
        ("callers", needs(&rule.callers) && lacks(&[LIFECYCLE, MACHINE, REGISTRATION])),
    ];
    let agents: Vec<&str> = rule.agents.iter().map(Pattern::as_str).collect();
    let reason = |key| {
        let agents = agents.join(" and ");
        (key, format!("matches no request: those to {agents} have none, so leave this out"))
    };
    found.into_iter().filter(|(_, never)| *never).map(|(key, _)| reason(key)).collect()
}

fn collective(text: &str) -> Option<String> {
    let dotted = || text.contains(['.', '>']).then(|| "collectives have no . and no >".to_owned());
    expression(text).or_else(|| any_characters(text)).or_else(dotted)
}

fn agent(text: &str) -> Option<String> {
    let is_name = |text: &str| !text.is_empty() && !text.contains(['.', '*']);
    let all_actions = text.strip_suffix(".*").filter(|agent| is_name(agent)).map(|agent| {
        format!(
            "write {agent:?} for this agent, or \"{agent}*\" for all whose names begin like this"
        )
    });
    let lower = text.to_lowercase();
    let capitals =
        || (lower != text).then(|| format!("agents have lower-case names: write {lower:?}"));
    all_actions
        .or_else(|| name(text, "_-*", "agents have only letters, digits, _ and -"))
        .or_else(capitals)
}

fn action(text: &str) -> Option<String> {
    name(text, "_-:*", "actions have only letters, digits, _ - and :")
}

/// Checks a pattern for names that consist of letters, digits and some signs.
fn name(text: &str, signs: &str, rule: &str) -> Option<String> {
    let is_odd = |c: char| !(c.is_alphanumeric() || signs.contains(c));
    let odd = || match text.split_once('.') {
        // Tokens write `agent.action`.
        Some((agent, action)) if !agent.is_empty() && !action.contains(is_odd) => {
            format!("write agents = [{agent:?}] and actions = [{action:?}]")
        }
        Some(_) | None => rule.to_owned(),
    };
    expression(text).or_else(|| any_characters(text)).or_else(|| text.contains(is_odd).then(odd))
}

fn caller(text: &str, ids: &CallerIds) -> Option<String> {
    let (kind, name) = match text.split_once('=') {
        Some((kind, name)) => (Some(kind), name),
        None => (None, text),
    };
    let is_misspelled =
        |kind: &str| kind != CallerParts::CHORIA && kind.eq_ignore_ascii_case(CallerParts::CHORIA);
    if let Some(reason) = expression(text).or_else(|| expression(name)) {
        return Some(reason);
    }
    if name.starts_with('.') {
        return Some(
            any_characters(text).unwrap_or_else(|| "names do not begin with a dot".into()),
        );
    }
    if text.contains(",choria=") {
        return Some("write each caller as an entry of its own".to_owned());
    }
    if kind.is_some_and(is_misspelled) || name.starts_with("choria:") {
        return Some(format!("caller ids begin with {}=", CallerParts::CHORIA));
    }
    match ids {
        CallerIds::Any => None,
        CallerIds::Certificates(lists) => certificate(kind, name, lists),
    }
}

/// Checks a pattern for callers with certificates. Their ids are `choria=<name>`, or of another kind
/// if a signing service has written them.
fn certificate(kind: Option<&str>, name: &str, lists: &CallerLists) -> Option<String> {
    let is_odd = |c: char| !(c.is_ascii_alphanumeric() || "_.-*".contains(c));
    match kind {
        // The pattern may match a whole id, with its kind.
        None if name.contains('*') => None,
        None | Some(CallerParts::CHORIA) if name.contains(is_odd) => Some(
            "certificates of callers have only letters, digits, _ . and - in their names".into(),
        ),
        None | Some(CallerParts::CHORIA) if name.contains('*') || lists.allows(name) => None,
        None | Some(CallerParts::CHORIA) => {
            let whole = format!("{name}.mcollective");
            let hint = match lists.allows(&whole) {
                true => format!("; did you mean {whole}?"),
                false => String::new(),
            };
            Some(format!("no certificate called {name} is accepted (setting allow){hint}"))
        }
        Some(kind) => kind.contains(|c: char| !(c.is_ascii_lowercase() || c == '*')).then(|| {
            format!("before =, caller ids have lower-case letters, as in {}=", CallerParts::CHORIA)
        }),
    }
}

/// Recognises a regular expression by signs that names do not have.
fn expression(text: &str) -> Option<String> {
    let slashes = text.len() > 1 && text.starts_with('/') && text.ends_with('/');
    let anchored = text.starts_with('^') || text.ends_with('$');
    let signs = text.contains(['\\', '|', '(', ')', '[', ']', '{', '}', '?']);
    (slashes || anchored || signs).then(|| {
        "this is a regular expression, but patterns only support *, for any characters".to_owned()
    })
}

/// Explains `.*`, which means any characters only in regular expressions.
fn any_characters(text: &str) -> Option<String> {
    let pattern = text.replace(".*", "*");
    (pattern != text).then(|| format!("* alone matches any characters: write {pattern:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    type List = fn(&mut Rule) -> &mut Vec<Pattern>;

    fn patterns(texts: &[&str]) -> Vec<Pattern> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn reasons(rule: &Rule, ids: &CallerIds) -> Vec<String> {
        unmatched(rule, ids).into_iter().map(|(key, reason)| format!("{key}: {reason}")).collect()
    }

    /// Checks that each pattern alone is reported, with a reason that contains the text beside it.
    fn assert_reported(list: List, ids: &CallerIds, cases: &[(&str, &str)]) {
        for (text, expected) in cases {
            let mut rule = Rule::default();
            *list(&mut rule) = patterns(&[text]);
            let found = reasons(&rule, ids);
            assert!(found.len() == 1 && found[0].contains(expected), "{text}: {found:?}");
        }
    }

    fn certificates() -> CallerIds {
        CallerIds::Certificates(CallerLists::default())
    }

    #[test]
    fn names_as_requests_have_them_are_accepted() {
        let rule = Rule {
            collectives: patterns(&["mcollective", "eu_*"]),
            agents: patterns(&["rpcutil", "bolt_tasks", "my-agent", "*"]),
            actions: patterns(&["run_no_wait", "get_*", "service::linux", "runOnce"]),
            callers: patterns(&[
                "alice.mcollective",
                "alice.*",
                "choria=alice.*",
                "choria=*.ops.mcollective",
                "up=alice",
                "okta=bob@example.net",
                "*@example.net",
                "*.ops",
                "*",
            ]),
            ..Rule::default()
        };
        assert_eq!(reasons(&rule, &CallerIds::Any), [""; 0]);
        assert_eq!(reasons(&rule, &certificates()), [""; 0]);
        let tokens =
            ["alice", "choria=bob@example.net", "CN=alice,O=acme", "alice+test@example.net"];
        let rule = Rule { callers: patterns(&tokens), ..Rule::default() };
        assert_eq!(reasons(&rule, &CallerIds::Any), [""; 0]);
    }

    #[test]
    fn names_that_no_request_has_are_reported_with_what_to_write() {
        let ids = CallerIds::Any;
        let collectives = [("eu.mcollective", "have no ."), (".*", "write \"*\"")];
        assert_reported(|rule| &mut rule.collectives, &ids, &collectives);
        let agents = [
            ("rpcutil.ping", "agents = [\"rpcutil\"] and actions = [\"ping\"]"),
            ("shell.*", "write \"shell\" for this agent, or \"shell*\""),
            (".*", "write \"*\""),
            ("pup.*t", "write \"pup*t\""),
            ("Rpcutil", "write \"rpcutil\""),
            ("/shell/", "regular expression"),
            ("(shell|puppet)", "regular expression"),
            ("shell,puppet", "only letters"),
        ];
        assert_reported(|rule| &mut rule.agents, &ids, &agents);
        let actions = [
            ("rpcutil.ping", "agents = [\"rpcutil\"] and actions = [\"ping\"]"),
            ("get_.*", "write \"get_*\""),
            ("run.*", "write \"run*\""),
            ("^status$", "regular expression"),
            ("stop/start", "only letters"),
        ];
        assert_reported(|rule| &mut rule.actions, &ids, &actions);
        let callers = [
            ("/^choria=.*ops$/", "regular expression"),
            ("choria=/alice/", "regular expression"),
            ("choria=.*\\.ops", "regular expression"),
            ("choria=(alice|bob).mcollective", "regular expression"),
            ("choria=.*", "write \"choria=*\""),
            (".*", "write \"*\""),
            ("choria=alice.mcollective,choria=bob.mcollective", "an entry of its own"),
            ("Choria=alice", "begin with choria="),
            ("choria:alice.mcollective", "begin with choria="),
        ];
        assert_reported(|rule| &mut rule.callers, &ids, &callers);
    }

    #[test]
    fn callers_with_certificates_have_the_names_that_are_allowed() {
        let callers = [
            ("alice", "did you mean alice.mcollective?"),
            ("choria=alice", "did you mean alice.mcollective?"),
            ("choria=bob@example.net", "only letters"),
            ("CN=alice.mcollective", "lower-case letters"),
        ];
        assert_reported(|rule| &mut rule.callers, &certificates(), &callers);
        let ids =
            |trust: &CallerTrust| matches!(CallerIds::from(trust), CallerIds::Certificates(_));
        let v1 = CallerTrust { ca: Some("ca.pem".into()), ..CallerTrust::default() };
        assert!(ids(&v1));
        let services = Some(vec![r"^aaa\.".to_owned()]);
        let signed = CallerIds::from(&CallerTrust { privileged: services, ..v1.clone() });
        assert_eq!(unmatched_caller(&"choria=carol".parse().unwrap(), &signed), None);
        assert!(!ids(&CallerTrust { trusted_signers: vec!["00ff".to_owned()], ..v1 }));
    }

    #[test]
    fn keys_for_what_a_message_lacks_are_reported() {
        let keys = |agents: &[&str]| {
            let all = patterns(&["alice.mcollective"]);
            let rule = Rule {
                agents: patterns(agents),
                collectives: patterns(&["mcollective"]),
                actions: patterns(&["ping"]),
                callers: all,
                ..Rule::default()
            };
            let found = unmatched(&rule, &CallerIds::Any);
            found.into_iter().map(|(key, _)| key).collect::<Vec<_>>()
        };
        assert_eq!(keys(&["discovery"]), ["actions"]);
        assert_eq!(keys(&["registration"]), ["actions", "callers"]);
        assert_eq!(keys(&["lifecycle", "machine"]), ["collectives", "actions", "callers"]);
        assert_eq!(keys(&["lifecycle", "rpcutil"]), [""; 0]);
        let every = Rule {
            agents: patterns(&["lifecycle"]),
            collectives: patterns(&["*"]),
            ..Rule::default()
        };
        assert_eq!(reasons(&every, &CallerIds::Any), [""; 0]);
    }

    #[test]
    fn only_a_caller_without_a_kind_is_completed() {
        for (typed, meant) in [
            ("alice.mcollective", "choria=alice.mcollective"),
            ("mallory*", "choria=mallory*"),
            ("choria=alice.mcollective", "choria=alice.mcollective"),
            ("up=alice", "up=alice"),
            ("*=alice", "*=alice"),
            ("*.ops", "*.ops"),
        ] {
            assert_eq!(complete_caller(typed), meant);
        }
    }
}
