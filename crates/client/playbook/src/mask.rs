//! Masks secret inputs in everything that is stored or shown.

use std::{cmp::Reverse, fmt};

use serde_json::{Map, Value};

use crate::{Playbook, url_forms};

/// The text that is shown instead of a secret.
pub const MASK: &str = "********";

/// A secret with fewer characters is masked only where it is a whole word, and so are `true` and
/// `false`. Otherwise, the secret `5` would hide parts of most numbers.
const LONG: usize = 4;

/// The number of characters by which the beginning of a secret is recognised at the end of a text.
const RECOGNISED: usize = 8;

/// The beginning of the note that Antiphon's nodes add where they cut the output of a task.
const NOTE: &str = "\n[cut here: ";

const ELLIPSIS: char = '…';
const ESCAPE: char = '\u{1b}';

/// The secret inputs of a playbook or task, in the forms in which answers and messages may repeat them.
#[derive(Clone, Default)]
pub struct Mask(Vec<String>);

impl Mask {
    /// Collects the secrets among the inputs of a playbook.
    pub fn new(playbook: &Playbook, inputs: &Map<String, Value>) -> Self {
        let secrets = inputs.iter().filter(|(name, _)| playbook.is_secret(name));
        Self::of(secrets.map(|(_, value)| value))
    }

    /// Creates a mask for these secrets.
    pub fn of<'a>(secrets: impl IntoIterator<Item = &'a Value>) -> Self {
        let mut forms = Vec::new();
        secrets.into_iter().for_each(|secret| add_parts(secret, &mut forms));
        // Blanks and asterisks reveal nothing, and asterisks would be found in the mask itself.
        forms.retain(|form| form.chars().any(|c| c != '*' && !c.is_whitespace()));
        // A secret may be a part of another one, so the longest comes first.
        forms.sort_by(|a, b| (Reverse(a.len()), a).cmp(&(Reverse(b.len()), b)));
        forms.dedup();
        Self(forms)
    }

    /// Returns true if there are no secrets.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Masks the secrets in a text.
    pub fn text(&self, text: &str) -> String {
        let mask = |text: &str| {
            self.0.iter().fold(text.to_owned(), |text, secret| mask_one(&text, secret))
        };
        let masked = mask(text);
        if self.is_empty() || !masked.contains(ESCAPE) {
            return masked;
        }
        // A program may have coloured a part of a secret, which would be whole again without the colours.
        let plain = without_control_sequences(&masked);
        Some(mask(&plain)).filter(|again| *again != plain).unwrap_or(masked)
    }

    /// Masks the secrets in a value: in texts and keys, and numbers and booleans that are secrets.
    pub fn value(&self, value: Value) -> Value {
        let is_secret = |value: &Value| self.0.contains(&value.to_string());
        match value {
            Value::String(text) => Value::from(self.text(&text)),
            Value::Array(items) => items.into_iter().map(|item| self.value(item)).collect(),
            Value::Object(map) => {
                let mut masked = Map::new();
                for (key, value) in map {
                    let mut key = self.text(&key);
                    while masked.contains_key(&key) {
                        key.push('*');
                    }
                    masked.insert(key, self.value(value));
                }
                Value::Object(masked)
            }
            Value::Bool(_) | Value::Number(_) if is_secret(&value) => Value::from(MASK),
            Value::Null | Value::Bool(_) | Value::Number(_) => value,
        }
    }
}

impl fmt::Debug for Mask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Mask").field(&self.0.len()).finish()
    }
}

/// Adds each single value in a secret, because answers may repeat a part of a list or table.
fn add_parts(secret: &Value, forms: &mut Vec<String>) {
    match secret {
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) => forms.push(secret.to_string()),
        Value::String(text) => {
            add_forms(text, forms);
            // Nodes may read a text as a list or table.
            if text.trim_start().starts_with(['[', '{'])
                && let Ok(inner) = serde_json::from_str(text)
            {
                add_parts(&inner, forms);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| add_parts(item, forms)),
        Value::Object(map) => map.values().for_each(|value| add_parts(value, forms)),
    }
}

/// Adds the forms of a text: as it is, on one line, quoted, in a URL, and in JSON that may itself be a text
/// in JSON. Programs may also print a single line of it.
fn add_forms(text: &str, forms: &mut Vec<String>) {
    let lines = text.lines().map(str::trim).filter(|line| line.chars().count() >= LONG);
    for part in [text, text.trim()].into_iter().chain(lines) {
        let json = unquoted(&Value::from(part).to_string());
        forms.push(unquoted(&Value::from(json.as_str()).to_string()));
        forms.push(json);
        forms.push(unquoted(&format!("{part:?}")));
        forms.push(part.split_whitespace().collect::<Vec<_>>().join(" "));
        forms.extend(url_forms(part));
        forms.push(part.to_owned());
    }
}

/// Removes every sequence that begins with `ESC [`. Removing only colours, as for display, is not enough,
/// because a secret is also readable around a sequence that clears a line or moves the cursor.
fn without_control_sequences(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let first = parts.next().unwrap_or_default();
    let rests = parts.map(|part| {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';' || c == ':');
        rest.strip_prefix(|c: char| c.is_ascii_alphabetic()).unwrap_or(rest)
    });
    [first].into_iter().chain(rests).collect()
}

fn unquoted(text: &str) -> String {
    let inner = text.strip_prefix('"').and_then(|text| text.strip_suffix('"'));
    inner.unwrap_or(text).to_owned()
}

