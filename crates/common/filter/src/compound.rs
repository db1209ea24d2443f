//! Compound filters: expressions in the language of `expr` (go-choria `filter/compound`).
//!
//! Supported are the operators and literals of the language except ranges, the variables `agents`,
//! `classes` and `facts`, the functions `with`, `fact`, `include` and `semver`, and those functions
//! of the language that cost little (see `guard`). Data plugins are not supported.

mod guard;
mod version;

use std::panic::{AssertUnwindSafe, catch_unwind};

use expr::{Context, Environment, Program, Value};

use super::{Pattern, Profile, condition, lookup, pattern};

/// The limit in bytes for an expression. Longer ones do not match. Command lines of clients are far
/// shorter.
const EXPRESSION_BYTES_MAX: usize = 4096;

/// A parsed expression.
#[derive(Debug)]
pub(super) struct Expression<'t> {
    text: &'t str,
    /// The error names the part that is invalid or too expensive. The expression is then true for no
    /// node.
    program: Result<Program, String>,
}

impl<'t> Expression<'t> {
    pub(super) fn parse(text: &'t str) -> Self {
        Self { text, program: compile(text) }
    }

    /// Returns the part of the expression that cannot be evaluated, if it has one.
    pub(super) fn unsupported(&self) -> Option<&str> {
        self.program.as_ref().err().map(String::as_str)
    }

    /// Returns true if the expression is true for this node. An expression that fails, or has
    /// another type of result, does not match. Neither does one that uses a value that could not be
    /// read, because otherwise its opposite would match.
    pub(super) fn is_true(&self, profile: &Profile<'_>) -> bool {
        self.evaluate(profile) == Ok(true)
    }

    /// Returns the result for this node, or the reason why the expression fails.
    pub(super) fn evaluate(&self, profile: &Profile<'_>) -> Result<bool, String> {
        let program = self.program.as_ref().map_err(|part| format!("{part} is not supported"))?;
        if profile.unknown.uses_unreadable(self.text) {
            return Err("it uses a value that could not be read".to_owned());
        }
        evaluate(program, profile)
    }
}

fn compile(text: &str) -> Result<Program, String> {
    if text.len() > EXPRESSION_BYTES_MAX {
        return Err(format!("more than {EXPRESSION_BYTES_MAX} bytes"));
    }
    guard::check(text)?;
    // The library panics on some valid expressions, such as `{a: -1}`.
    let parsed = catch_unwind(|| expr::compile(text).ok());
    parsed.ok().flatten().ok_or_else(|| format!("the syntax of {text:?}"))
}

