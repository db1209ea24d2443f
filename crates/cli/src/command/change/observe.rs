//! `antiphon observe`: shows what observing gateways would forward, and turns forwarding on and off.

use std::time::Duration;

use antiphon_core::Stop;
use antiphon_wire::Collective;

use super::halt::{give, order};
use crate::{
    Exit, Failure,
    command::read::{self, ReadArgs},
    resource::Resource,
    source::admin::AdminArgs,
};

/// The arguments of `antiphon observe`.
#[derive(Clone, Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Args {
    #[command(subcommand)]
    change: Option<Change>,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Clone, Debug, clap::Subcommand)]
enum Change {
    /// Start forwarding a collective's requests, on all gateways of the region
    Off(ChangeArgs),
    /// Stop forwarding a collective's requests and only observe them, on all gateways of the region
    On(ChangeArgs),
}

#[derive(Clone, Debug, clap::Args)]
struct ChangeArgs {
    /// The collective
    #[arg(long, value_name = "NAME")]
    collective: Collective,
    /// The reason, which is shown to all operators
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Shows what was observed, or changes what the region's gateways forward.
pub async fn run(args: &Args) -> Result<Exit, Failure> {
    let (is_stop, args) = match &args.change {
        None => return Box::pin(read::run(&Resource::Observe, &args.read)).await,
        Some(Change::Off(args)) => (false, args),
        Some(Change::On(args)) => (true, args),
    };
    let stop = Stop::Forwarding { collective: args.collective.clone() };
    let asked = args.admin.connect().await?;
    Ok(give(asked, vec![order(stop, is_stop, &args.reason, None)], Duration::ZERO).await?.exit)
}
