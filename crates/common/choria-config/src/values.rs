//! Booleans and durations in Choria's configuration files.

use std::time::Duration;

/// Parses a boolean in one of the forms that Choria accepts.
pub fn parse_boolean(text: &str) -> Option<bool> {
    let is_among = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    let is_true = is_among(["1", "yes", "true", "y", "t"]);
    (is_true || is_among(["0", "no", "false", "n", "f"])).then_some(is_true)
}

/// Parses a duration in one of the forms that Choria accepts: a number of seconds, or numbers with
/// units, such as `1m30s`.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let seconds = text.parse().map(Duration::from_secs).ok();
    seconds.or_else(|| humantime::parse_duration(text).ok())
}
