//! `antiphon ping`: lists the nodes that answer, with their response times.

use std::future::Future;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use tokio::time::Instant;

use super::names::plain_names;
use super::options::seconds;
use super::reach::{Purpose, Reach};
use super::{
    CommandError, ConnectArgs, ExpectedRegions, FilterArgs, FormatArgs, PingedNodes, Verdict,
    conclude, with_client,
};
use crate::client::Client;
use crate::console::Console;
use crate::discovery::{Continue, Pong, WINDOW};
use crate::environment::Environment;
use crate::fabric::{Missing, MissingRegion};
use crate::reach::{Finding, NO_NODE_ANSWERED, Search, SearchEvent, Searched, search};
use crate::render::{Context, PingAnswer, PingOutcome, ping_document, ping_line, ping_summary};
use crate::text::{clean_line, is_plain_name};

/// Options of `antiphon ping`.
#[derive(Clone, Debug, Default, Args)]
pub struct PingArgs {
    /// The configuration options.
    #[command(flatten)]
    pub connect: ConnectArgs,
    /// The filter options.
    #[command(flatten)]
    pub filter: FilterArgs,
    /// The output options.
    #[command(flatten)]
    pub format: FormatArgs,
    /// Stop after this number of answers
    #[arg(long, value_name = "N")]
    pub expect: Option<usize>,
    /// The time to wait for answers, in seconds [default: the discovery timeout]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    pub timeout: Option<Duration>,
    /// Only show the names of the nodes
    #[arg(long)]
    pub names: bool,
    /// Only show the statistics
    #[arg(long, conflicts_with = "names")]
    pub silent: bool,
}

impl PingArgs {
    /// Pings the nodes and prints their answers.
    pub async fn run(self, console: &mut Console, environment: &Environment) -> ExitCode {
        self.run_expecting(console, environment, async { ExpectedRegions::default() }).await
    }

    /// Like [`run`](Self::run), but also fails if no node of an expected region answers. Awaits the
    /// expected regions after the ping, and only if all nodes were asked and no gateway has receipts.
    pub async fn run_expecting(
        self,
        console: &mut Console,
        environment: &Environment,
        expected: impl Future<Output = ExpectedRegions>,
    ) -> ExitCode {
        self.run_explaining(console, environment, expected, async |_| None).await
    }

    /// Like [`run_expecting`](Self::run_expecting), and ends with a message about the nodes that did
    /// not answer. `explain` returns it for the answers, and is called only if all nodes were asked.
    pub async fn run_explaining(
        self,
        console: &mut Console,
        environment: &Environment,
        expected: impl Future<Output = ExpectedRegions>,
        explain: impl AsyncFnOnce(PingedNodes) -> Option<String>,
    ) -> ExitCode {
        let start = Instant::now();
        // Reports an invalid filter before connecting to a broker.
        if let Err(error) = self.filter.filter(None) {
            return conclude(Err(error), console);
        }
        self.filter.warn_of_empty_condition(console);
        let work = async |client: &mut Client, console: &mut Console| {
            let (outcome, mut reach) = self.collect_all(client, console, start).await?;
            let asked_all = self.expect.is_none()
                && !client.stop.is_cancelled()
                && client.config.federations.is_empty()
                && self.filter.filter(None)?.is_empty();
            if outcome.answers.is_empty() || !asked_all {
                return self.conclude(&outcome, &reach, console);
            }
            let region = |answer: &PingAnswer| client.region(&answer.sender).map(str::to_owned);
            let senders = outcome.answers.iter().map(region).collect();
            let collective = client.config.collective(self.filter.target.as_deref())?;
            // Gateways that answer on the broker report which regions have nodes.
            if reach.is_predicted {
                let mut expected = expected.await;
                let own = self.connect.configured_region(&client.config, environment);
                expected.nearest = own.ok().flatten().unwrap_or(expected.nearest);
                reach.missing.add(without_answers(&expected.missing(&collective, &senders)));
            }
            let verdict = self.conclude(&outcome, &reach, console)?;
            let silent = reach.missing.regions.iter().filter(|missing| !missing.is_in_doubt);
            let silent: Vec<_> = silent.map(|missing| missing.region.as_str()).collect();
            if !silent.is_empty() {
                let regions = if silent.len() == 1 { "region" } else { "regions" };
                let silent = silent.join(", ");
                console.say(&format!(
                    "no node of {regions} {silent} answered: ask an operator to run antiphon check"
                ));
            }
            let timeout = self.timeout.unwrap_or(client.config.discovery_timeout);
            let last = outcome.answers.iter().map(|answer| answer.delay).max();
            let cut_off = last.is_some_and(|last| last + WINDOW >= timeout);
            let answered = outcome.answers.into_iter().map(|answer| answer.sender).collect();
            if let Some(text) = explain(PingedNodes { collective, answered, cut_off }).await {
                console.say(&text);
            }
            Ok(verdict)
        };
        with_client(&self.connect, console, environment, work).await
    }

