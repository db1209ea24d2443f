//! `antiphon sim swarm --seeds 1..10000`.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::atomic::{AtomicUsize, Ordering},
    time::Instant,
};

use antiphon_sim::{
    Outcome, gateway,
    swarm::{self, Shape},
};
use anyhow::{Context, anyhow};

use super::{Jobs, pool, progress::Progress, range::Numbers};
use crate::{
    Exit, Failure,
    output::{
        CommandLine, Format,
        screen::{self, Screen},
    },
    simulation::swarm::{Seed, Swarm},
};

/// The fewest gateways of a world. A single gateway would have no link.
const GATEWAYS_MIN: u64 = 2;
/// The most gateways of a world. It also gets sites and spare hosts, which need room in its scenario.
const GATEWAYS_MAX: usize = antiphon_sim::GATEWAYS_MAX / 2;
/// The greatest number of failures that are listed and minimised. Further ones are only counted.
const TOLD_MAX: usize = 20;

/// The arguments of `antiphon sim swarm`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The range of seeds, with both ends included
    #[arg(long, value_name = "FROM..TO", default_value = "1..1000")]
    seeds: Numbers,
    /// The number of gateways in each fabric, or a range [default: 3..8]
    #[arg(long, value_name = "N")]
    gateways: Option<Numbers>,
    /// Reduce failures to small scenarios, and write them to this directory
    #[arg(long, value_name = "DIR")]
    minimise: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    jobs: Jobs,
}

/// Simulates a random world for each seed.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    if args.gateways.is_some_and(|range| range.from < GATEWAYS_MIN) {
        return Err(Failure::usage(anyhow!("--gateways: expected at least {GATEWAYS_MIN}")));
    }
    if *args.shape().gateways.end() > GATEWAYS_MAX {
        return Err(Failure::usage(anyhow!("--gateways: expected at most {GATEWAYS_MAX}")));
    }
    let begun = Instant::now();
    let shape = args.shape();
    let numbers: Vec<u64> = args.seeds.all().collect();
    let progress = Progress::new(numbers.len(), "seeds");
    let failed = AtomicUsize::new(0);
    let tell = |seed: &Seed| {
        progress.done();
        if seed.is_good() {
            return;
        }
        let count = failed.fetch_add(1, Ordering::Relaxed) + 1;
        progress.failed(count);
        if count <= TOLD_MAX {
            progress.say(format_args!("failed; to run it again: {}", args.again(seed.seed)));
        }
    };
    let done = pool::each(&numbers, args.jobs.count(), |number| {
        let seed = try_seed(*number, &shape);
        tell(&seed);
        seed
    });
    let panicked = |(seed, number): (Result<Seed, String>, &u64)| {
        seed.unwrap_or_else(|why| {
            let seed = Seed::new(&Outcome::panicked(*number, &why), std::time::Duration::ZERO);
            tell(&seed);
            seed
        })
    };
    let seeds: Vec<Seed> = done.into_iter().zip(&numbers).map(panicked).collect();
    drop(progress);
    let swarm =
        Swarm { shape: args.gateways.map(|range| range.to_string()), wall: begun.elapsed(), seeds };
    match args.output {
        Format::Table => Screen::detect().show_tables(&swarm.tables(TOLD_MAX))?,
        Format::Json | Format::Yaml => {
            args.output.show(&swarm.document(|seed| args.again(seed)))?
        }
    }
    if let Some(folder) = &args.minimise {
        for seed in swarm.failed().take(TOLD_MAX) {
            minimise(seed, &shape, folder).map_err(Failure::problem)?;
        }
    }
    Ok(if swarm.failed().next().is_none() { Exit::Good } else { Exit::Problem })
}

impl Args {
    fn shape(&self) -> Shape {
        let Some(Numbers { from, to }) = self.gateways else { return Shape::default() };
        let number = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
        Shape { gateways: number(from)..=number(to) }
    }

    /// Returns the command line that repeats one seed.
    fn again(&self, seed: u64) -> CommandLine {
        let line = CommandLine::new("antiphon sim swarm").option("--seeds", seed);
        self.gateways.iter().fold(line, |line, gateways| line.option("--gateways", gateways))
    }
}

fn try_seed(number: u64, shape: &Shape) -> Seed {
    let begun = Instant::now();
    let outcome = swarm::try_seed(number, shape, gateway);
    Seed::new(&outcome, begun.elapsed())
}

/// Writes the smallest scenario that fails in the same way as the given seed.
fn minimise(seed: &Seed, shape: &Shape, folder: &Path) -> anyhow::Result<()> {
    let number = seed.seed;
    screen::message(format_args!("seed {number}: reducing the scenario"));
    let path = folder.join(format!("seed-{number}.toml"));
    let breaks = seed
        .violations
        .first()
        .map(|violation| format!("# Before its reduction, this failed {violation}\n"));
    let breaks = breaks.unwrap_or_default();
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    // Each step is written, so that an interrupted command leaves the smallest scenario so far.
    let results = pool::each(&[number], 1, |number| {
        let scenario = swarm::scenario(*number, shape);
        swarm::reductions(&scenario, *number, gateway)
            .try_for_each(|smaller| fs::write(&path, format!("{breaks}{}", smaller.to_toml())))
    });
    let Some(Ok(written)) = results.into_iter().next() else {
        screen::message(format_args!("seed {number}: cannot reduce a scenario that panics"));
        return Ok(());
    };
    written.with_context(|| format!("cannot write {}", path.display()))?;
    screen::message(format_args!("seed {number}: {}", path.display()));
    Ok(())
}