fn mask_one(text: &str, secret: &str) -> String {
    let is_long = secret.chars().count() >= LONG && !matches!(secret, "true" | "false");
    let in_word = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
    let (mut masked, mut rest) = (String::new(), text);
    let mut searched = 0;
    while let Some(found) = rest.get(searched..).and_then(|rest| rest.find(secret)) {
        let (before, from) = rest.split_at(searched + found);
        let after = from.get(secret.len()..).unwrap_or_default();
        if is_long || !(in_word(before.chars().next_back()) || in_word(after.chars().next())) {
            masked.extend([&without_shortened(before, secret), MASK]);
            (rest, searched) = (after, 0);
        } else {
            searched = before.len() + secret.len();
        }
    }
    let rest = without_shortened(rest, secret);
    let (printed, note) = rest.split_at(rest.rfind(NOTE).unwrap_or(rest.len()));
    match cut_off(printed, secret) {
        Some(start) => masked.extend([printed.get(..start).unwrap_or_default(), MASK, note]),
        None => masked.push_str(&rest),
    }
    masked
}

/// Masks the beginning of a secret before each `…`, with which nodes and the client end a text that they have
/// shortened. They cannot mask it first, because a mask could hide the words that decide a result.
fn without_shortened(text: &str, secret: &str) -> String {
    let mask_end = |piece: &str| {
        let Some(kept) = piece.strip_suffix(ELLIPSIS) else { return piece.to_owned() };
        let mut beginnings = secret.char_indices().rev().filter_map(|(end, _)| secret.get(..end));
        let before = beginnings.find_map(|it| kept.strip_suffix(it).filter(|_| !it.is_empty()));
        before.map_or_else(|| piece.to_owned(), |before| format!("{before}{MASK}{ELLIPSIS}"))
    };
    text.split_inclusive(ELLIPSIS).map(mask_end).collect()
}

/// Returns the position of a secret whose end is missing, because the text was cut there.
fn cut_off(text: &str, secret: &str) -> Option<usize> {
    let (end, _) = secret.char_indices().nth(RECOGNISED)?;
    let mut starts = text.match_indices(secret.get(..end)?).map(|(start, _)| start);
    starts.find(|start| text.get(*start..).is_some_and(|rest| secret.starts_with(rest)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn mask(secret: Value) -> Mask {
        Mask::of([&secret])
    }

    #[test]
    fn secret_is_masked_around_any_control_sequence() {
        for sequence in ["31m", "m\u{1b}[K", "0m\u{1b}[0K", "K", "1C"] {
            let text = format!("is hun\u{1b}[{sequence}ter2?");
            assert_eq!(mask(json!("hunter2")).text(&text), format!("is {MASK}?"), "{text:?}");
        }
    }

    #[test]
    fn secrets_of_every_type_are_masked() {
        for (secret, answer, masked) in [
            (
                json!("hunter2"),
                json!({"a": ["is hunter2?"]}),
                json!({"a": [format!("is {MASK}?")]}),
            ),
            (
                json!(4711),
                json!([4711, "it is 4711", 47110]),
                json!([MASK, format!("it is {MASK}"), 47110]),
            ),
            (
                json!(true),
                json!([true, false, "true, untrue"]),
                json!([MASK, false, format!("{MASK}, untrue")]),
            ),
            (
                json!(["one1", "two2"]),
                json!(["two2", "one1two2"]),
                json!([MASK, format!("{MASK}{MASK}")]),
            ),
            (json!({"a": {"b": "deep"}}), json!("so deep"), json!(format!("so {MASK}"))),
            (json!(r#"{"a": ["deep", 17]}"#), json!(["deep", 17]), json!([MASK, MASK])),
            (
                json!(["key1", "key2"]),
                json!({"key1": 1, "key2": 2}),
                json!({MASK: 1, format!("{MASK}*"): 2}),
            ),
        ] {
            assert_eq!(mask(secret.clone()).value(answer), masked, "{secret}");
        }
    }

    #[test]
    fn a_secret_is_masked_wherever_a_text_was_shortened() {
        let text =
            mask(json!("hunter2-horse")).text("a hun… hunter2-horse b hunter2-ho… (2 more) c…");
        assert_eq!(text, format!("a {MASK}… {MASK} b {MASK}… (2 more) c…"));
    }

    #[test]
    fn a_short_secret_is_masked_only_as_a_word() {
        assert_eq!(mask(json!(5)).text("5 of 15, -5"), format!("{MASK} of 15, -{MASK}"));
        assert_eq!(mask(json!("")).text("nothing"), "nothing");
        assert_eq!(mask(json!("**")).text("a ** b"), "a ** b");
    }

    #[test]
    fn a_secret_is_found_in_every_form_that_programs_print() {
        let secret = "say \"ah\"\n  and  \\ more";
        let mask = mask(json!(secret));
        let json = json!({"it": secret}).to_string();
        for text in [
            secret.to_owned(),
            format!("{secret:?}"),
            json!({"stdout": json}).to_string(),
            json,
            "it is say \"ah\" and \\ more".to_owned(),
            "line 2: and  \\ more".to_owned(),
            "cut: say \"ah\"\n  and".to_owned(),
            "cut: say \"ah\"\n  and\n[cut here: the task printed 99 bytes]\n".to_owned(),
        ] {
            let masked = mask.text(&text);
            assert!(masked.contains(MASK) && !masked.contains("ah"), "{masked}");
            assert!(!masked.contains("more") && !masked.contains("and"), "{masked}");
        }
    }
}
