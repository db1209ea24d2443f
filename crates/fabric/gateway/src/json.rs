//! Looks into large types through their JSON.

use serde::Serialize;
use serde_json::Value;

/// Returns a report, an event or an action as a JSON value.
///
/// It parses their text, because the program has the code to write that anyway. `serde_json::to_value`
/// would compile a second serialiser for each of their hundreds of types. A fraction may change in its last
/// digit.
pub fn to_value(what: &impl Serialize) -> serde_json::Result<Value> {
    serde_json::from_slice(&serde_json::to_vec(what)?)
}

/// Returns the name of an enum's variant, which is the first text in its JSON.
pub fn variant_name(what: &impl Serialize) -> String {
    let text = serde_json::to_string(what).unwrap_or_default();
    text.split('"').nth(1).unwrap_or_default().to_owned()
}
