//! Shows a rollout at a terminal while it runs: the number of nodes in each state, and each failure.

use antiphon_wire::Identity;
use indicatif::ProgressBar;

use crate::cli::progress::new_bar;
use crate::console::Console;
use crate::rollout::{Change, SILENCE_MAX, Step, Tally, Window};
use crate::text::some_nodes;

/// The number of failures that are printed as they happen. The output at the end lists all of them.
const FAILURES_SHOWN: usize = 50;
/// The number of nodes that a line names.
const NAMED: usize = 10;

/// The progress line on standard error, which disappears when this is dropped.
pub(super) struct Screen {
    bar: ProgressBar,
    failures: usize,
    /// True if the user has been told why no node starts.
    has_explained_stall: bool,
    /// The silent nodes that the user was last told of.
    awaited: String,
}

impl Screen {
    pub(super) fn new(has_progress_line: bool, console: &Console) -> Self {
        let bar = new_bar("{elapsed:>4}  {wide_msg}", 0, has_progress_line, console);
        Self { bar, failures: 0, has_explained_stall: false, awaited: String::new() }
    }

    pub(super) fn show(&mut self, step: &Step, window: &Window, console: &mut Console) {
        let mut lines: Vec<_> =
            step.warnings.iter().map(|text| format!("warning: {text}")).collect();
        if console.progress {
            lines.extend(self.failure_lines(step));
            lines.extend(self.awaited_line(window));
            if window.is_stalled() && !std::mem::replace(&mut self.has_explained_stall, true) {
                lines.push(
                    "note: the nodes with unknown results may still be running, and fill the batch. The next node starts when one of them replies or reaches its time limit"
                        .to_owned(),
                );
            }
        }
        if !lines.is_empty() {
            self.bar.suspend(|| lines.iter().for_each(|line| console.say(line)));
        }
        self.bar.set_message(counts(window.tally()));
    }

    /// Returns a line if the command waits only for silent nodes, unless it has named these already.
    fn awaited_line(&mut self, window: &Window) -> Option<String> {
        let nodes = some_nodes(window.awaited().map(Identity::as_str), NAMED);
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

    fn failure_lines(&mut self, step: &Step) -> Vec<String> {
        let mut lines = Vec::new();
        for (node, change) in &step.changes {
            let Change::Result(result) = change else { continue };
            if result.kind.is_done() {
                continue;
            }
            self.failures += 1;
            if self.failures <= FAILURES_SHOWN {
                lines.push(format!("{node}: {}: {}", result.kind.word(), result.message));
            } else if self.failures == FAILURES_SHOWN + 1 {
                lines.push(
                    "Further failures are only counted here, and listed at the end".to_owned(),
                );
            }
        }
        lines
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
