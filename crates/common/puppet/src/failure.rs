//! The `_error` that a task prints if it fails.

use serde_json::Value;

/// Returns true if the `_error` in the output of a task means that the task failed. Some tasks print
/// `null` or `false` after a success.
pub fn is_failure(error: &Value) -> bool {
    !matches!(error, Value::Null | Value::Bool(false))
}

/// Returns the reason in an `_error`, or `None` if it is empty. Puppet expects an object with the
/// member `msg`, but tasks also print a text or an object of their own.
pub fn failure_reason(error: &Value) -> Option<String> {
    let reason = match error {
        Value::Null | Value::Bool(_) => String::new(),
        Value::String(text) => text.clone(),
        Value::Object(members) => match members.get("msg").or_else(|| members.get("message")) {
            Some(Value::Null) => String::new(),
            Some(Value::String(text)) => text.clone(),
            Some(other) => other.to_string(),
            None => error.to_string(),
        },
        Value::Number(_) | Value::Array(_) => error.to_string(),
    };
    Some(reason).filter(|reason| !reason.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_reason_is_found_in_every_form() {
        for (error, reason) in [
            (json!({"kind": "a/b", "msg": "disk full"}), Some("disk full")),
            (json!("disk full"), Some("disk full")),
            (json!({"message": "disk full"}), Some("disk full")),
            (json!({"code": 28}), Some(r#"{"code":28}"#)),
            (json!(["disk full"]), Some(r#"["disk full"]"#)),
            (json!(28), Some("28")),
            (json!({"kind": "a/b", "msg": ""}), None),
            (json!(true), None),
        ] {
            assert!(is_failure(&error), "{error}");
            assert_eq!(failure_reason(&error).as_deref(), reason, "{error}");
        }
        assert!(!is_failure(&Value::Null) && !is_failure(&json!(false)));
    }
}
