//! The content of the configuration files that the lab writes.

use toml::{Table, Value};

/// Returns a JSON object as a TOML table. The object must not contain `null`.
pub(crate) fn table(object: &serde_json::Value) -> Table {
    Table::try_from(object).expect("texts, lists and tables can be written as TOML")
}

/// Lays `settings` over a file. Tables are merged, and other values are replaced.
pub(crate) fn merge(file: &mut Table, settings: &Table) {
    for (key, value) in settings {
        match (file.get_mut(key), value) {
            (Some(Value::Table(known)), Value::Table(more)) => merge(known, more),
            (Some(known), value) => *known = value.clone(),
            (None, value) => {
                file.insert(key.clone(), value.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_laid_over_table_by_table() {
        let mut file: Table = toml::from_str("a = 1\n[link]\nlisten = 'x'\nping = '1s'").unwrap();
        let settings = toml::from_str("b = 2\n[link]\nping = '2s'\n[transit]\nallow = false");
        merge(&mut file, &settings.unwrap());
        let expected = "a = 1\nb = 2\n[link]\nlisten = 'x'\nping = '2s'\n[transit]\nallow = false";
        assert_eq!(file, toml::from_str(expected).unwrap());
    }
}
