//! Generates the schema of a type in a plain form, without references and alternatives, so that a
//! reader finds everything about a key in one place.

use schemars::{JsonSchema, Schema, generate::SchemaSettings, transform::transform_subschemas};
use serde_json::{Map, Value, json};

/// Keywords that describe Rust's types, and are no promise to programs.
const INTERNAL: [&str; 5] = ["default", "maximum", "minItems", "maxItems", "uniqueItems"];

/// Returns the schema of what a type serialises to.
pub(crate) fn generate<T: JsonSchema>() -> Schema {
    let mut settings = SchemaSettings::draft2020_12().for_serialize();
    settings.inline_subschemas = true;
    let mut schema = settings.into_generator().into_root_schema_for::<T>();
    simplify(&mut schema);
    schema
}

fn simplify(schema: &mut Schema) {
    transform_subschemas(&mut simplify, schema);
    let Some(schema) = schema.as_object_mut() else { return };
    schema.retain(|keyword, rule| {
        let is_width = keyword == "format" && rule != "date-time";
        !is_width && !INTERNAL.contains(&keyword.as_str())
    });
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.split_whitespace().collect::<Vec<_>>().join(" ").replace("`None`", "null");
    }
    for keyword in ["oneOf", "anyOf"] {
        let variants = list(schema.remove(keyword).as_ref());
        if let Some(Value::Object(merged)) = variants.into_iter().reduce(either) {
            add_variants(schema, merged);
        }
    }
    forbid_null_in_optional_keys(schema);
    let added = added_keys(schema);
    if let Some(Value::Array(required)) = schema.get_mut("required") {
        required.retain(|key| !added.contains(key));
    }
}

/// Returns the keys that are marked with the release that added them. They are not required, because
/// the same schema describes the documents of earlier releases.
pub(crate) fn added_keys(schema: &Map<String, Value>) -> Vec<Value> {
    let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
    let is_added =
        |rule: &Value| rule["$comment"].as_str().is_some_and(|text| text.starts_with("since "));
    properties.filter(|(_, rule)| is_added(rule)).map(|(key, _)| json!(key)).collect()
}

/// Returns one schema that accepts what either of two variants of an enum accepts.
fn either(mut first: Value, second: Value) -> Value {
    let types = union(list(first.get("type")), list(second.get("type")));
    let values = values(&first).zip(values(&second));
    let merged = first.as_object_mut().unwrap();
    if let Some((first, second)) = values {
        merged.remove("const");
        merged.insert("enum".to_owned(), union(first, second).into());
    }
    merged.insert("type".to_owned(), one_or_many(types));
    if let Some(properties) = second.get("properties").and_then(Value::as_object) {
        let required = list(second.get("required"));
        let mut shared = list(merged.get("required"));
        shared.retain(|key| required.contains(key));
        merged.insert("required".to_owned(), shared.into());
        for (key, other) in properties {
            let known = &mut merged["properties"][key];
            *known = if known.is_null() {
                other.clone()
            } else if known == other {
                continue;
            } else {
                either(known.take(), other.clone())
            };
        }
    }
    first
}

/// Adds the merged variants of an enum to the schema of the field or struct that contains it.
fn add_variants(schema: &mut Map<String, Value>, mut variants: Map<String, Value>) {
    variants.remove("description"); // It is that of the first variant.
    for (keyword, rule) in variants {
        match (schema.get_mut(&keyword), rule) {
            (None, rule) => drop(schema.insert(keyword, rule)),
            (Some(Value::Object(own)), Value::Object(more)) => own.extend(more),
            (Some(Value::Array(own)), Value::Array(more)) if keyword == "required" => {
                own.extend(more)
            }
            (Some(_), _) => {}
        }
    }
}

/// Removes `null` from the types of optional keys, because `None` leaves such a key out.
fn forbid_null_in_optional_keys(schema: &mut Map<String, Value>) {
    let required = list(schema.get("required"));
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
    let optional =
        properties.into_iter().flatten().filter(|(key, _)| !required.contains(&json!(key)));
    for (_, property) in optional {
        if let Some(Value::Array(values)) = property.get_mut("enum") {
            values.retain(|value| !value.is_null());
        }
        if let Some(types) = property.get_mut("type") {
            *types =
                one_or_many(list(Some(types)).into_iter().filter(|name| name != "null").collect());
        }
        if let Some(Value::String(text)) = property.get_mut("description") {
            *text = text.replace("; null ", "; missing ");
        }
    }
}

/// Returns all values that a schema accepts, if it lists them.
fn values(schema: &Value) -> Option<Vec<Value>> {
    if schema["type"] == "null" {
        return Some(vec![Value::Null]);
    }
    schema.get("enum").or(schema.get("const")).map(|values| list(Some(values)))
}

fn list(rule: Option<&Value>) -> Vec<Value> {
    rule.map_or(Vec::new(), |rule| rule.as_array().cloned().unwrap_or_else(|| vec![rule.clone()]))
}

fn one_or_many(mut values: Vec<Value>) -> Value {
    if values.len() == 1 { values.remove(0) } else { values.into() }
}

fn union(mut first: Vec<Value>, mut second: Vec<Value>) -> Vec<Value> {
    second.retain(|value| !first.contains(value));
    first.append(&mut second);
    first
}
