//! Tests of the files, with the reader that searches them.

use std::os::unix::fs::PermissionsExt as _;

use antiphon_admin::audit::{AuditPage, AuditQuery};
use tempfile::TempDir;

use super::*;
use crate::{audit::read, clock::Clock};

/// 2026-11-24 02:17:49 UTC.
const NOW: Duration = Duration::from_secs(1_795_486_669);

struct Log {
    folder: TempDir,
    files: Files,
    limits: Limits,
    is_trusted: bool,
}

fn day(number: u64) -> Duration {
    NOW + Duration::from_secs(number * DAY)
}

impl Log {
    fn new(bytes_max: u64, days: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (region, gateway) = ("eu".parse().unwrap(), "eu-1".parse().unwrap());
        let author = Author { region, gateway, clock: Clock::system() };
        let files = Files::new(folder.path().join("audit.jsonl"), author);
        let limits = Limits { bytes_max, keep: Duration::from_secs(days * DAY) };
        Self { folder, files, limits, is_trusted: false }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn add(&mut self, series: Series, command: &str, at: Duration) {
        let (operator, command) = ("root".to_owned(), command.to_owned());
        let event = AuditEvent::Command { operator, command, detail: String::new() };
        let text = self.files.author.line_at(at, event);
        self.files.add(Lines { series, at, text });
        self.files.write(self.limits, Today { unix: at, is_trusted: self.is_trusted }).unwrap();
    }

    fn write(&mut self, command: &str, at: Duration) {
        self.add(Series::Main, command, at);
    }

    fn page(&self, query: AuditQuery) -> AuditPage {
        let gateway = &self.files.author.gateway;
        let query = AuditQuery { limit: 1000, ..query };
        read::page(self.files.path(), gateway, &query).unwrap()
    }

    /// Returns the commands since this time, in the order in which they were written.
    fn commands(&self, since: Duration) -> String {
        let lines = self.page(AuditQuery { since, ..AuditQuery::default() }).lines;
        let commands = lines.into_iter().rev().filter_map(|line| {
            let AuditEvent::Command { command, .. } = line.event else { return None };
            Some(command)
        });
        commands.collect::<Vec<_>>().join(" ")
    }

    fn holes(&self, overflow: bool) -> Vec<(Option<String>, String)> {
        let state = self.page(AuditQuery { overflow, ..AuditQuery::default() }).state.unwrap();
        state.holes.into_iter().map(|hole| (hole.from, hole.until)).collect()
    }

    fn bytes(&self) -> u64 {
        let files = fs::read_dir(self.folder.path()).unwrap();
        files.map(|entry| entry.unwrap().metadata().unwrap().len()).sum()
    }
}

#[test]
fn a_full_log_deletes_its_oldest_files_and_reports_that() {
    let mut log = Log::new(20_000, 2);
    log.write("first", NOW);
    fs::set_permissions(log.files.path(), fs::Permissions::from_mode(0o640)).unwrap();
    for number in 1..300 {
        log.write(&number.to_string(), NOW + Duration::from_secs(number));
    }
    let commands = log.commands(Duration::ZERO);
    assert!(!commands.contains("first") && commands.ends_with("298 299"), "{commands}");
    assert!((14_000..=20_000).contains(&log.bytes()), "{}", log.bytes());
    assert_eq!(fs::metadata(log.files.path()).unwrap().permissions().mode() & 0o777, 0o640);
    let lines = log.page(AuditQuery::default()).lines;
    assert!(lines.iter().any(|line| matches!(line.event, AuditEvent::Removed { .. })));
    assert!(log.files.displaced.is_some());
    assert!(matches!(log.holes(false)[..], [(None, _)]));
}

#[test]
fn the_overflow_displaces_only_itself() {
    let mut log = Log::new(20_000, 2);
    log.write("before", NOW);
    log.add(Series::Overflow, "junk", NOW);
    assert_eq!(log.holes(true), []);
    for _ in 0..500 {
        log.add(Series::Overflow, "junk", NOW);
    }
    log.write("after", NOW);
    assert_eq!(log.commands(Duration::ZERO), "before after");
    assert!((14_000..=20_000).contains(&log.bytes()), "{}", log.bytes());
    assert_eq!((log.holes(false).len(), log.holes(true).len()), (0, 1));
    assert!(log.files.displaced.is_some());

    (1..6).for_each(|number| log.write("later", day(number)));
    assert!(!log.page(AuditQuery::default()).state.unwrap().has_overflow, "it has expired");
}

#[test]
fn there_is_a_file_for_each_day_and_old_ones_are_deleted() {
    let mut log = Log::new(1 << 20, 2);
    (0..5).for_each(|number| log.write(&number.to_string(), day(number)));
    assert_eq!(log.commands(Duration::ZERO), "2 3 4");
    assert_eq!(log.files.displaced, None);
}

#[test]
fn a_clock_that_is_far_ahead_deletes_nothing_until_it_is_trusted() {
    let mut log = Log::new(1 << 20, 30);
    for number in [0, 1, 2, 402, 2, 3, 403, 404] {
        log.write(&number.to_string(), day(number));
    }
    assert_eq!(log.commands(Duration::ZERO), "0 1 2 402 2 3 403 404");
    assert_eq!(log.holes(false), []);
    log.is_trusted = true;
    log.write("405", day(405));
    assert_eq!(log.commands(Duration::ZERO), "402 2 3 403 404 405");
}

#[test]
fn a_clock_that_is_behind_hides_no_earlier_line() {
    for behind in [Duration::from_secs(600), Duration::from_secs(400 * DAY), day(1)] {
        let mut log = Log::new(1 << 20, 30);
        log.write("a", day(0));
        log.write("b", day(1));
        log.write("wrong", day(1) - behind);
        log.write("c", day(1));
        log.write("d", day(2));
        assert_eq!(log.commands(day(1)), "b c d", "{behind:?}");
        assert_eq!(log.commands(Duration::ZERO), "a b wrong c d", "{behind:?}");
    }
}

#[test]
fn files_that_logrotate_renamed_or_copied_are_searched() {
    let at = |second| NOW + Duration::from_secs(second);
    let mut log = Log::new(1 << 20, 30);
    log.write("stop", at(0));
    fs::rename(log.files.path(), log.file("audit.jsonl.2")).unwrap();
    log.write("start", at(1));
    fs::copy(log.files.path(), log.file("audit.jsonl-20261124")).unwrap();
    fs::write(log.files.path(), "").unwrap();
    log.write("restart", at(2));
    fs::copy(log.files.path(), log.file("audit.jsonl.bak")).unwrap();
    let of_other = fs::read_to_string(log.file("audit.jsonl.2")).unwrap().replace("eu-1", "eu-2");
    fs::write(log.file("audit-2.jsonl"), of_other).unwrap();
    log.write("next", day(1));
    assert_eq!(log.commands(Duration::ZERO), "stop start restart next");
    assert_eq!(log.holes(false), []);

    fs::rename(log.file("audit.jsonl-20261124"), log.file("audit.jsonl.1.gz")).unwrap();
    assert_eq!(log.holes(false), [(Some(timestamp(at(1))), timestamp(at(2)))]);
    assert_eq!(log.page(AuditQuery::default()).state.unwrap().compressed, ["audit.jsonl.1.gz"]);
}

#[test]
fn the_tail_is_the_last_line_even_if_it_is_cut_off() {
    let mut log = Log::new(1 << 20, 30);
    assert_eq!(log.files.tail().unwrap(), None);
    log.write("1", NOW);
    assert_eq!(log.files.tail().unwrap().unwrap().modified, NOW);
    let text = fs::read_to_string(log.files.path()).unwrap() + "{\"cut";
    fs::write(log.files.path(), text).unwrap();
    assert_eq!(log.files.tail().unwrap().unwrap().line, b"{\"cut");

    let mut next = Files::new(log.files.path().to_owned(), log.files.author.clone());
    next.add(Lines { series: Series::Main, at: NOW, text: Vec::new() });
    let second = next.write(log.limits, Today { unix: NOW, is_trusted: false });
    assert!(second.is_err(), "the file belongs to one gateway");
    log.files = next;
    log.write("2", NOW);
    assert_eq!(log.commands(Duration::ZERO), "1 2");
    assert_eq!(log.page(AuditQuery::default()).damaged, 1);
}
