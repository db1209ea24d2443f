//! Shows the progress of a run: regions with bars on a terminal, one line for each event elsewhere.

use std::io::{IsTerminal as _, Write as _, stdin};
use std::time::Duration;

use crate::run::playbook::since;
use antiphon_output::screen::escape_direction_marks;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};
use tokio::sync::oneshot;

use super::picture::{columns, draw};
use crate::cli::FormatArgs;
use crate::cli::console::Console;
use crate::run::playbook::{Begun, News, Question, Run, Watcher, told, unfinished_nodes};
use crate::text::{clean, message_line};

/// The interval at which the elapsed time is redrawn while nothing happens.
const TICK: Duration = Duration::from_secs(1);

/// The display of a run.
pub(super) struct Screen {
    /// True if the regions are drawn at the bottom of a terminal.
    draws: bool,
    /// The picture of the regions. `None` while the user is asked a question, so that the answer is
    /// visible.
    picture: Option<ProgressBar>,
    run: String,
    /// The start of the run, in milliseconds since 1970.
    begun_ms: u64,
    format: FormatArgs,
    /// True if the user wants no questions.
    yes: bool,
    /// The lines that follow the unfinished work after a stop request, until they are printed.
    after_stop: Option<String>,
}

impl Screen {
    pub(super) fn new(yes: bool, format: FormatArgs, console: &Console) -> Self {
        let draws = console.progress && !format.is_document();
        Self {
            draws,
            picture: None,
            run: String::new(),
            begun_ms: 0,
            format,
            yes,
            after_stop: None,
        }
    }

    pub(super) fn format(&self) -> FormatArgs {
        self.format
    }

    /// Returns true if questions about rollouts can be answered, by the user or by `--yes`.
    pub(super) fn can_ask(&self) -> bool {
        self.yes || stdin().is_terminal()
    }

    pub(super) fn begin(&mut self, begun: &Begun) {
        self.run.clone_from(&begun.setup.id);
        self.begun_ms = begun.at_ms;
        let nodes = begun.setup.fleet.regions.len();
        self.line(&format!(
            "run {}, {nodes} nodes; Ctrl-C stops it, and runs the undo of each completed step",
            self.run
        ));
    }

    pub(super) fn finish(&mut self) {
        self.draws = false;
        if let Some(picture) = self.picture.take() {
            picture.finish_and_clear();
        }
    }

    fn line(&self, text: &str) {
        let text = clean(text);
        let text = escape_direction_marks(&text);
        match &self.picture {
            Some(picture) => picture.println(text),
            // A closed pipe or a full disk must not end the run.
            None => drop(writeln!(std::io::stderr(), "{text}")),
        }
    }

    /// Names the work that would stay behind if the process were killed now. A CI runner does so a few seconds
    /// after its first signal, and keeps only the log.
    fn list_unfinished(&self, run: &Run) {
        for (step, nodes) in run.pending_undos() {
            self.line(&format!("Not undone yet: {step} on {}", unfinished_nodes(&nodes)));
        }
        let midway = run.midway();
        for (step, nodes) in &midway.healthy {
            let nodes = unfinished_nodes(nodes);
            self.line(&format!("In the middle of their steps, at {step}: {nodes}"));
        }
        if !midway.failed.is_empty() {
            self.line(&format!("Failed: {}", unfinished_nodes(&midway.failed)));
        }
    }

    /// Creates the picture: the regions, and below them the elapsed time of the run.
    fn new_picture(&self) -> ProgressBar {
        let time = |state: &ProgressState, out: &mut dyn std::fmt::Write| {
            out.write_str(&clock(state.elapsed())).ok();
        };
        let style = ProgressStyle::with_template("{msg}\n{time}  {prefix}");
        let style = style.expect("the template is well formed").with_key("time", time);
        let picture = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        let picture = picture.with_style(style).with_elapsed(since(self.begun_ms));
        picture.enable_steady_tick(TICK);
        picture
    }
}

impl Watcher for Screen {
    fn tell(&mut self, at: Duration, news: &News) {
        self.line(&format!("{}  {}", clock(at), told(news)));
    }

    fn begin_request(&mut self, at: Duration, description: &str) {
        // The last line of the picture has the same text.
        if !self.draws {
            self.line(&format!("{}  {description}", clock(at)));
        }
    }

    fn show(&mut self, run: &Run) {
        if let Some(advice) = self.after_stop.take() {
            self.list_unfinished(run);
            self.line(&advice);
        }
        if !self.draws {
            return;
        }
        let picture = self.picture.take().unwrap_or_else(|| self.new_picture());
        let (regions, position) = draw(run, columns());
        picture.set_message(regions);
        picture.set_prefix(position);
        self.picture = Some(picture);
    }

    fn stop(&mut self, reason: &str) {
        if let Some(picture) = self.picture.take() {
            // Leaves the old picture on the screen. The terminal may have printed `^C`, so the
            // position of the cursor is unknown. A blank moves it from behind the last column to
            // the next line.
            picture.set_draw_target(ProgressDrawTarget::hidden());
            eprint!(" \r\u{1b}[K");
        }
        let run = &self.run;
        self.line(&format!(
            "{reason}; waiting for the current step.\n\
             Then the undo of each completed step runs. Tasks that run on nodes continue."
        ));
        // The driver shows the run as soon as it has handled the request.
        self.after_stop = Some(format!(
            "Another Ctrl-C exits immediately. After that:\n  \
               antiphon playbook undo {run}    runs the undo of each completed step\n  \
               antiphon playbook resume {run}  continues the run"
        ));
    }

    fn stop_after_batch(&mut self) {
        self.line("asked to stop after the current batch; Ctrl-C stops after the current step");
    }

    fn warn(&mut self, text: &str) {
        self.line(&format!("warning: {}", message_line(text)));
    }

    fn ask(&mut self, question: &Question) -> Option<oneshot::Receiver<String>> {
        let (sender, receiver) = oneshot::channel();
        let text = match question {
            Question::GoOn(_) if self.yes => {
                sender.send("y".to_owned()).ok()?;
                return Some(receiver);
            }
            Question::GoOn(question) => format!("{question}? [y/N]"),
            Question::Doubt { step, nodes } => format!(
                "{step} may have been sent to {nodes}, and executed, before the run was interrupted.\n\
                 Execute it (a)gain there, or (s)kip it?"
            ),
        };
        if !stdin().is_terminal() {
            return None;
        }
        if let Some(picture) = self.picture.take() {
            picture.abandon();
        }
        self.line(&text);
        // A read from standard input cannot be cancelled. The thread ends with the process.
        std::thread::spawn(move || {
            let mut answer = String::new();
            stdin().read_line(&mut answer).ok();
            sender.send(answer).ok();
        });
        Some(receiver)
    }
}

/// Formats an elapsed time: `0:07`, `1:02:03`.
pub(super) fn clock(at: Duration) -> String {
    let seconds = at.as_secs();
    let (hours, minutes, seconds) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    match hours {
        0 => format!("{minutes}:{seconds:02}"),
        hours => format!("{hours}:{minutes:02}:{seconds:02}"),
    }
}
