//! Carries the difference between two generated configurations over to the file that the operator
//! may have edited. Comments and layout stay, and where both changed a value, the operator's wins.

use toml_edit::{Array, ArrayOfTables, Item, Table, TableLike, Value};

use crate::installer::document::{forget_positions, set, texts};

/// The key with the patterns of which a vouched caller must match one.
const ALLOW_KEY: &str = "allow";
/// The key that identifies an entry of `[[vouch.callers]]`, the only list of tables that is generated.
const ENTRY_KEY: &str = "from";

/// The generated content of the last run and of this one.
#[derive(Clone, Copy)]
pub(crate) struct Change<T> {
    pub(crate) old: T,
    pub(crate) new: T,
}

/// Applies a change to a table of the file. Returns the keys whose change was left out, because the
/// operator has edited them.
pub(crate) fn merge(file: &mut dyn TableLike, change: Change<&dyn TableLike>) -> Vec<String> {
    let removed = change.old.iter().filter(|(key, _)| !change.new.contains_key(key));
    let mut conflicts = Vec::new();
    for (key, _) in change.new.iter().chain(removed) {
        let old = change.old.get(key);
        let new = change.new.get(key);
        if is_same(old, new) || is_same(file.get(key), new) {
            continue;
        }
        if key == ALLOW_KEY && is_narrowed(file.get(key), old) {
            // A further pattern would admit callers that the operator has excluded.
            conflicts.push(key.to_owned());
        } else if let (Some(current), Some(new)) = (file.get_mut(key), new)
            && let Some(inner) = merge_parts(current, old, new)
        {
            conflicts.extend(inner.iter().map(|inner| format!("{key}.{inner}")));
        } else if is_same(file.get(key), old) {
            set(file, key, new);
        } else {
            conflicts.push(key.to_owned());
        }
    }
    conflicts
}

/// Returns true if the operator has written a list that is not just an extension of the generated one.
fn is_narrowed(current: Option<&Item>, old: Option<&Item>) -> bool {
    let patterns = texts(current);
    current.is_some() && (old.is_none() || texts(old).iter().any(|old| !patterns.contains(old)))
}

/// Merges a table or a list part by part. Returns `None` for other values.
fn merge_parts(current: &mut Item, old: Option<&Item>, new: &Item) -> Option<Vec<String>> {
    if let Some(new) = new.as_table_like() {
        let empty = Table::new();
        let old = old.and_then(Item::as_table_like).unwrap_or(&empty);
        return Some(merge(current.as_table_like_mut()?, Change { old, new }));
    }
    if let Some(new) = new.as_array() {
        let empty = Array::new();
        let old = old.and_then(Item::as_array).unwrap_or(&empty);
        merge_list(current.as_array_mut()?, Change { old, new });
        return Some(Vec::new());
    }
    let empty = ArrayOfTables::new();
    let old = old.and_then(Item::as_array_of_tables).unwrap_or(&empty);
    Some(merge_entries(
        current.as_array_of_tables_mut()?,
        Change { old, new: new.as_array_of_tables()? },
    ))
}

/// Adds and removes the texts of a list.
fn merge_list(list: &mut Array, Change { old, new }: Change<&Array>) {
    let has =
        |list: &Array, value: &Value| list.iter().any(|other| other.as_str() == value.as_str());
    list.retain(|value| has(new, value) || !has(old, value));
    for value in new {
        if !has(old, value) && !has(list, value) {
            let mut value = value.clone();
            value.decor_mut().clear();
            list.push(value);
        }
    }
}

fn merge_entries(entries: &mut ArrayOfTables, change: Change<&ArrayOfTables>) -> Vec<String> {
    let empty = Table::new();
    let mut conflicts = Vec::new();
    for new in change.new {
        let matches = |entry: &Table| is_same(entry.get(ENTRY_KEY), new.get(ENTRY_KEY));
        let old = change.old.iter().find(|entry| matches(entry));
        // The operator may have added entries for the same region, such as one for Foreman.
        let edits = |entry: &Table| {
            let generated = old.unwrap_or(new);
            let is_edited = |key: &str| !is_same(entry.get(key), generated.get(key));
            (is_edited("callers"), generated.iter().filter(|(key, _)| is_edited(key)).count())
        };
        let candidates = entries.iter().enumerate().filter(|(_, entry)| matches(entry));
        let index = candidates.min_by_key(|(_, entry)| edits(entry)).map(|(index, _)| index);
        match (index.and_then(|index| entries.get_mut(index)), old) {
            (Some(entry), _) => {
                conflicts.extend(merge(entry, Change { old: old.unwrap_or(&empty), new }))
            }
            (None, None) => {
                let mut entry = new.clone();
                forget_positions(&mut entry);
                entries.push(entry);
            }
            // The operator has removed the entry, or changed its regions.
            (None, Some(old)) => conflicts.extend(merge(&mut Table::new(), Change { old, new })),
        }
    }
    conflicts
}

/// Returns true if two items have the same value, however they are written.
fn is_same(one: Option<&Item>, other: Option<&Item>) -> bool {
    let plain = |item: &Item| {
        let value = item.clone().into_value().ok()?;
        format!("value = {value}").parse::<toml::Table>().ok()
    };
    one.map(plain) == other.map(plain)
}

#[cfg(test)]
mod tests {
    use toml_edit::DocumentMut;

    use super::*;

    fn merged(old: &str, new: &str, file: &str) -> (String, Vec<String>) {
        let [old, new, mut file] =
            [old, new, file].map(|text| text.parse::<DocumentMut>().unwrap());
        let conflicts =
            merge(file.as_table_mut(), Change { old: old.as_table(), new: new.as_table() });
        (file.to_string(), conflicts)
    }

    #[test]
    fn edited_value_wins_and_is_reported() {
        let (text, conflicts) =
            merged("[a]\nb = 1\nc = 1", "[a]\nb = 2\nc = 2", "[a]\nb = 3\n# why\nc = 1 # so\n");
        assert_eq!(text, "[a]\nb = 3\n# why\nc = 2 # so\n");
        assert_eq!(conflicts, ["a.b"]);
    }

    #[test]
    fn list_gets_the_changes_of_both() {
        let (text, _) =
            merged("a = ['x', 'y', 'z']", "a = ['x', 'y', 'new']", "a = ['x', 'z', 'own']\n");
        assert_eq!(text, "a = ['x', 'own', 'new']\n");
    }

    #[test]
    fn entry_is_added_after_those_of_the_operator() {
        let us = "[[v.c]]\nfrom = ['us']\n";
        let ap = "[[v.c]]\nfrom = ['ap']\n";
        let file = format!("[log]\n[audit]\n{us}callers = ['alice']\n");
        assert_eq!(merged(us, &format!("{ap}{us}"), &file).0, format!("{file}{ap}"));
    }
}
