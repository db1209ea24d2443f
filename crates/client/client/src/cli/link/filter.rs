//! Filters as Choria's client sends them (go-choria `filter`). Antiphon's own commands correct and
//! refuse some of these, which would change the nodes that an existing script selects.

use antiphon_wire::{FactFilter, Filter};

use super::line::Line;
use crate::cli::CommandError;
use crate::request::filter::FactFilterError;

/// The operators as they are typed and as they are sent. Longer ones come first.
const OPERATORS: [(&str, &str); 10] = [
    ("==", "=="),
    ("!=", "!="),
    ("=~", "=~"),
    ("<=", "<="),
    ("=<", "<="),
    (">=", ">="),
    ("=>", ">="),
    ("=", "=="),
    ("<", "<"),
    (">", ">"),
];

/// Returns the filter of a command's discovery.
pub(super) fn of(line: &Line) -> Result<Filter, CommandError> {
    let mut filter = Filter::default();
    for text in line.values("wf").filter(|text| !text.is_empty()) {
        let invalid = || CommandError::Filter(FactFilterError { text: text.to_owned() });
        filter.fact.push(parse_fact(text).ok_or_else(invalid)?);
    }
    let mut classes: Vec<_> = line.values("wc").collect();
    for word in line.values("with").flat_map(|words| words.split(' ')) {
        match parse_fact(word) {
            Some(fact) => filter.fact.push(fact),
            None => classes.push(word),
        }
    }
    filter.class = distinct(classes);
    filter.agent = distinct(line.values("wa").chain(line.agent()));
    filter.identity = distinct(line.values("wi"));
    filter.compound.extend(line.value("select").map(|expression| vec![expression.to_owned()]));
    Ok(filter)
}

/// Returns true if Choria takes the filter's names without a broadcast, whatever agents it has.
pub(super) fn names_its_nodes(filter: &Filter) -> bool {
    let Filter { fact, class, identity, compound, agent: _ } = filter;
    let has_only_identities = fact.is_empty() && class.is_empty() && compound.is_empty();
    let has_regex = identity.iter().any(|name| name.len() > 2 && is_in_slashes(name));
    has_only_identities && !identity.is_empty() && !has_regex
}

fn is_in_slashes(text: &str) -> bool {
    text.starts_with('/') && text.ends_with('/')
}

fn distinct<'a>(words: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut seen = std::collections::BTreeSet::new();
    let words = words.into_iter().filter(|word| !word.is_empty() && seen.insert(*word));
    words.map(str::to_owned).collect()
}

/// Splits a condition at its last operator, even if that is inside a regular expression.
fn parse_fact(text: &str) -> Option<FactFilter> {
    let mut last = None;
    let mut end = 0;
    for (start, _) in text.char_indices() {
        let rest = text.get(start..)?;
        let found = OPERATORS.into_iter().find(|(typed, _)| rest.starts_with(typed));
        if let Some((typed, sent)) = found.filter(|_| start >= end) {
            last = Some((start, sent));
            end = start + typed.len();
        }
    }
    let (start, operator) = last?;
    let fact = text.get(..start)?.trim();
    let value = text.get(end..)?.trim();
    if fact.is_empty() || value.is_empty() || fact.starts_with(['<', '>', '=']) {
        return None;
    }
    // Choria turns even `!=/…/` into a match.
    let operator = if is_in_slashes(value) { "=~" } else { operator };
    Some(FactFilter { fact: fact.into(), operator: operator.into(), value: value.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_are_split_as_choria_splits_them() {
        for (text, expected) in [
            ("dc = eu", Some("dc == eu")),
            ("cpus=>8", Some("cpus >= 8")),
            ("os!=/deb/", Some("os =~ /deb/")),
            ("line=/a=b/", Some("line=/a == b/")),
            ("a===b", Some("a== == b")),
            ("größe<9", Some("größe < 9")),
            ("=a=b", None),
            ("dc=", None),
            ("dc", None),
        ] {
            let parts =
                parse_fact(text).map(|part| [part.fact, part.operator, part.value].join(" "));
            assert_eq!(parts.as_deref(), expected, "{text}");
        }
    }
}
