//! `antiphon replay FILE`.

use std::{
    fs::File,
    io::BufReader,
    path::{Path, PathBuf},
};

use antiphon_core::DropReason;
use antiphon_gateway::record::{Replay, ReplayError};
use anyhow::{Context, anyhow};

use crate::{
    Exit, Failure,
    output::{
        Format,
        screen::{Screen, message},
    },
    replay::{Replayed, TurnFilter},
};

/// The arguments of `antiphon replay`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The recording, which a gateway writes if gateway.toml has a `[record]` section
    file: PathBuf,
    /// Show only events and actions of this request
    #[arg(long, value_name = "ID")]
    request: Option<String>,
    /// Show only messages that were dropped for this reason
    #[arg(long, value_name = "REASON", value_parser = reason)]
    reason: Option<DropReason>,
    /// Also show pings, ticks and acknowledgements
    #[arg(long)]
    all: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

fn reason(label: &str) -> Result<DropReason, String> {
    DropReason::from_label(label).ok_or_else(|| format!("unknown reason {label:?}"))
}

/// Replays a recording with the gateway machine of this release, and shows its decisions. If any of
/// them differ from the recording, the exit code is 2.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    let pick = TurnFilter { request: args.request.clone(), reason: args.reason, all: args.all };
    let replayed = replay(&args.file, &pick).map_err(Failure::usage)?;
    match args.output {
        Format::Table => Screen::detect().show_tables(&replayed.tables())?,
        Format::Json | Format::Yaml => args.output.show(&replayed.document())?,
    }
    if let Some(first) = replayed.differences.first() {
        message(format_args!(
            "{} of {} turns differ from the recording, the first is turn {}",
            replayed.differences.len(),
            replayed.turns,
            first.number
        ));
        return Ok(Exit::Problem);
    }
    Ok(Exit::Good)
}

fn replay(path: &Path, pick: &TurnFilter) -> anyhow::Result<Replayed> {
    let name = path.display().to_string();
    let file = File::open(path).with_context(|| name.clone())?;
    let with_name = |error: ReplayError| anyhow!(error).context(name.clone());
    let mut replay = Replay::new(BufReader::new(file)).map_err(with_name)?;
    let mut replayed = Replayed::new(&name, replay.begin());
    while let Some(step) = replay.step().map_err(with_name)? {
        replayed.add(&step, pick);
    }
    replayed.end = replay.end();
    Ok(replayed)
}
