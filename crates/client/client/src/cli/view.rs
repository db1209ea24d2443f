//! The way in which `req`, `facts` and `tasks run` show replies: `--group`, `--group-by` and `--show-if`.

mod census;

use std::collections::BTreeSet;
use std::io::Write as _;

use antiphon_wire::Identity;

pub(super) use self::census::{Fleet, Replies};
use super::options::GroupArgs;
use super::session::Session;
use super::{CommandError, FormatArgs, Verdict, region};
use crate::cli::console::Console;
use crate::environment::Terminal;
use crate::job::{Job, State};
use crate::replies::grouping::{Columns, Groups, Status};
use crate::replies::outputs::Output;
use crate::replies::results::Results;
use crate::replies::show_if::Condition;
use crate::report::render::{Form, Space, Table};
use crate::request::ddl::Action;
use crate::shortfall::missed::Missed;
use crate::text::{height_at_terminal, some_nodes};

/// The lines of a terminal around a table: the command, the discovery, the progress bar, the statistics,
/// the line about failures, and the next prompt.
const SURROUNDING_LINES: usize = 6;
/// The lines that are kept free for the closing lines about missed nodes, and again for those about a job.
const CLOSING_LINES: usize = 4;
/// The number of lines that a table gets even at a small terminal.
const TABLE_LINES_MIN: usize = 8;
/// The number of waiting nodes that the closing lines are sure to name.
const WAITING_NAMED: usize = 100;
/// The number of names in the warning about nodes that share a name.
const NAMESAKES_NAMED: usize = 20;

/// The options for showing replies, checked against the action.
pub(super) struct View {
    /// True if a table replaces the block for each node.
    pub(super) is_grouped: bool,
    columns: Columns,
    pub(super) conditions: Vec<Condition>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stream {
    Out,
    Err,
}

impl View {
    /// Returns the view for the replies to an action.
    pub(super) fn of_action(
        grouping: &GroupArgs,
        show_if: &[String],
        format: FormatArgs,
        agent: &str,
        action: &Action,
    ) -> Result<Self, CommandError> {
        let output =
            |name: &str| Output::of(agent, action, name).map_err(|error| error.to_string());
        let conditions = show_if.iter().map(|typed| Condition::parse(typed, agent, action));
        let conditions = conditions.collect::<Result<_, _>>().map_err(|error| {
            CommandError::Option { option: "--show-if", problem: error.to_string() }
        })?;
        Ok(Self {
            conditions,
            ..Self::new(grouping, format, Columns::of_action(agent, action), output)?
        })
    }

    /// Refuses a condition on the output `result` that names none of these words.
    pub(super) fn check_results(&self, results: &[&str]) -> Result<(), CommandError> {
        let checked = self.conditions.iter().try_for_each(|it| it.check_result(results));
        checked.map_err(|error| CommandError::Option {
            option: "--show-if",
            problem: error.to_string(),
        })
    }

    /// Returns the view for the values of a fact. `--group-by` names parts of a structured fact.
    pub(super) fn of_fact(
        grouping: &GroupArgs,
        format: FormatArgs,
        fact: &str,
    ) -> Result<Self, CommandError> {
        const VALUE: &str = "value";
        let output = |name: &str| {
            let is_rest = |rest: &&str| rest.is_empty() || rest.starts_with('.');
            let rest =
                [fact, VALUE].iter().find_map(|start| name.strip_prefix(start).filter(is_rest));
            let path =
                rest.map_or_else(|| format!("{VALUE}.{name}"), |rest| format!("{VALUE}{rest}"));
            Ok(Output::at(&path).named(name))
        };
        Self::new(grouping, format, Columns::Chosen(vec![Output::at(VALUE).named(fact)]), output)
    }

    /// Returns the view for the results of a task, which declares no outputs.
    pub(super) fn of_task(grouping: &GroupArgs, format: FormatArgs) -> Result<Self, CommandError> {
        let columns = Columns::Identical { declared: Vec::new() };
        Self::new(grouping, format, columns, |name| Ok(Output::at(name)))
    }

    fn new(
        grouping: &GroupArgs,
        format: FormatArgs,
        default: Columns,
        output: impl Fn(&str) -> Result<Output, String>,
    ) -> Result<Self, CommandError> {
        let option = if grouping.group_by.is_empty() { "--group" } else { "--group-by" };
        let refuse = |problem| CommandError::Option { option, problem };
        let is_grouped = grouping.is_grouped();
        if is_grouped && format.is_document() {
            return Err(refuse(
                "prints a table, and cannot be combined with JSON or YAML".to_owned(),
            ));
        }
        let chosen: Result<Vec<_>, _> = grouping.group_by.iter().map(|name| output(name)).collect();
        let chosen = chosen.map_err(refuse)?;
        let columns = if chosen.is_empty() { default } else { Columns::Chosen(chosen) };
        Ok(Self { is_grouped, columns, conditions: Vec::new() })
    }

    /// Returns true if the table has a column that is derived from the summary of a Puppet run.
    pub(super) fn groups_by_last_run(&self) -> bool {
        self.columns.describe_last_run()
    }

