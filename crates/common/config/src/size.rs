//! Sizes in bytes, with or without a unit.

use serde::Deserialize;

const UNITS: [(&str, u64); 9] = [
    ("B", 1),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("TiB", 1 << 40),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
];

/// A size as the file has it.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a number of bytes, or a size such as \"128MiB\"")]
pub(crate) enum Size {
    Bytes(u64),
    WithUnit(String),
}

impl Size {
    /// Returns the number of bytes, or the reason why the size is invalid.
    pub(crate) fn bytes<T: TryFrom<u64>>(self) -> Result<T, String> {
        let bytes = match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::WithUnit(text) => {
                let (number, factor) = split(&text).ok_or_else(|| {
                    let units = UNITS.map(|(name, _)| name).join(", ");
                    format!("{text:?} is not a size: write a whole number and one of {units}")
                })?;
                number.checked_mul(factor)
            }
        };
        bytes.and_then(|bytes| bytes.try_into().ok()).ok_or_else(|| "is too large".to_owned())
    }
}

/// Returns the number in a text, and the bytes of its unit.
fn split(text: &str) -> Option<(u64, u64)> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let (_, factor) = UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit.trim()))?;
    Some((number.parse().ok()?, *factor))
}
