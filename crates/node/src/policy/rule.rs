//! One line of a policy, which allows or denies calls.

use super::condition::{Condition, Kind};
use super::groups::Groups;
use super::words::{Name, Names, all, any};
use crate::filter::Profile;

/// A parsed line. It has these fields, separated by tabs: `allow` or `deny`, callers, actions,
/// facts and, optionally, classes.
#[derive(Debug)]
pub(super) struct Rule {
    pub(super) allow: bool,
    /// The callers. `None` means all callers.
    callers: Option<Names>,
    /// The actions. `None` means all actions.
    actions: Option<Vec<String>>,
    facts: Condition,
    classes: Condition,
}

impl Rule {
    /// Parses a line.
    pub(super) fn parse(line: &str) -> Result<Self, String> {
        let verdicts = [("allow", true), ("deny", false)];
        let verdict = verdicts.iter().find_map(|(word, allow)| {
            Some((*allow, line.strip_prefix(word).filter(|rest| rest.starts_with('\t'))?))
        });
        let Some((allow, rest)) = verdict else {
            return Err("does not begin with allow or deny and a tab".to_owned());
        };
        let fields: Vec<&str> = rest.split('\t').filter(|field| !field.is_empty()).collect();
        if fields.iter().any(|field| field.trim().is_empty()) {
            return Err("has an empty field".to_owned());
        }
        let (callers, actions, facts, classes) = match *fields.as_slice() {
            [callers, actions, facts] => {
                (callers, actions, Condition::parse(facts, Kind::Any)?, Condition::Always)
            }
            [callers, actions, facts, classes] => {
                let facts = Condition::parse(facts, Kind::Facts)?;
                (callers, actions, facts, Condition::parse(classes, Kind::Classes)?)
            }
            _ => {
                let count = fields.len() + 1;
                let fields = "allow or deny, callers, actions, facts and, optionally, classes";
                return Err(format!("has {count} fields separated by tabs, expected {fields}"));
            }
        };
        let words = |field: &str| match field.trim() {
            "*" => None,
            words => Some(words.split_whitespace().map(str::to_owned).collect()),
        };
        let callers = words(callers).map(|words: Vec<_>| Names::parse(words.iter().map(|w| &**w)));
        Ok(Self { allow, callers, actions: words(actions), facts, classes })
    }

    /// Returns true if the line matches this call, or `None` if that is unknown.
    pub(super) fn fits(
        &self,
        caller: &str,
        action: &str,
        profile: &Profile<'_>,
        groups: &Groups,
    ) -> Option<bool> {
        let is_caller = |name: &Name| any([name.fits(caller), group(name, caller, groups)]);
        let is_action = |name: &String| is_action_name(name).then_some(name == action);
        let callers = self.callers.as_ref().map(|names| any(names.iter().map(is_caller)));
        let actions = self.actions.as_ref().map(|names| any(names.iter().map(is_action)));
        let (callers, actions) = (callers.unwrap_or(Some(true)), actions.unwrap_or(Some(true)));
        if callers == Some(false) || actions == Some(false) {
            return Some(false);
        }
        all([callers, actions, self.facts.holds(profile), self.classes.holds(profile)])
    }

    /// Returns a description of the first misleading part, and of its effect. A part is misleading
    /// if the line is valid but cannot work as its author intended.
    pub(super) fn warning(&self) -> Option<String> {
        let actions = self.actions.iter().flatten().find(|name| !is_action_name(name));
        let actions = actions.map(|name| format!("{name:?} is not a valid action name"));
        let warning = self.callers.as_ref().and_then(Names::warning).or(actions);
        let warning =
            warning.or_else(|| self.facts.warning()).or_else(|| self.classes.warning())?;
        let effect = if self.allow {
            "the line allows no call that depends on it"
        } else {
            "the line denies calls that depend on it"
        };
        Some(format!("{warning}; {effect}"))
    }

    /// Returns the words that may be names of groups.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        let names = self.callers.iter().flat_map(Names::iter);
        names.filter_map(|name| match name {
            Name::Text(name) => Some(name.as_str()),
            Name::Regex(_) | Name::Ambiguous(_) => None,
        })
    }
}

fn group(name: &Name, caller: &str, groups: &Groups) -> Option<bool> {
    match name {
        Name::Text(name) if !name.contains('=') => groups.has(name, caller),
        Name::Text(_) | Name::Regex(_) | Name::Ambiguous(_) => Some(false),
    }
}

/// Returns true if the text can be the name of an action, or of one of Puppet's tasks with its
/// module.
fn is_action_name(name: &str) -> bool {
    name.chars().all(|c| c.is_alphanumeric() || "_-:".contains(c))
}
