//! The lines that a node returns from the log of Puppet's last run, in `last_run_report.yaml`.
//!
//! A run that cannot fetch its catalog applies the cached one, and its counters look like those of
//! a success. Only the log shows the error. But the log may also contain the differences between
//! files, and thus passwords. So only these lines leave the node:
//!
//! - the errors, and the last lines of the output of each failed exec;
//! - the line that reveals a cached catalog;
//! - one line for each resource that has changed or would change, with a fixed text instead of its values.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _};
use std::path::Path;

use antiphon_puppet::{LogLine, resource_lines};
use antiphon_text::printable::clean;
use serde_json::{Value, json};

use super::{PuppetError, file_error};
use crate::inventory::read_yaml;

/// The limit for reading a report. Its log comes first, and the much larger rest is not read.
const READ_BYTES_MAX: u64 = 8 << 20;
/// The limit for the number of errors. Beyond it, those in the middle are left out, because Puppet
/// logs the failures of a whole run at its beginning or at its end.
const ERRORS_MAX: usize = 100;
/// The limit for the number of changed resources. Those beyond it, by name, are left out, which a client
/// notices by the counters.
const CHANGES_MAX: usize = 200;
/// The limit for the message of a line, and for its source. The rest is cut off.
const TEXT_BYTES_MAX: usize = 1000;
const ESCAPE: &str = "\u{1b}";

/// The selected lines of a run's log, and its end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RunLog {
    selected: Vec<SelectedLine>,
    /// The number of all lines.
    lines: usize,
    /// The time of the last line in seconds since 1970, or `None` if the log is empty.
    ended_at: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct SelectedLine {
    time: u64,
    level: String,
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

    /// Selects from lines in the format of a report. Returns `None` if a line lacks its level or
    /// time, because a log without one of its errors could pass for that of a success.
    pub(super) fn of(lines: &[Value]) -> Option<Self> {
        let (mut log, mut times) = (Vec::new(), Vec::new());
        for line in lines {
            let text = |key: &str| line.get(key).and_then(Value::as_str);
            times.push(unix_seconds(text("time")?)?);
            log.push(LogLine {
                level: text("level")?,
                source: text("source").unwrap_or_default(),
                message: text("message").unwrap_or("(the message is not text)"),
            });
        }
        let selected = select(&log).into_iter().filter_map(|(position, message)| {
            let LogLine { level, source, .. } = log.get(position)?;
            Some(SelectedLine {
                time: *times.get(position)?,
                level: shortened(level),
                source: shortened(source),
                message: shortened(message),
            })
        });
        Some(Self {
            selected: selected.collect(),
            lines: log.len(),
            ended_at: times.last().copied(),
        })
    }

    /// Returns the lines in the format of Choria's agent. A notice with the time of the log's last
    /// line follows them, so that a client can tell which run the log belongs to.
    pub(crate) fn to_reply(&self) -> Value {
        let end = self.ended_at.map(|time| SelectedLine {
            time,
            level: "notice".to_owned(),
            source: "Puppet".to_owned(),
            message: format!(
                "End of the log. Only errors and changes are shown: {} of {} lines",
                self.selected.len(),
                self.lines
            ),
        });
        let entry = |SelectedLine { time, level, source, message }: &SelectedLine| json!({ "time_utc": time, "time": time, "level": level, "source": source, "msg": message });
        self.selected.iter().chain(&end).map(entry).collect()
    }
}

/// Returns the message for each line that may leave the node, by its position.
fn select<'a>(log: &[LogLine<'a>]) -> BTreeMap<usize, &'a str> {
    let mut seen = BTreeSet::new();
    let lines = log.iter().enumerate();
    let errors =
        lines.clone().filter(|(_, it)| it.is_error() && seen.insert((it.source, it.message)));
    let mut errors: Vec<_> = errors.collect();
    let excess = errors.len().saturating_sub(ERRORS_MAX);
    if excess > 0 {
        errors.drain(ERRORS_MAX / 2..ERRORS_MAX / 2 + excess);
    }
    let cached = lines.clone().find(|(_, line)| line.is_cached_catalog());
    let whole = errors.into_iter().chain(cached).map(|(position, line)| (position, line.message));
    let mut selected: BTreeMap<_, _> = whole.collect();

    let resources = resource_lines(log);
    for resource in resources.values() {
        if resource.failure.is_some_and(|failure| selected.contains_key(&failure)) {
            let output = resource.output.iter();
            selected.extend(output.filter_map(|at| Some((*at, log.get(*at)?.message))));
        }
    }
    let changes = resources.values().filter_map(|resource| resource.change);
    // A source that is cut would name another resource.
    let is_whole = |at: usize| log.get(at).is_some_and(|line| line.source.len() <= TEXT_BYTES_MAX);
    for (change, position) in changes.filter(|(_, at)| is_whole(*at)).take(CHANGES_MAX) {
        selected.entry(position).or_insert(change.message());
    }
    selected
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
    text.parse::<jiff::Timestamp>().ok()?.as_second().try_into().ok()
}

