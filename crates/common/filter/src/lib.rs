//! Choria's filters, which select the nodes that a request is for.
//!
//! Nodes use them for the requests that they receive, and clients for inventory files.
//!
//! Every non-empty list of a filter must match, in the order identity, agent, class, fact, compound
//! (go-choria `filter/**`). A condition that cannot be evaluated does not match.

mod compound;
pub mod condition;
mod fact;
mod path;
mod pattern;
mod unknown;

use antiphon_wire::Filter;
use serde_json::Value;

use compound::Expression;
pub use fact::{compare, matches as fact_matches};
use path::meets as path_meets;
pub use path::{lookup, names};
pub use pattern::{Pattern, regex_matches_any_case};
pub use unknown::{Rest, UnknownValues};

/// The state of a node that filters are compared with.
#[derive(Clone, Copy, Debug)]
pub struct Profile<'a> {
    /// The node's name.
    pub identity: &'a str,
    /// The names of its agents.
    pub agents: &'a [String],
    /// Its classes in configuration management.
    pub classes: &'a [String],
    /// All facts, as an object.
    pub facts: &'a Value,
    /// The facts and classes that could not be read.
    pub unknown: &'a UnknownValues,
}

/// A filter for many nodes, whose expressions are parsed only once.
#[derive(Debug)]
pub struct Matcher<'f> {
    filter: &'f Filter,
    expressions: Vec<Expression<'f>>,
}

impl<'f> Matcher<'f> {
    /// Parses the expressions of a filter.
    pub fn new(filter: &'f Filter) -> Self {
        let expressions = filter.compound.iter().flatten();
        Self { filter, expressions: expressions.map(|text| Expression::parse(text)).collect() }
    }

    /// Returns a part of the expressions that cannot be evaluated, such as "the function map". A
    /// filter that has one matches no node.
    pub fn unsupported(&self) -> Option<&str> {
        self.expressions.iter().find_map(Expression::unsupported)
    }

    /// Returns true if the filter matches a node.
    pub fn evaluate(&self, node: &Profile<'_>) -> Result<bool, String> {
        let mut expressions = self.expressions.iter();
        expressions.try_fold(node.matches_lists(self.filter), |holds, expression| {
            Ok(holds && expression.evaluate(node)?)
        })
    }
}

impl Profile<'_> {
    /// Returns true if `filter` matches this node.
    pub fn matches(&self, filter: &Filter) -> bool {
        let mut expressions = filter.compound.iter().flatten();
        self.matches_lists(filter) && expressions.all(|text| Expression::parse(text).is_true(self))
    }

    /// Returns true if all lists except the expressions match this node.
    fn matches_lists(&self, filter: &Filter) -> bool {
        self.identity_matches(&filter.identity)
            && filter.agent.iter().all(|agent| self.has_agent(agent))
            && filter.class.iter().all(|class| self.has_class(class))
            && filter.fact.iter().all(|fact| fact_matches(fact, self.facts))
    }

    /// Returns true if one of the identities matches this node, or if there are none.
    fn identity_matches(&self, identities: &[String]) -> bool {
        identities.is_empty()
            || identities.iter().any(|wanted| match Pattern::of(wanted) {
                Pattern::Text(name) => name == self.identity,
                Pattern::Regex(body) => pattern::regex_matches(body, self.identity),
            })
    }

    fn has_agent(&self, wanted: &str) -> bool {
        match Pattern::of(wanted) {
            Pattern::Text(name) => self.agents.iter().any(|agent| agent == name),
            Pattern::Regex(body) => pattern::regex_finds(body, self.agents),
        }
    }

    fn has_class(&self, wanted: &str) -> bool {
        match Pattern::of(wanted) {
            Pattern::Text(name) => {
                let name = name.to_lowercase();
                self.classes.contains(&name)
            }
            Pattern::Regex(body) => pattern::regex_finds_any_case(body, self.classes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn matches(filter: Filter) -> bool {
        let facts = json!({"country": "mt", "os": {"family": "Debian"}, "mem": 512});
        let profile = Profile {
            identity: "n1.example.net",
            agents: &["discovery".to_owned(), "rpcutil".to_owned()],
            classes: &["one".to_owned(), "Two".to_owned()],
            facts: &facts,
            unknown: &UnknownValues::default(),
        };
        profile.matches(&filter)
    }

    fn texts(values: &[&str]) -> Vec<String> {
        values.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn an_empty_filter_is_for_everyone() {
        assert!(matches(Filter::default()));
    }

    #[test]
    fn one_of_several_identities_is_enough() {
        let identities = |names: &[&str]| Filter { identity: texts(names), ..Filter::default() };
        assert!(matches(identities(&["other", "n1.example.net"])));
        assert!(matches(identities(&["/^n\\d/"])));
        assert!(!matches(identities(&["N1.example.net"])));
        assert!(!matches(identities(&["/^N1/"])));
    }

    #[test]
    fn every_agent_must_be_there() {
        let agents = |names: &[&str]| Filter { agent: texts(names), ..Filter::default() };
        assert!(matches(agents(&["rpcutil", "/^disc/"])));
        assert!(!matches(agents(&["rpcutil", "nosuch"])));
    }

    #[test]
    fn a_class_is_lower_cased_before_it_is_compared() {
        let classes = |names: &[&str]| Filter { class: texts(names), ..Filter::default() };
        assert!(matches(classes(&["ONE"])));
        assert!(matches(classes(&["/tw/", "/O/"])));
        assert!(!matches(classes(&["two"])), "the file has Two, but the filter becomes two");
    }

    #[test]
    fn a_broken_expression_matches_nothing() {
        assert!(!matches(Filter { identity: texts(&["/(/"]), ..Filter::default() }));
        assert!(!matches(Filter { agent: texts(&["/[/"]), ..Filter::default() }));
    }
}
