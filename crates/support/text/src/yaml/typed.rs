//! Converts YAML to typed values, with the line of a mistake.

use std::{collections::BTreeMap, fmt::Display};

use serde::de::{
    Deserializer, Error, IntoDeserializer, Visitor,
    value::{MapDeserializer, SeqDeserializer},
};

use super::{Yaml, YamlError, YamlNode, merged};

/// The line of an error until the value in which it occurred is known.
const LINE_UNKNOWN: usize = 0;

impl YamlNode {
    /// Returns the line of the value at a path of keys and list indices, or of the last part of the
    /// path that exists.
    pub fn line_of(&self, path: &[String]) -> usize {
        let Some((step, rest)) = path.split_first() else { return self.line };
        let line = match &self.kind {
            Yaml::List(elements) => {
                let element = step.parse().ok().and_then(|index: usize| elements.get(index));
                element.map(|element| element.line_of(rest))
            }
            Yaml::Map(entries) => {
                let entry = entries.iter().rfind(|(key, _)| key.text == *step);
                entry.map(
                    |(key, value)| if rest.is_empty() { key.line } else { value.line_of(rest) },
                )
            }
            Yaml::Plain(_) | Yaml::Quoted(_) | Yaml::Tagged(..) => None,
        };
        line.unwrap_or(self.line)
    }
}

impl Error for YamlError {
    fn custom<T: Display>(reason: T) -> Self {
        Self { line: LINE_UNKNOWN, reason: reason.to_string() }
    }
}

/// Values have the types that [`Yaml::into_value`] gives them.
impl<'de> Deserializer<'de> for YamlNode {
    type Error = YamlError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, YamlError> {
        let Self { line, kind } = self;
        let value = match kind {
            Yaml::List(elements) => {
                SeqDeserializer::new(elements.into_iter()).deserialize_any(visitor)
            }
            Yaml::Map(entries) => {
                // If a key occurs more than once, its last value counts.
                let entries = merged(entries).into_iter().map(|(key, value)| (key.text, value));
                MapDeserializer::new(BTreeMap::from_iter(entries).into_iter())
                    .deserialize_any(visitor)
            }
            other @ (Yaml::Plain(_) | Yaml::Quoted(_) | Yaml::Tagged(..)) => {
                other.into_value().deserialize_any(visitor).map_err(YamlError::custom)
            }
        };
        value.map_err(
            |error| if error.line == LINE_UNKNOWN { YamlError { line, ..error } } else { error },
        )
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, YamlError> {
        let is_null = matches!(&self.kind, Yaml::Plain(text) if super::plain_value(text).is_null());
        if is_null { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl IntoDeserializer<'_, YamlError> for YamlNode {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
