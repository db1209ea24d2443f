//! Secrets that are never printed and that may change at run time.

use std::{fmt, path::PathBuf};

use antiphon_text::read_sound_text;

use super::AuthError;

/// The largest secret file that is read, in bytes. An organisation's token has a few thousand.
const SECRET_BYTES_MAX: u64 = 256 * 1024;

/// A password, token, seed or credentials text. Its `Debug` output is the name of its file, or
/// `[redacted]`.
#[derive(Clone, PartialEq, Eq)]
pub enum Secret {
    /// The text itself.
    Text(String),
    /// A file that contains the text. It is read again at each connection attempt, so that it can
    /// be renewed.
    File(PathBuf),
}

impl Secret {
    /// Returns the text, without surrounding white space.
    pub fn read(&self) -> Result<String, AuthError> {
        let path = match self {
            Self::Text(text) => return Ok(text.trim().to_owned()),
            Self::File(path) => path,
        };
        let unreadable = |source| AuthError::Unreadable { path: path.clone(), source };
        let size = std::fs::metadata(path).map_err(unreadable)?.len();
        if size > SECRET_BYTES_MAX {
            return Err(self.invalid("is larger than 256 KiB"));
        }
        let text = read_sound_text(path).map_err(unreadable)?;
        match text.trim() {
            "" => Err(self.invalid("is empty")),
            text => Ok(text.to_owned()),
        }
    }

    pub(super) fn invalid(&self, reason: &'static str) -> AuthError {
        let place = match self {
            Self::Text(_) => "the configured secret".to_owned(),
            Self::File(path) => path.display().to_string(),
        };
        AuthError::Invalid { place, reason }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(_) => f.write_str("[redacted]"),
            Self::File(path) => write!(f, "file {}", path.display()),
        }
    }
}
