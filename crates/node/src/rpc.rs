//! The RPC layer: the bodies of requests to agents, and of their answers.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use crate::processor::Accepted;

/// One call of an action. Details such as the caller come from the signed request, and the body
/// cannot override them.
#[derive(Clone, Debug)]
pub struct Call {
    /// The request.
    pub request: Accepted,
    /// The action.
    pub action: String,
    /// Its inputs.
    pub data: Map<String, Value>,
    /// The time at which the node began to work on it.
    pub received: Instant,
}

/// The result of an action (`statuscode`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The action succeeded.
    Ok,
    /// The action failed, or the caller was not allowed to run it.
    Aborted,
    /// The agent has no such action.
    UnknownAction,
    /// An input is missing.
    MissingData,
    /// An input is invalid, or the request cannot be parsed.
    InvalidData,
    /// Another error.
    Unknown,
}

impl Status {
    /// Returns the status for a number on the wire.
    pub fn of_code(code: u8) -> Self {
        match code {
            0 => Self::Ok,
            1 => Self::Aborted,
            2 => Self::UnknownAction,
            3 => Self::MissingData,
            4 => Self::InvalidData,
            _ => Self::Unknown,
        }
    }

    /// Returns the number of the status on the wire.
    pub fn code(self) -> u8 {
        match self {
            Self::Ok => 0,
            Self::Aborted => 1,
            Self::UnknownAction => 2,
            Self::MissingData => 3,
            Self::InvalidData => 4,
            Self::Unknown => 5,
        }
    }
}

/// The answer of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The result of the action.
    pub status: Status,
    /// `OK`, or a description of the error.
    pub message: String,
    /// The outputs: a JSON object as text, whose members are in the agent's order.
    pub data: String,
}

impl Answer {
    /// Creates the answer of an action that succeeded, with its outputs.
    pub fn ok(data: &impl Serialize) -> Self {
        match serde_json::to_string(data) {
            Ok(data) => Self { status: Status::Ok, message: "OK".to_owned(), data },
            Err(error) => Self::aborted(format_args!("cannot encode the outputs: {error}")),
        }
    }

    /// Creates the answer of an action that failed, without outputs.
    pub fn failed(status: Status, message: impl ToString) -> Self {
        Self { status, message: message.to_string(), data: "{}".to_owned() }
    }

    /// Creates an answer with the status [`Status::Aborted`], without outputs.
    pub fn aborted(message: impl ToString) -> Self {
        Self::failed(Status::Aborted, message)
    }

    /// Creates the answer of an action that failed but has outputs.
    pub fn aborted_with(message: impl ToString, data: &impl Serialize) -> Self {
        Self { status: Status::Aborted, message: message.to_string(), ..Self::ok(data) }
    }

    /// Encodes the answer as the body of a reply.
    pub fn encode(&self, action: &str) -> Vec<u8> {
        let text = |text: &str| Value::from(text).to_string();
        format!(
            r#"{{"action":{},"statuscode":{},"statusmsg":{},"data":{}}}"#,
            text(action),
            self.status.code(),
            text(&self.message),
            self.data
        )
        .into_bytes()
    }
}

/// The body of a request. Other members are ignored.
#[derive(Deserialize)]
struct Body {
    #[serde(default)]
    action: String,
    data: Option<Map<String, Value>>,
}

impl Call {
    /// Returns the request for the program of an agent, with the keys that only its kind has.
    pub(crate) fn for_program<const N: usize>(&self, own: [(&str, Value); N]) -> Value {
        let common = [
            ("agent", json!(self.request.agent)),
            ("action", json!(self.action)),
            ("requestid", json!(self.request.id)),
            ("senderid", json!(self.request.sender)),
            ("callerid", json!(self.request.caller)),
            ("collective", json!(self.request.collective)),
            ("ttl", json!(self.request.ttl.as_secs())),
            ("msgtime", json!(self.request.time.as_secs())),
        ];
        common.into_iter().chain(own).collect()
    }

    /// Parses the body of a request.
    pub fn read(request: Accepted) -> Result<Self, Answer> {
        let body: Body = serde_json::from_slice(&request.payload).map_err(|error| {
            let message = format_args!("Could not process request: {error}");
            Answer::failed(Status::InvalidData, message)
        })?;
        let (action, data) = (body.action, body.data.unwrap_or_default());
        Ok(Self { request, action, data, received: Instant::now() })
    }

    /// Returns a string input. Returns an empty text if it is missing or has another type.
    pub fn text(&self, name: &str) -> &str {
        self.data.get(name).and_then(Value::as_str).unwrap_or_default()
    }
}
