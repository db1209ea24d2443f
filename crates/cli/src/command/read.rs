//! The commands that show reports, from one gateway or from several.

pub mod archive;
pub mod audit;
pub mod check;
pub mod events;
pub mod explain;
mod interrupt;
pub mod nodes;
pub mod requests;
pub mod top;
pub mod topology;
pub mod trace;
mod watch;

use std::collections::BTreeMap;

use antiphon_admin::Report;
use anyhow::anyhow;
use serde_json::{Map, Value};

use crate::{
    Exit, Failure,
    output::{
        Format,
        document::sorted,
        human,
        pick::PickArgs,
        screen::{Screen, message},
        summary::{Detail, names},
        table::{Column, Table},
    },
    resource::{Resource, document::AllGateways, halts},
    source::{
        SourceArgs, absence,
        view::{Scope, View},
    },
    suggest::did_you_mean,
};

pub use watch::WatchArgs;

/// The arguments that all these commands share.
#[derive(Clone, Debug, clap::Args)]
pub struct ReadArgs {
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: ReportFormat,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    pick: PickArgs,
    #[command(flatten)]
    source: SourceArgs,
}

/// Checks that the region of `--region` exists, as far as the gateway of this report knows.
fn check_region(report: &Report, region: Option<&str>) -> Result<(), Failure> {
    let Some(region) = region else { return Ok(()) };
    let known = || report.core.regions.iter().map(|view| view.region.as_str());
    if region == report.core.region.as_str() || known().any(|known| known == region) {
        return Ok(());
    }
    let hint = did_you_mean(region, known());
    let known = human::list(known());
    Err(Failure::usage(anyhow!("no region is called {region}, only {known}{hint}")))
}

/// The output format of the commands that show reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ReportFormat {
    /// Human-readable tables
    #[default]
    Table,
    /// Tables with all rows and columns, however wide they get
    Wide,
    /// JSON, for scripts
    Json,
    /// The same data as JSON, in YAML
    Yaml,
}

impl ReportFormat {
    /// Returns the format for programs, or `None` for tables.
    const fn of_document(self) -> Option<Format> {
        match self {
            Self::Table | Self::Wide => None,
            Self::Json => Some(Format::Json),
            Self::Yaml => Some(Format::Yaml),
        }
    }

    /// Returns the screen for tables.
    fn screen(self) -> Screen {
        let screen = Screen::detect();
        if self == Self::Wide { screen.wide() } else { screen }
    }
}

/// Queries the gateway and shows the answer, once or repeatedly.
pub async fn run(resource: &Resource, args: &ReadArgs) -> Result<Exit, Failure> {
    match args.watch.period() {
        None => once(resource, args, Lines::Indented).await,
        Some(period) => {
            watch::forever(period, args.output, || once(resource, args, Lines::One)).await
        }
    }
}

/// The layout of JSON and YAML documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lines {
    /// One document, indented.
    Indented,
    /// A stream of documents: each on one line as JSON, or separated by `---` as YAML.
    One,
}

async fn once(resource: &Resource, args: &ReadArgs, lines: Lines) -> Result<Exit, Failure> {
    let view = args.source.view(resource.extra()).await?;
    let exit = resource.judge(&view)?;
    if let Some(format) = args.output.of_document() {
        let document = whole_document(resource, &view, &args.pick)?;
        match lines {
            Lines::Indented => format.show(&document)?,
            Lines::One => format.show_next(&document)?,
        }
    } else if args.output == ReportFormat::Table
        && args.pick.is_empty()
        && let Some(brief) = resource.brief(&view)
    {
        show_summary(brief)?;
    } else {
        args.output.screen().show_tables(&tables(resource, &view, &args.pick)?)?;
    }
    if let (Resource::Halts | Resource::HaltsWithLifted, Some(doubt)) =
        (resource, halts::doubt(view.reports()))
    {
        message(doubt);
    }
    Ok(if print_unanswered(&view) { exit.max(Exit::Problem) } else { exit })
}

/// Prints the table that summarises a large fabric, and how to see all of it.
fn show_summary(table: Table) -> Result<(), Failure> {
    Screen::detect().show_tables(&[table])?;
    message("-o wide lists everything");
    Ok(())
}

/// Prints which gateways did not answer. Returns true if one of them should have.
pub(super) fn print_unanswered(view: &View) -> bool {
    let mut by_reason: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    let missing = absence::print_away(&view.silent);
    for silent in &missing {
        match view.detail() {
            Detail::Whole => {
                message(format_args!("{} of {}: {}", silent.gateway, silent.region, silent.reason));
            }
            Detail::Summary => by_reason.entry(&silent.reason).or_default().push(&silent.gateway),
        }
    }
    for (reason, gateways) in by_reason {
        message(format_args!("{}: {reason}", names(gateways).unwrap_or_default()));
    }
    !missing.is_empty()
}

/// Returns the tables for one gateway. For all gateways, returns a summary, or the same tables with
/// an additional column for the gateway.
pub fn tables(resource: &Resource, view: &View, pick: &PickArgs) -> Result<Vec<Table>, Failure> {
    let mut tables = match view.scope {
        Scope::One => view
            .reports()
            .flat_map(|report| resource.tables(report, &view.held_of(report)))
            .collect(),
        Scope::All => resource.summary(view).unwrap_or_else(|| side_by_side(resource, view)),
    };
    pick.tables(&mut tables)?;
    Ok(tables)
}

fn side_by_side(resource: &Resource, view: &View) -> Vec<Table> {
    let mut all: Vec<Table> = Vec::new();
    for report in view.reports() {
        let whose = report.core.gateway.as_str().into();
        let tables = resource.tables(report, &view.held_of(report)).into_iter();
        for (index, table) in
            tables.map(|table| table.led_by(Column::words("OF"), &whose)).enumerate()
        {
            match all.get_mut(index) {
                Some(same) => same.rows.extend(table.rows),
                None => all.push(table),
            }
        }
    }
    all
}

/// Returns the document for one gateway, or a document that contains those of all gateways.
pub fn whole_document(
    resource: &Resource,
    view: &View,
    pick: &PickArgs,
) -> Result<Map<String, Value>, Failure> {
    let mut gateways = Vec::new();
    for report in view.reports() {
        let mut document = resource.document(report, &view.held_of(report));
        pick.fields(&mut document)?;
        if view.scope == Scope::One {
            return Ok(document);
        }
        gateways.push(document);
    }
    Ok(sorted(&AllGateways { noun: resource.name(), gateways, silent: &view.silent }))
}
