//! `antiphon sim run FILE|FOLDER...`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use antiphon_sim::{Outcome, Plan, gateway};
use anyhow::{Context, anyhow};

use super::{
    Jobs,
    files::{self, File},
    pool,
    progress::Progress,
};
use crate::{
    Exit, Failure,
    output::{
        Format, human,
        screen::{self, Screen},
    },
    simulation::{self, Run, Subject, snapshot},
    source::archive::Archive,
};

/// The arguments of `antiphon sim run`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Scenario files, or directories that contain them [default: a built-in example with the
    /// regions ap, eu and us]
    #[arg(value_name = "FILE|FOLDER")]
    paths: Vec<PathBuf>,
    /// Use this seed instead of the ones in the files
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Add faults, such as down:eu-us,drain:ap-1@40s+10s, and show who misses which regions
    ///
    /// Write each fault as VERB:NAME, and separate them with commas. NAME is a region, a gateway,
    /// or two of them for a link. VERB is down, silent (down without notice), flap, drain, pause or
    /// broker. @TIME sets when the fault starts (20s by default), and +TIME how long it lasts.
    #[arg(long, value_name = "STEPS")]
    what_if: Vec<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    /// Also write an HTML page with topology, timeline and percentiles
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// At the end, save the gateways' reports to this file, which other commands can read with
    /// --archive
    ///
    /// This needs a single scenario, and uses --seed or the first of its seeds.
    #[arg(long, value_name = "FILE")]
    snapshot: Option<PathBuf>,
    /// Save the reports at this simulated time instead of at the end
    #[arg(long, value_name = "TIME", requires = "snapshot", value_parser = humantime::parse_duration)]
    at: Option<Duration>,
    #[command(flatten)]
    jobs: Jobs,
}

/// Runs every scenario with each of its seeds.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    let mut cases = Vec::new();
    let files =
        if args.paths.is_empty() { vec![files::example()] } else { files::read(&args.paths)? };
    for file in files {
        cases.extend(cases_of(file, args)?);
    }
    if let Some(path) = &args.snapshot {
        let case = only(&mut cases)?;
        let archive = snapshot::archive(&case.subject, &case.plan, case.seed, args.at);
        archive.and_then(|archive| keep(path, &archive)).map_err(Failure::usage)?;
    }
    let progress = Progress::new(cases.len(), "worlds");
    let runs = pool::each(&cases, args.jobs.count(), |case| {
        let run = case.run();
        progress.done();
        run
    });
    drop(progress);
    let runs: Vec<Run> = runs
        .into_iter()
        .zip(&cases)
        .map(|(run, case)| run.unwrap_or_else(|why| case.panicked(&why)))
        .collect();
    if let Some(path) = &args.html {
        write(path, &simulation::page::page(&runs)).map_err(Failure::problem)?;
    }
    match args.output {
        Format::Table => Screen::detect().show_tables(&simulation::tables::tables(&runs))?,
        Format::Json | Format::Yaml => args.output.show(&simulation::document::document(&runs))?,
    }
    let failed: Vec<&Run> = runs.iter().filter(|run| !run.outcome.is_good()).collect();
    for run in &failed {
        screen::message(format_args!("failed; to run it again: {}", run.again()));
    }
    Ok(if failed.is_empty() { Exit::Good } else { Exit::Problem })
}

/// Reduces the cases to the one run that a snapshot can contain: one scenario with its first seed.
fn only(cases: &mut Vec<Case>) -> Result<&Case, Failure> {
    let mut files = cases.iter().map(|case| &case.subject.file);
    let first = files.next();
    if files.any(|file| Some(file) != first) {
        return Err(Failure::usage(anyhow!("--snapshot needs a single scenario")));
    }
    cases.truncate(1);
    cases.first().ok_or_else(|| Failure::usage(anyhow!("--snapshot needs a scenario")))
}

fn keep(path: &Path, archive: &Archive) -> anyhow::Result<()> {
    archive.write(path).with_context(|| format!("cannot write {}", path.display()))?;
    let gateways = human::count(archive.reports.len() as u64, "gateway");
    let at =
        archive.simulated.as_ref().map(|simulated| human::span(simulated.at)).unwrap_or_default();
    screen::message(format_args!("{}: {gateways} after {at}", path.display()));
    Ok(())
}

/// One scenario with one seed.
struct Case {
    subject: Arc<Subject>,
    plan: Arc<Plan>,
    seed: u64,
}

fn cases_of(file: File, args: &Args) -> Result<Vec<Case>, Failure> {
    let File { name, text, mut scenario } = file;
    for what_if in &args.what_if {
        scenario.what_if(what_if).with_context(|| name.clone()).map_err(Failure::usage)?;
    }
    let plan = Arc::new(scenario.plan(&name, &text).map_err(Failure::usage)?);
    let seeds = args.seed.map_or_else(|| scenario.seeds.clone(), |seed| vec![seed]);
    let subject = Arc::new(Subject { file: name, scenario, what_if: args.what_if.clone() });
    let case = |seed| Case { subject: Arc::clone(&subject), plan: Arc::clone(&plan), seed };
    Ok(seeds.into_iter().map(case).collect())
}

impl Case {
    fn run(&self) -> Run {
        let begun = Instant::now();
        let outcome = antiphon_sim::run(&self.plan, self.seed, gateway);
        Run { subject: Arc::clone(&self.subject), wall: begun.elapsed(), outcome }
    }

    fn panicked(&self, why: &str) -> Run {
        let outcome = Outcome::panicked(self.seed, why);
        Run { subject: Arc::clone(&self.subject), wall: Duration::ZERO, outcome }
    }
}

fn write(path: &Path, page: &str) -> anyhow::Result<()> {
    std::fs::write(path, page).with_context(|| format!("cannot write {}", path.display()))
}
