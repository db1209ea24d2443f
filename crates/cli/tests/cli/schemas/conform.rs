//! Validates documents against their schemas.

use schemars::{
    Schema,
    transform::{RecursiveTransform, Transform},
};
use serde_json::Value;

use super::generate::added_keys;

/// Checks that a document has exactly the keys of its schema, and that the schema requires all
/// that no later release added.
pub(crate) fn conform(document: &Value, schema: &Value, name: &str) {
    visit_objects(schema, |object| {
        let described = object.get("properties").and_then(Value::as_object).map(|keys| keys.len());
        let required = object.get("required").and_then(Value::as_array).map(Vec::len);
        let added = added_keys(object.as_object().unwrap()).len();
        assert_eq!(
            required.map(|count| count + added),
            described,
            "{name}: everything is always there: {object:?}"
        );
    });
    validate(document, schema, name);
}

/// Checks a document against its schema. Unlike the published schema, this refuses keys that are not
/// described.
pub(crate) fn validate(document: &Value, schema: &Value, name: &str) {
    const PLACE: &str = "file:///schema.json";
    let closed = visit_objects(schema, |object| {
        object.insert("additionalProperties".to_owned(), false.into());
    });
    let mut compiler = boon::Compiler::new();
    compiler.enable_format_assertions();
    compiler.add_resource(PLACE, closed).unwrap();
    let mut schemas = boon::Schemas::new();
    let index = compiler.compile(PLACE, &mut schemas).unwrap();
    if let Err(error) = schemas.validate(document, index) {
        panic!("{name}: {error:#}");
    }
}

/// Calls `visit` for each part of a schema that has properties, and returns the changed schema.
fn visit_objects(schema: &Value, visit: impl Fn(&mut Schema)) -> Value {
    let mut schema = Schema::try_from(schema.clone()).unwrap();
    let mut objects = RecursiveTransform(|part: &mut Schema| {
        if part.get("properties").is_some() {
            visit(part);
        }
    });
    objects.transform(&mut schema);
    schema.to_value()
}
