//! Times as users type them.

use std::{
    str::FromStr,
    time::{Duration, UNIX_EPOCH},
};

/// A time in the past: a date, or how long ago.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    /// Before this time.
    Ago(Duration),
    /// Since 1970-01-01 UTC.
    At(Duration),
}

impl Moment {
    /// Returns the time since 1970-01-01 UTC.
    pub(super) fn before(self, now: Duration) -> Duration {
        match self {
            Self::Ago(ago) => now.saturating_sub(ago),
            Self::At(at) => at,
        }
    }
}

impl FromStr for Moment {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(ago) = humantime::parse_duration(text) {
            return Ok(Self::Ago(ago));
        }
        let wrong = "expected a time such as 30d, 2026-12-22, 2026-12-22T14:30Z or \
                     2026-12-22T14:30:00+01:00";
        parse_date(&text.to_ascii_uppercase()).map(Self::At).ok_or(wrong)
    }
}

/// Parses a date, which a time of day and then an offset may follow. Without an offset, it is in UTC.
fn parse_date(text: &str) -> Option<Duration> {
    let (date, rest) = text.split_at_checked("2026-12-22".len())?;
    let rest = if rest.is_empty() { "00:00" } else { rest.strip_prefix(['T', ' '])? };
    let (time, zone) = rest.split_at(rest.find([' ', '+', '-', 'Z']).unwrap_or(rest.len()));
    let seconds = if time.len() == "14:30".len() { ":00" } else { "" };
    let local = humantime::parse_rfc3339(&format!("{date}T{time}{seconds}Z")).ok()?;
    let local = local.duration_since(UNIX_EPOCH).ok()?;
    match zone.trim_start() {
        "" | "Z" | "UTC" => Some(local),
        zone => match zone.split_at_checked(1)? {
            ("+", offset) => Some(local.saturating_sub(parse_offset(offset)?)),
            ("-", offset) => Some(local + parse_offset(offset)?),
            _ => None,
        },
    }
}

/// Parses `01`, `0130` or `01:30`.
fn parse_offset(text: &str) -> Option<Duration> {
    let (hours, rest) = text.split_at_checked(2)?;
    let minutes = if rest.is_empty() { "00" } else { rest.strip_prefix(':').unwrap_or(rest) };
    let time = humantime::parse_rfc3339(&format!("1970-01-01T{hours}:{minutes}:00Z")).ok()?;
    time.duration_since(UNIX_EPOCH).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_a_duration_or_a_date() {
        let now = Duration::from_secs(1_798_000_000);
        let read = |text: &str| text.parse::<Moment>().map(|moment| moment.before(now).as_secs());
        assert_eq!(read("1h"), Ok(1_797_996_400));
        assert_eq!(read("2026-12-22"), Ok(1_797_897_600));
        assert_eq!(read("2026-12-22T00:00:01Z"), Ok(1_797_897_601));
        assert_eq!(read("2026-12-22 00:00:01"), Ok(1_797_897_601));
        assert_eq!(read("2026-12-22T00:00:01.000Z"), Ok(1_797_897_601));
        for text in [
            "2026-12-22T01:00:00+01:00",
            "2026-12-22 05:30:00.000+0530",
            "2026-12-21 16:00:00 -0800",
            "2026-12-21t21:00-03",
            "2026-12-22T00:00z",
            "2026-12-22 00:00:00 UTC",
        ] {
            assert_eq!(read(text), Ok(1_797_897_600), "{text}");
        }
        for zone in ["+", "+1", "+25:00", "+01:60", " CET", "+01:00x", "é"] {
            assert!(read(&format!("2026-12-22T00:00:00{zone}")).is_err(), "{zone}");
        }
        assert!(read("yesterday").is_err() && read("2026-13-01").is_err());
    }
}
