//! Checks the expressions of `-S` before nodes receive them, because nodes silently ignore
//! expressions that they cannot parse.

mod syntax;
mod token;

use super::{check_regex, check_wildcard, exact, parse_fact};
use token::{Lexeme, Token};

/// An expression that nodes cannot parse.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot parse the expression {text:?}: {detail}")]
pub struct ExpressionError {
    /// The expression.
    pub text: String,
    /// The cause and its position.
    pub detail: String,
}

/// Returns the expression to send to nodes. Nodes misinterpret some conditions in `with("…")`.
/// These are replaced by longer expressions with the intended meaning. Everything else stays as
/// written.
pub(crate) fn for_nodes(text: &str) -> Result<String, ExpressionError> {
    let wrong = |(at, why): (usize, String)| {
        let character = text.get(..at).map_or(0, |before| before.chars().count()) + 1;
        let detail = format!("{why} (character {character})");
        ExpressionError { text: text.to_owned(), detail }
    };
    let lexemes = token::tokens(text).map_err(wrong)?;
    syntax::check(&lexemes, text.len()).map_err(wrong)?;
    if let [Lexeme { token: Token::Text(only), .. }] = &*lexemes {
        return Err(wrong((0, format!("it is only a string; write with({only:?})"))));
    }
    for pair in lexemes.windows(2) {
        if let [
            Lexeme { token: Token::Word("matches"), .. },
            Lexeme { token: Token::Text(regex), at },
        ] = pair
        {
            check_regex(regex).map_err(|error| wrong((at.start, error.to_string())))?;
        }
    }
    let mut spelt = String::new();
    let mut done = 0;
    for call in lexemes.windows(4) {
        let Some(condition) = with(call) else { continue };
        let [first, .., last] = call else { continue };
        let better = match parse_fact(condition) {
            Ok(fact) => {
                check_wildcard(&fact)
                    .map_err(|error| wrong((first.at.start, error.to_string())))?;
                exact(&fact)
            }
            Err(_) => check_regex(condition).map(|()| None),
        };
        let better = better.map_err(|error| wrong((first.at.start, error.to_string())))?;
        if let Some(better) = better {
            spelt.push_str(text.get(done..first.at.start).unwrap_or_default());
            spelt.push_str(&better);
            done = last.at.end;
        }
    }
    spelt.push_str(text.get(done..).unwrap_or_default());
    Ok(spelt)
}

/// Returns the condition in a call of `with("…")`.
fn with<'a>(call: &'a [Lexeme<'_>]) -> Option<&'a str> {
    let [name, open, condition, close] = call else { return None };
    let is_with = name.token == Token::Name("with")
        && open.token == Token::Sign("(")
        && close.token == Token::Sign(")");
    let Token::Text(text) = &condition.token else { return None };
    is_with.then_some(text.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_of_choria_s_documentation_go_as_they_are() {
        for text in [
            r#"((with("customer=acme") && with("environment=staging") || with("environment=development")) && with("/apache/"))"#,
            "with('apache') and\n  with('/t.sting/') and // class or agent\n  with('fnumber=1.2')",
            "fact('nested.string') matches('h.llo') and include(fact('sarray'), '1')",
            "include(fact('iarray'), 1) or !!with('x') or not (with('y'))",
            r#"semver(fact("version"), ">= 1.4, < 2") && fact("os")?.family ?? "x" == "Debian""#,
            r#"any(classes, {# startsWith "role"}) or len(agents[1:]) > 2 or "a" not in classes"#,
            r#"let x = fact("a"); x == 1 ? true : false"#,
        ] {
            assert_eq!(for_nodes(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn what_is_no_expression_is_refused_with_the_place_and_a_way_out() {
        for (text, detail) in [
            ("country=uk and apache", r#"write with("country=uk") (character 1)"#),
            ("with('a') = true", r#"for a fact, write with("country=uk") (character 11)"#),
            (r#"with("os.family=Debian""#, "a ( is not closed (character 24)"),
            ("apache and mysql", r#"write with("apache") (character 1)"#),
            ("'apache'", r#"write with("apache")"#),
            (r#"with("/web\d/")"#, r"invalid escape sequence \d; write \\d (character 11)"),
            (r#"with("a"#, "does not end"),
            (r#"with("a") and"#, "the expression is incomplete"),
            (r#"with("a") with("b")"#, "unexpected with"),
            (r#"with("a"))"#, "unexpected )"),
            (r#"with("/(/")"#, "regular expression"),
            (r#"fact("a") matches "[""#, "regular expression"),
            ("", "the expression is incomplete"),
        ] {
            let error = for_nodes(text).unwrap_err();
            assert!(error.detail.contains(detail), "{text}: {error}");
        }
    }

    #[test]
    fn conditions_that_nodes_misread_are_spelt_out() {
        let spelt = for_nodes(r#"with("a") && with("os.family!=/deb/") || with('b')"#).unwrap();
        assert!(spelt.starts_with(r#"with("a") && (fact("os.family") != nil && "#), "{spelt}");
        assert!(spelt.ends_with(" || with('b')"), "{spelt}");
        let after_a_name = for_nodes(r#"let ü = 1; with("os.family!=/deb/")"#).unwrap();
        assert!(after_a_name.starts_with(r#"let ü = 1; (fact("#), "{after_a_name}");
    }
}
