//! `antiphon ping`: lists the nodes that answer, with their response times.

use std::future::Future;
use std::process::ExitCode;
use std::time::Duration;

use antiphon_errors::Exit;
use antiphon_wire::Identity;
use clap::Args;
use tokio::time::Instant;

use super::answering::alive;
use super::judgement::{Purpose, Reach};
use super::names::plain_names;
use super::options::{ReachArgs, seconds};
use super::{
    CommandError, ConnectArgs, ExpectedRegions, FilterArgs, FormatArgs, Verdict, conclude, end,
    with_client,
};
use crate::cli::console::Console;
use crate::cli::session::Session;
use crate::discovery::{Continue, Pong};
use crate::environment::Environment;
use crate::environment::fabric::{Missing, MissingRegion};
use crate::environment::options::Options;
use crate::gateways::{Finding, NO_NODE_ANSWERED, Search, SearchEvent, Searched, search};
use crate::report::outcome::JobUse;
use crate::report::render::{
    Context, PingAnswer, PingOutcome, ping_document, ping_line, ping_summary,
};
use crate::request::filter::named_by;
use crate::shortfall::Shortfall;
use crate::text::{clean_line, is_plain_name};

/// Options of `antiphon ping`.
#[derive(Clone, Debug, Default, Args)]
pub struct PingArgs {
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// The filter options.
    #[command(flatten)]
    pub(crate) filter: FilterArgs,
    /// The output options.
    #[command(flatten)]
    pub format: FormatArgs,
    /// Stop after this many replies
    // A ping that ends early cannot show which nodes it has missed.
    #[arg(long, value_name = "N", conflicts_with = "strict")]
    pub(crate) expect: Option<usize>,
    /// How long to wait for replies, in seconds [default: the discovery timeout]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    pub(crate) timeout: Option<Duration>,
    /// Show only the names of the nodes
    #[arg(long)]
    pub(crate) names: bool,
    /// Show only the statistics
    #[arg(long, conflicts_with = "names")]
    pub(crate) silent: bool,
    #[command(flatten)]
    reach: ReachArgs,
}

impl PingArgs {
    /// Returns the options for discovery and jobs.
    pub fn options(&self) -> Options {
        self.reach.options()
    }

