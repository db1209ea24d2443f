//! Converts large types to JSON values.

use serde::Serialize;
use serde_json::Value;

/// Returns a report, an event or an action as a JSON value.
///
/// It parses their text, because the program has the code to write that anyway. `serde_json::to_value`
/// would compile a second serialiser for each of their hundreds of types.
pub fn to_value(what: &impl Serialize) -> serde_json::Result<Value> {
    serde_json::from_slice(&serde_json::to_vec(what)?)
}
