//! `antiphon trace`.

mod deliver;

use std::{path::PathBuf, time::Duration};

use antiphon_admin::Report;
use antiphon_core::{ExplainQuery, Explanation, RegionId, Trace};
use antiphon_wire::EventSubject;
use anyhow::anyhow;

use crate::command::{client_source::ClientSource, runtime};
use crate::{
    Exit, Failure,
    output::{CommandLine, Format, human, screen::message},
    resource::{
        trace::{self, Delivery},
        whereabouts,
    },
    source::{
        admin::{AdminArgs, AdminConnection},
        target::Target,
        whereabouts::{NodeVerdict, Presence, Whereabouts},
    },
    suggest::did_you_mean,
};

/// The arguments of `antiphon trace`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// A region, a node, or the subject of an event. For a node, the command shows whether it is
    /// connected, and traces its region. For an event, it traces all regions that receive it
    to: String,
    /// The node's collective [default: mcollective, or another one of the node]
    #[arg(long, value_name = "NAME")]
    collective: Option<String>,
    /// How long to wait for gateways to reply
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Also ping the node, as a client in this region would
    #[arg(long)]
    deliver: bool,
    /// With --deliver: the client configuration for the ping [default: Choria's usual files]
    #[arg(long, value_name = "FILE", requires = "deliver")]
    client: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    admin: AdminArgs,
}

/// The regions to trace, and what is known of the node if the user has named one.
#[derive(Debug, Default)]
struct Destination {
    regions: Vec<RegionId>,
    node: Option<NodeVerdict>,
}

/// Sends probes along the route of messages. Nodes do not receive them, unless `--deliver` asks for
/// a ping.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    runtime()?.block_on(args.trace())
}

impl Args {
    async fn trace(&self) -> Result<Exit, Failure> {
        let mut asked = self.admin.connect().await?;
        let report = asked.report().await?;
        let Destination { regions, node } = self.destination(&mut asked, &report).await?;
        let mut traces = Vec::new();
        for region in regions {
            let traced = asked.trace(&Target::of(&report.core), region, self.timeout).await?;
            traces.push(traced.map_err(|why| Failure::problem(anyhow!(why)))?);
        }
        let delivery = match node.as_ref().filter(|_| self.deliver) {
            Some(node) => Some(self.ping(&report, &node.whereabouts).await?),
            None => None,
        };
        let head = node.iter().map(whereabouts::table);
        let tables: Vec<_> = head.chain(trace::tables(&traces, delivery.as_ref())).collect();
        let document = trace::document((&report).into(), &traces, delivery.as_ref());
        let document = document.with_node(node.as_ref());
        self.output.show_either(&tables, &document)?;
        let is_good = match delivery.as_ref() {
            Some(delivery) => delivery.is_good(),
            None => {
                traces.iter().all(Trace::is_good)
                    && node.as_ref().is_none_or(NodeVerdict::is_reachable)
            }
        };
        Ok(if is_good { Exit::Good } else { Exit::Problem })
    }

    async fn ping(&self, report: &Report, node: &Whereabouts) -> Result<Delivery, Failure> {
        let collective = self.collective.as_deref().unwrap_or(node.collective());
        let who = ClientSource { lab: self.admin.lab(), file: self.client.as_deref() };
        Box::pin(deliver::deliver(&who, report.core.region.as_str(), collective, &self.to)).await
    }

    /// Returns the given region, or the regions of the given event or node.
    async fn destination(
        &self,
        asked: &mut AdminConnection,
        report: &Report,
    ) -> Result<Destination, Failure> {
        let (to, here) = (&self.to, &report.core);
        let named = here.regions.iter().find(|view| view.region.as_str() == to);
        if named.is_none() && !EventSubject::is_legal(to) {
            return self.node(asked, report).await;
        }
        if self.deliver {
            return Err(Failure::usage(anyhow!(
                "--deliver pings one node: name it instead of {to}"
            )));
        }
        let regions = match named {
            Some(view) if view.ours => {
                let gateway = &here.gateway;
                return Err(Failure::usage(anyhow!(
                    "{to} is the region of the connected gateway {gateway}: name another one"
                )));
            }
            Some(view) => vec![view.region.clone()],
            None => receivers(&explain(asked, to.clone()).await?),
        };
        if regions.is_empty() {
            let explain = CommandLine::new("antiphon explain").value(to);
            return Err(Failure::problem(anyhow!("no other region gets {to}: see {explain}")));
        }
        Ok(Destination { regions, node: None })
    }

    /// Returns the regions whose lists have the node. If that is unknown, returns those to which a
    /// request for it would go.
    async fn node(
        &self,
        asked: &mut AdminConnection,
        report: &Report,
    ) -> Result<Destination, Failure> {
        let (to, here) = (&self.to, &report.core);
        let whereabouts = Whereabouts::query(asked, report, to).await?;
        // The names of most nodes have a domain.
        let may_be_region = whereabouts.entries.is_empty() && !to.contains('.');
        let hint = did_you_mean(to, here.regions.iter().map(|view| view.region.as_str()));
        if may_be_region && !hint.is_empty() {
            return Err(Failure::usage(anyhow!("no region is called {to}{hint}")));
        }
        let explanation = explain(asked, whereabouts.subject(self.collective.as_deref())).await?;
        let listed = whereabouts.entries.iter().map(|entry| entry.region.clone());
        let mut regions: Vec<RegionId> = listed.filter(|region| *region != here.region).collect();
        if whereabouts.presence() == Presence::Unknown {
            regions = receivers(&explanation);
            if !regions.is_empty() && may_be_region && !self.deliver {
                let regions = human::list(&regions);
                message(format_args!(
                    "{to} is not a region: traced as a node, which may be in {regions}"
                ));
            }
        }
        Ok(Destination { regions, node: Some(whereabouts.judge(&explanation)) })
    }
}

async fn explain(asked: &mut AdminConnection, subject: String) -> Result<Explanation, Failure> {
    let query = ExplainQuery { subject, ..ExplainQuery::default() };
    Ok(super::explain::ask(asked, &query).await?.content)
}

/// Returns the regions to which an explained message is sent.
fn receivers(explanation: &Explanation) -> Vec<RegionId> {
    let accepted = explanation.candidates.iter().filter(|candidate| candidate.rejection.is_none());
    accepted.map(|candidate| candidate.region.clone()).collect()
}
