//! Facts and classes of a machine that are unknown, because they could not be read.

use crate::{Pattern, path_meets, regex_matches_any_case};

/// The facts and classes that the machine may have, although they are not in its inventory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnknownValues {
    /// The paths of missing values, key by key.
    pub facts: Vec<Vec<String>>,
    /// The state of the facts that no file contains.
    pub other_facts: Rest,
    /// The names of unreadable classes, with U+FFFD in place of each part that could not be
    /// decoded.
    pub classes: Vec<String>,
    /// The state of the classes that the file does not contain.
    pub other_classes: Rest,
}

/// The state of facts or classes that are not in the files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rest {
    /// The machine does not have them.
    #[default]
    Absent,
    /// There is no file for them, so they are unknown.
    NoFile,
    /// A file that may contain them cannot be read.
    Unreadable,
}

impl UnknownValues {
    /// Returns true if the real value at `path` is unknown, because a file is damaged or missing.
    /// `found` is true if the files contain a value.
    pub fn fact_may_differ(&self, path: &str, found: bool) -> bool {
        self.fact_is_unreadable(path, found) || (!found && self.other_facts != Rest::Absent)
    }

    /// Does the same as [`Self::fact_may_differ`], but a machine without a file of facts counts as one
    /// without facts.
    pub fn fact_is_unreadable(&self, path: &str, found: bool) -> bool {
        let rest = !found && self.other_facts == Rest::Unreadable;
        rest || self.facts.iter().any(|gap| path_meets(path, gap))
    }

    /// Returns true if the machine may have a class that is not in its list, because the list is
    /// damaged or missing.
    pub fn class_may_differ(&self, wanted: &str) -> bool {
        self.class_is_unreadable(wanted) || self.other_classes != Rest::Absent
    }

    /// Does the same as [`Self::class_may_differ`], but a machine without a list counts as one without
    /// classes.
    pub fn class_is_unreadable(&self, wanted: &str) -> bool {
        let may_be = |gap: &String| match Pattern::of(wanted) {
            Pattern::Text(name) => may_be(gap, name),
            // An expression with letters beyond ASCII may match those that could not be decoded.
            Pattern::Regex(body) => {
                let letters = gap.replace(char::REPLACEMENT_CHARACTER, "é");
                !body.is_ascii() || regex_matches_any_case(body, &letters)
            }
        };
        self.other_classes == Rest::Unreadable || self.classes.iter().any(may_be)
    }

    /// Returns true if an expression uses the variables `facts` or `classes`, and may thereby use a
    /// value that was lost.
    pub fn uses_unreadable(&self, text: &str) -> bool {
        let has = |wanted: &str| words(text).any(|word| word == wanted);
        let fact = |gap: &Vec<String>| gap.last().is_some_and(|key| words(key).any(has));
        let facts = self.other_facts == Rest::Unreadable || self.facts.iter().any(fact);
        let class = !text.is_ascii() && !self.classes.is_empty();
        let classes = self.other_classes == Rest::Unreadable || class;
        (facts && has("facts")) || (classes && has("classes"))
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
}

/// Returns true if `name` may be the class `gap`, in which some characters could not be decoded.
fn may_be(gap: &str, name: &str) -> bool {
    let (gap, name) = (gap.to_lowercase(), name.to_lowercase());
    let mut parts = gap.split(char::REPLACEMENT_CHARACTER);
    let Some(mut rest) = name.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let mut last = "";
    for part in parts {
        let Some(at) = rest.find(part) else { return false };
        rest = rest.get(at + part.len()..).unwrap_or_default();
        last = part;
    }
    rest.is_empty() || last.is_empty() || name.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(keys: &[&str]) -> Vec<String> {
        keys.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_gap_hides_what_is_below_and_above_it() {
        let facts = vec![path(&["os", "release.full"]), path(&["users", "1"])];
        let unknown = UnknownValues { facts, ..UnknownValues::default() };
        for hidden in
            ["os", "os.release\\.full", "os.release\\.full.x", "o*.rel*", "users.#", "users.1"]
        {
            assert!(unknown.fact_may_differ(hidden, true), "{hidden}");
        }
        for known in ["os.family", "country", "users.0", ""] {
            assert!(!unknown.fact_may_differ(known, false), "{known}");
        }
        assert!(
            unknown.uses_unreadable("facts.users[1] == 2")
                && !unknown.uses_unreadable("facts.os.family == 'users2'")
        );
    }

    #[test]
    fn where_a_file_is_missing_only_what_was_found_is_known() {
        let unknown = UnknownValues {
            other_facts: Rest::NoFile,
            other_classes: Rest::NoFile,
            ..UnknownValues::default()
        };
        assert!(
            unknown.fact_may_differ("country", false) && !unknown.fact_may_differ("country", true)
        );
        assert!(unknown.class_may_differ("web") && unknown.class_may_differ("/^w/"));
        assert!(
            !unknown.fact_is_unreadable("country", false) && !unknown.class_is_unreadable("web")
        );
    }

    #[test]
    fn a_class_with_unknown_characters_may_be_what_is_asked_for() {
        let classes = vec!["profile::caf\u{fffd}::b\u{fffd}r".to_owned()];
        let unknown = UnknownValues { classes, ..UnknownValues::default() };
        assert!(
            unknown.class_may_differ("profile::café::bar")
                && unknown.class_may_differ("/^profile/")
        );
        assert!(!unknown.class_may_differ("profile::café") && !unknown.class_may_differ("web"));
        assert!(!unknown.class_may_differ("profile::café::bars"));
    }
}
