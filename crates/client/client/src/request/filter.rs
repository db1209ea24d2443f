//! Filters from the command line: `-F`, `-C`, `-A`, `-I`, `-W` and `-S`.

mod expression;
mod fact;

use std::collections::BTreeSet;

use antiphon_choria_config::LIST_SYNTAX;
use antiphon_filter::Pattern;
use antiphon_wire::{Filter, IdError, Identity};
use regex::Regex;

pub(crate) use expression::ExpressionError;
use expression::for_nodes;
pub(crate) use fact::{Case, build_regex};
pub(crate) use fact::{RegexError, parse_fact};
use fact::{WildcardError, check_wildcard};
pub(crate) use fact::{check_regex, exact};

/// The filter options as the user typed them. Empty strings are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FilterWords {
    /// `-F`: facts, as `name<operator>value`.
    pub facts: Vec<String>,
    /// `-C`: configuration management classes, or `/regex/`.
    pub classes: Vec<String>,
    /// `-A`: agents, or `/regex/`.
    pub agents: Vec<String>,
    /// `-I`: identities, or `/regex/`.
    pub identities: Vec<String>,
    /// `-W`: facts and classes, separated by spaces.
    pub combined: Vec<String>,
    /// `-S`: one compound expression.
    pub compound: Option<String>,
}

/// A fact filter that cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("fact filter {text:?} is not <fact><operator><value>, with one of <= >= < > != =~ = ==")]
pub struct FactFilterError {
    /// The filter.
    pub text: String,
}

