//! Translates collectives, names, classes and agents to PQL, the query language of PuppetDB. They are
//! found where Choria looks for them (go-choria `providers/discovery/puppetdb`).
//!
//! Texts in a query are JSON strings. Regular expressions are those of PostgreSQL.

use antiphon_filter::Pattern;
use antiphon_wire::{Collective, Filter};
use regex::Regex;
use serde_json::Value;

/// Agents that every node with Choria has. Puppet knows no file of them.
const EVERYWHERE: [&str; 4] = ["rpcutil", "scout", "choria_util", "discovery"];

/// The classes of Puppet modules that install Choria.
const SERVICES: [&str; 2] = ["choria::service", "mcollective::service"];

/// Excludes `Class[main]`, which is in every catalog but in no node's list of classes. The case of its
/// title depends on the release of Puppet.
const NOT_MAIN: &str = r#" and !title in ["main", "Main"]"#;

/// Returns the query for the active nodes of a collective that have the classes and agents of a
/// filter, with these further columns. The caller compares facts and names.
pub(super) fn query(collective: &Collective, filter: &Filter, columns: &[String]) -> String {
    let member = format!(
        r#"facts.mcollective.server.collectives.match("\d+") = {}"#,
        text(collective.as_str())
    );
    let names = filter.identity.iter().map(|name| match Pattern::of(name) {
        Pattern::Text(name) => Some(text(name)),
        Pattern::Regex(_) => None,
    });
    let names: Vec<String> = names.collect::<Option<_>>().unwrap_or_default();
    let parts = [
        member,
        // With `or`, each name would double the time that PuppetDB 7 takes to parse the query.
        if names.is_empty() {
            String::new()
        } else {
            format!("certname in [{}]", names.join(", "))
        },
        joined(filter.class.iter().map(|name| class(name)), " and "),
        joined(filter.agent.iter().map(|name| agent(name)), " and "),
    ];
    let parts = parts.iter().filter(|part| !part.is_empty()).map(|part| format!("({part})"));
    let columns = std::iter::once("certname".to_owned()).chain(columns.iter().cloned());
    format!("inventory[{}] {{ {} }}", joined(columns, ", "), joined(parts, " and "))
}

fn joined(parts: impl Iterator<Item = String>, operator: &str) -> String {
    parts.collect::<Vec<_>>().join(operator)
}

