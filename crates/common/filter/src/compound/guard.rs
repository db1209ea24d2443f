//! The check that an expression is cheap to evaluate. Callers write the expressions, and the
//! library does not limit time and memory.
//!
//! An expression is rejected if its values can grow beyond its own text. That excludes ranges,
//! variables (`let`), functions that build texts or lists from others, and more than two
//! predicates. Nesting is limited, because evaluation is recursive.

/// The limit for names, numbers and signs in an expression.
const TOKENS_MAX: usize = 256;

/// The limit for nested brackets.
const DEPTH_MAX: usize = 16;

/// The limit for nested square brackets. The library parses their content once for each form that
/// it may have, so each level doubles the time.
const SQUARE_DEPTH_MAX: usize = 4;

/// The limit for functions with a predicate. Each may run over a whole list for every element of
/// another list.
const PREDICATES_MAX: usize = 2;

/// The functions whose result is not larger than their arguments.
const FUNCTIONS: [&str; 30] = [
    "with",
    "fact",
    "include",
    "semver",
    "len",
    "lower",
    "upper",
    "trim",
    "trimPrefix",
    "trimSuffix",
    "hasPrefix",
    "hasSuffix",
    "indexOf",
    "lastIndexOf",
    "int",
    "float",
    "string",
    "abs",
    "ceil",
    "floor",
    "round",
    "min",
    "max",
    "first",
    "last",
    "get",
    "keys",
    "values",
    "type",
    "not",
];

/// The functions that take a predicate.
const PREDICATES: [&str; 7] = ["all", "any", "none", "one", "filter", "count", "find"];

/// The operators that are words. Like functions, they may be followed by a bracket.
const WORDS: [&str; 8] =
    ["and", "or", "in", "matches", "contains", "startsWith", "endsWith", "not"];

/// Checks that the expression is cheap to evaluate. The error names the part that is not.
pub(super) fn check(expression: &str) -> Result<(), String> {
    let tokens = tokens(expression).ok_or("a string that does not end")?;
    if tokens.len() > TOKENS_MAX {
        return Err(format!("more than {TOKENS_MAX} names, numbers and signs"));
    }
    if tokens.windows(2).any(|pair| matches!(pair, [Token::Sign('.'), Token::Sign('.')])) {
        return Err("a range (..)".to_owned());
    }
    if tokens.contains(&Token::Word("let")) {
        return Err("a variable (let)".to_owned());
    }
    if depth(&tokens, &['(', '[', '{'], &[')', ']', '}']) > DEPTH_MAX {
        return Err(format!("more than {DEPTH_MAX} nested brackets"));
    }
    if depth(&tokens, &['['], &[']']) > SQUARE_DEPTH_MAX {
        return Err(format!("more than {SQUARE_DEPTH_MAX} nested square brackets"));
    }
    check_calls(&tokens)
}

/// A part of an expression. String literals are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token<'a> {
    /// A name or a number.
    Word(&'a str),
    /// Any other character except white space.
    Sign(char),
}

/// Returns the tokens outside string literals, or `None` if a literal is not closed.
fn tokens(expression: &str) -> Option<Vec<Token<'_>>> {
    let mut tokens = Vec::new();
    let mut rest = expression;
    while let Some(c) = rest.chars().next() {
        let length = if matches!(c, '"' | '\'' | '`') {
            text_length(rest, c)?
        } else if is_word(c) {
            let length = rest.find(|c| !is_word(c)).unwrap_or(rest.len());
            tokens.extend(rest.get(..length).map(Token::Word));
            length
        } else {
            tokens.extend((!c.is_whitespace()).then_some(Token::Sign(c)));
            c.len_utf8()
        };
        rest = rest.get(length..)?;
    }
    Some(tokens)
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the length of the string literal at the start of `rest`, with its quotes. In backquotes,
/// a backslash is an ordinary character.
fn text_length(rest: &str, quote: char) -> Option<usize> {
    let mut escaped = false;
    for (at, c) in rest.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' if quote != '`' => escaped = true,
            _ if c == quote => return Some(at + c.len_utf8()),
            _ => {}
        }
    }
    None
}

/// Returns the maximum nesting of brackets of these kinds.
fn depth(tokens: &[Token<'_>], opening: &[char], closing: &[char]) -> usize {
    let (mut depth, mut deepest) = (0_usize, 0);
    for token in tokens {
        match token {
            Token::Sign(sign) if opening.contains(sign) => depth += 1,
            Token::Sign(sign) if closing.contains(sign) => depth = depth.saturating_sub(1),
            Token::Sign(_) | Token::Word(_) => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}

/// Checks that all called functions are known, and that at most [`PREDICATES_MAX`] of them take a
/// predicate.
fn check_calls(tokens: &[Token<'_>]) -> Result<(), String> {
    let calls = tokens.windows(2).filter_map(|pair| match pair {
        [Token::Word(name), Token::Sign('(')] => Some(*name),
        _ => None,
    });
    let (predicates, others): (Vec<&str>, Vec<&str>) =
        calls.partition(|name| PREDICATES.contains(name));
    if let Some(name) =
        others.iter().find(|name| !FUNCTIONS.contains(name) && !WORDS.contains(name))
    {
        return Err(format!("the function {name}"));
    }
    if predicates.len() > PREDICATES_MAX {
        let names = predicates.join(", ");
        return Err(format!("more than {PREDICATES_MAX} functions with a condition ({names})"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_people_write_is_evaluated() {
        for expression in [
            r#"with("country=mt") && !with("/we..b/")"#,
            r#"fact("os.family") == "Debian" and (fact("mem") > 512 or not ("x" in classes))"#,
            r#"any(classes, {# startsWith "role"}) && len(agents) > 3"#,
            r#"facts["os"]["release"][classes[0]] in [["a"], ["b"]]"#,
            r#"semver(fact("v"), ">= 1.2") || lower(facts.name) matches "^a..z$""#,
        ] {
            assert_eq!(check(expression), Ok(()), "{expression}");
        }
    }

    #[test]
    fn what_may_grow_is_not() {
        let deep = format!("{}true{}", "(".repeat(100), ")".repeat(100));
        for expression in [
            "len(1..9223372036854775807) > 0",
            r#"len(repeat("a", 1000000)) > 0"#,
            r#"let a = "aaaa"; let b = a + a; len(b) > 0"#,
            "any(classes, {any(classes, {any(classes, {true})})})",
            r#"len(replace("aaa", "a", "bbb")) > 0"#,
            r#"with("unfinished"#,
            &"!".repeat(300),
            &deep,
            "agents[agents[agents[agents[agents[0]]]]]",
        ] {
            assert!(check(expression).is_err(), "{expression}");
        }
    }
}
