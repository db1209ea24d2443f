//! The conditions of a policy line on facts and classes. They form a list, or an expression with
//! `and`, `or`, `not` and brackets.
//!
//! As in the plugin, `and` and `or` have the same precedence and are evaluated from left to right
//! (choria-io/mcorpc-ruby-support `matcher/parser.rb`).

mod token;

use antiphon_wire::FactFilter;

use super::words::{all, any};
use crate::filter::{Pattern, Profile, compare, condition, lookup, regex_matches_any_case};
use token::{Token, tokens};

/// The limit for nested brackets and negations.
const DEPTH_MAX: usize = 32;

/// A condition on the facts and classes of a node.
#[derive(Debug)]
pub(super) enum Condition {
    Always,
    Fact(FactFilter),
    /// The name of a class, or a regular expression between slashes.
    Class(String),
    /// A value of a data plugin. This node has no data plugins, so the result is unknown.
    Data(String),
    Not(Box<Condition>),
    /// The first condition, and further conditions with the operators before them.
    Joined(Box<Condition>, Vec<(Joint, Condition)>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Joint {
    And,
    Or,
}

/// The conditions that are allowed in a list without `and`, `or`, `not` and brackets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Facts,
    Classes,
    Any,
}

impl Condition {
    /// Parses a field of a line.
    pub(super) fn parse(field: &str, kind: Kind) -> Result<Self, String> {
        if field.trim() == "*" {
            return Ok(Self::Always);
        }
        let tokens = tokens(field)?;
        let words = tokens.iter().map(|token| {
            let Token::Word(word) = token else { return None };
            Some(word.as_str())
        });
        if let Some(words) = words.collect::<Option<Vec<_>>>() {
            return list(&words, kind);
        }
        let mut parser = Parser { tokens: tokens.into_iter().peekable(), depth: 0 };
        let condition = parser.joined()?;
        match parser.tokens.next() {
            None => Ok(condition),
            Some(token) => Err(format!("expected `and` or `or`, found {token}")),
        }
    }

    /// Returns true if the condition holds, or `None` if that is unknown.
    pub(super) fn holds(&self, profile: &Profile<'_>) -> Option<bool> {
        match self {
            Self::Always => Some(true),
            Self::Fact(filter) => {
                let fact = lookup(&filter.fact, profile.facts);
                let is_known = !profile.unknown.fact_may_differ(&filter.fact, fact.is_some());
                is_known.then(|| fact.is_some_and(|f| compare(&f, &filter.operator, &filter.value)))
            }
            Self::Class(wanted) => {
                let has = |class: &String| match Pattern::of(wanted) {
                    Pattern::Text(name) => class.to_lowercase() == name.to_lowercase(),
                    Pattern::Regex(body) => regex_matches_any_case(body, class),
                };
                let found = profile.classes.iter().any(has);
                (found || !profile.unknown.class_may_differ(wanted)).then_some(found)
            }
            Self::Data(_) => None,
            Self::Not(condition) => condition.holds(profile).map(|holds| !holds),
            Self::Joined(first, others) => {
                others.iter().fold(first.holds(profile), |before, (joint, next)| match joint {
                    Joint::And => all([before, next.holds(profile)]),
                    Joint::Or => any([before, next.holds(profile)]),
                })
            }
        }
    }

    /// Returns a description of the first misleading part, such as a call of a data plugin.
    pub(super) fn warning(&self) -> Option<String> {
        match self {
            Self::Data(name) => Some(format!("{name} needs a data plugin, and this node has none")),
            Self::Not(condition) => condition.warning(),
            Self::Joined(first, others) => {
                first.warning().or_else(|| others.iter().find_map(|(_, next)| next.warning()))
            }
            Self::Always | Self::Fact(_) | Self::Class(_) => None,
        }
    }
}

/// Parses a list of conditions, all of which must hold.
fn list(words: &[&str], kind: Kind) -> Result<Condition, String> {
    let conditions = words.iter().map(|word| match (statement(word)?, kind) {
        (Condition::Fact(_), Kind::Classes) => {
            Err(format!("expected a class, found the fact {word:?}"))
        }
        (Condition::Class(_), Kind::Facts) => {
            Err(format!("{word:?} is not a condition on a fact (name=value)"))
        }
        (condition, _) => Ok((Joint::And, condition)),
    });
    Ok(Condition::Joined(Box::new(Condition::Always), conditions.collect::<Result<_, _>>()?))
}

/// Parses a condition on a fact, on a class, or on the value of a data plugin.
fn statement(word: &str) -> Result<Condition, String> {
    let is_expression = |text: &str| match Pattern::of(text) {
        Pattern::Regex(body) => regex::Regex::new(body).is_ok(),
        Pattern::Text(_) => true,
    };
    let is_class = |c: char| c.is_alphanumeric() || "_:.-".contains(c);
    if word.contains("()") || word.contains("('") || word.contains("(\"") {
        return Ok(Condition::Data(word.to_owned()));
    }
    if let (Pattern::Text(_), Some(filter)) = (Pattern::of(word), condition::parse_first(word)) {
        return match is_expression(&filter.value) && !filter.value.ends_with(',') {
            true => Ok(Condition::Fact(filter)),
            false => Err(format!("{word:?} has an invalid value")),
        };
    }
    let is_name = match Pattern::of(word) {
        Pattern::Regex(_) => is_expression(word),
        Pattern::Text(name) => name.chars().all(is_class) && !is_joint(name),
    };
    match is_name {
        true => Ok(Condition::Class(word.to_owned())),
        false => Err(format!("{word:?} is neither a condition on a fact (name=value) nor a class")),
    }
}

/// Returns true for `and`, `or` and `not`, also in capital letters. `AND` is not an operator, but
/// it is not the name of a class either.
fn is_joint(word: &str) -> bool {
    ["and", "or", "not"].iter().any(|joint| word.eq_ignore_ascii_case(joint))
}

struct Parser {
    tokens: std::iter::Peekable<std::vec::IntoIter<Token>>,
    depth: usize,
}

impl Parser {
    fn joined(&mut self) -> Result<Condition, String> {
        let first = self.operand()?;
        let mut others = Vec::new();
        while let Some(joint) = self.joint() {
            others.push((joint, self.operand()?));
        }
        Ok(Condition::Joined(Box::new(first), others))
    }

    fn joint(&mut self) -> Option<Joint> {
        let joint = match self.tokens.peek()? {
            Token::And => Joint::And,
            Token::Or => Joint::Or,
            Token::Not | Token::Open | Token::Close | Token::Word(_) => return None,
        };
        self.tokens.next();
        Some(joint)
    }

    fn operand(&mut self) -> Result<Condition, String> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(format!("more than {DEPTH_MAX} nested brackets and negations"));
        }
        let condition = match self.tokens.next() {
            Some(Token::Word(word)) => statement(&word)?,
            Some(Token::Not) => Condition::Not(Box::new(self.operand()?)),
            Some(Token::Open) => {
                let within = self.joined()?;
                match self.tokens.next() {
                    Some(Token::Close) => within,
                    _ => return Err("the closing bracket is missing".to_owned()),
                }
            }
            Some(token @ (Token::And | Token::Or | Token::Close)) => {
                return Err(format!("expected a fact or a class, found {token}"));
            }
            None => return Err("expected a fact or a class at the end".to_owned()),
        };
        self.depth -= 1;
        Ok(condition)
    }
}
