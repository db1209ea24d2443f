//! `antiphon sim playbook`: runs a playbook on simulated nodes.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

use antiphon_output::document::sorted;
use antiphon_output::render;
use antiphon_output::table::{Cell, Column, Table};
use antiphon_playbook::journal::Record;
use antiphon_playbook::{Simulated, Trial, Trouble};
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use super::nodes::Found;
use super::plan::{NAMED, known_inputs, outline, waves_text};
use super::screen::clock;
use super::virtual_fleet::{Groups, VirtualRegion, check_region, virtual_fleet};
use super::{FileArgs, PlaybookError, end, read, wrong};
use crate::cli::console::Console;
use crate::cli::{CommandError, ConnectArgs, FormatArgs, Verdict};
use crate::environment::Environment;
use crate::job::now_ms;
use crate::report::render::Style;
use crate::run::playbook::{
    Begun, Fleet, Name, News, Playbook, Report, Secrets, Setup, Way, check, page, timeouts, told,
};

/// The options of `antiphon sim playbook` that concern the playbook.
#[derive(Clone, Debug, Default, Args)]
pub struct SimulatePlaybookArgs {
    /// The playbook and its inputs, which may be incomplete.
    #[command(flatten)]
    pub file: FileArgs,
    /// The client configuration, which specifies the DDL directories [default: Choria's usual
    /// files]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// The percentage of nodes that fail, such as 3%, or eu=10% for one region
    #[arg(long, value_name = "[REGION=]SHARE", value_delimiter = ',')]
    pub fail: Vec<Share>,
    /// The step at which they fail [default: a random step for each node]
    #[arg(long, value_name = "STEP", requires = "fail")]
    pub fail_at: Option<String>,
    /// If a rollout divides regions by a fact such as rack, the number of groups in each region:
    /// 10, or eu=4 for one region [default: 4]
    #[arg(long, value_name = "[REGION=]N", value_delimiter = ',')]
    pub groups: Vec<Groups>,
    /// Crash the process that runs the playbook at these times, such as 90s,5m. The run is resumed
    /// immediately
    #[arg(long, value_name = "TIME", value_delimiter = ',', value_parser = humantime::parse_duration)]
    pub crash_at: Vec<Duration>,
    /// Write the report of the first run as an HTML page to this file
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// The output options.
    #[command(flatten)]
    pub format: FormatArgs,
}

/// A share of nodes that fail: `3%` of all, or `eu=10%` of one region.
#[derive(Clone, Debug, PartialEq)]
pub struct Share {
    region: Option<String>,
    of_one: f64,
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (region, share) = text.split_once('=').map_or((None, text), |(a, b)| (Some(a), b));
        let number = share.strip_suffix('%').and_then(|number| number.trim_end().parse().ok());
        match number {
            Some(number @ 0.0..=100.0) => {
                Ok(Self { region: region.map(str::to_owned), of_one: number / 100.0 })
            }
            Some(_) | None => Err(format!("{share:?} is not a share: write 3% or eu=10%")),
        }
    }
}

/// The results of a playbook on simulated nodes.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.playbook-simulation.v1")]
pub struct SimulationDocument<'a> {
    /// The name of the playbook.
    playbook: &'a str,
    /// One run for each seed.
    runs: &'a [Row],
}

/// The result of one run.
#[derive(Debug, Serialize, JsonSchema)]
struct Row {
    /// The seed. The same seed gives the same run.
    seed: u64,
    /// True if a step asked nodes.
    #[serde(skip)]
    asked_nodes: bool,
    /// True if the run finished, and every undo succeeded.
    is_good: bool,
    /// The time that the run would have taken.
    took_ms: u64,
    /// The reason why it stopped, for people.
    error: Option<String>,
    /// The regions that were being changed when it stopped; none if it was not stopped, or had not
    /// begun to change any.
    stopped_in: Vec<Name>,
    /// Numbers of nodes, by region.
    regions: BTreeMap<Name, Counts>,
}

/// The numbers of nodes in a region.
#[derive(Clone, Copy, Debug, Default, Serialize, JsonSchema)]
struct Counts {
    /// All nodes of the region.
    nodes: usize,
    /// Nodes that got requests of a rollout; without a rollout, all nodes that got requests.
    reached: usize,
    /// Nodes that failed.
    failed: usize,
}

impl SimulatePlaybookArgs {
    /// Runs the playbook once for each seed, prints the results and returns the exit code.
    pub fn run(
        self,
        regions: &[VirtualRegion],
        seeds: impl IntoIterator<Item = u64>,
        console: &mut Console,
        environment: &Environment,
    ) -> ExitCode {
        end(self.simulate(regions, seeds, console, environment).map(Verdict::exit), console)
    }

