//! `antiphon drain`.

use std::time::Duration;

use tokio::time::timeout;

use crate::{
    Exit, Failure,
    output::{human, screen},
    source::admin::AdminArgs,
};

/// The time that the process may take to exit after the drain.
const MARGIN: Duration = Duration::from_secs(10);

/// The arguments of `antiphon drain`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Maximum duration, such as 10s or 2m [default: from the gateway's configuration]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    grace: Option<Duration>,
    /// Wait until the gateway has exited
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Makes the gateway leave the fabric without losing messages, and then exit.
pub async fn run(args: &Args) -> Result<Exit, Failure> {
    let mut asked = args.admin.connect().await?;
    let grace = asked.drain(args.grace).await?;
    let address = asked.address().clone();
    screen::message(format_args!("{address}: draining for at most {}", human::span(grace)));
    if !args.wait {
        return Ok(Exit::Good);
    }
    let limit = grace.saturating_add(MARGIN);
    if timeout(limit, asked.gone()).await.is_err() {
        screen::message(format_args!("{address}: still running after {}", human::span(limit)));
        return Ok(Exit::Problem);
    }
    screen::message(format_args!("{address}: stopped"));
    Ok(Exit::Good)
}
