//! `antiphon gateway forget`: stops expecting a gateway that ended without a drain.

use std::time::Duration;

use antiphon_admin::ForgetGatewayQuery;
use antiphon_core::GatewayId;
use anyhow::anyhow;

use crate::{
    Exit, Failure,
    output::{human, screen::message},
    source::{
        admin::{AdminArgs, who},
        ask_all, others, siblings,
        target::Target,
    },
    suggest::did_you_mean,
};

/// The time that each gateway may take to answer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The arguments of `antiphon gateway forget`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The gateway that no longer exists
    #[arg(value_name = "GATEWAY")]
    name: GatewayId,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Has the gateway forgotten: everywhere if it belongs to the asked region, and else only there.
pub async fn run(Args { name, admin }: &Args) -> Result<Exit, Failure> {
    let mut asked = admin.connect().await?;
    let report = asked.report().await?;
    let core = &report.core;
    let Some(member) = core.gateways.iter().find(|member| member.gateway == *name) else {
        let known = core.gateways.iter().map(|member| member.gateway.as_str());
        let hint = did_you_mean(name.as_str(), known);
        return Err(Failure::usage(anyhow!("{} expects no gateway {name}{hint}", core.gateway)));
    };
    let query =
        ForgetGatewayQuery { gateway: name.clone(), region: member.region.clone(), by: who() };
    let own = asked.ask(&Target::of(core), &query, TIMEOUT).await?;
    own.map_err(|why| Failure::usage(anyhow!("cannot forget {name}: {why}")))?;

    let is_ours = member.region == core.region;
    let mut targets = if is_ours { others(&report) } else { siblings(&report) };
    let away = core.away();
    targets.retain(|target| target.gateway != *name && !away.contains(&target.region));
    let (done, silent) = ask_all(&asked, targets, |asked, target| {
        let query = query.clone();
        async move { asked.ask(&target, &query, TIMEOUT).await }
    })
    .await?;
    for other in &silent {
        message(format_args!(
            "{} may still expect it, so repeat this there: {}",
            other.gateway, other.reason
        ));
    }
    let gateways = human::count(done.len() as u64 + 1, "gateway");
    if is_ours {
        message(format_args!("{name} is forgotten by {gateways}"));
    } else {
        message(format_args!(
            "{name} is forgotten by {gateways} of {}; for all regions, run this in {}",
            core.region, member.region
        ));
    }
    Ok(if silent.is_empty() { Exit::Good } else { Exit::Unanswered })
}
