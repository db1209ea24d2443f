//! The progress bar of a task, and the report at its end.

use indicatif::ProgressBar;

use super::super::{CommandError, FormatArgs, Verdict};
use crate::cli::console::Console;
use crate::cli::progress::new_bar;
use crate::cli::region::LOCAL;
use crate::cli::session::Session;
use crate::cli::view::{Fleet, View, mention_failures};
use crate::connection::client::Client;
use crate::report::render::{Context, TaskRun};
use crate::run::tasks::{Event, Outcome, State, TaskId};
use crate::shortfall::missed::UNKNOWN_REGION;

/// A progress bar. It is hidden if it is not wanted, or if standard error is not a terminal.
pub(super) struct Bar {
    bar: ProgressBar,
    nodes: usize,
    ended: usize,
    failed: usize,
}

impl Bar {
    /// Creates a bar for `nodes`.
    pub(super) fn new(nodes: usize, wanted: bool, console: &Console) -> Self {
        let template = "{pos} / {len}  {elapsed:>4} [{wide_bar}] {percent:>3}%  {msg}";
        let bar = new_bar(template, nodes, wanted, console);
        if !bar.is_hidden() {
            bar.enable_steady_tick(std::time::Duration::from_secs(1));
        }
        Self { bar, nodes, ended: 0, failed: 0 }
    }

    /// Updates the bar after an event, and prints warnings.
    pub(super) fn show(&mut self, event: &Event<'_>, console: &mut Console) {
        match event {
            Event::Prepared(nodes) if *nodes < self.nodes => {
                self.bar.set_message(format!("{nodes} nodes asked to download the files"));
            }
            Event::Prepared(_) => self.bar.set_message("running"),
            Event::Ended(outcome) => {
                self.ended += 1;
                self.failed += usize::from(outcome.state != State::Succeeded);
                self.bar.set_position(self.ended as u64);
                match self.failed {
                    0 if self.ended < self.nodes => {}
                    0 => self.bar.set_message(""),
                    failed => self.bar.set_message(format!("{failed} failed")),
                }
            }
            Event::Trouble(trouble) => self.bar.suspend(|| console.warn(trouble)),
        }
    }

    /// Leaves the last state of the bar on the screen.
    pub(super) fn finish(&self) {
        self.bar.abandon();
    }
}

/// The options for the report.
pub(super) struct Display<'a> {
    pub(super) format: FormatArgs,
    pub(super) all: bool,
    pub(super) context: Context,
    /// `None` for a command that has no `--group`.
    pub(super) grouping: Option<(&'a View, &'a Fleet<'a>)>,
}

/// Returns each outcome with the region that the node's replies or the region's node list show. The region
/// of any other node is unknown, unless there is no sign of regions at all.
fn with_regions<'a>(
    outcomes: &'a [Outcome],
    own_region: &str,
    context: &Context,
    client: &Client,
) -> Vec<(String, &'a Outcome)> {
    let listed = context.missed.regions_by_node();
    let has_regions = own_region != LOCAL
        || !context.missing.regions.is_empty()
        || outcomes.iter().any(|outcome| client.region(outcome.node.as_str()).is_some());
    let region = |node: &str| {
        let own = (client.is_local(node) || !has_regions).then_some(own_region);
        let known = client.region(node).or(own).or_else(|| listed.get(node).copied());
        known.unwrap_or(UNKNOWN_REGION).to_owned()
    };
    outcomes.iter().map(|outcome| (region(outcome.node.as_str()), outcome)).collect()
}

/// Prints the output of nodes and a summary. If tasks are still running, also prints the command
/// that shows their state later.
pub(super) async fn report(
    id: &TaskId,
    outcomes: &[Outcome],
    own_region: &str,
    display: Display<'_>,
    session: &mut Session<'_>,
) -> Result<Verdict, CommandError> {
    let placed = with_regions(outcomes, own_region, &display.context, session.client);
    let run = TaskRun { id, outcomes: placed };
    let count = |state| outcomes.iter().filter(|outcome| outcome.state == state).count();
    let running = count(State::Running);
    if display.format.is_document() {
        session.console.print(&display.format.write(&run.document(display.context), 2))?;
    } else if let Some((view, fleet)) = display.grouping.filter(|(view, _)| view.is_grouped) {
        view.print_table(fleet, session).await?;
    } else {
        let style = session.console.style;
        let nodes = run.nodes(display.all, style);
        let between = if nodes.is_empty() { "" } else { "\n" };
        let text =
            format!("{nodes}{between}{}{}", run.summary(style), display.context.missing.footer());
        match display.grouping {
            Some((view, fleet)) => view.print_blocks(&text, fleet, session).await?,
            None => session.console.print(&text)?,
        }
    }
    if let Some((_, fleet)) = display.grouping {
        mention_failures(fleet, session);
    }
    let console = &mut *session.console;
    if running > 0 {
        console.say(&format!(
            "The task is still running on {running} nodes. To show its state later:"
        ));
        console.say(&format!("  antiphon tasks status {id}"));
    }
    let unreported = outcomes.iter().filter(|outcome| outcome.is_unreported()).count();
    Ok(match (outcomes.len(), count(State::Silent) - unreported, count(State::Succeeded)) {
        (all, _, good) if all == good => Verdict::Good,
        (all, silent, _) if all == silent => Verdict::Nobody,
        _ => Verdict::Partial,
    })
}