fn class(name: &str) -> String {
    let mut may_be_main = true;
    let title = match Pattern::of(name) {
        Pattern::Regex(body) => {
            let body = for_postgres(body.trim_start_matches(ANY_CASE), "^", "$");
            format!("~ {}", text(&format!("{ANY_CASE}{body}")))
        }
        Pattern::Text(name) => {
            may_be_main = title(name) == "Main";
            format!("= {}", text(&title(name)))
        }
    };
    let exception = if may_be_main { NOT_MAIN } else { "" };
    format!(r#"resources {{type = "Class" and title {title}{exception}}}"#)
}

/// Returns the title of a class: Puppet capitalises each part of its name.
fn title(class: &str) -> String {
    let capitalised = |part: &str| {
        let mut letters = part.chars();
        let first = letters.next().into_iter().flat_map(char::to_uppercase);
        first.chain(letters.flat_map(char::to_lowercase)).collect::<String>()
    };
    let parts = class.trim_start_matches("::").split("::");
    parts.map(capitalised).collect::<Vec<_>>().join("::")
}

/// Returns the condition for an agent. Choria's Puppet module tags the files of an agent.
fn agent(name: &str) -> String {
    let is_everywhere = match Pattern::of(name) {
        Pattern::Text(name) => EVERYWHERE.contains(&name),
        Pattern::Regex(body) => {
            Regex::new(body).is_ok_and(|regex| EVERYWHERE.iter().any(|agent| regex.is_match(agent)))
        }
    };
    let tag = match Pattern::of(name) {
        _ if is_everywhere => {
            return format!("({})", joined(SERVICES.iter().map(|name| class(name)), " or "));
        }
        // The expression is for the agent, which is in the middle of the tag.
        Pattern::Regex(body) => {
            let body = body.trim_start_matches(ANY_CASE);
            let body = for_postgres(body, "(?<=^mcollective_agent_)", "(?=_server$)");
            format!("~ {}", text(&format!("^mcollective_agent_.*({body}).*_server$")))
        }
        Pattern::Text(name) => format!("= {}", text(&format!("mcollective_agent_{name}_server"))),
    };
    format!(r#"resources {{type = "File" and tag {tag}}}"#)
}

/// The beginning of a regular expression that ignores case. PostgreSQL accepts it only once.
const ANY_CASE: &str = "(?i)";

/// Translates the anchors of a regular expression, with `start` and `end` for those of the whole
/// text. PostgreSQL would read `\b` as a backspace.
fn for_postgres(regex: &str, start: &str, end: &str) -> String {
    let (mut translated, mut brackets) = (String::new(), 0_usize);
    let mut characters = regex.chars();
    while let Some(character) = characters.next() {
        let escaped = if character == '\\' { characters.next() } else { None };
        match (character, escaped) {
            ('^', None) | (_, Some('A')) if brackets == 0 => translated.push_str(start),
            ('$', None) | (_, Some('z')) if brackets == 0 => translated.push_str(end),
            (_, Some('b')) => translated.push_str(r"\y"),
            (_, Some('B')) => translated.push_str(r"\Y"),
            _ => translated.extend(std::iter::once(character).chain(escaped)),
        }
        match character {
            '[' => brackets += 1,
            ']' => brackets = brackets.saturating_sub(1),
            _ => {}
        }
    }
    translated
}

/// Returns a string literal.
fn text(text: &str) -> String {
    Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::filter::FilterWords;

    fn conditions(words: FilterWords) -> String {
        let filter = words.written(None).unwrap();
        let query = query(&"mcollective".parse().unwrap(), &filter, &[]);
        let (_, conditions) = query.split_once("\"mcollective\")").unwrap();
        let conditions = conditions.strip_suffix(" }").unwrap();
        conditions.trim_start_matches(" and ").to_owned()
    }

    fn texts(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    #[test]
    fn a_query_without_conditions_is_for_the_collective() {
        assert_eq!(
            query(&"eu".parse().unwrap(), &Filter::default(), &texts(&["facts.os"])),
            r#"inventory[certname, facts.os] { (facts.mcollective.server.collectives.match("\d+") = "eu") }"#
        );
    }

    #[test]
    fn names_classes_and_agents_are_conditions() {
        let words = FilterWords {
            identities: texts(&["n1", "n2"]),
            classes: texts(&["profile::web_server", r"/\bapa[^$]/"]),
            agents: texts(&["/^rpc/", "puppet", "/^pa|ce$/"]),
            ..FilterWords::default()
        };
        assert_eq!(
            conditions(words),
            [
                r#"(certname in ["n1", "n2"])"#,
                r#"(resources {type = "Class" and title = "Profile::Web_server"} and resources {type = "Class" and title ~ "(?i)\\yapa[^$]" and !title in ["main", "Main"]})"#,
                r#"((resources {type = "Class" and title = "Choria::Service"} or resources {type = "Class" and title = "Mcollective::Service"}) and resources {type = "File" and tag = "mcollective_agent_puppet_server"} and resources {type = "File" and tag ~ "^mcollective_agent_.*((?<=^mcollective_agent_)pa|ce(?=_server$)).*_server$"})"#,
            ]
            .join(" and ")
        );
    }

    #[test]
    fn names_with_a_regular_expression_are_left_to_the_caller() {
        let words = FilterWords { identities: texts(&["n1", "/^web/"]), ..FilterWords::default() };
        assert_eq!(conditions(words), "");
    }
}
