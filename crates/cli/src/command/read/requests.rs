//! `antiphon requests`.

pub(crate) mod all;
mod archived;

use std::{path::PathBuf, time::Duration};

use antiphon_admin::Answer;
use antiphon_core::{RequestsQuery, RequestsView};
use anyhow::anyhow;
use tokio::time::sleep;

use super::ReportFormat;
use crate::{
    Exit, Failure,
    output::{Format, human, render, screen::print},
    resource::requests,
    source::admin::AdminArgs,
};

/// The interval at which `--follow` looks for changes.
const POLL: Duration = Duration::from_millis(500);

/// The arguments of `antiphon requests`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Show only this request, in detail; the first characters of its ID are enough
    request: Option<String>,
    /// The number of most recent requests to show
    #[arg(long, value_name = "N", default_value_t = 20)]
    limit: usize,
    /// Keep running, and print each change as a line or a JSON document
    #[arg(long)]
    follow: bool,
    /// With JSON or YAML: print the records of every gateway. Tables always merge the records of
    /// all gateways
    #[arg(short = 'A', long, conflicts_with = "follow")]
    all_gateways: bool,
    /// How long to wait for other gateways to reply
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: ReportFormat,
    /// Read a file from `antiphon archive`, or a simulation's snapshot
    #[arg(long, value_name = "FILE", conflicts_with_all = ["admin", "lab", "follow"])]
    archive: Option<PathBuf>,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Shows the recent requests. Tables have one row for each request, merged from the records of all
/// gateways. JSON has the records of the queried gateway.
pub async fn run(args: &Args) -> Result<Exit, Failure> {
    match args.output.of_document() {
        _ if args.follow => args.follow().await,
        Some(format) if !args.all_gateways => args.once(format).await,
        Some(_) | None => all::show(args).await,
    }
}

impl Args {
    /// Shows the records of the queried gateway.
    async fn once(&self, format: Format) -> Result<Exit, Failure> {
        let answer = match &self.archive {
            Some(file) => archived::of_one(file, &self.wanted(0)).map_err(Failure::usage)?,
            None => self.admin.connect().await?.requests(&self.wanted(0)).await?,
        };
        if let (Some(begin), []) = (&self.request, answer.content.requests.as_slice()) {
            let memory = human::span(answer.content.memory);
            return Err(Failure::problem(anyhow!(
                "{} has no record of request {begin}; it keeps records for {memory} at most",
                answer.gateway
            )));
        }
        format.show(&requests::document(&answer))?;
        Ok(Exit::Good)
    }

    async fn follow(&self) -> Result<Exit, Failure> {
        let mut gateway = self.admin.connect().await?;
        let mut after = 0;
        let mut header = String::new();
        loop {
            let answer = gateway.requests(&self.wanted(after)).await?;
            if !answer.content.requests.is_empty() {
                self.show_changes(&answer, &mut header)?;
            }
            after = answer.content.version;
            tokio::select! {
                () = sleep(POLL) => {}
                stop = super::interrupt::interrupted() => return stop.map(|()| Exit::Good),
            }
        }
    }

    fn wanted(&self, after: u64) -> RequestsQuery {
        RequestsQuery { request: self.request.clone(), after, limit: self.limit }
    }

    /// Prints the changed requests. A table has the latest last, and a header only if its columns
    /// are not those of `header`, the last one printed. A JSON document is on one line.
    fn show_changes(
        &self,
        answer: &Answer<RequestsView>,
        header: &mut String,
    ) -> Result<(), Failure> {
        if let Some(format) = self.output.of_document() {
            return Ok(format.show_next(&requests::document(answer))?);
        }
        let mut merged = requests::merge(std::slice::from_ref(answer), self.limit);
        for merged in &mut merged {
            // The siblings' records have the other messages and replies.
            merged.is_partial = !merged.request.siblings.is_empty();
        }
        let mut table = requests::rows(&merged, answer.at);
        table.rows.reverse();
        let drawn = render::table(&table, self.output.screen());
        let own = drawn.lines().next().unwrap_or_default();
        let skipped = usize::from(own.split_whitespace().eq(header.split_whitespace()));
        own.clone_into(header);
        let lines = drawn.lines().skip(skipped).map(|line| format!("{line}\n"));
        Ok(print(&lines.collect::<String>())?)
    }
}
