//! Checks that several conversions share. Their errors name the field.

use std::{fmt::Display, time::Duration};

use antiphon_core::GatewayState;
use bytes::Bytes;

use crate::{FieldError, Problem, v1};

/// Parses a validated name.
pub(crate) fn name<T>(field: &str, text: &str) -> Result<T, FieldError>
where
    T: for<'a> TryFrom<&'a str, Error: Display>,
{
    T::try_from(text).map_err(|error| invalid(field, &error))
}

/// Parses a validated name. Returns `None` for an empty text.
pub(crate) fn optional_name<T>(field: &str, text: &str) -> Result<Option<T>, FieldError>
where
    T: for<'a> TryFrom<&'a str, Error: Display>,
{
    if text.is_empty() { Ok(None) } else { name(field, text).map(Some) }
}

/// Checks that a text has at most `max` bytes.
pub(crate) fn text(field: &str, text: String, max: usize) -> Result<String, FieldError> {
    at_most(field, text.len(), "bytes", max)?;
    Ok(text)
}

/// Checks that `bytes` has at most `max` bytes.
pub(crate) fn bytes(field: &str, bytes: Bytes, max: usize) -> Result<Bytes, FieldError> {
    at_most(field, bytes.len(), "bytes", max)?;
    Ok(bytes)
}

/// Checks that a list has at most `max` entries.
pub(crate) fn list<T>(field: &str, list: Vec<T>, max: usize) -> Result<Vec<T>, FieldError> {
    at_most(field, list.len(), "entries", max)?;
    Ok(list)
}

/// Checks the length of a list, and converts its entries.
pub(crate) fn each<M, T, C: FromIterator<T>>(
    field: &str,
    entries: Vec<M>,
    max: usize,
    convert: impl FnMut(M) -> Result<T, FieldError>,
) -> Result<C, FieldError> {
    list(field, entries, max)?.into_iter().map(convert).collect()
}

/// Parses a list or a set of validated names. Duplicates are allowed.
pub(crate) fn names<T, C>(field: &str, texts: &[String], max: usize) -> Result<C, FieldError>
where
    T: for<'a> TryFrom<&'a str, Error: Display>,
    C: FromIterator<T>,
{
    at_most(field, texts.len(), "entries", max)?;
    texts.iter().map(|text| name(field, text)).collect()
}

/// Returns the value of a required field.
pub(crate) fn required<T>(field: &str, value: Option<T>) -> Result<T, FieldError> {
    value.ok_or_else(|| FieldError::new(field, Problem::Missing))
}

/// Converts a message that is a field of another one. An error names the path to its field.
pub(crate) fn nested<M, T>(field: &str, message: M) -> Result<T, FieldError>
where
    T: TryFrom<M, Error = FieldError>,
{
    T::try_from(message).map_err(|error| error.within(field))
}

/// Converts a number to `u8`, because protobuf has no type for small integers.
pub(crate) fn small_number(field: &str, number: u32) -> Result<u8, FieldError> {
    u8::try_from(number).map_err(|_| {
        let range = "0 to 255".into();
        FieldError::new(field, Problem::OutOfRange { number: number.into(), range })
    })
}

/// Returns the error for a text that breaks `rule`.
pub(crate) fn invalid(field: &str, rule: &dyn Display) -> FieldError {
    FieldError::new(field, Problem::Invalid { rule: rule.to_string() })
}

/// Converts a duration to microseconds, which can represent half a million years.
pub(crate) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// Converts a gateway's state. Unknown states come from newer peers and are read as starting, so
/// that the gateway is known but receives no messages.
pub(crate) fn state(field: &str, number: i32) -> Result<GatewayState, FieldError> {
    match v1::GatewayState::try_from(number) {
        Ok(v1::GatewayState::Unspecified) => Err(FieldError::new(field, Problem::Missing)),
        Ok(v1::GatewayState::Starting) | Err(_) => Ok(GatewayState::Starting),
        Ok(v1::GatewayState::Active) => Ok(GatewayState::Active),
        Ok(v1::GatewayState::Draining) => Ok(GatewayState::Draining),
        Ok(v1::GatewayState::Left) => Ok(GatewayState::Left),
    }
}

impl From<GatewayState> for v1::GatewayState {
    fn from(state: GatewayState) -> Self {
        match state {
            GatewayState::Starting => Self::Starting,
            GatewayState::Active => Self::Active,
            GatewayState::Draining => Self::Draining,
            GatewayState::Left => Self::Left,
        }
    }
}

fn at_most(field: &str, count: usize, unit: &'static str, max: usize) -> Result<(), FieldError> {
    if count <= max {
        return Ok(());
    }
    Err(FieldError::new(field, Problem::TooMuch { count, unit, max }))
}
