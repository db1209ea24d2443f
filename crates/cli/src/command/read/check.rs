//! `antiphon check`: gathers evidence about a fabric, runs the checks, and shows the results.

mod archive;
mod ask;
mod brokers;
mod callers;
mod copies;
mod nodes;
mod ping;
mod preflight;
mod probe;

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal},
    path::PathBuf,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use antiphon_broker::TlsOptions;
use anyhow::anyhow;
use tokio::time::{Instant, sleep};

use crate::command::{client_source::ClientSource, runtime};
use crate::{
    Exit, Failure,
    check::{self, Evidence, facts::Proof, junit, show::Checked},
    output::{
        Format,
        screen::{Screen, message, print},
        summary::Detail,
        table::Table,
    },
    source::{
        absence,
        admin::{AdminArgs, ssh},
        archive::Archive,
    },
    suggest::did_you_mean,
};

/// The pause between two attempts with `--wait`.
const PAUSE: Duration = Duration::from_secs(1);

/// The arguments of `antiphon check`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The number of regions that the fabric should have
    #[arg(long, value_name = "N")]
    expect_regions: Option<u64>,
    /// The number of gateways that the fabric should have
    #[arg(long, value_name = "N")]
    expect_gateways: Option<u64>,
    /// Exit with 1 if there is a warning
    #[arg(long)]
    strict: bool,
    /// Repeat the checks until they all pass, for at most this long
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
    /// Check a configuration before you start its gateway for the first time
    #[arg(long, requires = "config", conflicts_with_all = ["expect_regions", "expect_gateways"])]
    pre: bool,
    /// With --pre: the gateway's configuration
    #[arg(long, value_name = "FILE", requires = "pre")]
    config: Option<PathBuf>,
    /// The client configuration for the pings [default: Choria's usual files]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["pre", "archive"])]
    client: Option<PathBuf>,
    /// Do not send discovery pings
    #[arg(long)]
    no_ping: bool,
    /// Also query the monitoring endpoints of other regions, at addresses that their gateways
    /// choose
    #[arg(long, conflicts_with_all = ["pre", "archive"])]
    all_monitors: bool,
    /// Explain a check, such as LINK-001, and what to do if it fails; works without a gateway
    #[arg(long, value_name = "CODE")]
    explain: Option<String>,
    /// Check a file from `antiphon archive` instead of a running fabric
    #[arg(long, value_name = "FILE", conflicts_with_all = ["pre", "wait"])]
    archive: Option<PathBuf>,
    #[command(flatten)]
    admin: AdminArgs,
}

/// The output format of the results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    /// A table of all checks; at a terminal or for a large fabric, only the faults
    #[default]
    Table,
    /// A table of all checks and findings, however wide it gets
    Wide,
    /// One line for each problem
    Short,
    /// JSON, for scripts
    Json,
    /// The same data as JSON, in YAML
    Yaml,
    /// JUnit XML for CI systems
    Junit,
}

/// Runs the checks and shows the results.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    if let Some(code) = &args.explain {
        return explain(code);
    }
    let checked = runtime()?.block_on(check_until_good(args))?;
    let exit = check::exit(&checked.answers, args.strict);
    let is_document = matches!(args.output, Output::Json | Output::Yaml);
    let mut notes = if is_document { Vec::new() } else { checked.notes.clone() };
    // Faults may follow from what the notes report. Without faults, the verdict comes first.
    if !checked.is_healthy() {
        notes.drain(..).for_each(message);
    }
    match args.output {
        Output::Table if io::stdout().is_terminal() => {
            print(&checked.table_of_faults(Screen::detect()))?;
        }
        Output::Table => print(&checked.table(Screen::detect()))?,
        Output::Wide => {
            print(&Checked { detail: Detail::Whole, ..checked }.table(Screen::detect().wide()))?;
        }
        Output::Short => print(&checked.short())?,
        Output::Json => Format::Json.show(&check::document::document(&checked))?,
        Output::Yaml => Format::Yaml.show(&check::document::document(&checked))?,
        Output::Junit => print(&junit::document(&checked, args.strict))?,
    }
    notes.iter().for_each(message);
    Ok(exit)
}

fn explain(code: &str) -> Result<Exit, Failure> {
    let found = check::all().find(|check| check.code.eq_ignore_ascii_case(code));
    let known = check::all().map(|check| check.code);
    let unknown =
        || Failure::usage(anyhow!("there is no check {code}{}", did_you_mean(code, known)));
    let check::Check { code, title, meaning, next, .. } = found.ok_or_else(unknown)?;
    let next = next.to_string();
    let pairs =
        [("check", *code), ("expected", title), ("otherwise", meaning), ("what to do", &next)];
    let pairs = pairs.map(|(name, text)| (name, text.into())).into();
    Screen::detect().show_tables(&[Table::pairs(pairs)])?;
    Ok(Exit::Good)
}

/// Checks a running fabric, without pinging nodes.
pub(crate) async fn examine(admin: &AdminArgs) -> Result<Checked, Failure> {
    let (mut evidence, gateway) = ask::ask(admin).await?;
    let tls = monitor_tls(&evidence, &ClientSource { lab: admin.lab(), file: None });
    brokers::look(&mut evidence, &gateway, brokers::Scope::Own, tls).await;
    evidence.pairs = ping::unproven(&evidence);
    probe::probe(&mut evidence, &gateway).await;
    callers::look_up(&mut evidence, &gateway).await;
    run_blocking(move || Ok(judge(evidence))).await
}

