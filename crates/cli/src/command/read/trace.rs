//! `antiphon trace`.

mod deliver;

use std::{path::PathBuf, time::Duration};

use antiphon_admin::Report;
use antiphon_core::{ExplainQuery, RegionId, Trace};
use antiphon_wire::EventSubject;
use anyhow::anyhow;

use crate::command::{client_source::ClientSource, runtime};
use crate::{
    Exit, Failure,
    output::{CommandLine, Format, human, screen::message},
    resource::trace::{self, Delivery},
    source::{
        admin::{AdminArgs, AdminConnection},
        target::Target,
    },
    suggest::did_you_mean,
};

/// The arguments of `antiphon trace`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// A region, a node, or the subject of an event. For a node or an event, all regions that may
    /// have the node or receive the event are traced
    to: String,
    /// The node's collective
    #[arg(long, value_name = "NAME", default_value = "mcollective")]
    collective: String,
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

/// Sends probes along the route of messages. Nodes do not receive them, unless `--deliver` asks for
/// a ping.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    let (report, traces, delivery) = runtime()?.block_on(args.trace())?;
    let delivery = delivery.as_ref();
    let document = trace::document((&report).into(), &traces, delivery);
    args.output.show_either(&trace::tables(&traces, delivery), &document)?;
    let good = traces.iter().all(Trace::is_good) && delivery.is_none_or(Delivery::is_good);
    Ok(if good { Exit::Good } else { Exit::Problem })
}

impl Args {
    async fn trace(&self) -> Result<(Report, Vec<Trace>, Option<Delivery>), Failure> {
        let mut asked = self.admin.connect().await?;
        let report = asked.report().await?;
        let mut traces = Vec::new();
        for region in self.regions(&mut asked, &report).await? {
            let traced = asked.trace(&Target::of(&report.core), region, self.timeout).await?;
            traces.push(traced.map_err(|why| Failure::problem(anyhow!(why)))?);
        }
        let delivery = self.delivery(&report).await?;
        Ok((report, traces, delivery))
    }

    async fn delivery(&self, report: &Report) -> Result<Option<Delivery>, Failure> {
        if !self.deliver {
            return Ok(None);
        }
        let who = ClientSource { lab: self.admin.lab(), file: self.client.as_deref() };
        let region = report.core.region.as_str();
        Box::pin(deliver::deliver(&who, region, &self.collective, &self.to)).await.map(Some)
    }

    /// Returns the given region, or the regions to which a request for the given node or the given
    /// event would go.
    async fn regions(
        &self,
        asked: &mut AdminConnection,
        report: &Report,
    ) -> Result<Vec<RegionId>, Failure> {
        let here = &report.core;
        let named = here.regions.iter().find(|view| view.region.as_str() == self.to);
        let is_event = EventSubject::is_legal(&self.to);
        if (named.is_some() || is_event) && self.deliver {
            let text = anyhow!("--deliver pings one node: name it instead of {}", self.to);
            return Err(Failure::usage(text));
        }
        if let Some(region) = named {
            let ours = anyhow!(
                "{} is the region of the connected gateway {}: name another one",
                self.to,
                here.gateway
            );
            return if region.ours {
                Err(Failure::usage(ours))
            } else {
                Ok(vec![region.region.clone()])
            };
        }
        let known = here.regions.iter().map(|view| view.region.as_str());
        let hint = did_you_mean(&self.to, known);
        // Identities of nodes are host names with a domain.
        if !hint.is_empty() && !self.to.contains('.') {
            return Err(Failure::usage(anyhow!("no region is called {}{hint}", self.to)));
        }
        let subject = if is_event {
            self.to.clone()
        } else {
            format!("{}.node.{}", self.collective, self.to)
        };
        let wanted = ExplainQuery { subject, ..ExplainQuery::default() };
        let explained = asked.explain(&wanted).await?.content;
        let accepted =
            explained.candidates.into_iter().filter(|candidate| candidate.rejection.is_none());
        let regions: Vec<RegionId> = accepted.map(|candidate| candidate.region).collect();
        if regions.is_empty() {
            let to = &self.to;
            return Err(Failure::problem(if is_event {
                let explain = CommandLine::new("antiphon explain").value(to);
                anyhow!("no other region gets {to}: see {explain}")
            } else {
                anyhow!("no region is called {to}, and no region may have a node {to}")
            }));
        }
        if !self.deliver && !self.to.contains('.') {
            let (to, regions) = (&self.to, human::list(&regions));
            message(format_args!(
                "{to} is not a region: traced as a node, which may be in {regions}"
            ));
        }
        Ok(regions)
    }
}
