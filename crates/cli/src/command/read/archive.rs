//! `antiphon archive FILE`.

use std::{path::PathBuf, time::Duration};

use antiphon_core::RequestsQuery;
use anyhow::Context;

use super::requests;
use crate::command::runtime;
use crate::{
    Exit, Failure,
    output::{human, screen::message},
    source::{admin::AdminArgs, archive::Archive, query_all},
};

/// The greatest number of requests kept for each gateway. The latest ones are kept.
const REQUESTS_MAX: usize = 1000;

/// The arguments of `antiphon archive`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The file to write
    file: PathBuf,
    /// How long to wait for other gateways to reply
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Queries every gateway, and writes the reports to one file.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    let archive = runtime()?.block_on(gather(args))?;
    let file = args.file.display();
    let written = archive.write(&args.file).with_context(|| format!("cannot write {file}"));
    let size = written.map_err(Failure::usage)?;
    let gateways = human::count(archive.reports.len() as u64, "gateway");
    let requests: usize = archive.requests.iter().map(|answer| answer.content.requests.len()).sum();
    let requests = human::count(requests as u64, "record");
    message(format_args!("{file}: {gateways}, {requests} of requests, {}", human::bytes(size)));
    let missing = crate::source::absence::print_away(&archive.silent);
    for silent in &missing {
        message(format_args!("{} of {}: {}", silent.gateway, silent.region, silent.reason));
    }
    let is_complete = missing.is_empty() && archive.requests.len() >= archive.reports.len();
    Ok(if is_complete { Exit::Good } else { Exit::Problem })
}

async fn gather(args: &Args) -> Result<Archive, Failure> {
    let mut asked = args.admin.connect().await?;
    let mut archive = query_all(&asked, args.timeout).await?;
    let wanted = RequestsQuery { limit: REQUESTS_MAX, ..RequestsQuery::default() };
    let records = requests::all::query_all(&mut asked, &wanted, args.timeout).await?;
    archive.requests = records.answers;
    // Gateways without a report are in `archive.silent` already.
    for gateway in
        records.silent.iter().filter(|gateway| archive.report(&gateway.gateway).is_some())
    {
        message(format_args!("{}: its requests are missing: {}", gateway.gateway, gateway.reason));
    }
    Ok(archive)
}
