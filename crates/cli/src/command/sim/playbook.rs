//! `antiphon sim playbook FILE`.

use std::{collections::BTreeMap, path::PathBuf, process::ExitCode, str::FromStr, time::Duration};

use antiphon_client::{
    Console, Environment,
    cli::{SimulatePlaybookArgs, VirtualRegion},
};
use antiphon_sim::{RegionSpec, Scenario, Span};
use anyhow::{Context, anyhow};
use toml::Spanned;

use super::{files, range::Numbers};
use crate::{
    Failure,
    command::runtime,
    simulation::routes::{Outage, is_site, reach, remove_faults},
    suggest::did_you_mean,
};

/// A time longer than any playbook, so that the end of the scenario never stops one.
const FOR_EVER: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// The arguments of `antiphon sim playbook`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    playbook: SimulatePlaybookArgs,
    /// A scenario file that describes the fabric, for example from `antiphon sim export` [default:
    /// the regions in --nodes]
    #[arg(long, value_name = "FILE", required_unless_present = "nodes")]
    topology: Option<PathBuf>,
    /// The number of nodes in each region, such as eu=200,us=50 [default: from the topology, or 3]
    #[arg(long, value_name = "REGION=N", value_delimiter = ',')]
    nodes: Vec<OfRegion<usize>>,
    /// How long nodes take to reply, such as 20s, or us=2m for one region [default: 100ms]
    #[arg(long, value_name = "[REGION=]TIME", value_delimiter = ',', value_parser = slow)]
    slow: Vec<(Option<String>, Duration)>,
    /// Take regions or links down, such as down:us@2m+5m or down:eu-us
    ///
    /// @TIME sets when the fault starts (20s by default), and +TIME how long it lasts.
    #[arg(long, value_name = "STEPS")]
    what_if: Vec<String>,
    /// The region from which the playbook is run [default: the first region]
    #[arg(long, value_name = "REGION")]
    from: Option<String>,
    /// Run once for each of these seeds, such as 7, or 1..100 with both ends included
    #[arg(long, value_name = "FROM..TO", default_value = "1")]
    seeds: Numbers,
}

/// A value for one region, such as `eu=200`.
#[derive(Clone, Debug)]
struct OfRegion<T> {
    region: String,
    value: T,
}

impl<T: FromStr<Err: ToString>> FromStr for OfRegion<T> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (region, value) =
            text.split_once('=').ok_or("expected REGION=VALUE, such as eu=...")?;
        let value = value.parse().map_err(|error: T::Err| error.to_string())?;
        Ok(Self { region: region.to_owned(), value })
    }
}

fn slow(text: &str) -> Result<(Option<String>, Duration), String> {
    let (region, time) = text.split_once('=').map_or((None, text), |(a, b)| (Some(a), b));
    Ok((region.map(str::to_owned), time.parse::<Span>()?.0))
}

/// Runs a playbook in a simulated fabric.
pub fn run(args: Args) -> Result<ExitCode, Failure> {
    let regions = args.regions().map_err(Failure::usage)?;
    let environment = Environment::of_process();
    let Args { playbook, seeds, .. } = args;
    Ok(runtime()?.block_on(async {
        let mut console = Console::of_process();
        playbook.run(&regions, seeds.all(), &mut console, &environment)
    }))
}

impl Args {
    fn regions(&self) -> anyhow::Result<Vec<VirtualRegion>> {
        let mut scenario = self.scenario()?;
        for OfRegion { region, value } in &self.nodes {
            region_of(&mut scenario, "--nodes", region)?.nodes = Some(*value);
        }
        scenario.check_size().map_err(|why| anyhow!("--nodes: {why}"))?;
        let all = self.slow.iter().rev().find(|(region, _)| region.is_none());
        let all = all.map(|(_, time)| scenario.regions.keys().map(|name| (name.clone(), *time)));
        let mut slow: BTreeMap<_, _> = all.into_iter().flatten().collect();
        for (region, time) in &self.slow {
            let Some(region) = region else { continue };
            region_of(&mut scenario, "--slow", region)?;
            slow.insert(region.clone(), *time);
        }
        let first = scenario.regions.keys().next().cloned();
        let from = self.from.clone().or(first).unwrap_or_default();
        region_of(&mut scenario, "--from", &from)?;
        for what_if in &self.what_if {
            scenario.what_if(what_if).context("--what-if")?;
        }
        let outages = Outage::read(&scenario).map_err(|why| anyhow!("--what-if: {why}"))?;
        let mut reach = reach(&scenario, &from, &outages, &slow);
        let region = |name: &String| VirtualRegion {
            name: name.clone(),
            nodes: scenario.nodes_in(name),
            reach: reach.remove(name).unwrap_or_default(),
        };
        // A site does not know the other sites.
        let is_known =
            |name: &str| name == from || !is_site(&scenario, &from) || !is_site(&scenario, name);
        Ok(scenario.regions.keys().filter(|name| is_known(name)).map(region).collect())
    }

    /// Returns the scenario of the fabric, without any faults.
    fn scenario(&self) -> anyhow::Result<Scenario> {
        let mut scenario = match &self.topology {
            Some(path) => files::file(path)?.scenario,
            None => {
                let regions = self.nodes.iter().map(|node| node.region.clone());
                let regions = regions.map(|name| (name, Spanned::new(0..0, RegionSpec::default())));
                Scenario { regions: regions.collect(), ..Scenario::default() }
            }
        };
        remove_faults(&mut scenario);
        scenario.run_for = Span(FOR_EVER);
        Ok(scenario)
    }
}

fn region_of<'s>(
    scenario: &'s mut Scenario,
    option: &str,
    name: &str,
) -> anyhow::Result<&'s mut RegionSpec> {
    let known: Vec<String> = scenario.regions.keys().cloned().collect();
    match scenario.regions.get_mut(name) {
        Some(spec) => Ok(spec.get_mut()),
        None => {
            let meant = did_you_mean(name, known.iter().map(String::as_str));
            Err(anyhow!("{option}: there is no region {name:?}{meant}"))
        }
    }
}
