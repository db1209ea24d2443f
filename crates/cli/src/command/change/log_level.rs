//! `antiphon log-level [FILTER]`.

use crate::{
    Exit, Failure,
    output::screen::{message, print},
    source::admin::AdminArgs,
};

/// The arguments of `antiphon log-level`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The log filter, as in `[log] filter`: info, debug, or antiphon_gateway::link=trace,info
    /// [default: show the current filter]
    filter: Option<String>,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Shows or changes the log filter of a gateway. After a restart, the configured filter applies
/// again.
pub async fn run(args: &Args) -> Result<Exit, Failure> {
    let mut asked = args.admin.connect().await?;
    let (now, before) = asked.log(args.filter.clone()).await?;
    let address = asked.address();
    match args.filter {
        None => print(&format!("{now}\n"))?,
        Some(_) => message(format_args!("{address}: log filter changed from {before} to {now}")),
    }
    Ok(Exit::Good)
}
