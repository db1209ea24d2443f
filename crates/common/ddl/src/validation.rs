//! The rules for inputs that clients and nodes both apply.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use regex::Regex;
use serde_json::{Map, Value};

use crate::{Action, Input};

/// The texts that `shellsafe` forbids (go-choria `validator/shellsafe`, and the same in Ruby).
const NOT_SHELL_SAFE: [&str; 7] = ["`", "$", ";", "|", "&&", ">", "<"];

/// The characters that our nodes refuse in addition, because they end a shell's command too. Our
/// client lets them pass, because Choria's nodes accept them.
const NOT_SHELL_SAFE_ON_NODES: [char; 3] = ['&', '\n', '\0'];

/// The names of the validators that clients and nodes have.
const VALIDATORS: [&str; 4] = ["shellsafe", "ipv4address", "ipv6address", "ipaddress"];

impl Action {
    /// Adds the defaults of missing inputs. Returns the name of the first required one that is
    /// still missing.
    pub(crate) fn fill_in_inputs(&self, data: &mut Map<String, Value>) -> Option<&String> {
        for (name, input) in &self.input {
            if let Some(default) = input.default.as_ref().filter(|value| !value.is_null()) {
                data.entry(name).or_insert_with(|| default.clone());
            }
        }
        let mut required = self.input.iter().filter(|(_, input)| !input.optional);
        required.find(|(name, _)| !data.contains_key(*name)).map(|(name, _)| name)
    }
}

impl Input {
    /// Returns the name of a check or a regular expression, if the input has one.
    pub(crate) fn validation(&self) -> Option<&str> {
        self.validation.as_deref().filter(|validation| !validation.is_empty())
    }

    /// Returns the reason why our nodes refuse a text for this input, as the end of a sentence.
    pub(crate) fn refusal_on_node(&self, text: &str) -> Option<String> {
        let validation = self.validation()?;
        let ends_command = validation == "shellsafe" && text.contains(NOT_SHELL_SAFE_ON_NODES);
        if !ends_command && broken_rule(validation, text).is_none() {
            return None;
        }
        let cause = self.validation_problem().map(|problem| format!(": {problem}"));
        Some(format!("does not pass the validation {validation}{}", cause.unwrap_or_default()))
    }

    /// Returns the cause and the remedy if the validation makes our nodes refuse ordinary values.
    pub fn validation_problem(&self) -> Option<String> {
        let is_text = self.kind.is_empty() || self.kind.eq_ignore_ascii_case("string");
        let validation = self.validation().filter(|_| is_text)?;
        if is_unknown_name(validation) {
            return Some(format!(
                "this node has no validator named {validation}, so it accepts only values that \
                 contain that word; in the agent's DDL, use a regular expression or one of {}",
                VALIDATORS.join(", ")
            ));
        }
        Regex::new(validation).is_err().then(|| {
            "this node cannot compile the regular expression, so it refuses every value; correct it \
             in the agent's DDL, without look-around or backreferences"
                .to_owned()
        })
    }
}

/// Returns the rule that a text breaks, as the end of a sentence. `validation` is the name of a
/// check or a regular expression.
pub(crate) fn broken_rule(validation: &str, text: &str) -> Option<String> {
    let (holds, rule) = match validation {
        "shellsafe" => {
            let is_safe = !NOT_SHELL_SAFE.iter().any(|part| text.contains(part));
            (is_safe, "is not safe in a shell".into())
        }
        "ipv4address" => (text.parse::<Ipv4Addr>().is_ok(), "is not an IPv4 address".into()),
        "ipv6address" => (text.parse::<Ipv6Addr>().is_ok(), "is not an IPv6 address".into()),
        "ipaddress" => (text.parse::<IpAddr>().is_ok(), "is not an IP address".into()),
        pattern => match Regex::new(pattern) {
            Ok(regex) => (regex.is_match(text), format!("does not match {pattern}")),
            Err(_) => (
                false,
                format!(
                    "cannot be checked: the regular expression {pattern} in the DDL is invalid"
                ),
            ),
        },
    };
    (!holds).then_some(rule)
}

/// Returns true if a validation has the form of a name, but no check has that name.
pub(crate) fn is_unknown_name(validation: &str) -> bool {
    !VALIDATORS.contains(&validation)
        && validation.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shellsafe_follows_choria_in_clients_and_is_stricter_in_nodes() {
        let input = r#"{"text": {"type": "string", "maxlength": 9, "validation": "shellsafe"}}"#;
        let action = format!(r#"{{"action": "say", "input": {input}}}"#);
        let action: Action = serde_json::from_str(&action).unwrap();
        let unsafe_texts =
            ["`a`", "$a", "a;b", "a|b", "a&&b", "a>b", "a<b"].map(|text| (text, false));
        for (text, is_safe) in
            [("a b", true), ("R&D", true), ("a\nb", true)].into_iter().chain(unsafe_texts)
        {
            let mut data = Map::from_iter([("text".to_owned(), text.into())]);
            assert_eq!(action.check(&mut data).is_ok(), text == "a b", "node: {text:?}");
            assert_eq!(
                action.inputs(&[format!("text={text}")]).is_ok(),
                is_safe,
                "client: {text:?}"
            );
        }
    }
}
