//! Carries the difference between two generated configurations over to the file that the operator
//! may have edited. Comments and layout stay, and where both changed a value, the operator's wins.

use toml_edit::{Array, ArrayOfTables, Item, Table, TableLike, Value};

/// The key that identifies an entry of `[[vouch.callers]]`, the only list of tables that is generated.
const ENTRY_KEY: &str = "from";

/// The generated content of the last run and of this one.
#[derive(Clone, Copy)]
pub(super) struct Change<T> {
    pub(super) old: T,
    pub(super) new: T,
}

/// Applies a change to a table of the file. Returns the keys whose change was left out, because the
/// operator has edited them.
pub(super) fn merge(file: &mut dyn TableLike, change: Change<&dyn TableLike>) -> Vec<String> {
    let removed = change.old.iter().filter(|(key, _)| !change.new.contains_key(key));
    let mut conflicts = Vec::new();
    for (key, _) in change.new.iter().chain(removed) {
        let old = change.old.get(key);
        let new = change.new.get(key);
        if is_same(old, new) || is_same(file.get(key), new) {
            continue;
        }
        if let (Some(current), Some(new)) = (file.get_mut(key), new)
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
        let index = entries.iter().position(matches);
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

/// Sets or removes a key. The comments around an existing value stay.
pub(super) fn set(table: &mut dyn TableLike, key: &str, new: Option<&Item>) {
    let Some(mut new) = new.cloned() else {
        table.remove(key);
        return;
    };
    tables_in(&mut new).into_iter().for_each(forget_positions);
    let Some(current) = table.get_mut(key) else {
        table.insert(key, new);
        return;
    };
    if let (Some(current), Some(new)) = (current.as_value(), new.as_value_mut()) {
        *new.decor_mut() = current.decor().clone();
    }
    *current = new;
}

/// Makes a table follow its predecessor in the file, in place of its position in the generated text.
fn forget_positions(table: &mut Table) {
    table.set_position(None);
    table.iter_mut().flat_map(|(_, item)| tables_in(item)).for_each(forget_positions);
}

fn tables_in(item: &mut Item) -> Vec<&mut Table> {
    match item {
        Item::Table(table) => vec![table],
        Item::ArrayOfTables(entries) => entries.iter_mut().collect(),
        Item::None | Item::Value(_) => Vec::new(),
    }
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
