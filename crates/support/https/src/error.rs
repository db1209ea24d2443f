//! The error of a request.

use std::error::Error as StdError;
use std::io::{self, ErrorKind};

use rustls::InvalidMessage;

/// The reason why there is no answer, in one line. It does not name the server, because the caller's
/// message does: `cannot connect to vault.example.net:8200: connection refused`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl Error {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self(plain(&error))
    }
}

impl From<http::Error> for Error {
    fn from(error: http::Error) -> Self {
        Self(format!("invalid request: {error}"))
    }
}

impl From<hyper::Error> for Error {
    /// Keeps the innermost cause, which has the details.
    fn from(error: hyper::Error) -> Self {
        let mut cause: &(dyn StdError + 'static) = &error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        Self(cause.downcast_ref().map_or_else(|| cause.to_string(), plain))
    }
}

/// Returns the text of an error without the number of the operating system.
pub(crate) fn plain(error: &io::Error) -> String {
    if error.kind() == ErrorKind::UnexpectedEof {
        // The text of rustls for this is a paragraph with a URL.
        return "the server closed the connection".to_owned();
    }
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref());
    if let Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) = tls {
        return "the server does not use TLS on this port".to_owned();
    }
    let text = error.to_string();
    match text.split_once(" (os error ") {
        Some((text, _)) => text.to_lowercase(),
        None => text,
    }
}