/// An invalid filter, which nodes would ignore or misinterpret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    /// A fact filter (`-F`) cannot be parsed.
    #[error(transparent)]
    Fact(#[from] FactFilterError),
    /// A `/regex/` is invalid.
    #[error(transparent)]
    Regex(#[from] RegexError),
    /// The value of a fact has a star.
    #[error(transparent)]
    Wildcard(#[from] WildcardError),
    /// The expression (`-S`) is invalid.
    #[error(transparent)]
    Expression(#[from] ExpressionError),
    /// A value of `-I` is neither a name nor a `/regex/`.
    #[error(transparent)]
    Identity(#[from] IdError),
    /// A value of `-I` is a query for PuppetDB, which Choria accepts there.
    #[error("-I does not accept a query; use --query for {query:?}")]
    Query {
        /// The query.
        query: String,
    },
    /// A value of `-I` is a range of names, as a table prints it.
    #[error("-I does not accept a range such as {range:?}, {RANGE_ADVICE} --nodes -")]
    Range {
        /// The value.
        range: String,
    },
    /// A value of `-I` contains several names, or list syntax around a name.
    #[error("{name:?} is not an identity; use -I once for each node")]
    Identities {
        /// The value.
        name: String,
    },
}

impl FilterWords {
    /// Returns the filter for these options. If `agent` is given, nodes must also have this agent.
    ///
    /// Fact conditions that the wire format cannot express become part of the compound expression.
    pub(crate) fn filter(&self, agent: Option<&str>) -> Result<Filter, FilterError> {
        let mut filter = self.written(agent)?;
        let mut expressions = Vec::new();
        if let Some(expression) = filter.compound.drain(..).flatten().next() {
            expressions.push(for_nodes(&expression)?);
        }
        for fact in std::mem::take(&mut filter.fact) {
            match exact(&fact)? {
                Some(expression) => expressions.push(expression),
                None => filter.fact.push(fact),
            }
        }
        filter.compound.extend(all_of(expressions).map(|expression| vec![expression]));
        Ok(filter)
    }

    /// Returns the same conditions as the user wrote them, for sources that are not nodes.
    pub(crate) fn written(&self, agent: Option<&str>) -> Result<Filter, FilterError> {
        let facts = given(&self.facts).map(parse_fact).collect::<Result<_, _>>()?;
        let mut filter = Filter { fact: facts, ..Filter::default() };
        filter.class.extend(given(&self.classes).map(str::to_owned));
        for word in self.combined.iter().flat_map(|words| words.split_whitespace()) {
            match parse_fact(word) {
                Ok(fact) => filter.fact.push(fact),
                Err(_) => filter.class.push(word.to_owned()),
            }
        }
        filter.agent.extend(given(&self.agents).map(str::to_owned));
        filter.identity.extend(given(&self.identities).map(str::to_owned));
        check(&filter)?;
        let expression = self.compound.as_deref().filter(|text| !text.trim().is_empty());
        filter.compound.extend(expression.map(|expression| vec![expression.to_owned()]));
        filter.agent.extend(agent.map(str::to_owned));
        Ok(filter)
    }
}

fn check(filter: &Filter) -> Result<(), FilterError> {
    filter.fact.iter().try_for_each(check_wildcard)?;
    for word in filter.class.iter().chain(&filter.agent).filter(|word| is_regex(word)) {
        check_regex(word)?;
    }
    for identity in &filter.identity {
        if let Some(query) = identity.strip_prefix("pql:") {
            return Err(FilterError::Query { query: query.trim().to_owned() });
        }
        match is_regex(identity) {
            true => check_regex(identity)?,
            false if is_range(identity) => {
                return Err(FilterError::Range { range: identity.clone() });
            }
            false if identity.contains(LIST_SYNTAX) || identity.contains(',') => {
                return Err(FilterError::Identities { name: identity.clone() });
            }
            false => drop(Identity::try_from(identity.as_str())?),
        }
    }
    Ok(())
}

/// Joins expressions into one that requires all of them. Nodes do not require this themselves: of
/// several expressions, it is enough for them if the majority holds (go-choria `filter/compound`).
fn all_of(mut expressions: Vec<String>) -> Option<String> {
    match expressions.len() {
        0 | 1 => expressions.pop(),
        // The closing bracket starts a new line, because the expression may end with a comment.
        _ => Some(format!("({}\n)", expressions.join("\n) && ("))),
    }
}

/// Returns true if nodes read a word as a regular expression.
fn is_regex(word: &str) -> bool {
    word.len() > 1 && word.starts_with('/') && word.ends_with('/')
}

/// The reason why ranges are refused, and what to do instead. The option that reads the pipe follows.
pub(crate) const RANGE_ADVICE: &str = "because a printed list may be cut; to select the nodes of a row, ask the question with --show-if OUTPUT=VALUE -j, and pipe that into this command with";

/// Returns true if a word has numbers in brackets, as in `web[01-18,28].eu`.
pub(crate) fn is_range(word: &str) -> bool {
    let mut lists = word.split('[').skip(1).filter_map(|rest| Some(rest.split_once(']')?.0));
    lists.any(|list| {
        list.starts_with(|first: char| first.is_ascii_digit())
            && list.chars().all(|it| it.is_ascii_digit() || matches!(it, '-' | ','))
    })
}

/// Returns the identities of a filter that consists only of literal identities and `agent`. Such a
/// filter needs no discovery.
pub(crate) fn literal_identities<'a>(filter: &'a Filter, agent: &str) -> Option<&'a [String]> {
    let only_identities = filter.fact.is_empty()
        && filter.class.is_empty()
        && filter.compound.is_empty()
        && filter.agent.iter().all(|wanted| wanted == agent);
    filter.names().filter(|_| only_identities)
}

/// Returns the only nodes that a filter can match, if it names them.
pub(crate) fn named_by(filter: &Filter) -> Option<Vec<Identity>> {
    filter.names()?.iter().map(|name| name.parse().ok()).collect()
}

/// Returns a function that is true for the names that may match one of a filter's identities. It is
/// true for all names if there are no identities.
pub(crate) fn matcher_for(identities: &[String]) -> impl Fn(&str) -> bool {
    let mut matches_all = identities.is_empty();
    let mut literals = BTreeSet::new();
    let mut expressions = Vec::new();
    for identity in identities {
        match Pattern::of(identity) {
            Pattern::Text(name) => drop(literals.insert(name)),
            Pattern::Regex(body) => match Regex::new(body) {
                Ok(expression) => expressions.push(expression),
                // Choria's nodes may understand an expression that this program does not.
                Err(_) => matches_all = true,
            },
        }
    }
    move |name: &str| {
        matches_all
            || literals.contains(name)
            || expressions.iter().any(|expression| expression.is_match(name))
    }
}

/// Returns true if a filter has conditions that only a node can check, such as facts and classes.
pub(crate) fn has_conditions(filter: &Filter) -> bool {
    // A region's list can be searched for one agent.
    !has_only_names_and_agents(filter) || filter.agent.len() > 1
}

pub(crate) fn has_only_names_and_agents(filter: &Filter) -> bool {
    Filter { agent: Vec::new(), identity: Vec::new(), ..filter.clone() }.is_empty()
}

fn given(texts: &[String]) -> impl Iterator<Item = &str> {
    texts.iter().map(String::as_str).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combined_words_are_facts_or_classes() {
        let words = FilterWords {
            combined: vec!["country=mt  one /two/".into()],
            compound: Some("with('three')".into()),
            ..FilterWords::default()
        };

        let filter = words.filter(Some("rpcutil")).unwrap();

        assert_eq!(filter.fact.len(), 1);
        assert_eq!(filter.class, ["one", "/two/"]);
        assert_eq!(filter.agent, ["rpcutil"]);
        assert_eq!(filter.compound, [["with('three')"]]);
    }

    #[test]
    fn several_expressions_become_one_that_holds_where_all_do() {
        let words = FilterWords {
            facts: vec!["os!=/deb/".into(), "country=mt".into()],
            combined: vec!["up!=false".into()],
            compound: Some("with('a') or with('b') // c".into()),
            ..FilterWords::default()
        };

        let filter = words.filter(None).unwrap();

        assert_eq!(filter.fact.len(), 1);
        let [expressions] = &*filter.compound else { panic!("{:?}", filter.compound) };
        let [expression] = &**expressions else { panic!("{expressions:?}") };
        assert!(expression.starts_with("(with('a') or with('b') // c\n) && ((fact(\"os\")"));
        assert_eq!(expression.matches("\n) && (").count(), 2);
    }

    #[test]
    fn words_that_nodes_would_pass_over_are_refused() {
        let words = |words: FilterWords| words.filter(None).unwrap_err().to_string();
        let list = |text: &str| vec![text.to_owned()];
        for error in [
            words(FilterWords { classes: list("/apa(che/"), ..Default::default() }),
            words(FilterWords { identities: list("/[/"), ..Default::default() }),
            words(FilterWords { identities: list("web*"), ..Default::default() }),
            words(FilterWords { identities: list("n1 n2"), ..Default::default() }),
            words(FilterWords { identities: list("n1,n2"), ..Default::default() }),
            words(FilterWords { identities: list("//"), ..Default::default() }),
            words(FilterWords { facts: list("role=//"), ..Default::default() }),
            words(FilterWords { combined: list("os!=/(/"), ..Default::default() }),
        ] {
            assert!(
                error.contains("is not a regular expression")
                    || error.contains("is not an identity")
            );
        }
    }

    #[test]
    fn a_range_is_refused_with_the_way_to_select_its_nodes() {
        let filter = |name: &str| {
            FilterWords { identities: vec![name.to_owned()], ..Default::default() }.filter(None)
        };
        for range in ["web[01-18].ap", "web[1,3]", "db1 web[1-2,7].example.net"] {
            let error = filter(range).unwrap_err().to_string();
            assert!(error.contains("a range") && error.contains("--show-if"), "{error}");
        }
        assert!(filter("/web[1-3]/").is_ok());
    }

    #[test]
    fn literal_identities_need_no_discovery() {
        let parse = |words: FilterWords| words.filter(Some("rpcutil")).unwrap();
        let identities = vec!["n1.example.net".to_owned()];
        let literal = parse(FilterWords { identities: identities.clone(), ..Default::default() });
        let regex = parse(FilterWords { identities: vec!["/n/".into()], ..Default::default() });
        let more = parse(FilterWords {
            identities: identities.clone(),
            classes: vec!["one".into()],
            ..Default::default()
        });

        assert_eq!(literal_identities(&literal, "rpcutil"), Some(&*identities));
        assert_eq!(literal_identities(&regex, "rpcutil"), None);
        assert_eq!(literal_identities(&more, "rpcutil"), None);
        assert_eq!(literal_identities(&parse(FilterWords::default()), "rpcutil"), None);
    }
}