fn evaluate(program: &Program, profile: &Profile<'_>) -> Result<bool, String> {
    let mut environment = Environment::new();
    environment.add_function("with", |call| with(&call.args, profile));
    environment.add_function("fact", |call| fact(&call.args, profile));
    environment.add_function("include", |call| include(&call.args));
    environment.add_function("semver", |call| semver(&call.args));
    let mut variables = Context::default();
    variables.insert("agents", profile.agents.to_vec());
    variables.insert("classes", profile.classes.to_vec());
    if let Ok(facts) = expr::to_value(profile.facts) {
        variables.insert("facts", facts);
    }
    // The library may panic here too. Everything that it used is dropped afterwards.
    let result = catch_unwind(AssertUnwindSafe(|| environment.run(program, &variables)));
    match result {
        Ok(Ok(Value::Bool(holds))) => Ok(holds),
        Ok(Ok(_)) => Err("its result is neither true nor false".to_owned()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("its evaluation failed".to_owned()),
    }
}

/// Implements `with`. `with("country=mt")` is true if the fact matches. `with("apache")` and
/// `with("/^apa/")` are true if the node has such a class or agent.
fn with(arguments: &[Value], profile: &Profile<'_>) -> expr::Result<Value> {
    let [Value::String(wanted)] = arguments else {
        return wrong_use("with");
    };
    let holds = match condition::parse(wanted) {
        Some(filter) => {
            known_fact(&filter.fact, profile)?;
            super::fact_matches(&filter, profile.facts)
        }
        None if has_class_or_agent(wanted, profile) => true,
        None if profile.unknown.class_is_unreadable(wanted) => return unreadable(wanted),
        None => false,
    };
    Ok(Value::Bool(holds))
}

fn has_class_or_agent(wanted: &str, profile: &Profile<'_>) -> bool {
    match Pattern::of(wanted) {
        Pattern::Text(_) => profile.has_class(wanted) || profile.has_agent(wanted),
        Pattern::Regex(body) => {
            pattern::regex_finds_any_case(body, profile.classes)
                || pattern::regex_finds(body, profile.agents)
        }
    }
}

/// Implements `fact("os.family")`, which returns the fact or nil.
fn fact(arguments: &[Value], profile: &Profile<'_>) -> expr::Result<Value> {
    let [Value::String(path)] = arguments else {
        return wrong_use("fact");
    };
    known_fact(path, profile)?.map_or(Ok(Value::Nil), |fact| expr::to_value(&fact))
}

/// Returns the fact at `path`, or an error if it could not be read.
fn known_fact(path: &str, profile: &Profile<'_>) -> expr::Result<Option<serde_json::Value>> {
    let fact = lookup(path, profile.facts);
    match profile.unknown.fact_is_unreadable(path, fact.is_some()) {
        true => unreadable(path),
        false => Ok(fact),
    }
}

/// Implements `include(classes, "apache")`, which is true if the list contains the text.
fn include(arguments: &[Value]) -> expr::Result<Value> {
    match arguments {
        [Value::Array(list), Value::String(_)] => {
            let wanted = arguments.last();
            Ok(Value::Bool(list.iter().any(|item| Some(item) == wanted)))
        }
        _ => wrong_use("include"),
    }
}

/// Implements `semver("1.2.3", ">= 1.0.0")`, which is true if the version satisfies the constraint.
fn semver(arguments: &[Value]) -> expr::Result<Value> {
    let [Value::String(version), Value::String(constraint)] = arguments else {
        return wrong_use("semver");
    };
    match version::satisfies(version, constraint) {
        Some(within) => Ok(Value::Bool(within)),
        None => wrong_use("semver"),
    }
}

fn unreadable<T>(name: &str) -> expr::Result<T> {
    Err(expr::Error::ExprError(format!("{name} could not be read")))
}

fn wrong_use(function: &str) -> expr::Result<Value> {
    Err(expr::Error::ExprError(format!("{function}: wrong arguments")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::UnknownValues;
    use serde_json::json;

    fn holds(expression: &str) -> bool {
        let facts = json!({"country": "mt", "mem": 512, "version": "1.4.2", "up": true});
        let profile = Profile {
            identity: "n1",
            agents: &["rpcutil".to_owned()],
            classes: &["one".to_owned()],
            facts: &facts,
            unknown: &UnknownValues::default(),
        };
        Expression::parse(expression).is_true(&profile)
    }

    #[test]
    fn what_rests_on_a_lost_value_does_not_match_and_neither_does_its_opposite() {
        let facts = json!({"country": "mt"});
        let unknown =
            UnknownValues { facts: vec![vec!["env".to_owned()]], ..UnknownValues::default() };
        let profile =
            Profile { identity: "n1", agents: &[], classes: &[], facts: &facts, unknown: &unknown };
        let is_true = |text: &str| Expression::parse(text).is_true(&profile);
        for lost in [r#"with("env=production")"#, r#"fact("env") == "x""#, "facts.env == 'x'"] {
            assert!(!is_true(lost) && !is_true(&format!("!({lost})")), "{lost}");
        }
        assert!(is_true(r#"with("country=mt") && !with("web")"#));
        assert!(is_true("facts.country == 'mt'"));
    }

    #[test]
    fn with_asks_for_facts_classes_and_agents() {
        assert!(holds(r#"with("country=mt") && !with("two")"#));
        assert!(holds(r#"with("/rpc/") and with("one")"#));
        assert!(holds(r#"with("mem>=512") || false"#));
        assert!(holds(r#"with("country=/^M/")"#));
    }

    #[test]
    fn facts_classes_and_agents_are_at_hand() {
        assert!(holds(r#"fact("country") == "mt" && fact("mem") > 500"#));
        assert!(holds(r#"facts.country == "mt" && include(classes, "one")"#));
        assert!(holds(r#""rpcutil" in agents && fact("nosuch") == nil"#));
    }

    #[test]
    fn versions_are_compared_with_constraints() {
        assert!(holds(r#"semver(fact("version"), ">= 1.4, < 2")"#));
        assert!(!holds(r#"semver(fact("version"), "^2")"#));
    }

    #[test]
    fn the_longest_chains_that_are_let_through_can_be_evaluated() {
        assert!(holds(&format!("{}1 > 0", "1+".repeat(125))));
        assert!(holds(&format!("{}true", "false || ".repeat(84))));
        // The library may reject these expressions, but they must not exhaust the stack.
        for chain in ["!", "not ", "-", "true ? false : ", "facts."] {
            holds(&format!("{}true", chain.repeat(250 / chain.split_whitespace().count())));
        }
        assert!(holds(&format!("{}true{}", "(".repeat(16), ")".repeat(16))));
    }

    #[test]
    fn an_expression_that_makes_the_library_panic_does_not_match() {
        assert!(holds("{a: 1}.a == 1"));
        for expression in ["{a: -1}.a == -1", "{a: !up}.a == false", "true || {a: -1}.a == 1"] {
            assert!(!holds(expression), "{expression}");
        }
    }

    #[test]
    fn what_fails_or_is_no_boolean_does_not_match() {
        assert!(!holds("with("));
        assert!(!holds(r#"fact("country")"#));
        assert!(!holds("nosuch(1)"));
        assert!(!holds(&format!("true {}", " ".repeat(EXPRESSION_BYTES_MAX))));
    }
}