    /// Runs the command with an existing client. `start` is the time at which the command began.
    ///
    /// # Errors
    /// Returns [`CommandError::NoResponses`], or the error that prevented the ping.
    pub async fn ping(
        &self,
        client: &mut Client,
        console: &mut Console,
        start: Instant,
    ) -> Result<Verdict, CommandError> {
        let (outcome, reach) = self.collect_all(client, console, start).await?;
        self.conclude(&outcome, &reach, console)
    }

    /// Pings the nodes, and finds out which regions were not reached, unless all nodes that the user
    /// expects have answered.
    async fn collect_all(
        &self,
        client: &mut Client,
        console: &mut Console,
        start: Instant,
    ) -> Result<(PingOutcome, Reach), CommandError> {
        let collective = &client.config.collective(self.filter.target.as_deref())?;
        let timeout = self.timeout.unwrap_or(client.config.discovery_timeout);
        let purpose = Purpose { collective, action: None, timeout };
        let filter = &self.filter.filter(None)?;
        let intent = purpose.intent(client);
        let wanted = Search {
            collective,
            filter,
            listed: None,
            intent,
            timeout,
            window: false,
            thoroughness: client.thoroughness(),
        };
        let (outcome, finding) = self.collect(&wanted, client, console, start).await?;
        let answered: Vec<_> =
            outcome.answers.iter().map(|answer| answer.sender.as_str()).collect();
        let is_silent =
            |name: &&String| !name.starts_with('/') && !answered.contains(&name.as_str());
        let lacking: Vec<_> = filter.identity.iter().filter(is_silent).collect();
        let mut reach = Reach::of_search(finding, purpose, &answered, client, console).await;
        reach.narrow(filter, None);
        // An interrupted ping has not been compared with any list.
        reach.shortfall.is_unchecked |= client.stop.is_cancelled();
        reach.needs_away = !lacking.is_empty();
        for name in lacking.into_iter().filter(|_| !reach.missing.away.is_empty()) {
            console.warn(&format!(
                "{name} did not answer, and may be in a site that is away; try again later"
            ));
        }
        Ok((outcome, reach))
    }

    /// Pings the nodes. Prints each answer at once, unless a document is wanted.
    async fn collect(
        &self,
        wanted: &Search<'_>,
        client: &mut Client,
        console: &mut Console,
        start: Instant,
    ) -> Result<(PingOutcome, Finding), CommandError> {
        let mut answers = Vec::new();
        let mut printed = Ok(());
        let Searched { published, finding } = search(client, wanted, &mut |event| {
            match event {
                SearchEvent::Notice(notice) => console.say(&notice),
                SearchEvent::Pong(Pong::Trouble(trouble)) => console.warn(&trouble),
                SearchEvent::Pong(Pong::Answer { sender, delay }) => {
                    let answer = PingAnswer { sender: clean_line(&sender).into_owned(), delay };
                    printed = self.show(&answer, console);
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

    fn conclude(
        &self,
        outcome: &PingOutcome,
        reach: &Reach,
        console: &mut Console,
    ) -> Result<Verdict, CommandError> {
        let is_short = self.expect.is_some_and(|expected| outcome.answers.len() < expected);
        let mut verdict = if is_short { Verdict::Partial } else { reach.verdict(Verdict::Good) };
        if self.format.is_document() {
            let missed = reach.shortfall.missed.clone();
            let context = Context { missing: reach.missing.clone(), missed, job: None };
            console.print(&self.format.write(&ping_document(outcome, context), 3))?;
        } else if self.names {
            let names = outcome.answers.iter().map(|answer| answer.sender.as_str());
            (_, verdict) = plain_names(names, verdict, console);
        } else {
            console.print(&ping_summary(outcome))?;
        }
        if outcome.answers.is_empty() {
            reach.shortfall.report(console);
            return Err(reach.empty_result(CommandError::NoResponses));
        }
        reach.shortfall.conclude(Ok(verdict), console)
    }
}

/// Returns the entries for regions that were reached, but whose nodes did not answer.
fn without_answers(regions: &[&str]) -> Missing {
    let missing = |region: &&str| MissingRegion::new(region, NO_NODE_ANSWERED);
    Missing { regions: regions.iter().map(missing).collect(), ..Missing::default() }
}
