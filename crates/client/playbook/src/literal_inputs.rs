//! Refuses the value of an input if it would become code: in a script, a `select` or a `query`.
//!
//! With `echo "${inputs.password}"`, a shell turns `Xk3$vb9Qz` into `Xk3`. Quoting the value would not help,
//! because the right quoting depends on what the script does with it: a nested `sh -c` or a here-document reads
//! the text a second time. So a value passes only if it needs no quoting, or if the author has taken
//! responsibility for it: with `match` or `one_of`, or by making the input the whole script or expression.

use serde_json::Value;

use crate::{
    Input, Playbook,
    script::{Script, Shell, is_plain, scripts},
    template::{Piece, as_text, is_only, uses, valid_pieces},
};

const QUOTES_ADVICE: &str =
    r#"put the placeholder in single quotes, and give the input match: "[^']*""#;
/// The same for an expression, in which a backslash can escape the closing quote.
const EXPRESSION_ADVICE: &str =
    r#"put the placeholder in single quotes, and give the input match: "[^'\\\\]*""#;
const LIMITS_OF_ADVICE: &str =
    "that does not protect in ssh, a nested sh -c or a here-document, which need a narrow match";

impl Playbook {
    /// Checks that the value of an input stays text wherever the playbook uses it.
    pub(crate) fn check_stays_literal(
        &self,
        name: &str,
        input: &Input,
        value: &Value,
    ) -> Result<(), String> {
        let is_restricted = input.matches.is_some() || !input.one_of.is_empty();
        if is_restricted || !self.rules.are_of_0_12() {
            return Ok(());
        }
        let (placeholder, text) = (format!("inputs.{name}"), as_text(value));
        let subject = if input.secret { "has a value".to_owned() } else { format!("is {text:?},") };
        // A shell may split a secret at its blanks, and the mask would not recognise the pieces.
        let is_harmless = is_plain(&text) && !(input.secret && text.contains(' '));
        if !is_harmless && let Some((place, advice)) = self.use_in_script(name, &placeholder) {
            return Err(format!(
                "{subject} which a shell would interpret in {place}: to keep it whole, {advice}; {LIMITS_OF_ADVICE}"
            ));
        }
        for (set_name, set) in &self.nodes {
            for (key, written) in [("select", &set.select), ("query", &set.query)] {
                let Some(written) = written else { continue };
                // A filter takes a text between slashes for a regular expression.
                let is_pattern = key == "select"
                    && text.len() > 1
                    && text.starts_with('/')
                    && text.ends_with('/');
                let stays_literal = is_harmless
                    && !is_pattern
                    && (is_single_token(&text) || is_always_quoted(written, &placeholder));
                if !stays_literal && is_part_of(written, &placeholder) {
                    return Err(format!(
                        "{subject} which could change the meaning of the {key} of node set {set_name} in line {}: to allow it, {EXPRESSION_ADVICE}",
                        set.line
                    ));
                }
            }
        }
        Ok(())
    }

    /// Describes the first place where an input is a part of a script, and how to pass it there instead.
    fn use_in_script(&self, name: &str, placeholder: &str) -> Option<(String, String)> {
        let has_input = |script: &Script| match script.shell {
            Shell::Local | Shell::Remote => is_part_of(&script.text, placeholder),
            Shell::RemoteWord => uses(&script.text, placeholder),
        };
        for step in self.all_steps() {
            let mut scripts = step.requests().flat_map(|request| request.scripts());
            let Some(script) = scripts.find(has_input) else { continue };
            let advice = if script.shell == Shell::Local {
                let variable = format!("INPUT_{}", name.to_uppercase());
                format!(
                    "give the step env: {{{variable}: \"${{{placeholder}}}\"}}, and let its script read \"${variable}\" (sudo and containers must be told to pass it on)"
                )
            } else {
                QUOTES_ADVICE.to_owned()
            };
            return Some((format!("step {:?} in line {}", step.name, step.line), advice));
        }
        let (set_name, set) =
            self.nodes.iter().find(|(_, set)| scripts(&set.command).iter().any(has_input))?;
        let place = format!("the command of node set {set_name} in line {}", set.line);
        Some((place, QUOTES_ADVICE.to_owned()))
    }
}

/// Returns true if a text has a placeholder, and something else.
fn is_part_of(written: &str, placeholder: &str) -> bool {
    uses(written, placeholder) && !is_only(written.trim(), placeholder)
}

/// Returns true for a number or a word, which cannot add an operator to an expression.
fn is_single_token(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    !unsigned.is_empty() && unsigned.chars().all(|it| it.is_alphanumeric() || "._".contains(it))
}

/// Returns true if an expression has a placeholder only within its strings.
fn is_always_quoted(expression: &str, placeholder: &str) -> bool {
    let mut open_quote = None;
    for piece in valid_pieces(expression) {
        let mut letters = match piece {
            Piece::Name(name) if name == placeholder && open_quote.is_none() => return false,
            Piece::Name(_) => continue,
            Piece::Text(text) => text.chars(),
        };
        while let Some(letter) = letters.next() {
            match open_quote {
                None if matches!(letter, '"' | '\'' | '`') => open_quote = Some(letter),
                Some(quote) if letter == quote => open_quote = None,
                Some(_) if letter == '\\' => drop(letters.next()),
                None | Some(_) => {}
            }
        }
    }
    true
}
