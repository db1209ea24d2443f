//! The link's discovery, and the output of the commands that do nothing else.

use std::io;
use std::time::Duration;

use antiphon_output::document::json;
use antiphon_wire::{Collective, Filter, Identity};
use tokio::time::Instant;

use super::error::LinkError;
use super::handover::Discovery;
use super::line::{Line, Verb};
use crate::cli::console::Console;
use crate::cli::judgement::{Purpose, Reach};
use crate::cli::session::Session;
use crate::cli::{CommandError, ConnectArgs, connected};
use crate::config::Profile;
use crate::discovery::{Continue, Discovered, Pong};
use crate::environment::Environment;
use crate::gateways::{Search, SearchEvent, Thoroughness, search};
use crate::report::render::{PingAnswer, PingOutcome, ping_line, ping_summary};
use crate::text::clean_line;

/// The variable with the regions that may be missing. `mco` cannot pass an option to the link.
pub(super) const ALLOW_VARIABLE: &str = "ANTIPHON_ALLOW_MISSING_REGIONS";

/// A command that needs a broadcast.
pub(super) struct Job<'a> {
    pub(super) line: &'a Line,
    pub(super) filter: &'a Filter,
    pub(super) connect: &'a ConnectArgs,
    pub(super) environment: &'a Environment,
    pub(super) printer: Printer,
}

/// The program that prints the result of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Printer {
    Link,
    Choria,
}

/// The result of the link's discovery.
pub(super) struct Found {
    pub(super) discovery: Discovery,
    /// An error if a region is missing.
    pub(super) completeness: Result<(), LinkError>,
}

/// The conditions that end a broadcast.
#[derive(Clone, Copy)]
struct Limits {
    start: Instant,
    timeout: Duration,
    answers: Option<usize>,
}

/// The result of a broadcast.
struct Heard {
    collective: Collective,
    nodes: Vec<Identity>,
    ping: PingOutcome,
    reach: Reach,
}

