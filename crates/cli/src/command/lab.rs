//! `antiphon lab up | add | remove | down | status`.

mod ready;

use std::sync::Arc;

use antiphon_lab::{
    UpError,
    cli::{self, AddOptions, DirOptions, RemoveOptions, StatusRow, UpCommandError, UpOptions},
    progress::Terminal,
};

use super::runtime;
use crate::{
    Exit, Failure,
    output::{
        Format, human,
        screen::print,
        table::{Cell, Column, Table, Tone},
    },
};

/// The subcommands of `antiphon lab`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Start a fabric in the background, or restart what has stopped
    Up(UpOptions),
    /// Start one more region, and add it to the running fabric
    Add(AddOptions),
    /// Remove a region from the fabric, and stop its processes
    Remove(RemoveOptions),
    /// Watch a job miss a data centre and finish later, on this machine
    Demo,
    /// Stop the lab
    Down(DirOptions),
    /// Show which processes are running
    Status {
        #[command(flatten)]
        lab: DirOptions,
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Format,
    },
}

/// Runs the subcommand.
pub fn run(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Up(options) => up(&options),
        Command::Add(options) => add(&options),
        Command::Remove(options) => remove(&options),
        Command::Demo => demo(),
        Command::Down(lab) => down(&lab),
        Command::Status { lab, output } => status(&lab, output),
    }
}

fn up(options: &UpOptions) -> Result<Exit, Failure> {
    let progress = Arc::new(Terminal::default());
    let starting = Box::pin(cli::up(options, Some(ready::check_all()), progress));
    let lab = runtime()?.block_on(starting).map_err(up_failure)?;
    print(&format!("{lab}\n"))?;
    Ok(Exit::Good)
}

fn add(options: &AddOptions) -> Result<Exit, Failure> {
    let adding =
        Box::pin(cli::add(options, Some(ready::check_all()), Arc::new(Terminal::default())));
    let region = runtime()?.block_on(adding).map_err(up_failure)?;
    print(&format!("Region {region} has joined.\n"))?;
    Ok(Exit::Good)
}

fn remove(options: &RemoveOptions) -> Result<Exit, Failure> {
    let ended = runtime()?.block_on(cli::remove(options)).map_err(up_failure)?;
    print(&format!("Region {} is removed. {ended}\n", options.region))?;
    Ok(Exit::Good)
}

fn demo() -> Result<Exit, Failure> {
    let program = std::env::current_exe().map_err(Failure::problem)?;
    let shown = Box::pin(antiphon_lab::demo::run(&program, ready::check_all()));
    runtime()?.block_on(shown).map_err(Failure::problem)?;
    Ok(Exit::Good)
}

/// Converts the error. Those that the user can correct on the command line are usage errors.
fn up_failure(error: UpCommandError) -> Failure {
    use UpError::{Manifest, Number, Region, Running};
    let is_usage = matches!(
        error,
        UpCommandError::Up(Number { .. } | Running { .. } | Manifest(_) | Region { .. })
    );
    if is_usage { Failure::usage(error) } else { Failure::problem(error) }
}

fn down(lab: &DirOptions) -> Result<Exit, Failure> {
    let ended = runtime()?.block_on(cli::down(&lab.dir)).map_err(Failure::problem)?;
    print(&format!("{ended}\n"))?;
    Ok(Exit::Good)
}

fn status(lab: &DirOptions, output: Format) -> Result<Exit, Failure> {
    let status = cli::status(&lab.dir).map_err(Failure::usage)?;
    output.show_either(&[rows(&status.rows)], &status)?;
    Ok(if status.is_complete() { Exit::Good } else { Exit::Problem })
}

fn rows(parts: &[StatusRow]) -> Table {
    let columns = ["REGION", "KIND", "NAME", "PROCESSES"].map(Column::words).into();
    let row = |part: &StatusRow| {
        let processes = match part.pids.as_slice() {
            [] => Cell::from("down").tone(Tone::Problem),
            pids if part.stopped_nodes > 0 => {
                let text = format!("{}; {} down", human::list(pids), part.stopped_nodes);
                Cell::from(text).tone(Tone::Problem)
            }
            pids => human::list(pids).into(),
        };
        vec![part.region.as_str().into(), part.kind.into(), part.name.as_str().into(), processes]
    };
    Table::new(columns).or_say("the lab is empty").with_rows(parts.iter().map(row))
}
