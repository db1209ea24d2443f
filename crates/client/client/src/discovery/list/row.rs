//! The names in one row of a list of nodes to spare: a line of a table, or an object.
//!
//! A wrong choice among several columns would let a listed node act. So every value counts that
//! could be the name of the node.

use super::{NAMES_MAX, Names, is_full_name, is_name_character, node, rundeck};

/// The labels that only names of nodes have, in lower case and without other characters than letters.
const SURE: [&str; 7] =
    ["certname", "identity", "identities", "fqdn", "hostname", "sender", "nodename"];

/// The labels that may also stand for something else, such as a model or an operating system.
const POSSIBLE: [&str; 14] = [
    "node",
    "host",
    "server",
    "servername",
    "machine",
    "machinename",
    "computer",
    "computername",
    "dnsname",
    "device",
    "instance",
    "system",
    "target",
    "vm",
];

/// The last words of longer labels, such as `Affected host`.
const ENDINGS: [&str; 6] = ["host", "hostname", "fqdn", "node", "server", "machine"];

/// The characters of ranges and wildcards, which stand for nodes that a list does not name.
const PATTERN_SYNTAX: [char; 3] = ['*', '[', '{'];

/// A header or key whose values could be the names of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Label {
    Sure,
    Possible,
    /// Only `name`, which may be that of a person or a change.
    Name,
    /// A longer label. It may mean the node (`Affected host`) or another one (`Puppet server`).
    Qualified,
}

/// The values of a row.
#[derive(Default)]
pub(super) struct Row<'a> {
    pub(super) line: Option<usize>,
    /// The values that have a label.
    pub(super) labelled: Vec<(Label, &'a str)>,
    pub(super) others: Vec<&'a str>,
}

impl Label {
    /// Returns the label of a header or key, whatever its spelling: `Host Name`, `hostnames`, `host2`.
    pub(super) fn of(text: &str) -> Option<Self> {
        let letters: String = text.to_lowercase().chars().filter(|c| c.is_alphabetic()).collect();
        let spellings = [letters.as_str(), letters.strip_suffix('s').unwrap_or_default()];
        let is_among = |labels: &[&str]| spellings.iter().any(|word| labels.contains(word));
        if is_among(&SURE) {
            Some(Self::Sure)
        } else if is_among(&POSSIBLE) {
            Some(Self::Possible)
        } else if is_among(&["name"]) {
            Some(Self::Name)
        } else {
            let has_ending = |word: &&str| ENDINGS.iter().any(|end| word.ends_with(end));
            spellings.iter().any(has_ending).then_some(Self::Qualified)
        }
    }

    /// Returns true if a header or key is a known label, and cannot be a node such as `host2`.
    pub(super) fn is_only_label(text: &str) -> bool {
        text.chars().all(|character| character.is_alphabetic() || " _".contains(character))
            && Self::of(text).is_some_and(|label| label != Self::Qualified)
    }
}

impl<'a> Row<'a> {
    /// Returns true if a value that may be the node of this row is not empty.
    pub(super) fn has_name(&self) -> bool {
        self.candidates().next().is_some()
    }

    /// Returns true if a value can only be a node, so that the rest of the row describes that node.
    pub(super) fn is_certain(&self) -> bool {
        self.has_sure_label() || self.has_full_name()
    }

    /// Adds every value that could be the name of a node. Fails for one that is probably meant as a
    /// name, but is invalid.
    pub(super) fn add_to(&self, names: &mut Names) -> Result<(), String> {
        let is_certain = self.is_certain();
        let has_sure_label = self.has_sure_label();
        let has_valid = self.candidates().any(|(_, value)| node(value).is_ok());
        let has_sure_full =
            self.candidates().any(|(label, value)| label == Label::Sure && is_full_name(value));
        let has_sure_name = self.candidates().any(|(label, value)| {
            label == Label::Sure && node(value).is_ok() && !rundeck::is_address(value)
        });
        // Beside the node, a row may have `A. Smith` as a name, or `Debian 12.4` as a system.
        let is_description = |label, value: &str| {
            if label == Label::Sure {
                // Beside a short `nodename`, Rundeck may have `root@web1.example.net:22`.
                let is_login = rundeck::is_address(value) && !value.contains(PATTERN_SYNTAX);
                has_sure_full || (has_sure_name && is_login)
            } else if value.contains(PATTERN_SYNTAX) {
                has_sure_label || (is_certain && !value.contains('.'))
            } else {
                has_valid
            }
        };
        let mut values = Vec::new();
        for (label, value) in self.labelled.iter().copied() {
            if value.is_empty() || (label == Label::Qualified && is_certain) {
                continue;
            }
            if node(value).is_err() && is_description(label, value) {
                let words = words(value).filter(|word| !is_certain || is_full_name(word));
                values.extend(words.take((NAMES_MAX + 1).saturating_sub(values.len())));
            } else {
                values.push(value);
            }
        }
        // The node may be under an unknown label, or a stray separator has moved it to the next column.
        if !self.has_full_name() {
            values.extend(self.others.iter().filter(|value| is_full_name(value)));
        }
        names.add_row(&values, self.line)
    }

    fn candidates(&self) -> impl Iterator<Item = (Label, &'a str)> {
        let labelled = self.labelled.iter().copied();
        labelled.filter(|(label, value)| *label != Label::Qualified && !value.is_empty())
    }

    fn has_sure_label(&self) -> bool {
        self.candidates().any(|(label, _)| label == Label::Sure)
    }

    fn has_full_name(&self) -> bool {
        // The name `alice.smith` has the form of a host name too.
        let may_be_login = |value: &str| value.matches('.').count() == 1;
        self.candidates().any(|(label, value)| {
            is_full_name(value) && !(label == Label::Name && may_be_login(value))
        })
    }
}

/// Splits a text at the characters that no name has.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|character| !is_name_character(character));
    words.map(|word| word.trim_matches('.')).filter(|word| !word.is_empty())
}