/// Cuts a long text. One with several lines keeps its end too, because Puppet quotes a journal or the
/// output of a program, where the cause comes last.
fn shortened(text: &str) -> String {
    // A client can remove an exec's colours only if their sequences are whole.
    let pieces = text.strip_suffix('\n').unwrap_or(text).split(ESCAPE);
    let text = pieces.map(clean).collect::<Vec<_>>().join(ESCAPE);
    if text.len() <= TEXT_BYTES_MAX {
        return text;
    }
    let start_bytes = text.find('\n').map_or(TEXT_BYTES_MAX, |at| (at + 1).min(TEXT_BYTES_MAX));
    let (start, _) = text.split_at(text.floor_char_boundary(start_bytes));
    let (_, end) =
        text.split_at(text.ceil_char_boundary(text.len() + start_bytes - TEXT_BYTES_MAX));
    format!("{start}…{end}")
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
  message: |2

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
    fn log_has_the_names_of_changes_and_the_output_of_failed_execs_but_no_values() {
        let line = |level: &str, source: &str, message: &str| {
            let source = format!("/Stage[main]/Web/{source}");
            json!({"level": level, "source": source, "message": message, "time": "2027-01-03T11:51:19Z"})
        };
        let mut lines = vec![
            line("err", "File[/a]/content", "\n--- /a\n+++ /b\n@@ -1 +1 @@\n+secret"),
            line("notice", "File[/a]/content", "current_value 'secret', should be 'b' (noop)"),
            line("notice", "Service[a]", "Would have triggered 'refresh' from 1 event"),
            line("notice", "Exec[good]/returns", "secret"),
            line("notice", "Exec[good]/returns", "executed successfully"),
        ];
        lines.extend(
            ["secret", "1", "2", "", "3"].map(|it| line("notice", "Exec[bad]/returns", it)),
        );
        lines.push(line("err", "Exec[bad]/returns", "returned 1"));

        let log = RunLog::of(&lines).unwrap();

        let shown = log.selected.iter().map(|line| format!("{}: {}", line.source, line.message));
        let expected = [
            "File[/a]/content: would change (noop)",
            "Service[a]: Would have triggered 'refresh'",
            "Exec[good]/returns: changed",
            "Exec[bad]/returns: 1",
            "Exec[bad]/returns: 2",
            "Exec[bad]/returns: 3",
            "Exec[bad]/returns: returned 1",
        ];
        assert_eq!(Vec::from_iter(shown), expected.map(|line| format!("/Stage[main]/Web/{line}")));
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

        let number = |at: usize| log.selected[at].message.split(' ').next().unwrap();
        assert_eq!([1, 49, 50, 99].map(number), ["0", "48", "450", "499"]);
        assert_eq!(log.selected.len(), ERRORS_MAX);
        assert!(
            log.selected.iter().all(|line| line.message.len() <= TEXT_BYTES_MAX + '…'.len_utf8())
        );
    }

    #[test]
    fn long_error_keeps_its_first_line_and_the_end_of_its_journal() {
        let error = shortened(&format!("start failed\n{}port in use\n", "starting\n".repeat(500)));
        assert!(
            error.starts_with("start failed\n…") && error.ends_with("\nport in use"),
            "{error}"
        );
    }

    #[test]
    fn colours_stay_whole_and_other_control_characters_are_replaced() {
        assert_eq!(shortened("\u{1b}[31mno\u{7}"), "\u{1b}[31mno\u{fffd}");
    }

    #[test]
    fn log_times_are_converted_to_utc() {
        for text in ["11:51:19.9Z", "11:51:19.1+00:00", "03:51:19.1-08:00", "17:21:19+05:30"] {
            assert_eq!(unix_seconds(&format!("2027-01-03T{text}")), Some(ENDED_AT), "{text}");
        }
        assert_eq!(unix_seconds("2027-01-03T11:51:19"), None);
    }
}
