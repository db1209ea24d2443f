//! The data that a member publishes about itself.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;

/// Limit for the record of one member, in bytes. It has room for a chain of four large certificates.
pub const MEMBER_BYTES_MAX: usize = 12 << 10;

/// The key of the signed endpoint record.
pub(super) const RECORD: &str = "record";

/// The error for a record that is too large.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the record takes {bytes} bytes with its certificates, the limit is {MEMBER_BYTES_MAX}: \
     use a shorter chain, or a certificate with fewer names"
)]
pub struct OverBudget {
    /// The size of the record.
    pub bytes: usize,
}

/// Returns the value that contains a signed record.
pub(super) fn value(sealed: &Bytes) -> Result<String, OverBudget> {
    let value = STANDARD.encode(sealed);
    if value.len() > MEMBER_BYTES_MAX {
        return Err(OverBudget { bytes: value.len() });
    }
    Ok(value)
}

/// Returns the signed record in a value; `None` if it is too long, or not base64.
pub(super) fn sealed(value: &str) -> Option<Bytes> {
    if value.len() > MEMBER_BYTES_MAX {
        return None;
    }
    STANDARD.decode(value).ok().map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_encoded_and_decoded_unchanged() {
        let record = Bytes::from_static(b"\x00\xff record");
        assert_eq!(sealed(&value(&record).unwrap()), Some(record));
    }

    #[test]
    fn more_than_the_budget_is_refused() {
        let error = value(&Bytes::from(vec![7; MEMBER_BYTES_MAX])).unwrap_err();
        assert!(error.bytes > MEMBER_BYTES_MAX, "{error}");
        assert_eq!(sealed(&"A".repeat(MEMBER_BYTES_MAX + 4)), None);
        assert_eq!(sealed("not base64!"), None);
    }
}
