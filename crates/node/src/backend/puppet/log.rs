//! The errors in the log of Puppet's last run, from `last_run_report.yaml`.
//!
//! A run that cannot fetch its catalog applies the cached one, and its counters look like those of
//! a success. Only the log shows the error. But the log's other lines may contain the differences
//! between files, and thus passwords, so their text never leaves this module.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _};
use std::path::Path;
use std::time::UNIX_EPOCH;

use antiphon_text::printable::clean;
use serde_json::{Value, json};

use super::{PuppetError, file_error};
use crate::inventory::read_yaml;

/// The limit for reading a report. Its log comes first, and the much larger rest is not read.
const READ_BYTES_MAX: u64 = 8 << 20;
/// The limit for the number of errors. Beyond it, those in the middle are left out, because Puppet
/// logs the failures of a whole run at its beginning or at its end.
const ERRORS_MAX: usize = 100;
/// The limit for the message of an error, and for its source. The rest is cut off.
const TEXT_BYTES_MAX: usize = 1000;
/// Puppet's levels for errors (`lib/puppet/util/log.rb`).
const ERROR_LEVELS: [&str; 4] = ["err", "alert", "emerg", "crit"];

/// The errors of a run, and the end of its log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RunLog {
    /// The distinct errors, in their order.
    errors: Vec<LogLine>,
    /// The number of all lines.
    lines: usize,
    /// The time of the last line in seconds since 1970, or `None` if the log is empty.
    ended_at: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct LogLine {
    time: u64,
    level: &'static str,
    source: String,
    message: String,
}

impl RunLog {
    /// Reads the log in a report. It is empty if the report does not exist.
    pub(super) fn read(file: &Path) -> Result<Self, PuppetError> {
        let section = match log_section(file) {
            Ok(section) => section,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            Err(source) => return Err(file_error(file, source)),
        };
        // The parser's description of a mistake is not used, because it could quote a secret.
        let (report, _) = read_yaml(&section);
        let log = report.get("logs").and_then(Value::as_array).and_then(|lines| Self::of(lines));
        log.ok_or_else(|| PuppetError::Content {
            file: file.display().to_string(),
            detail: "it contains no valid log".to_owned(),
        })
    }

    /// Selects the errors from lines in the format of a report. Returns `None` if a line lacks its
    /// level or time, because a log without one of its errors could pass for that of a success.
    pub(super) fn of(lines: &[Value]) -> Option<Self> {
        let mut log = Self { lines: lines.len(), ..Self::default() };
        let mut seen = BTreeSet::new();
        for line in lines {
            let text = |key: &str| line.get(key).and_then(Value::as_str);
            let (level, time) = (text("level")?, unix_seconds(text("time")?)?);
            log.ended_at = Some(time);
            let Some(level) = ERROR_LEVELS.into_iter().find(|error| *error == level) else {
                continue;
            };
            let source = shortened(text("source").unwrap_or_default());
            let message = shortened(text("message").unwrap_or("(the message is not text)"));
            if seen.insert((source.clone(), message.clone())) {
                log.errors.push(LogLine { time, level, source, message });
            }
        }
        let excess = log.errors.len().saturating_sub(ERRORS_MAX);
        if excess > 0 {
            log.errors.drain(ERRORS_MAX / 2..ERRORS_MAX / 2 + excess);
        }
        Some(log)
    }

    /// Returns the errors in the format of Choria's agent. A notice with the time of the log's last
    /// line follows them, so that a client can tell which run the log belongs to.
    pub(crate) fn to_reply(&self) -> Value {
        let end = self.ended_at.map(|time| LogLine {
            time,
            level: "notice",
            source: "Puppet".to_owned(),
            message: format!(
                "End of the log. Only errors are shown: {} of {} lines",
                self.errors.len(),
                self.lines
            ),
        });
        let entry = |LogLine { time, level, source, message }: &LogLine| json!({ "time_utc": time, "time": time, "level": level, "source": source, "msg": message });
        self.errors.iter().chain(&end).map(entry).collect()
    }
}

/// Returns the entry `logs` of a report. It ends at the next key that is not indented.
fn log_section(file: &Path) -> io::Result<String> {
    let mut report = BufReader::new(File::open(file)?).take(READ_BYTES_MAX);
    let mut section = Vec::new();
    for line in report.by_ref().split(b'\n') {
        let line = line?;
        let is_key = line.first().is_some_and(u8::is_ascii_alphabetic);
        if is_key && !section.is_empty() {
            return Ok(String::from_utf8_lossy(&section).into_owned());
        }
        if !section.is_empty() || line.starts_with(b"logs:") {
            section.extend(line);
            section.push(b'\n');
        }
    }
    if report.limit() == 0 {
        let problem = format!("its log is larger than the limit of {} MiB", READ_BYTES_MAX >> 20);
        return Err(io::Error::new(ErrorKind::FileTooLarge, problem));
    }
    Ok(String::from_utf8_lossy(&section).into_owned())
}