/// Checks the reports in an archive.
pub(crate) async fn examine_archive(file: PathBuf) -> Result<Checked, Failure> {
    run_blocking(move || {
        Ok(judge(archive::evidence(Archive::read(&file).map_err(Failure::usage)?)))
    })
    .await
}

/// Runs the checks on a thread for blocking work. With many gateways they take a while, and other
/// tasks must not wait for them.
async fn run_blocking(
    look: impl FnOnce() -> Result<Checked, Failure> + Send + 'static,
) -> Result<Checked, Failure> {
    tokio::task::spawn_blocking(look).await.map_err(io::Error::from)?
}

/// Runs the checks once, or until the result is good or the time of `--wait` is up.
async fn check_until_good(args: &Args) -> Result<Checked, Failure> {
    if !args.pre && args.archive.is_none() {
        args.admin.log_in().await;
    }
    let end = args.wait.map(|wait| Instant::now() + wait);
    loop {
        let looked = Box::pin(look(args)).await;
        let good = match &looked {
            Ok(checked) => check::exit(&checked.answers, args.strict) == Exit::Good,
            Err(failure) => failure.exit == Exit::Usage || ssh::is_final(failure),
        };
        match end {
            Some(end) if !good && Instant::now() + PAUSE < end => sleep(PAUSE).await,
            Some(_) | None => return looked,
        }
    }
}

async fn look(args: &Args) -> Result<Checked, Failure> {
    if let (true, Some(config)) = (args.pre, &args.config) {
        return Ok(preflight::look(config).await);
    }
    let (mut evidence, gateway) = match &args.archive {
        Some(file) => (archive::read(file)?, None),
        None => {
            let (evidence, gateway) = ask::ask(&args.admin).await?;
            (evidence, Some(gateway))
        }
    };
    evidence.expect_regions = args.expect_regions;
    evidence.expect_gateways = args.expect_gateways;
    if let Some(gateway) = gateway {
        let who = ClientSource { lab: args.admin.lab(), file: args.client.as_deref() };
        let tls = monitor_tls(&evidence, &who);
        let scope = if args.all_monitors { brokers::Scope::All } else { brokers::Scope::Own };
        brokers::look(&mut evidence, &gateway, scope, tls).await;
        if !args.no_ping {
            Box::pin(nodes::list(&mut evidence, &gateway)).await;
        }
        Box::pin(ping::ping(&mut evidence, &who, args.no_ping)).await;
        if evidence.pairs.iter().any(|pair| matches!(pair.proof, Proof::Silence { .. })) {
            ask::renew(&mut evidence, &args.admin).await;
        }
        Box::pin(probe::probe(&mut evidence, &gateway)).await;
        callers::look_up(&mut evidence, &gateway).await;
        evidence.copies = copies::compare(&evidence).await;
    }
    Ok(judge(evidence))
}

fn judge(mut evidence: Evidence) -> Checked {
    evidence.version = env!("CARGO_PKG_VERSION").to_owned();
    let answers = check::run(&evidence);
    checked(evidence, answers)
}

/// Returns the TLS options for monitoring ports. They come from the client's configuration, because
/// the client already trusts the broker.
fn monitor_tls(evidence: &Evidence, who: &ClientSource<'_>) -> Option<TlsOptions> {
    let region = evidence.asked.first().map(|asked| asked.report.core.region.as_str());
    who.load(region.unwrap_or_default()).ok()?.monitor_tls().ok()?
}

fn checked(evidence: Evidence, answers: Vec<check::Answer>) -> Checked {
    let names = evidence.asked.iter().map(|asked| asked.report.core.gateway.to_string());
    let mut asked: BTreeMap<String, Option<String>> = names.map(|name| (name, None)).collect();
    asked.extend(evidence.silent.iter().map(|(name, why)| (name.clone(), Some(why.clone()))));
    let first = evidence.asked.first().map(|asked| &asked.report);
    let text = |of: fn(&antiphon_admin::Report) -> String| first.map(of);
    let core = evidence.with_absent.as_ref().or(first.map(|report| &report.core));
    let mut notes = core.map(absence::lines).unwrap_or_default();
    notes.extend(core.and_then(crate::check::halts::advice_for_hub));
    notes.extend(check::room::early_warnings(&evidence));
    // A terminal shows only the checks that found a fault.
    notes.extend(check::uris::note(&evidence));
    Checked {
        absent: core.map(absence::absent).unwrap_or_default(),
        notes,
        at: first.map_or_else(unix, |report| report.at),
        fabric: text(|report| report.core.fabric.to_string()).unwrap_or_default(),
        region: text(|report| report.core.region.to_string()).unwrap_or_default(),
        gateway: text(|report| report.core.gateway.to_string()).unwrap_or_default(),
        preflight: false,
        asked,
        detail: evidence.detail(),
        pairs: evidence.pairs,
        answers,
    }
}

/// Returns the system time since 1970-01-01 UTC.
fn unix() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
