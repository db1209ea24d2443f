//! Times as users type them.

use std::{str::FromStr, time::Duration};

use jiff::{Timestamp, fmt::temporal::Pieces, tz::Offset};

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
    // Logs and `date` put a blank before the zone.
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let text = text.replace("UTC", "Z").replace(" Z", "Z").replace(" +", "+").replace(" -", "-");
    let pieces = Pieces::parse(&text).ok()?;
    let offset = pieces.to_numeric_offset().unwrap_or(Offset::UTC);
    // The library also accepts the name of a zone, and offsets that no place has.
    if pieces.time_zone_annotation().is_some() || offset.seconds().abs() >= 24 * 3600 {
        return None;
    }
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let wall_clock = local.duration_since(Offset::UTC.to_datetime(Timestamp::UNIX_EPOCH));
    let at =
        Duration::try_from(wall_clock - offset.duration_since(Offset::UTC)).unwrap_or_default();
    // A time before 1970 is the beginning of the log, and one after 2106, such as 9999-12-31, is an open end.
    Some(at.min(Duration::from_secs(u32::MAX.into())))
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
            "2026-12-22T00:00:00UTC ",
        ] {
            assert_eq!(read(text), Ok(1_797_897_600), "{text}");
        }
        for zone in ["+", "+1", "+25:00", "+01:60", " CET", "+01:00x", "é"] {
            assert!(read(&format!("2026-12-22T00:00:00{zone}")).is_err(), "{zone}");
        }
        assert!(read("9999-12-31").unwrap() > now.as_secs());
        assert_eq!(read("-009999-01-01"), Ok(0));
        assert!(read("yesterday").is_err() && read("2026-13-01").is_err());
    }
}