    /// Pings the nodes and prints their answers. Fails if no node of an expected region answers. Awaits
    /// the expected regions after the ping, and only if all nodes were asked and no gateway has receipts.
    pub async fn run(
        self,
        console: &mut Console,
        environment: &Environment,
        expected: impl Future<Output = ExpectedRegions>,
    ) -> ExitCode {
        let environment = &environment.with_options(self.options());
        let start = Instant::now();
        // Reports an invalid filter before connecting to a broker.
        if let Err(error) = self.filter.filter(None) {
            return conclude(Err(error), console);
        }
        self.filter.warn_of_empty_condition(console);
        let work = async |session: &mut Session<'_>| {
            self.in_session(session, environment, start, expected).await
        };
        with_client(&self.connect, console, environment, work).await
    }

    /// Runs the command with a connected client. `start` is the time at which the command began.
    pub async fn in_session(
        &self,
        session: &mut Session<'_>,
        environment: &Environment,
        start: Instant,
        expected: impl Future<Output = ExpectedRegions>,
    ) -> Result<Exit, CommandError> {
        let (outcome, reach) = self.collect_all(session, start).await?;
        let Session { client, console, .. } = session;
        let asked_all = self.expect.is_none()
            && !client.stop.is_cancelled()
            && client.config.federations.is_empty()
            && self.filter.filter(None)?.is_empty();
        if outcome.answers.is_empty() || !asked_all {
            return self.conclude(&outcome, &reach.shortfall, &[], console);
        }
        let region = |answer: &PingAnswer| client.region(&answer.sender).map(str::to_owned);
        let senders = outcome.answers.iter().map(region).collect();
        let collective = client.config.collective(self.filter.target.as_deref())?;
        // Gateways that answer on the broker report which regions have nodes.
        let mut expected =
            if reach.is_predicted { expected.await } else { ExpectedRegions::default() };
        let own = self.connect.configured_region(&client.config, environment);
        expected.nearest = own.ok().flatten().unwrap_or(expected.nearest);
        let silent = expected.missing(&collective, &senders);
        let exit = self.conclude(&outcome, &reach.shortfall, &silent, console)?;
        // The lines of `--strict` have explained this exit code.
        if exit == Exit::Warning {
            return Ok(exit);
        }
        advise_on_silent_regions(&with_silent(&reach.shortfall, &silent), console);
        Ok(exit)
    }

    /// Pings the nodes, and finds out which regions were not reached, unless all nodes that the user
    /// expects have answered.
    async fn collect_all(
        &self,
        session: &mut Session<'_>,
        start: Instant,
    ) -> Result<(PingOutcome, Reach), CommandError> {
        let collective = &session.client.config.collective(self.filter.target.as_deref())?;
        let timeout = self.timeout.unwrap_or(session.client.config.discovery_timeout);
        let purpose = Purpose { collective, action: None, timeout };
        let filter = &self.filter.filter(None)?;
        let intent = purpose.intent(session.client);
        let wanted = Search {
            collective,
            filter,
            listed: None,
            intent,
            timeout,
            window: false,
            thoroughness: session.client.thoroughness(),
        };
        let (outcome, finding) = self.collect(&wanted, session, start).await?;
        let answered: Vec<_> =
            outcome.answers.iter().map(|answer| answer.sender.as_str()).collect();
        let is_silent =
            |name: &&String| !name.starts_with('/') && !answered.contains(&name.as_str());
        let lacking: Vec<_> = filter.identity.iter().filter(is_silent).collect();
        let mut reach = Reach::of_search(finding, purpose, &answered, session).await;
        reach.note_local(purpose.collective, session);
        reach.narrow(filter, None);
        if let Some(mut silent) = named_by(filter).filter(|_| session.client.is_strict) {
            // No gateway may know such a node. One that answers by name does not match the filter.
            silent.retain(|node| !answered.contains(&node.as_str()));
            let present = alive(&silent, purpose, session.client).await?;
            silent.retain(|node| !present.contains(node));
            reach.shortfall.missed.add_listed(silent.iter().map(Identity::as_str));
        }
        // An interrupted ping has not been compared with any list.
        reach.shortfall.is_unchecked |= session.client.stop.is_cancelled();
        reach.shortfall.needs_away = !lacking.is_empty();
        for name in lacking.into_iter().filter(|_| !reach.shortfall.regions().away.is_empty()) {
            session.console.warn(&format!(
                "{name} did not answer, and may be in a site that is away; try again later"
            ));
        }
        Ok((outcome, reach))
    }

    /// Pings the nodes. Prints each answer at once, unless a document is wanted.
    async fn collect(
        &self,
        wanted: &Search<'_>,
        session: &mut Session<'_>,
        start: Instant,
    ) -> Result<(PingOutcome, Finding), CommandError> {
        let mut answers = Vec::new();
        let mut printed = Ok(());
        let Searched { published, finding } = search(session.client, wanted, &mut |event| {
            match event {
                SearchEvent::Notice(notice) => session.console.say(&notice),
                SearchEvent::Pong(Pong::Trouble(trouble)) => session.console.warn(&trouble),
                SearchEvent::Pong(Pong::Answer { sender, delay, .. }) => {
                    let answer = PingAnswer { sender: clean_line(&sender).into_owned(), delay };
                    printed = self.show(&answer, session.console);
                    answers.push(answer);
                }
            }
            let enough = self.expect.is_some_and(|expected| answers.len() >= expected);
            if enough || printed.is_err() { Continue::No } else { Continue::Yes }
        })
        .await?;
        printed?;
        let overhead = published.saturating_duration_since(start);
        Ok((PingOutcome { answers, overhead }, finding))
    }

    fn show(&self, answer: &PingAnswer, console: &mut Console) -> std::io::Result<()> {
        match (self.format.is_document() || self.silent, self.names) {
            (true, _) => Ok(()),
            // The warning follows at the end.
            (false, true) if !is_plain_name(&answer.sender) => Ok(()),
            (false, true) => console.print(&format!("{}\n", answer.sender)),
            (false, false) => console.print(&ping_line(answer)),
        }
    }

    /// Prints the summary, and ends the command. `silent` has the expected regions without any answer.
    fn conclude(
        &self,
        outcome: &PingOutcome,
        shortfall: &Shortfall,
        silent: &[&str],
        console: &mut Console,
    ) -> Result<Exit, CommandError> {
        let is_short = self.expect.is_some_and(|expected| outcome.answers.len() < expected)
            || silent.iter().any(|region| !shortfall.allows(region));
        let mut verdict = if is_short { Verdict::Partial } else { Verdict::Good };
        if self.format.is_document() {
            let missed = shortfall.missed.clone();
            let missing = with_silent(shortfall, silent);
            let allowed_missing_regions = shortfall.allowed_among(&missing);
            let context = Context { missing, allowed_missing_regions, missed, job: None };
            console.print(&self.format.write(&ping_document(outcome, context), 3))?;
        } else if self.names {
            let names = outcome.answers.iter().map(|answer| answer.sender.as_str());
            (_, verdict) = plain_names(names, verdict, console);
        } else {
            console.print(&ping_summary(outcome))?;
        }
        if outcome.answers.is_empty() {
            let error = CommandError::NoResponses;
            return Err(end::without_nodes(error, shortfall, JobUse::None, console));
        }
        Ok(end::with_result(verdict, shortfall, JobUse::None, console))
    }
}

/// Returns the missing regions, with those that were reached, but whose nodes did not answer.
fn with_silent(shortfall: &Shortfall, silent: &[&str]) -> Missing {
    let mut missing = shortfall.missing();
    let regions = silent.iter().map(|region| MissingRegion::new(region, NO_NODE_ANSWERED));
    missing.add(Missing { regions: regions.collect(), ..Missing::default() });
    missing
}

fn advise_on_silent_regions(missing: &Missing, console: &mut Console) {
    let silent = missing.regions.iter().filter(|missing| !missing.is_in_doubt);
    let silent: Vec<_> = silent.map(|missing| missing.region.as_str()).collect();
    if !silent.is_empty() {
        let regions = if silent.len() == 1 { "region" } else { "regions" };
        let silent = silent.join(", ");
        console.say(&format!(
            "no node of {regions} {silent} answered: ask an operator to run antiphon check"
        ));
    }
}
