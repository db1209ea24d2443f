//! The differences between two configuration files, and which of them a reload can apply.
//!
//! The texts are compared, not the settings that were read from them. So a new key cannot be
//! overlooked: until it is listed here, a change of it needs a restart.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::KeyChange;
use toml::{Table, Value};

/// The keys that a reload applies. A table includes all keys in it, so list one only if its keys
/// are names, or if the reload replaces all that was read from it.
const RELOADABLE: &[&str] = &[
    "observe",
    "separate_teams",
    "admin.allow",
    "admin.answer",
    "admin.rights",
    "audit.bytes_max",
    "audit.inputs",
    "audit.keep",
    "broker.joined",
    "broker.reply_subject",
    "buckets",
    "check.accept",
    "drain.grace",
    "events.bytes_per_second",
    "events.receive",
    "events.send",
    "export.collectives",
    "export.reply_subjects",
    "federation.names",
    "hints.identities",
    "hints.poll",
    "hints.services",
    "identity.cas",
    "identity.common_name",
    "identity.names",
    "identity.unnamed",
    "identity.uri_regions",
    "limits.gateways",
    "limits.hops",
    "limits.queue_bytes",
    "link.costs",
    "link.peers",
    "link.reach",
    "link.resume",
    "link.seeds",
    "link.site",
    "link.timeout",
    "link.tls",
    "log.filter",
    "nodes.known_for",
    "nodes.may_lose",
    "policy",
    "services.remote",
    "spokes.away",
    "spokes.except",
    "spokes.regions",
    "regions",
    "transit.allow",
    "transit.trust",
    "vouch",
];

/// Returns the keys whose values differ between two texts, or `None` if one is not valid TOML.
pub fn changes(before: &str, after: &str) -> Option<Vec<KeyChange>> {
    let (before, after) = (values(before)?, values(after)?);
    let keys: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let changed = keys.into_iter().filter(|key| before.get(*key) != after.get(*key));
    let change = |key: &String| KeyChange {
        key: key.clone(),
        before: before.get(key).map(Value::to_string),
        after: after.get(key).map(Value::to_string),
        needs_restart: !is_reloadable(key),
    };
    Some(changed.map(change).collect())
}

/// Returns true if a reload applies a change of this dotted key.
pub(super) fn is_reloadable(key: &str) -> bool {
    let rests = RELOADABLE.iter().filter_map(|listed| key.strip_prefix(listed));
    rests.into_iter().any(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Returns all values of a text by dotted key.
fn values(text: &str) -> Option<BTreeMap<String, Value>> {
    let mut values = BTreeMap::new();
    for (key, value) in text.parse::<Table>().ok()? {
        flatten(key, value, &mut values);
    }
    Some(values)
}

fn flatten(key: String, value: Value, values: &mut BTreeMap<String, Value>) {
    if let Value::Table(table) = value {
        for (name, value) in table {
            flatten(format!("{key}.{name}"), value, values);
        }
    } else if let Some(tables) = value.as_array().filter(|list| list.iter().any(Value::is_table)) {
        for (index, table) in tables.iter().enumerate() {
            flatten(format!("{key}.{index}"), table.clone(), values);
        }
    } else {
        values.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(before: &str, after: &str) -> Vec<(String, bool)> {
        let changes = changes(before, after).unwrap().into_iter();
        changes.map(|change| (change.to_string(), change.needs_restart)).collect()
    }

    #[test]
    fn comments_order_and_spelling_are_no_changes() {
        let before = "[link]\nseeds = ['a:1']\ntls = { ca = 'ca.pem' }\n[log]\n";
        let after = "# new\n[link.tls]\nca = \"ca.pem\"\n[link]\nseeds = [ \"a:1\", ]\n";
        assert_eq!(found(before, after), []);
    }

    #[test]
    fn added_changed_and_removed_keys_are_named() {
        let before = "[link]\nlisten = 'a'\n[[vouch.callers]]\nas = 'x'\n";
        let after = "[link]\nlisten = 'b'\n[identity.cas]\nap = 'ap.pem'\n";
        let expected = [
            (r#"identity.cas.ap: (not set) -> "ap.pem""#, false),
            (r#"link.listen: "a" -> "b""#, true),
            (r#"vouch.callers.0.as: "x" -> (not set)"#, false),
        ];
        assert_eq!(found(before, after), expected.map(|(text, is)| (text.to_owned(), is)));
    }

    #[test]
    fn a_key_that_is_not_listed_needs_a_restart() {
        for key in ["limits.new_bytes", "link.seeds_file", "new"] {
            assert!(found("", &format!("{key} = 1"))[0].1, "{key}");
        }
    }
}
