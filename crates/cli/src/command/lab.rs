//! `antiphon lab up | down | status`.

mod ready;

use std::sync::Arc;

use antiphon_lab::{
    UpError,
    cli::{self, DirOptions, StatusRow, UpCommandError, UpOptions},
    progress::Terminal,
};

use super::runtime;
use crate::{
    Exit, Failure,
    output::{
        Format, human,
        screen::{Screen, print},
        table::{Cell, Column, Table, Tone},
    },
};

/// The subcommands of `antiphon lab`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Start a fabric in the background: brokers, gateways, nodes
    Up(UpOptions),
    /// Demonstrate a fabric, also with faults; takes less than a minute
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
///
/// # Errors
/// Fails if the lab cannot be started or stopped, or if there is no lab in the folder.
pub fn run(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Up(options) => up(&options),
        Command::Demo => demo(),
        Command::Down(lab) => down(&lab),
        Command::Status { lab, output } => status(&lab, output),
    }
}

fn up(options: &UpOptions) -> Result<Exit, Failure> {
    let progress = Arc::new(Terminal::new());
    let starting = Box::pin(cli::up(options, Some(ready::check_all()), progress));
    let lab = runtime()?.block_on(starting).map_err(up_failure)?;
    print(&format!("{lab}\n"))?;
    Ok(Exit::Good)
}

fn demo() -> Result<Exit, Failure> {
    let program = std::env::current_exe().map_err(Failure::problem)?;
    let shown = Box::pin(antiphon_lab::demo::run(&program, ready::check_all()));
    runtime()?.block_on(shown).map_err(Failure::problem)?;
    Ok(Exit::Good)
}

/// Converts the error. A number out of range and a lab that already runs are usage errors, because
/// the user can correct them.
fn up_failure(error: UpCommandError) -> Failure {
    use UpCommandError::Up;
    match matches!(error, Up(UpError::Number { .. } | UpError::Running { .. })) {
        true => Failure::usage(error),
        false => Failure::problem(error),
    }
}

fn down(lab: &DirOptions) -> Result<Exit, Failure> {
    let ended = runtime()?.block_on(cli::down(&lab.dir)).map_err(Failure::problem)?;
    print(&format!("{ended}\n"))?;
    Ok(Exit::Good)
}

fn status(lab: &DirOptions, output: Format) -> Result<Exit, Failure> {
    let status = cli::status(&lab.dir).map_err(Failure::usage)?;
    match output {
        Format::Table => Screen::detect().show_tables(&[rows(&status.rows)])?,
        Format::Json | Format::Yaml => output.show(&status)?,
    }
    Ok(if status.is_complete() { Exit::Good } else { Exit::Problem })
}

fn rows(parts: &[StatusRow]) -> Table {
    let columns = vec![
        Column::words("REGION"),
        Column::words("KIND"),
        Column::words("NAME"),
        Column::words("PROCESSES"),
    ];
    let mut table = Table::new(columns).or_say("the lab is empty");
    let row = |part: &StatusRow| {
        let processes = match part.pids.as_slice() {
            [] => Cell::from("down").tone(Tone::Problem),
            pids => human::list(pids).into(),
        };
        vec![part.region.as_str().into(), part.kind.into(), part.name.as_str().into(), processes]
    };
    table.rows = parts.iter().map(row).collect();
    table
}
