//! `antiphon version`.

use antiphon_admin::Report;
use antiphon_core::{GatewayId, GatewayState, MemberView, RegionId};
use schemars::JsonSchema;
use serde::Serialize;

use super::runtime;
use crate::{
    Exit, Failure,
    output::{
        Format,
        screen::{Screen, message, print},
        table::{Cell, Column, Table, Tone},
    },
    source::admin::AdminArgs,
};

/// The version of this program.
const OWN: &str = env!("CARGO_PKG_VERSION");

/// The arguments of `antiphon version`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Shows the version and commit of this program, and the versions of all gateways if one can be
/// queried.
pub fn run(args: &Args, commit: Option<&str>) -> Result<Exit, Failure> {
    let asked = runtime()?.block_on(async { args.admin.connect().await?.report().await });
    let (report, failure) = match asked {
        Ok(report) => (Some(report), None),
        Err(failure) => (None, Some(failure)),
    };
    match args.output {
        Format::Table => {
            print(&format!("antiphon {OWN}\n"))?;
            if let Some(commit) = commit {
                print(&format!("commit {commit}\n"))?;
            }
            if let Some(report) = &report {
                Screen::detect().show_tables(&[rows(report)])?;
            }
        }
        Format::Json | Format::Yaml => args.output.show(&document(report.as_ref(), commit))?,
    }
    match failure {
        Some(failure) if args.admin.is_named() => Err(failure),
        Some(_) => {
            message("no gateway found: use --admin to name one");
            Ok(Exit::Good)
        }
        None => Ok(Exit::Good),
    }
}

/// Returns every gateway that has not left, with its version.
fn gateways(report: &Report) -> impl Iterator<Item = (&MemberView, &str)> {
    let members = report.core.gateways.iter();
    let here = members.filter(|member| member.state != Some(GatewayState::Left));
    here.map(|member| match member.gateway == report.core.gateway {
        true => (member, report.daemon.version.as_str()),
        false => (member, member.version.as_str()),
    })
}

fn rows(report: &Report) -> Table {
    let columns = ["GATEWAY", "REGION", "VERSION"].map(Column::words).into();
    let row = |(member, version): (&MemberView, &str)| {
        let tone = if version == OWN { Tone::Plain } else { Tone::Warning };
        let version = Cell::optional(Some(version).filter(|text| !text.is_empty())).tone(tone);
        vec![member.gateway.as_str().into(), member.region.as_str().into(), version]
    };
    Table::new(columns).with_rows(gateways(report).map(row))
}

/// The release of this program, and those of the gateways.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.version.v1")]
pub struct Document<'a> {
    /// The release of this program.
    version: &'static str,
    /// The commit that this program was built from; absent if it is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    commit: Option<&'a str>,
    /// All gateways of the fabric; empty if none could be asked.
    gateways: Vec<Gateway<'a>>,
}

/// One gateway.
#[derive(Debug, Serialize, JsonSchema)]
struct Gateway<'a> {
    /// The name.
    gateway: &'a GatewayId,
    /// The region.
    region: &'a RegionId,
    /// The release; null if it is not known.
    version: Option<&'a str>,
}

/// Returns the releases for programs.
pub fn document<'a>(report: Option<&'a Report>, commit: Option<&'a str>) -> Document<'a> {
    let gateways = report.into_iter().flat_map(gateways).map(|(member, version)| Gateway {
        gateway: &member.gateway,
        region: &member.region,
        version: Some(version).filter(|text| !text.is_empty()),
    });
    Document { version: OWN, commit, gateways: gateways.collect() }
}
