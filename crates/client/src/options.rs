//! The command-line options that are not fields of the `…Args` types.
//!
//! Those types are released, and a new field would break programs that list all their fields. So every
//! new option is declared in `declared`, and read into [`Options`], which commands find in their
//! [`Environment`](crate::Environment).

use std::path::PathBuf;
use std::time::Duration;

use antiphon_playbook::Count;
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};

const ALLOW_MISSING_REGIONS: &str = "allow-missing-regions";
const STRICT: &str = "strict";
const EXCEPT: &str = "except";
const JOB: &str = "job";
const FROM_JOB: &str = "from-job";
const EXPIRES: &str = "expires";
const STOP_AT: &str = "stop-at";
const BATCH: &str = "batch";
const WAIT: &str = "wait";
const START_TIMEOUT: &str = "start-timeout";
const RUN_TIMEOUT: &str = "run-timeout";
const GROUP: &str = "group";
const GROUP_BY: &str = "group-by";
const SHOW_IF: &str = "show-if";

/// The commands that look for nodes, apart from `ping`.
const SEARCHING: &[&str] =
    &["find", "req", "facts", "playbook plan", "playbook run", "tasks run", "tasks status"];
/// The commands that run a job.
const RUNNING: &[&str] = &["req", "tasks run", "playbook run"];
/// The commands that have `--batch`.
const BATCHING: &[&str] = &["req", "tasks run"];
/// The commands that work on stored jobs or show stored runs, and connect to nothing. Those that act on a
/// playbook run are not among them, because they choose the latest run of any fabric.
const STORED: &[&str] = &[
    "jobs",
    "jobs show",
    "jobs retry",
    "jobs dismiss",
    "jobs forget",
    "playbook list",
    "playbook show",
];

/// The values of the options that [`add_options`] adds.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub(crate) allow_missing_regions: Vec<String>,
    pub(crate) strict: bool,
    pub(crate) except: Vec<PathBuf>,
    pub(crate) job: Option<String>,
    pub(crate) from_job: Option<String>,
    pub(crate) expires: Option<Duration>,
    pub(crate) stop_at: Option<String>,
    /// The value of `--batch`, if it is a percentage.
    pub(crate) batch_share: Option<Count>,
    pub(crate) wait: bool,
    pub(crate) start_timeout: Option<Duration>,
    pub(crate) run_timeout: Option<Duration>,
    pub(crate) group: bool,
    pub(crate) group_by: Vec<String>,
    pub(crate) show_if: Vec<String>,
}

impl Options {
    /// Reads the options of the innermost subcommand.
    pub fn read(mut matches: &ArgMatches) -> Self {
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        Self {
            allow_missing_regions: values(matches, ALLOW_MISSING_REGIONS),
            strict: values(matches, STRICT).contains(&true),
            except: values(matches, EXCEPT),
            job: values(matches, JOB).pop(),
            from_job: values(matches, FROM_JOB).pop(),
            expires: values(matches, EXPIRES).pop(),
            stop_at: values(matches, STOP_AT).pop(),
            batch_share: batch_share(matches),
            wait: values(matches, WAIT).contains(&true),
            start_timeout: values(matches, START_TIMEOUT).pop(),
            run_timeout: values(matches, RUN_TIMEOUT).pop(),
            group: values(matches, GROUP).contains(&true),
            group_by: values(matches, GROUP_BY),
            show_if: values(matches, SHOW_IF),
        }
    }
}

