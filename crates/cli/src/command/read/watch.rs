//! `--watch`: shows the answer again at regular intervals.

use std::{io::IsTerminal, time::Duration};

use tokio::time;

use super::{ReportFormat, interrupt::interrupted};
use crate::{Exit, Failure, output::screen, source::admin::ssh};

/// The default interval.
const PERIOD_DEFAULT: &str = "2s";
/// The shortest interval, so that the gateway is not queried too often.
const PERIOD_MIN: Duration = Duration::from_millis(200);

/// The arguments for repeated output.
#[derive(Clone, Debug, clap::Args)]
pub struct WatchArgs {
    /// Repeat the output until you interrupt it [default period: 2s]
    #[arg(
        short, long, value_name = "PERIOD", num_args = 0..=1, require_equals = true,
        default_missing_value = PERIOD_DEFAULT, value_parser = humantime::parse_duration
    )]
    watch: Option<Duration>,
}

impl WatchArgs {
    /// Returns the interval, or `None` if the answer is shown once.
    pub(super) fn period(&self) -> Option<Duration> {
        self.watch.map(|period| period.max(PERIOD_MIN))
    }
}

/// Calls `show` repeatedly until interrupted. Continues if a gateway does not answer, because it
/// may come back, but not after a usage error or a refused login.
pub(super) async fn forever<F: Future<Output = Result<Exit, Failure>>>(
    period: Duration,
    output: ReportFormat,
    show: impl Fn() -> F,
) -> Result<Exit, Failure> {
    let mut ticks = time::interval(period);
    ticks.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
    let mut last = Exit::Good;
    let mut first = true;
    loop {
        let next = async {
            ticks.tick().await;
            begin(output, first)?;
            Ok::<_, Failure>(show().await)
        };
        let shown = tokio::select! {
            biased;
            stop = interrupted() => return stop.map(|()| last),
            shown = Box::pin(next) => shown?,
        };
        first = false;
        match shown {
            Ok(exit) => last = exit,
            Err(failure) if failure.exit == Exit::Usage || ssh::is_final(&failure) => {
                return Err(failure);
            }
            Err(failure) => {
                screen::message(format_args!("antiphon: {failure}"));
                last = failure.exit;
            }
        }
    }
}

/// Clears a terminal, so that it shows only the latest answer. Writes an empty line between answers
/// if the output goes to a file.
fn begin(output: ReportFormat, first: bool) -> Result<(), Failure> {
    match output {
        ReportFormat::Json | ReportFormat::Yaml => {}
        ReportFormat::Table | ReportFormat::Wide if std::io::stdout().is_terminal() => {
            screen::clear()?
        }
        ReportFormat::Table | ReportFormat::Wide if first => {}
        ReportFormat::Table | ReportFormat::Wide => screen::print("\n")?,
    }
    Ok(())
}