impl Job<'_> {
    /// Finds the nodes, and prints them for `discover` and `ping` unless Choria does.
    pub(super) fn find(&self, profile: Profile) -> Result<Found, LinkError> {
        let runtime = tokio::runtime::Runtime::new().map_err(LinkError::Runtime)?;
        let found = runtime.block_on(Box::pin(self.search(profile)));
        runtime.shutdown_background();
        found
    }

    async fn search(&self, profile: Profile) -> Result<Found, LinkError> {
        let federations = profile.config.federations.clone();
        let seconds = self.line.number("timeout")?.or(self.line.number("discovery-timeout")?);
        let limits = Limits {
            start: Instant::now(),
            timeout: seconds.map_or(profile.config.discovery_timeout, Duration::from_secs),
            answers: self.line.number("expect")?.and_then(|count| count.try_into().ok()),
        };
        let mut console = Console::of_process();
        let mut client = connected(profile, self.connect, &console, self.environment).await?;
        let heard = self.broadcast(limits, &mut Session::new(&mut client, &mut console)).await;
        client.close().await;
        let heard = heard?;
        let is_ping = self.line.verb == Verb::Ping;
        // As in Choria, Ctrl-C is an ordinary end of a ping.
        if console.stop.is_cancelled() && !is_ping {
            return Err(CommandError::Interrupted.into());
        }
        let completeness = self.completeness(&heard.reach);
        if self.printer == Printer::Link {
            // An incomplete list is printed too, because an empty `-I "$(choria find)"` means all nodes.
            let output = self.output(&heard, limits.start.elapsed());
            console.print(&output).map_err(CommandError::from)?;
            if is_ping && completeness.is_ok() && !self.line.has("names") && heard.nodes.is_empty()
            {
                return Err(CommandError::NoResponses.into());
            }
        }
        let Heard { collective, nodes, .. } = heard;
        let discovery = Discovery { collective, federations, filter: self.filter.clone(), nodes };
        Ok(Found { discovery, completeness })
    }

    fn completeness(&self, reach: &Reach) -> Result<(), LinkError> {
        let Some(regions) = reach.shortfall.regions_to_allow() else { return Ok(()) };
        let consequence = match self.line.verb {
            Verb::Request | Verb::Facts => "and no action was sent",
            Verb::Discover | Verb::Ping => "so the printed list may lack nodes",
        };
        let setting = format!("{ALLOW_VARIABLE}={regions}");
        Err(LinkError::Incomplete { consequence, setting })
    }

    async fn broadcast(
        &self,
        limits: Limits,
        session: &mut Session<'_>,
    ) -> Result<Heard, CommandError> {
        let Self { line, filter, .. } = *self;
        let collective = &session.client.config.collective(line.value("target"))?;
        let mut timeout = limits.timeout;
        if line.verb == Verb::Discover {
            // Ruby kills this process 0.5 s after the timeout. So the time to connect counts, as in
            // Choria, but the nodes keep at least half.
            timeout -= limits.start.elapsed().min(timeout / 2);
        }
        let is_ping = line.verb == Verb::Ping;
        let window =
            !is_ping && (line.has("discovery-window") || session.client.config.discovery_window);
        let purpose = Purpose { collective, action: line.agent().zip(line.action()), timeout };
        let intent = purpose.intent(session.client);
        let wanted = Search {
            collective,
            filter,
            listed: None,
            intent,
            timeout,
            window,
            thoroughness: Thoroughness::Numbers,
        };
        let mut discovered = Discovered::default();
        let mut answers = Vec::new();
        let mut printed = Ok(());
        let mut add = |event| {
            let pong = match event {
                SearchEvent::Pong(pong) => pong,
                SearchEvent::Notice(notice) => {
                    session.console.say(&notice);
                    return Continue::Yes;
                }
            };
            if is_ping && let Pong::Answer { sender, delay, .. } = &pong {
                let answer = PingAnswer { sender: clean_line(sender).into_owned(), delay: *delay };
                printed = self.show(&answer, session.console);
                answers.push(answer);
            }
            discovered.add_pong(pong);
            let is_enough = limits.answers == Some(answers.len());
            if is_enough || printed.is_err() { Continue::No } else { Continue::Yes }
        };
        let searched = search(session.client, &wanted, &mut add).await?;
        printed?;
        discovered.troubles.iter().for_each(|trouble| session.console.warn(trouble));
        let names: Vec<_> = discovered.nodes.iter().map(Identity::as_str).collect();
        let mut reach = Reach::of_search(searched.finding, purpose, &names, session).await;
        reach.note_local(purpose.collective, session);
        reach.leave_out_excluded(&mut discovered.nodes, purpose, session).await?;
        let overhead = searched.published.saturating_duration_since(limits.start);
        let ping = PingOutcome { answers, overhead };
        Ok(Heard { collective: collective.clone(), nodes: discovered.nodes, ping, reach })
    }

    /// Prints an answer to `ping` as soon as it arrives.
    fn show(&self, answer: &PingAnswer, console: &mut Console) -> io::Result<()> {
        if self.printer == Printer::Choria || self.line.has("silent") {
            Ok(())
        } else if self.line.has("names") {
            console.print(&format!("{}\n", answer.sender))
        } else {
            console.print(&ping_line(answer))
        }
    }

    fn output(&self, heard: &Heard, duration: Duration) -> String {
        let names = || lines(heard.nodes.iter().map(Identity::as_str));
        match self.line.verb {
            Verb::Request | Verb::Facts => String::new(),
            Verb::Ping => self.ping_end(&heard.ping),
            Verb::Discover if self.line.has("json") => json(&heard.nodes, 2),
            Verb::Discover if self.line.has("verbose") => format!(
                "{}\nDiscovered {} nodes using the broadcast method in {:.2} seconds\n",
                names(),
                heard.nodes.len(),
                duration.as_secs_f64()
            ),
            Verb::Discover => names(),
        }
    }

    /// Returns what follows the answers to `ping`.
    fn ping_end(&self, ping: &PingOutcome) -> String {
        if self.line.has("names") {
            String::new()
        } else if self.line.has("silent") {
            ping_summary(ping).trim_start().to_owned()
        } else {
            format!("\n{}", ping_summary(ping))
        }
    }
}

fn lines<'a>(names: impl Iterator<Item = &'a str>) -> String {
    names.map(|name| format!("{}\n", clean_line(name))).collect()
}
