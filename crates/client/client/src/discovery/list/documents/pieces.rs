//! Walks over all keys and values of JSON or YAML, also those that the reader of names skips.

use std::borrow::Cow;
use std::iter::from_fn;
use std::ops::ControlFlow;

use antiphon_text::{YamlToken, yaml_tokens};
use serde::de::IgnoredAny;

use super::json_error;
use crate::discovery::list::piece::{Cell, Piece, Role, Visit};

/// The limit for nested lists and objects. The content of deeper ones counts as that of the last.
const DEPTH_MAX: usize = 128;

/// A list or object whose end was not reached.
enum Open<'t> {
    List,
    /// An object, with the key whose value is being read.
    Object(Option<Cow<'t, str>>),
}

/// Passes on the pieces of a text that was read without an error.
pub(in crate::discovery::list) fn visit<B>(text: &str, visit: Visit<'_, B>) -> ControlFlow<B> {
    match json_error(text) {
        None => visit_tokens(json_tokens(text), visit),
        Some(_) => visit_tokens(yaml_tokens(text), visit),
    }
}

fn visit_tokens<'t, B>(
    tokens: impl Iterator<Item = YamlToken<'t>>,
    visit: Visit<'_, B>,
) -> ControlFlow<B> {
    let mut open = Vec::new();
    let mut too_deep = 0_usize;
    for token in tokens {
        match token {
            YamlToken::Map | YamlToken::List if open.len() == DEPTH_MAX => too_deep += 1,
            YamlToken::End if too_deep > 0 => too_deep -= 1,
            YamlToken::Map => {
                open.push(Open::Object(None));
                visit(Piece::Row)?;
            }
            YamlToken::List => {
                open.push(Open::List);
                visit(Piece::List)?;
            }
            YamlToken::End => {
                open.pop();
                end_value(&mut open);
                visit(Piece::End)?;
            }
            YamlToken::Scalar { text, line, column } => {
                if let Some(Open::Object(key @ None)) = open.last_mut() {
                    visit(Piece::Cell(Cell { text: &text, line, column, role: Role::Label }))?;
                    *key = Some(text);
                } else {
                    let role = Role::Value(open.iter().rev().find_map(Open::key));
                    visit(Piece::Cell(Cell { text: &text, line, column, role }))?;
                    end_value(&mut open);
                }
            }
        }
    }
    ControlFlow::Continue(())
}

impl Open<'_> {
    fn key(&self) -> Option<&str> {
        match self {
            Self::List => None,
            Self::Object(key) => key.as_deref(),
        }
    }
}

fn end_value(open: &mut [Open<'_>]) {
    if let Some(Open::Object(key)) = open.last_mut() {
        *key = None;
    }
}

/// Splits valid JSON. The parser of YAML could do that too, but only with all of it in memory.
fn json_tokens(text: &str) -> impl Iterator<Item = YamlToken<'_>> {
    let mut rest = text;
    let mut line = 1;
    let mut column = 1;
    from_fn(move || {
        loop {
            let mut length = 1;
            let token = match rest.bytes().next()? {
                b'{' => Some(YamlToken::Map),
                b'[' => Some(YamlToken::List),
                b'}' | b']' => Some(YamlToken::End),
                b',' | b':' | b' ' | b'\t' | b'\r' | b'\n' => None,
                _ => {
                    let mut values =
                        serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
                    values.next()?.ok()?;
                    length = values.byte_offset();
                    Some(YamlToken::Scalar { text: unescaped(rest.get(..length)?), line, column })
                }
            };
            let taken;
            (taken, rest) = rest.split_at(length);
            column += taken.chars().count();
            if taken == "\n" {
                line += 1;
                column = 1;
            }
            if token.is_some() {
                return token;
            }
        }
    })
}

/// Returns the characters of a string, a number or a constant.
fn unescaped(json: &str) -> Cow<'_, str> {
    let parsed = json.contains('\\').then(|| serde_json::from_str(json).ok()).flatten();
    parsed.map_or(Cow::Borrowed(json.trim_matches('"')), Cow::Owned)
}
