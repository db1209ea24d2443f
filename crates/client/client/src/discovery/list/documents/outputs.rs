//! Reads the `data` of a reply without keeping it, apart from the few outputs that can show a failure.

use std::fmt;

use antiphon_playbook::ActionRules;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::{Bounded, Size};

/// The reader of any JSON value. It returns an object with these outputs, or null if there are none.
pub(super) struct JudgedOutputs;

impl<'de> DeserializeSeed<'de> for JudgedOutputs {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for JudgedOutputs {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut outputs = Map::new();
        while let Some(name) = entries.next_key::<String>()? {
            if !ActionRules::is_judged_output(&name) {
                entries.next_value::<IgnoredAny>()?;
                continue;
            }
            // Another action may have a large output with the same name.
            let value = entries.next_value_seed(Bounded(&Size::default()))?;
            if !value.is_array() && !value.is_object() {
                outputs.insert(name, value);
            }
        }
        Ok(if outputs.is_empty() { Value::Null } else { outputs.into() })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, elements: A) -> Result<Value, A::Error> {
        IgnoredAny.visit_seq(elements).map(|_| Value::Null)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_str<E>(self, _: &str) -> Result<Value, E> {
        Ok(Value::Null)
    }
}
