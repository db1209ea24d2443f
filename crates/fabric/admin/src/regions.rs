//! The signed list of regions: signatures, files, and what gateways report about it. The rules are
//! those of [`antiphon_core::regions`].

mod document;
mod files;
mod mixed;
mod revoke;
mod signing;
mod view;

pub use antiphon_core::regions::*;
pub use antiphon_identity::v2::Seed;

pub use self::{
    files::{ListFile, Request},
    mixed::mixed_names_warning,
    revoke::{Revocable, bundle, denied},
    signing::{open, public_key, seal, sign},
    view::{REGIONS_SCHEMA, RegionsQuery, RegionsView, Submitted},
};

/// The reason why an entry, a request or a list cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ListError {
    /// The text is not the expected JSON.
    #[error("not {what}: {detail}")]
    Malformed {
        /// The expected content, such as `a list of regions`.
        what: &'static str,
        /// The message of the parser, with line and column.
        detail: String,
    },
    /// The text has another format, or a later version of it.
    #[error("expected the format {expected}, found {found:?}")]
    Format {
        /// The format that this release reads.
        expected: &'static str,
        /// The format in the text.
        found: String,
    },
    /// A value is invalid or exceeds a limit.
    #[error("{0}")]
    Invalid(String),
    /// The entry was changed after it was signed, or the signature is forged.
    #[error("the signature of key {key} under an entry of region {region} is invalid")]
    Signature {
        /// The region of the entry.
        region: antiphon_core::RegionId,
        /// The key.
        key: OperatorKey,
    },
}

/// Parses JSON that names its format in the field `format`.
fn parse<T: serde::de::DeserializeOwned>(
    text: &str,
    expected: &'static str,
    what: &'static str,
) -> Result<T, ListError> {
    #[derive(serde::Deserialize)]
    struct Head {
        format: String,
    }
    let malformed =
        |error: serde_json::Error| ListError::Malformed { what, detail: error.to_string() };
    let Head { format } = serde_json::from_str(text).map_err(malformed)?;
    if format != expected {
        return Err(ListError::Format { expected, found: format.chars().take(64).collect() });
    }
    serde_json::from_str(text).map_err(malformed)
}

#[cfg(test)]
mod tests;
