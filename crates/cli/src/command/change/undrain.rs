//! `antiphon undrain`.

use crate::{Exit, Failure, output::screen, source::admin::AdminArgs};

/// The arguments of `antiphon undrain`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    admin: AdminArgs,
}

/// Cancels a drain, so that the gateway takes messages again. This is possible until the gateway
/// announces to its peers that it leaves.
pub async fn run(args: &Args) -> Result<Exit, Failure> {
    let mut asked = args.admin.connect().await?;
    asked.undrain().await?;
    screen::message(format_args!("{}: takes messages again", asked.address()));
    Ok(Exit::Good)
}
