//! Reads the action, the task and the inputs from the RPC body of a request, for policies and
//! operators.

use crate::fault::{Layer, RequestError, missing, utf8};
use crate::json::Scanner;

/// Returns the `action` of the RPC body in `payload`.
pub(super) fn action(payload: &[u8]) -> Result<String, RequestError> {
    let mut action = None;
    let mut scanner = Scanner::new(Layer::Body, utf8(Layer::Body, payload)?);
    scanner.object(&["agent", "action", "data"], |key, value| {
        match key {
            "action" => action = value.text(key)?,
            _ => drop(value.skip()?),
        }
        Ok(())
    })?;
    scanner.finish()?;
    action.map(|text| text.into_string()).ok_or_else(|| missing(Layer::Body, "action"))
}

/// Returns the input `task` of the RPC body in `payload`, or `None` if it is missing or not a text.
pub(super) fn task(payload: &[u8]) -> Option<String> {
    let mut task = None;
    let mut scanner = Scanner::new(Layer::Body, std::str::from_utf8(payload).ok()?);
    let read = scanner.object(&["data"], |_, data| {
        if !data.at_object() {
            return data.skip().map(drop);
        }
        let inputs = data.object(&["task"], |key, value| {
            task = if value.at_text() { value.text(key)? } else { value.skip().map(|_| None)? };
            Ok(())
        });
        inputs.map(drop)
    });
    read.ok()?;
    task.map(|text| text.into_string())
}

/// Returns the JSON text of the member `data` of the RPC body in `payload`, or `None` if there is
/// none.
pub(super) fn inputs(payload: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(payload).ok()?;
    let mut data = None;
    let read = Scanner::new(Layer::Body, text).object(&["data"], |_, value| {
        data = Some(value.skip()?);
        Ok(())
    });
    read.ok()?;
    data.map(|span| span.of(text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::FaultKind;

    #[test]
    fn the_inputs_are_the_text_of_the_data() {
        let body = br#"{"action":"run", "data": {"command":"a \"b\""} }"#;
        assert_eq!(inputs(body), Some(r#"{"command":"a \"b\""}"#));
        assert_eq!((inputs(br#"{"action":"run"}"#), inputs(b"ping")), (None, None));
    }

    #[test]
    fn the_task_is_read_if_it_is_a_text() {
        for (body, name) in [
            (
                r#"{"action":"run","data":{"input":{"task":1},"task":"app::restart"}}"#,
                Some("app::restart"),
            ),
            (r#"{"data":{"task":["a"]}}"#, None),
            (r#"{"data":"task"}"#, None),
            (r#"{"task":"a"}"#, None),
            ("ping", None),
        ] {
            assert_eq!(task(body.as_bytes()).as_deref(), name, "{body}");
        }
    }

    #[test]
    fn the_action_is_read_if_there_is_exactly_one() {
        assert_eq!(
            action(br#"{"agent":"a","action":"ping","data":{"action":1}}"#).unwrap(),
            "ping"
        );
        for (body, kind) in [
            (r#"{"action":"status","Action":"stop"}"#, FaultKind::AmbiguousKey),
            (r#"{"action":"status","\u0061ction":"stop"}"#, FaultKind::AmbiguousKey),
            (r#"{"agent":"a"}"#, FaultKind::BadField),
            (r#"{"action":1}"#, FaultKind::BadField),
            ("ping", FaultKind::NotJson),
        ] {
            assert_eq!(action(body.as_bytes()).unwrap_err().kind(), kind, "{body}");
        }
    }
}
