//! `antiphon topology`: regions, gateways and links, as text or as a drawing.

use crate::{
    Exit, Failure,
    drawing::{self, Topology},
    output::{
        Format,
        screen::{Screen, print},
        summary::Detail,
    },
    resource::topology::document,
    source::{Extra, SourceArgs, view::View},
};

use crate::command::runtime;

/// The arguments of `antiphon topology`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    source: SourceArgs,
}

/// The output format of the topology.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Output {
    /// A table
    #[default]
    #[value(alias = "table")]
    Text,
    /// A table with all regions, however wide it gets
    Wide,
    /// Graphviz
    Dot,
    /// Mermaid, for Markdown pages
    Mermaid,
    /// An SVG picture
    Svg,
    /// JSON, for scripts
    Json,
    /// The same data as JSON, in YAML
    Yaml,
}

/// Draws the topology that the gateway knows. With `--all-gateways`, also draws links that only
/// other gateways know to be down.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    let view = runtime()?.block_on(args.source.view(Extra::None))?;
    show(&view, args.output)?;
    // With all gateways, those of these sites are among the unanswered ones.
    if let (Some(report), true) = (view.asked_first().next(), view.silent.is_empty()) {
        antiphon_client::away_line(report.core.away())
            .into_iter()
            .for_each(crate::output::screen::message);
    }
    Ok(if crate::command::read::print_unanswered(&view) { Exit::Problem } else { Exit::Good })
}

fn show(view: &View, output: Output) -> Result<(), Failure> {
    let topology = Topology::new(view.asked_first().map(|report| &report.core));
    match output {
        Output::Text => match Detail::of(topology.regions.len()) {
            Detail::Whole => Screen::detect().show_tables(&drawing::tables(&topology))?,
            Detail::Summary => super::show_summary(drawing::summary(&topology))?,
        },
        Output::Wide => Screen::detect().wide().show_tables(&drawing::tables(&topology))?,
        Output::Dot => print(&drawing::dot(&topology))?,
        Output::Mermaid => print(&drawing::mermaid(&topology))?,
        Output::Svg => print(&drawing::svg(&topology))?,
        Output::Json => show_document(&topology, view, Format::Json)?,
        Output::Yaml => show_document(&topology, view, Format::Yaml)?,
    }
    Ok(())
}

fn show_document(topology: &Topology, view: &View, format: Format) -> Result<(), Failure> {
    if let Some(report) = view.asked_first().next() {
        let mut document = document(report.into(), topology);
        document.silent = &view.silent;
        document.absent = crate::source::absence::absent(&report.core);
        format.show(&document)?;
    }
    Ok(())
}
