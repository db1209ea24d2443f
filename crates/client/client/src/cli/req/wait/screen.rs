//! Shows a rollout while it runs.
//!
//! A terminal gets each failure, and a progress display that is redrawn. A log, such as a pipeline's, gets
//! each kind of failure once, and the progress once a minute, because some runners kill a silent job.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_output::human;
use antiphon_wire::Identity;
use indicatif::ProgressBar;
use tokio::time::Instant;

use crate::cli::console::Console;
use crate::cli::progress::new_bar;
use crate::replies::last_lines::LastLines;
use crate::report::render::wording_of_message;
use crate::run::rollout::{Change, Driver, SILENCE_MAX, Step, Tally, Window, WorkResult};
use crate::text::{message_line, some_nodes};

/// The number of failures that are printed as they happen. The output at the end lists all of them.
const FAILURES_SHOWN: usize = 50;
/// The number of silent nodes that a line names.
const SILENT_NAMED: usize = 10;
/// The number of nodes at work that the progress names.
const AT_WORK_NAMED: usize = 3;
/// The time between two lines of progress in a log.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The time between two searches for the nodes that have been at work longest, at a terminal.
const REDRAW_INTERVAL: Duration = Duration::from_secs(1);

/// The reader of standard error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reader {
    Terminal {
        has_progress: bool,
    },
    Log,
    /// Standard error is not a terminal, and gets only warnings, because any line may make cron send mail.
    Quiet,
}

/// The messages and the progress on standard error. The latter disappears when this is dropped.
pub(super) struct Screen {
    reader: Reader,
    bar: ProgressBar,
    started: Instant,
    next_progress: Instant,
    failures: usize,
    /// The kinds of failure that a log has. Limit: [`FAILURES_SHOWN`], and one more.
    logged: BTreeSet<String>,
    /// True once the screen has explained why no node starts.
    has_explained_stall: bool,
    /// The silent nodes in the last progress message.
    awaited: String,
}

impl Screen {
    pub(super) fn new(reader: Reader, console: &Console) -> Self {
        let has_bar = reader == Reader::Terminal { has_progress: true };
        let started = Instant::now();
        Self {
            reader,
            bar: new_bar("{elapsed:>4}  {prefix}\n      {wide_msg}", 0, has_bar, console),
            started,
            next_progress: started + if has_bar { REDRAW_INTERVAL } else { LOG_INTERVAL },
            failures: 0,
            logged: BTreeSet::new(),
            has_explained_stall: false,
            awaited: String::new(),
        }
    }

    pub(super) fn show(&mut self, step: &Step, driver: &Driver<'_>, console: &mut Console) {
        let window = &driver.window;
        let mut lines: Vec<_> =
            step.warnings.iter().map(|text| format!("warning: {text}")).collect();
        if self.reader != Reader::Quiet {
            for (node, change) in &step.changes {
                let Change::Result(result) = change else { continue };
                lines.extend(self.failure_lines(node, result));
            }
            lines.extend(self.awaited_line(window));
            if window.is_stalled() && !std::mem::replace(&mut self.has_explained_stall, true) {
                lines.push(
                    "note: the nodes with unknown results may still be running, and fill the batch. The next node starts when one of them replies or reaches its time limit"
                        .to_owned(),
                );
            }
        }
        lines.extend(self.progress(driver));
        if !lines.is_empty() {
            self.bar.suspend(|| lines.iter().for_each(|line| console.say(line)));
        }
    }

    /// Redraws the progress at a terminal. Returns its line for a log, if that is due.
    fn progress(&mut self, driver: &Driver<'_>) -> Option<String> {
        let now = Instant::now();
        let is_due = now >= self.next_progress;
        let counts = counts(driver.window.tally());
        match self.reader {
            Reader::Terminal { has_progress: true } => {
                self.bar.set_prefix(counts);
                if is_due {
                    self.next_progress = now + REDRAW_INTERVAL;
                    self.bar.set_message(message_line(&at_work(driver).unwrap_or_default()));
                }
                None
            }
            Reader::Log if is_due => {
                self.next_progress = now + LOG_INTERVAL;
                let at_work = at_work(driver).map(|text| format!("; {text}")).unwrap_or_default();
                Some(format!("After {}: {counts}{at_work}", human::span(now - self.started)))
            }
            Reader::Terminal { has_progress: false } | Reader::Log | Reader::Quiet => None,
        }
    }

    /// Returns a line if the command waits only for silent nodes, unless it has named these already.
    fn awaited_line(&mut self, window: &Window) -> Option<String> {
        let nodes = some_nodes(window.awaited().map(Identity::as_str), SILENT_NAMED);
        if nodes.is_empty() || nodes == self.awaited {
            return None;
        }
        let limit = humantime::format_duration(SILENCE_MAX);
        let line = format!(
            "note: these nodes have stopped replying: {nodes}. They may be rebooting, so the command waits for up to {limit} after their last reply. Ctrl-C ends the wait"
        );
        self.awaited = nodes;
        Some(line)
    }

    /// Returns the lines for a result, unless it is a success or a log has its kind already.
    fn failure_lines(&mut self, node: &Identity, result: &WorkResult) -> Vec<String> {
        if result.kind.is_done() || self.failures > FAILURES_SHOWN {
            return Vec::new();
        }
        let message = format!("{}: {}", result.kind.word(), result.message);
        let text = LastLines::of(node.as_str(), &result.outputs).below(&message);
        if self.reader == Reader::Log && !self.logged.insert(wording_of_message(&text)) {
            return Vec::new();
        }
        self.failures += 1;
        if self.failures > FAILURES_SHOWN {
            return vec![
                "Further failures are only counted here, and listed at the end".to_owned(),
            ];
        }
        let mut lines = text.lines();
        let first = lines.next().map(|line| format!("{node}: {line}"));
        first.into_iter().chain(lines.map(|line| format!("    | {line}"))).collect()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

fn counts(Tally { waiting, running, done, failed, unknown, missed, .. }: Tally) -> String {
    let unknown = if unknown > 0 { format!(", {unknown} unknown") } else { String::new() };
    let missed = if missed > 0 { format!(", {missed} missed") } else { String::new() };
    format!("{waiting} waiting, {running} running, {done} done, {failed} failed{unknown}{missed}")
}

/// Names the nodes that have been at work longest, if any are at work.
fn at_work(driver: &Driver<'_>) -> Option<String> {
    let describe = |(node, time): (&Identity, Duration)| {
        format!("{node} ({})", human::span(Duration::from_secs(time.as_secs().max(1))))
    };
    let nodes: Vec<_> = driver.longest_at_work(AT_WORK_NAMED).into_iter().map(describe).collect();
    (!nodes.is_empty()).then(|| format!("longest at work: {}", nodes.join(", ")))
}