/// Returns each option with the commands that have it.
fn declared() -> Vec<(&'static [&'static str], Arg)> {
    let allow_missing_regions = option(ALLOW_MISSING_REGIONS, "NAMES")
        .value_delimiter(',')
        .action(ArgAction::Append)
        .help("Do not fail if these regions cannot be reached. Give names, patterns with *, or the word all [default: as configured]");
    let strict = flag(STRICT).help(
        "Exit with 1 if a known node was missed, if a site or a region that is allowed to be missing was not reached, or if a region has no node list",
    );
    let group = flag(GROUP).help(
        "Print one table that groups the nodes by their replies and counts them by region, instead of each reply",
    );
    let group_by = option(GROUP_BY, "OUTPUTS")
        .value_delimiter(',')
        .value_parser(output_name)
        .action(ArgAction::Append)
        .help("Group the nodes by these outputs, such as ensure,arch. Use dots for nested values. Implies --group");
    let without_table = ["senders", "reply_to", "display"];
    vec![
        (&["ping"], allow_missing_regions.clone()),
        (SEARCHING, allow_missing_regions),
        // A ping that ends early cannot show which nodes it has missed.
        (&["ping"], strict.clone().conflicts_with("expect")),
        (SEARCHING, strict),
        // Users of a lab add this option to every command. Its id is not `lab`, because commands with that
        // id depend on the saved context.
        (
            STORED,
            option("lab", "DIR").id("unused-lab").value_parser(value_parser!(PathBuf)).help(
                "Has no effect, because a lab's jobs and playbook runs are stored with your others",
            ),
        ),
        (
            &["find", "req", "tasks run", "playbook plan", "playbook run"],
            option(EXCEPT, "FILE")
                .value_parser(value_parser!(PathBuf))
                .action(ArgAction::Append)
                .help("Exclude the nodes in this file, which can be a node list, the result of an earlier command, or the file that an incomplete run has stored; - means standard input"),
        ),
        (
            RUNNING,
            option(JOB, "NAME").help(
                "Create or continue this job. You can safely rerun the command: unless you ask for a retry, Antiphon never resends the action to a node that may have run it (though in rare cases a cluster of brokers can duplicate it), and the command exits with 0 only when the job is finished",
            ),
        ),
        (
            RUNNING,
            option(EXPIRES, "DURATION").value_parser(duration).requires(JOB).help(
                "How long after its first run the job expires, such as 12h. An expired job sends no more requests [default: 7d]",
            ),
        ),
        (
            &["req", "tasks run", "playbook plan", "playbook run"],
            option(FROM_JOB, "NAME").help(
                "Select the nodes on which this job succeeded, for example to reverse it; filters narrow them",
            ),
        ),
        (
            &["req", "tasks run"],
            option(STOP_AT, "N").help(
                "Do not send the request to further nodes while more than N nodes have failed or not replied, such as 0, 10 or 5%. Needs --batch or --job",
            ),
        ),
        (
            &["req"],
            flag(WAIT).conflicts_with("reply_to").help(
                "For puppet runonce, shell start and shell run: count a node as done only when its run or command has succeeded. --batch then starts the next node as soon as one has finished. Use shell start for long commands. With shell run, Choria's agent reports exit code 0 for a command that a signal has ended",
            ),
        ),
        (
            &["req"],
            option(START_TIMEOUT, "DURATION").value_parser(duration).requires(WAIT).help(
                "How long a Puppet run may take to appear, in addition to any splay [default: 2m]",
            ),
        ),
        (
            &["req"],
            option(RUN_TIMEOUT, "DURATION").value_parser(duration).requires(WAIT).help(
                "How long a Puppet run or a command may take before its result is unknown, and how long to wait for a node that is busy with another run. It kills nothing. For shell run, the input timeout= takes its place [default: 30m]",
            ),
        ),
        (&["req"], group.clone().conflicts_with_all(without_table)),
        (&["facts", "tasks run"], group),
        (&["req"], group_by.clone().conflicts_with_all(without_table)),
        (&["facts", "tasks run"], group_by),
        (
            &["req"],
            option(SHOW_IF, "CONDITION").action(ArgAction::Append).conflicts_with("reply_to").help(
                "Show only the successful replies that match OUTPUT=VALUE, or another of the operators == != =~ < <= > >=; all conditions must hold. This does not select nodes: all of them still run the action",
            ),
        ),
    ]
}

/// Adds the options that the `…Args` types lack to a subcommand of a program, such as `req` or `tasks`.
/// [`Options::read`] reads their values.
pub fn add_options(command: Command) -> Command {
    let declared = declared();
    let add = |command: Command, path: &str| {
        let own = declared.iter().filter(|(commands, _)| commands.contains(&path));
        let command = command.args(own.map(|(_, option)| option));
        if BATCHING.contains(&path) {
            command.mut_args(
                |arg| if arg.get_id() == BATCH { arg.value_parser(batch_size) } else { arg },
            )
        } else {
            command
        }
    };
    let name = command.get_name().to_owned();
    add(command, &name).mut_subcommands(|inner| {
        let path = format!("{name} {}", inner.get_name());
        add(inner, &path)
    })
}

fn option(long: &'static str, value_name: &'static str) -> Arg {
    Arg::new(long).long(long).value_name(value_name)
}

fn flag(long: &'static str) -> Arg {
    Arg::new(long).long(long).action(ArgAction::SetTrue)
}

/// Returns the values of an option, or none if the command does not have it.
fn values<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, long: &str) -> Vec<T> {
    matches.try_get_many(long).ok().flatten().into_iter().flatten().cloned().collect()
}

/// Parses `--batch` for its released field, which can only hold a number. It gets the smallest batch in place of
/// a percentage, which [`batch_share`] reads.
fn batch_size(text: &str) -> Result<usize, &'static str> {
    match text.parse() {
        Ok(Count::Nodes(size)) => Ok(size),
        Ok(Count::Percent(1..)) => Ok(1),
        Ok(Count::Percent(0)) | Err(_) => Err("expected a number of nodes, or 1% to 100%"),
    }
}

fn batch_share(matches: &ArgMatches) -> Option<Count> {
    let count = matches.try_get_raw(BATCH).ok()??.next_back()?.to_str()?.parse().ok()?;
    matches!(count, Count::Percent(_)).then_some(count)
}

fn output_name(text: &str) -> Result<String, &'static str> {
    let name = Some(text.trim()).filter(|name| !name.is_empty());
    name.map(str::to_owned).ok_or("expected the names of outputs, such as ensure,arch")
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    let duration = humantime::parse_duration(text).ok().filter(|duration| duration.as_secs() > 0);
    duration.ok_or("expected a duration of at least a second, such as 90s, 12h or 30d")
}