    fn simulate(
        self,
        regions: &[VirtualRegion],
        seeds: impl IntoIterator<Item = u64>,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Verdict, PlaybookError> {
        let (_, playbook) = read(&self.file.file)?;
        let setup = self.setup(&playbook, regions, environment)?;
        let planned = outline(&playbook, &setup, &Found::default())?;
        let trouble = self.trouble(&playbook, regions)?;
        let trial = Trial::new(&playbook, setup.clone());
        let mut first = None;
        let mut rows = Vec::new();
        for seed in seeds {
            let simulated = trial.run(&Trouble { seed, ..trouble.clone() });
            rows.push(row(seed, &simulated, &setup.fleet));
            first.get_or_insert(simulated);
        }
        let all_good = rows.iter().all(|row| row.is_good);
        if let (Some(path), Some(first)) = (&self.html, &first) {
            std::fs::write(path, browser_page(&trial, &setup, first))
                .map_err(CommandError::Output)?;
        }
        if self.format.is_document() {
            let document = SimulationDocument { playbook: &playbook.name, runs: &rows };
            console.print(&self.format.write(&sorted(&document), 2))?;
        } else {
            let mut text = String::new();
            if let ([_], Some(first)) = (rows.as_slice(), &first) {
                text.push_str(&waves_text(&planned, NAMED));
                for (at, news) in &first.news {
                    writeln!(text, "{:>8}  {}", clock(*at), told(news)).ok();
                }
                text.push('\n');
            }
            text.push_str(&render::table(&table(&rows), Style::Plain.screen()));
            text.push_str(&endings(&rows));
            console.print(&crate::text::clean(&text))?;
        }
        Ok(if all_good { Verdict::Good } else { Verdict::Partial })
    }

    /// Returns the data for a run on the simulated fleet.
    fn setup(
        &self,
        playbook: &Playbook,
        regions: &[VirtualRegion],
        environment: &Environment,
    ) -> Result<Setup, PlaybookError> {
        let inputs = known_inputs(playbook, &self.file.inputs)?;
        let connect = ConnectArgs { config: self.config.clone(), ..ConnectArgs::default() };
        let profile = connect.profile(environment);
        let libraries = match (profile, &self.config) {
            (Ok(profile), _) => profile.config.libraries,
            // Without a configuration, only the built-in DDLs are available.
            (Err(_), None) => Vec::new(),
            (Err(error), Some(_)) => return Err(error.into()),
        };
        let fleet = virtual_fleet(playbook, regions, &self.groups)?;
        let setup = Setup {
            id: playbook.name.clone(),
            caller: "simulated".to_owned(),
            inputs,
            required_regions: fleet.regions.values().cloned().collect(),
            fleet,
            timeouts: timeouts(playbook, &libraries, Duration::from_secs(2)),
            ..Setup::default()
        };
        let problems = check(playbook, &setup.values(playbook, Secrets::Plain), &libraries);
        if problems.is_empty() { Ok(setup) } else { Err(wrong(&self.file.file, problems)) }
    }

    fn trouble(
        &self,
        playbook: &Playbook,
        regions: &[VirtualRegion],
    ) -> Result<Trouble, PlaybookError> {
        let mut trouble = Trouble {
            fail_at: self.fail_at.clone(),
            crashes: self.crash_at.iter().copied().collect(),
            ..Trouble::default()
        };
        for region in regions {
            trouble.reach.insert(region.name.as_str().into(), region.reach.clone());
        }
        for Share { region, of_one } in &self.fail {
            let Some(region) = region else {
                trouble.fail = *of_one;
                continue;
            };
            check_region("--fail", region, regions)?;
            trouble.fail_in.insert(region.as_str().into(), *of_one);
        }
        let steps = playbook.all_steps();
        if let Some(name) =
            self.fail_at.as_ref().filter(|name| steps.iter().all(|step| step.name != **name))
        {
            let names: Vec<_> = steps.iter().map(|step| step.name.as_str()).collect();
            let problem =
                format!("--fail-at: there is no step {name:?}; the steps are {}", names.join(", "));
            return Err(PlaybookError::Inputs(vec![problem]));
        }
        Ok(trouble)
    }
}

fn row(seed: u64, simulated: &Simulated, fleet: &Fleet) -> Row {
    let mut regions: BTreeMap<Name, Counts> = BTreeMap::new();
    for (node, region) in &fleet.regions {
        let counts = regions.entry(region.clone()).or_default();
        counts.nodes += 1;
        counts.reached += usize::from(simulated.reached.contains(node));
        counts.failed += usize::from(simulated.outcome.failed.contains_key(node));
    }
    let error = simulated.outcome.error.clone();
    let waves = simulated.news.iter().rev().filter_map(|(_, news)| match news {
        News::Wave { regions, .. } => Some(regions.clone()),
        News::StepSkipped { .. } | News::StepEnded { .. } | News::Pause { .. } => None,
    });
    let is_for_nodes = |record: &Record| match record {
        Record::Asked(asked) => asked.request.is_for_nodes() || !asked.on_behalf_of.is_empty(),
        Record::Event { .. }
        | Record::Clock(_)
        | Record::SkipUnsafe
        | Record::Unsent
        | Record::Started { .. } => false,
    };
    Row {
        seed,
        asked_nodes: simulated.records.iter().any(is_for_nodes),
        is_good: simulated.outcome.verdict == crate::run::playbook::Verdict::Good,
        took_ms: u64::try_from(simulated.took.as_millis()).unwrap_or(u64::MAX),
        stopped_in: error.as_ref().and_then(|_| waves.into_iter().next()).unwrap_or_default(),
        error,
        regions,
    }
}

/// Returns a table with a row for each region. For several runs, it shows the minimum and maximum.
fn table(rows: &[Row]) -> Table {
    let mut regions: BTreeMap<&Name, Vec<Counts>> = BTreeMap::new();
    for row in rows {
        row.regions
            .iter()
            .for_each(|(name, counts)| regions.entry(name).or_default().push(*counts));
    }
    let counts = ["nodes", "reached", "failed"].map(Column::numbers);
    let mut table = Table::new([Column::words("region")].into_iter().chain(counts).collect());
    for (name, counts) in regions {
        let range = |of: fn(&Counts) -> usize| {
            let all = || counts.iter().map(of);
            match (all().min().unwrap_or_default(), all().max().unwrap_or_default()) {
                (least, most) if least == most => least.to_string(),
                (least, most) => format!("{least}..{most}"),
            }
        };
        let counts = [range(|run| run.nodes), range(|run| run.reached), range(|run| run.failed)];
        let name = Cell::from(&**name);
        table.rows.push([name].into_iter().chain(counts.map(Cell::from)).collect());
    }
    table
}

/// Describes where and why runs stopped, with one example for each place.
fn endings(rows: &[Row]) -> String {
    let mut text = String::new();
    let good = rows.iter().filter(|row| row.is_good).count();
    let mut stopped: BTreeMap<String, Vec<&Row>> = BTreeMap::new();
    for row in rows.iter().filter(|row| !row.is_good) {
        let place = match row.stopped_in.as_slice() {
            [] => "before the first region".to_owned(),
            regions => {
                let names: Vec<_> = regions.iter().map(|name| &**name).collect();
                format!("in {}", names.join(" and "))
            }
        };
        stopped.entry(place).or_default().push(row);
    }
    let of = rows.len();
    let took = |row: &Row| clock(Duration::from_millis(row.took_ms));
    match rows {
        [row] if row.is_good => writeln!(text, "succeeded after {}", took(row)).ok(),
        [_] => Some(()),
        _ => writeln!(text, "{good} of {of} runs succeeded").ok(),
    };
    if rows.iter().all(|row| row.is_good && !row.asked_nodes) {
        writeln!(text, "no requests were made to nodes").ok();
    }
    for (place, rows) in stopped {
        let Some(row) = rows.first() else { continue };
        let (seed, error) =
            (row.seed, row.error.as_deref().unwrap_or("some steps were not undone"));
        match of {
            1 => writeln!(text, "stopped {place}, after {}: {error}", took(row)).ok(),
            _ => writeln!(text, "{} stopped {place}; seed {seed}: {error}", rows.len()).ok(),
        };
    }
    text
}

fn browser_page(trial: &Trial, setup: &Setup, simulated: &Simulated) -> String {
    let begun = Begun {
        at_ms: now_ms(),
        playbook: trial.playbook().name.clone(),
        way: Way::default(),
        folder: PathBuf::new(),
        setup: setup.clone(),
        collectives: BTreeMap::new(),
        task_prefix: String::new(),
    };
    let report = Report::new(trial.playbook().clone(), &begun, &simulated.records, false);
    report.map_or_else(|error| error.to_string(), |report| page(&report))
}
