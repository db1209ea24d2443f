//! The mistakes that the reader finds itself, and the words of each program for them.

/// The program whose file is read. Each has its own words for the same mistakes, which operators'
/// scripts may match, and its own keys in `[broker]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// A gateway, with its configuration and its policy.
    Gateway,
    /// A node.
    Node,
    /// A client. It shows reasons without their keys, so each reason must name its key.
    Client,
}

/// A mistake at a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// The program did not ask for the key, but for these others in its table.
    Unknown { known: Vec<String> },
    /// A required key is not set.
    Missing,
    /// The value has the wrong type.
    Type {
        /// The message of the deserializer.
        message: String,
        /// The right type, such as `a string`, if it is a common one.
        expected: Option<&'static str>,
        /// The line of the wrong part, which may be an element of a long list.
        line: usize,
    },
    /// A fault that may pass by itself, with its reason.
    Temporary(String),
    /// Any other mistake, with its reason.
    Invalid(String),
}

impl Mistake {
    /// Returns the reason that a program shows for this mistake at a dotted key.
    pub(crate) fn reason(&self, key: &str, program: Program) -> String {
        let name = key.rsplit('.').next().unwrap_or(key);
        match (self, program) {
            (Self::Unknown { .. }, Program::Gateway) => "is unknown".to_owned(),
            (Self::Unknown { .. }, Program::Node) => "is not a known key".to_owned(),
            (Self::Unknown { known }, Program::Client) => {
                let known = match known.as_slice() {
                    [only] => format!("`{only}`"),
                    [first, second] => format!("`{first}` or `{second}`"),
                    known => format!("one of `{}`", known.join("`, `")),
                };
                format!("unknown field `{name}`, expected {known}")
            }
            (Self::Missing, Program::Gateway | Program::Node) => "is missing".to_owned(),
            (Self::Missing, Program::Client) => format!("missing field `{name}`"),
            (Self::Type { expected: Some(kind), .. }, Program::Node) => format!("must be {kind}"),
            (Self::Type { message, .. }, _) => message.clone(),
            (Self::Temporary(reason) | Self::Invalid(reason), _) => reason.clone(),
        }
    }
}