/// Parses a time with its offset from UTC, such as `2027-01-03T17:21:19.502552739+05:30`.
fn unix_seconds(text: &str) -> Option<u64> {
    let seconds = |utc: &str| {
        Some(humantime::parse_rfc3339(utc).ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs())
    };
    if text.ends_with('Z') {
        return seconds(text);
    }
    let (local, zone) = text.split_at(text.rfind(['+', '-'])?);
    let (sign, offset) = zone.split_at(1);
    let local = seconds(&format!("{local}Z"))?;
    let offset = seconds(&format!("1970-01-01T{offset}:00Z"))?;
    if sign == "+" { local.checked_sub(offset) } else { local.checked_add(offset) }
}

fn shortened(text: &str) -> String {
    let text = clean(text.strip_suffix('\n').unwrap_or(text));
    let (kept, rest) = text.split_at(text.floor_char_boundary(TEXT_BYTES_MAX));
    if rest.is_empty() { kept.to_owned() } else { format!("{kept}…") }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A report in the format of Puppet 7.23, on a machine in India.
    const REPORT: &str = r#"--- !ruby/object:Puppet::Transaction::Report
host: web1.example.net
time: '2027-01-03T17:21:15.454482002+05:30'
logs:
- level: err
  message: 'Could not retrieve catalog from remote server: Error 500 on SERVER: Unknown
    variable: ''prot'''
  source: Puppet
  tags:
  - err
  time: '2027-01-03T17:21:17.573136111+05:30'
  file:
  line:
- level: crit
  message: !binary |-
    /w==
  source: "/Stage[main]/Main/Exec[m]/returns"
  time: '2027-01-03T17:21:18.575499306+05:30'
- level: notice
  message: |
    -password=old

    - level: err
    +password=new
  source: "/Stage[main]/Main/File[/etc/secret]/content"
  time: '2027-01-03T17:21:19.502552739+05:30'
metrics: [ this part is never parsed
"#;
    const ENDED_AT: u64 = 1_798_977_079;

    fn read(report: &str) -> Result<Value, PuppetError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, report).unwrap();
        RunLog::read(file.path()).map(|log| log.to_reply())
    }

    fn error(message: &str) -> Value {
        json!({"level": "err", "source": "Puppet", "message": message, "time": "2027-01-03T11:51:19Z"})
    }

    #[test]
    fn log_has_the_errors_and_only_the_time_of_other_lines() {
        let log = read(REPORT).unwrap();

        let message = "Could not retrieve catalog from remote server: Error 500 on SERVER: \
            Unknown variable: 'prot'";
        let time = ENDED_AT - 2;
        let first = json!({"time": time, "time_utc": time, "level": "err", "source": "Puppet", "msg": message});
        assert_eq!(log[0], first);
        assert_eq!(log[1]["level"], "crit");
        assert_eq!((&log[2]["level"], &log[2]["time"]), (&json!("notice"), &json!(ENDED_AT)));
        assert_eq!(log.as_array().unwrap().len(), 3);
        let text = log.to_string();
        assert!(!text.contains("password") && !text.contains("secret"), "{text}");
    }

    #[test]
    fn log_is_empty_without_a_report_or_without_lines() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(RunLog::read(&folder.path().join("missing")).unwrap().to_reply(), json!([]));
        assert_eq!(read("---\nlogs: []\nmetrics: {}\n").unwrap(), json!([]));
    }

    #[test]
    fn log_is_refused_unless_it_can_be_read_whole() {
        let huge = REPORT.replace("-password=old", &"x".repeat(8 << 20));
        assert!(matches!(read(&huge), Err(PuppetError::File { .. })));
        for broken in [
            String::new(),
            REPORT.replace("''prot'''", "''prot''"),
            REPORT.replace("2027-01-03T17:21:17.573136111+05:30", "yesterday"),
        ] {
            assert!(matches!(read(&broken), Err(PuppetError::Content { .. })), "{broken}");
        }
    }

    #[test]
    fn log_keeps_the_first_and_last_distinct_errors_within_its_limits() {
        let repeated = std::iter::repeat_n(error("a fact is broken"), 200);
        let long = (0..500).map(|number| error(&format!("{number} {}", "é".repeat(2000))));

        let log = RunLog::of(&repeated.chain(long).collect::<Vec<_>>()).unwrap();

        let number = |at: usize| log.errors[at].message.split(' ').next().unwrap();
        assert_eq!([1, 49, 50, 99].map(number), ["0", "48", "450", "499"]);
        assert_eq!(log.errors.len(), ERRORS_MAX);
        assert!(
            log.errors.iter().all(|line| line.message.len() <= TEXT_BYTES_MAX + '…'.len_utf8())
        );
    }

    #[test]
    fn log_times_are_converted_to_utc() {
        for text in ["11:51:19.9Z", "11:51:19.1+00:00", "03:51:19.1-08:00", "17:21:19+05:30"] {
            assert_eq!(unix_seconds(&format!("2027-01-03T{text}")), Some(ENDED_AT), "{text}");
        }
        assert_eq!(unix_seconds("2027-01-03T11:51:19"), None);
    }
}
