//! `antiphon link down REGION` and `antiphon link up REGION`: take the links to a region out of
//! use, and use them again.

use std::time::Duration;

use antiphon_core::{RegionId, Stop};
use anyhow::anyhow;

use super::{
    effect::unknown_region,
    halt::{Terms, give, order, report_before_lift},
};
use crate::{
    Exit, Failure,
    source::admin::{AdminArgs, AdminConnection},
};

/// The subcommands of `antiphon link`.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum Command {
    /// Stop sending messages over the links to a region. Messages take other routes, and the
    /// gateways still use these links for control data
    Down {
        /// The other region
        region: RegionId,
        #[command(flatten)]
        terms: Terms,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Put the links to a region back into service
    Up {
        /// The other region
        region: RegionId,
        /// The reason, which is shown to all operators
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        reason: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
}

/// Runs the subcommand.
pub async fn run(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Down { region, terms, admin } => {
            let mut asked = admin.connect().await?;
            require_known(&mut asked, &region).await?;
            let lasts = Some(terms.lasts());
            let order = order(Stop::Link { with: region }, true, &terms.reason, lasts);
            Ok(give(asked, vec![order], Duration::ZERO).await?.exit)
        }
        Command::Up { region, reason, admin } => {
            let mut asked = admin.connect().await?;
            // An operator who may give orders may lack the right to read.
            report_before_lift(&mut asked).await.ok();
            let order = order(Stop::Link { with: region }, false, &reason, None);
            Ok(give(asked, vec![order], Duration::ZERO).await?.exit)
        }
    }
}

async fn require_known(asked: &mut AdminConnection, region: &RegionId) -> Result<(), Failure> {
    // An operator who may give orders may lack the right to read.
    let report = asked.report().await.ok();
    let unknown = report.and_then(|report| unknown_region(&report, region));
    unknown.map_or(Ok(()), |text| Err(Failure::usage(anyhow!(text))))
}