    /// Returns true if the table marks the Puppet runs whose logs are missing.
    pub(super) fn marks_unconfirmed_runs(&self) -> bool {
        self.columns.have_run_detail()
    }

    /// Prints the table on standard output.
    pub(super) async fn print_table(
        &self,
        fleet: &Fleet<'_>,
        session: &mut Session<'_>,
    ) -> Result<(), CommandError> {
        let table = self.table(fleet, Stream::Out, session).await;
        Ok(session.console.print(&table)?)
    }

    /// Prints the text with a block for each node. If that fills more than a screen, the table follows on
    /// standard error.
    pub(super) async fn print_blocks(
        &self,
        text: &str,
        fleet: &Fleet<'_>,
        session: &mut Session<'_>,
    ) -> Result<(), CommandError> {
        session.console.print(text)?;
        let terminal = session.client.terminal.filter(|_| session.console.progress);
        if terminal.is_some_and(|terminal| has_scrolled(text, terminal))
            && fleet.has_several_nodes()
        {
            let table = self.table(fleet, Stream::Err, session).await;
            // As with any message, a closed standard error is no reason to fail.
            write!(session.console.err, "\n{table}").ok();
        }
        Ok(())
    }

    async fn table(&self, fleet: &Fleet<'_>, stream: Stream, session: &mut Session<'_>) -> String {
        let own_region = region::of_gateways(session.client).await;
        let Session { client, console, offline, .. } = session;
        let has_regions = own_region.is_some() || fleet.has_other_regions(client);
        let own_region = own_region.or_else(|| client.own_region.clone());
        let own_region = own_region.as_deref().unwrap_or(region::LOCAL);
        let explanations = fleet.explanations();
        let census = fleet.census(&self.conditions, &explanations, own_region, client);
        let groups = census.group(&self.columns);
        let shortfall = &fleet.found.reach.shortfall;
        let closings =
            usize::from(shortfall.lacks_nodes()) + usize::from(client.job.is_named_by_job_option());
        let taken = SURROUNDING_LINES + closings * CLOSING_LINES;
        let space = client.terminal.map(|Terminal { columns, lines }| Space {
            columns,
            lines: lines.saturating_sub(taken).max(TABLE_LINES_MIN),
        });
        let names_failures =
            self.conditions.is_empty() || stream == Stream::Err || fleet.is_followed();
        // Messages then follow on the same screen.
        let terminal = client.terminal.filter(|_| console.progress);
        let names_missed = terminal.is_none()
            || !names_all_missed(&shortfall.missed, offline, &client.job, &groups);
        // The results of `--wait` cannot be asked for again without repeating the work.
        let follows_whole = stream == Stream::Out && fleet.is_followed();
        let style = console.style;
        let form = Form { space, has_regions, names_failures, names_missed, follows_whole, style };
        let Table { text, is_cut } = Table::of(&groups, form);
        if !is_cut || !follows_whole {
            return text;
        }
        let whole = Table::of(&groups, Form { space: None, names_missed: true, ..form });
        format!("{}\n{text}", whole.text)
    }
}

/// Returns true if the lines after the table name all missed nodes that it has. `offline` are those that ignored a ping.
fn names_all_missed(
    missed: &Missed,
    offline: &BTreeSet<String>,
    job: &Job,
    groups: &Groups<'_>,
) -> bool {
    // Later runs of a job also name the nodes for which it waits.
    let states = [State::Missed, State::Absent].into_iter().filter(|_| job.has_earlier_runs());
    let waiting = states.flat_map(|state| job.progress().in_state(state).take(WAITING_NAMED));
    let mut named: BTreeSet<_> = missed.names_in_lines().collect();
    named.extend(offline.iter().map(String::as_str).chain(waiting.map(Identity::as_str)));
    let rows = [Status::Missed, Status::MaybeMissed].map(|status| groups.others.get(&status));
    rows.into_iter().flatten().all(|members| {
        members.unnamed.is_empty() && members.nodes.iter().all(|node| named.contains(node.name))
    })
}

/// Returns the verdict on the replies. Warns of silent nodes that the statistics lack, because a node of the
/// same name has replied.
pub(super) fn verdict(results: &Results, console: &mut Console) -> Verdict {
    let stats = &results.stats;
    let silent = results.silent_namesakes.iter().map(|(name, _)| name.as_str());
    let silent: BTreeSet<_> = silent.filter(|name| !stats.no_responses.contains(*name)).collect();
    if silent.is_empty() {
        return Verdict::of(stats);
    }
    let names = some_nodes(silent, NAMESAKES_NAMED);
    console.warn(&format!(
        "several regions have a node with this name, and not all have replied: {names}"
    ));
    Verdict::Partial
}

/// Lets a command at a terminal end with its commonest failure, because the messages are printed first and may
/// have scrolled away.
pub(super) fn mention_failures(fleet: &Fleet<'_>, session: &mut Session<'_>) {
    if session.console.progress {
        session.failures = fleet.failures();
    }
}

/// Returns true if the beginning of a text is no longer on the screen, below which the prompt follows.
fn has_scrolled(text: &str, terminal: Terminal) -> bool {
    height_at_terminal(text.lines().take(terminal.lines), terminal.columns) >= terminal.lines
}
