//! `antiphon region forget`: stops expecting nodes, or a region that no list has.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::{ForgetQuery, ForgetScope, ForgottenNodes, Report};
use antiphon_core::{RegionId, Snapshot};
use antiphon_text::printable::clean_line;
use anyhow::anyhow;
use clap::builder::NonEmptyStringValueParser;

use crate::{
    Exit, Failure,
    command::runtime,
    output::{human, screen::message},
    source::{
        admin::{AdminArgs, who},
        ask_all, siblings,
        target::Target,
    },
    suggest::did_you_mean,
};

/// The time that a gateway of the same region may take to answer.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The arguments of `antiphon region forget`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The region
    region: RegionId,
    /// Forget only this offline node, until it connects again; may be repeated. Send the command to
    /// a gateway in the node's region
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    node: Vec<String>,
    /// Forget all of the region's offline nodes until they connect again, even those that have only
    /// crashed
    #[arg(long, conflicts_with = "node")]
    nodes: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

impl Args {
    fn scope(&self) -> Result<ForgetScope, Failure> {
        let names: BTreeSet<_> = self.node.iter().map(|name| name.trim().to_owned()).collect();
        if serde_json::to_vec(&names).map_err(Failure::usage)?.len() > ForgetScope::NAME_BYTES_MAX {
            let most = human::bytes(ForgetScope::NAME_BYTES_MAX as u64);
            return Err(Failure::usage(anyhow!(
                "--node: the names take more than {most}: divide them among several commands"
            )));
        }
        Ok(if !names.is_empty() {
            ForgetScope::Nodes(names)
        } else if self.nodes {
            ForgetScope::AbsentNodes
        } else {
            ForgetScope::Region
        })
    }
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let scope = args.scope()?;
    let query = ForgetQuery { region: args.region.clone(), scope, by: who() };
    runtime()?.block_on(async {
        let mut asked = args.admin.connect().await?;
        let report = asked.report().await?;
        check_region(&report.core, &query.region)?;
        check_gateway(&report, &query)?;
        let own = asked.ask(&Target::of(&report.core), &query, TIMEOUT).await?;
        let subject = subject(&query);
        let own = own.map_err(|why| Failure::usage(anyhow!("cannot forget {subject}: {why}")))?;
        let (mut effects, silent) = ask_all(&asked, siblings(&report), |asked, target| {
            let query = query.clone();
            async move { asked.ask(&target, &query, TIMEOUT).await }
        })
        .await?;
        for it in &silent {
            message(format_args!(
                "{} still expects it, so repeat this when it can be reached: {}",
                it.gateway, it.reason
            ));
        }
        effects.push(own);
        message(describe(&report.core, &query, &effects));
        Ok(if silent.is_empty() { Exit::Good } else { Exit::Unanswered })
    })
}

fn check_region(core: &Snapshot, region: &RegionId) -> Result<(), Failure> {
    let known = core.regions.iter().map(|view| &view.region).chain(&core.never_joined);
    if known.clone().any(|known| known == region) {
        return Ok(());
    }
    if core.gateways.iter().any(|member| member.gateway.as_str() == region.as_str()) {
        return Err(Failure::usage(anyhow!(
            "{region} is a gateway: use antiphon gateway forget {region}"
        )));
    }
    let hint = did_you_mean(region.as_str(), known.map(RegionId::as_str));
    Err(Failure::usage(anyhow!("{} expects no region {region}{hint}", core.gateway)))
}

/// Checks that the connected gateway can forget the nodes of a request.
fn check_gateway(report: &Report, query: &ForgetQuery) -> Result<(), Failure> {
    let Snapshot { gateway, region: ours, .. } = &report.core;
    let region = &query.region;
    if query.scope != ForgetScope::Region && region != ours {
        return Err(Failure::usage(anyhow!(
            "only a gateway of {region} can forget its nodes, but {gateway} is in {ours}: run this \
             in {region}"
        )));
    }
    Ok(())
}

fn subject(ForgetQuery { region, scope, .. }: &ForgetQuery) -> String {
    match scope {
        ForgetScope::Region => region.to_string(),
        ForgetScope::AbsentNodes => format!("the absent nodes of {region}"),
        ForgetScope::Nodes(_) => format!("nodes of {region}"),
    }
}

/// Describes what the gateways have done, from the effect at each.
fn describe(core: &Snapshot, query: &ForgetQuery, effects: &[Option<ForgottenNodes>]) -> String {
    let region = &query.region;
    let gateways = human::count(effects.len() as u64, "gateway");
    let effect = match &query.scope {
        ForgetScope::Region => {
            return format!("{region} is forgotten by {gateways} of {}", core.region);
        }
        ForgetScope::AbsentNodes => describe_absent(region, effects),
        ForgetScope::Nodes(names) => format!("{region} no longer expects {}", human::list(names)),
    };
    format!("{} (confirmed by {gateways})", clean_line(&effect))
}

fn describe_absent(region: &RegionId, effects: &[Option<ForgottenNodes>]) -> String {
    // A sibling may have copied the change before it was asked.
    let effects = effects.iter().flatten();
    let Some(most) = effects.clone().filter_map(|effect| effect.dismissed).max() else {
        return format!("{region} has no list of nodes, and expects none until one answers again");
    };
    let names: BTreeSet<_> = effects.flat_map(|effect| &effect.names).collect();
    let named = names.len() as u64;
    let count = human::count(most.max(named), "absent node");
    let names = human::list(names);
    match (named, most.saturating_sub(named)) {
        (0, 0) => format!("{region} has no absent node to forget"),
        (_, 0) => format!("{region} no longer expects {count}: {names}"),
        (_, more) => format!("{region} no longer expects {count}: {names} and {more} more"),
    }
}
