//! The descriptions of keys in `config/reference`, and the pages that are generated from them.

use std::fmt::Write;

use serde::Deserialize;

use crate::config::reloadable::is_reloadable;

/// The description of a file's keys.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Reference {
    sections: Vec<Section>,
}

/// A heading of the page, with the text and the keys below it.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Section {
    heading: String,
    /// The tables that have these keys. An empty name means the top of the file.
    tables: Vec<String>,
    before: Option<String>,
    keys: Vec<Key>,
    after: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Key {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    /// The default, as a TOML value.
    default: Option<String>,
    /// Words for a key whose default is not a value, such as "required".
    unset: Option<String>,
    meaning: String,
}

/// The way in which changed keys of a file take effect.
#[derive(Clone, Copy)]
pub(super) enum Changes {
    /// A reload applies all of them.
    Reload,
    /// Some need a restart, so the page has a column for that.
    ReloadOrRestart,
}

impl Reference {
    pub(super) fn of_gateway() -> Self {
        toml::from_str(include_str!("../../reference/gateway.toml")).unwrap()
    }

    pub(super) fn of_policy() -> Self {
        toml::from_str(include_str!("../../reference/policy.toml")).unwrap()
    }

    /// Returns all tables and keys by their dotted names, each with its default if that is a value.
    pub(super) fn keys(&self) -> Vec<(String, Option<String>)> {
        let mut found = Vec::new();
        for section in &self.sections {
            for table in &section.tables {
                if !table.is_empty() {
                    found.push((table.clone(), None));
                }
                let keys = section.keys.iter();
                found.extend(keys.map(|key| (key.below(table), key.default.clone())));
            }
        }
        found
    }

    pub(super) fn page(&self, changes: Changes) -> String {
        let parts = self.sections.iter().flat_map(|section| {
            let heading = Some(format!("{}\n", section.heading));
            [heading, section.before.clone(), section.table(changes), section.after.clone()]
        });
        parts.flatten().collect::<Vec<_>>().join("\n")
    }
}

impl Section {
    fn table(&self, changes: Changes) -> Option<String> {
        if self.keys.is_empty() {
            return None;
        }
        let mut table = String::from(match changes {
            Changes::Reload => "| key | type | default | meaning |\n|---|---|---|---|\n",
            Changes::ReloadOrRestart => {
                "| key | type | default | change by | meaning |\n|---|---|---|---|---|\n"
            }
        });
        for key in &self.keys {
            let default = match (&key.default, &key.unset) {
                (Some(value), None) => format!("`{value}`"),
                (None, Some(words)) => words.clone(),
                _ => panic!("{} needs either `default` or `unset`", key.name),
            };
            let change = match changes {
                Changes::Reload => String::new(),
                Changes::ReloadOrRestart => format!(" {} |", self.change(key)),
            };
            let Key { name, kind, meaning, .. } = key;
            writeln!(table, "| `{name}` | {kind} | {default} |{change} {meaning} |").unwrap();
        }
        Some(table)
    }

    /// Returns the step that applies a change of a key, which may differ between the tables.
    fn change(&self, key: &Key) -> String {
        let reloaded = self.tables.iter().filter(|table| is_reloadable(&key.below(table)));
        let reloaded: Vec<String> = reloaded.map(|table| format!("`[{table}]`")).collect();
        if reloaded.is_empty() {
            "restart".to_owned()
        } else if reloaded.len() == self.tables.len() {
            "reload".to_owned()
        } else {
            format!("restart; reload in {}", reloaded.join(", "))
        }
    }
}

impl Key {
    fn below(&self, table: &str) -> String {
        if table.is_empty() { self.name.clone() } else { format!("{table}.{}", self.name) }
    }
}
