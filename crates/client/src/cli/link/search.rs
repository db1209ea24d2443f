//! The link's discovery, and the output of the commands that do nothing else.

use std::time::Duration;

use antiphon_output::document::json;
use antiphon_wire::{Filter, Identity};
use tokio::time::Instant;

use super::error::LinkError;
use super::line::{Line, Verb};
use crate::cli::reach::{Purpose, Reach};
use crate::cli::{CommandError, ConnectArgs, connected};
use crate::client::Client;
use crate::config::Profile;
use crate::console::Console;
use crate::discovery::{Continue, Discovered, Pong};
use crate::environment::Environment;
use crate::reach::{Search, search};
use crate::render::{PingAnswer, PingOutcome, ping_line, ping_summary};
use crate::text::clean_line;

/// The variable with the regions that may be missing. `mco` cannot pass an option to the link.
pub(super) const ALLOW_VARIABLE: &str = "ANTIPHON_ALLOW_MISSING_REGIONS";

/// A command that needs a broadcast.
pub(super) struct Job<'a> {
    pub(super) line: &'a Line,
    pub(super) filter: &'a Filter,
    pub(super) connect: &'a ConnectArgs,
    pub(super) environment: &'a Environment,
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
    nodes: Vec<Identity>,
    ping: PingOutcome,
    reach: Reach,
}

impl Job<'_> {
    /// Finds the nodes, and prints them for `discover` and `ping`. Fails if a region is missing.
    pub(super) async fn find(&self, profile: Profile) -> Result<Vec<Identity>, LinkError> {
        let seconds = self.line.number("timeout")?.or(self.line.number("discovery-timeout")?);
        let limits = Limits {
            start: Instant::now(),
            timeout: seconds.map_or(profile.config.discovery_timeout, Duration::from_secs),
            answers: self.line.number("expect")?.and_then(|count| count.try_into().ok()),
        };
        let mut console = Console::of_process();
        let mut client = connected(profile, self.connect, &console, self.environment).await?;
        let heard = self.broadcast(limits, &mut client, &mut console).await;
        client.close().await;
        let heard = heard?;
        if console.stop.is_cancelled() {
            return Err(CommandError::Interrupted.into());
        }
        // An incomplete list is printed too, because an empty `-I "$(choria find)"` means all nodes.
        console.print(&self.output(&heard, limits.start.elapsed())).map_err(CommandError::from)?;
        if heard.reach.is_partial() {
            let setting = format!("{ALLOW_VARIABLE}={}", heard.reach.option_to_accept());
            return Err(LinkError::Incomplete { setting });
        }
        if self.line.verb == Verb::Ping && !self.line.has("names") && heard.nodes.is_empty() {
            return Err(CommandError::NoResponses.into());
        }
        Ok(heard.nodes)
    }

    async fn broadcast(
        &self,
        limits: Limits,
        client: &mut Client,
        console: &mut Console,
    ) -> Result<Heard, CommandError> {
        let Self { line, filter, .. } = *self;
        let collective = &client.config.collective(line.value("target"))?;
        let mut timeout = limits.timeout;
        if line.verb == Verb::Discover {
            // Ruby kills this process 0.5 s after the timeout. So the time to connect counts, as in
            // Choria, but the nodes keep at least half.
            timeout -= limits.start.elapsed().min(timeout / 2);
        }
        let is_ping = line.verb == Verb::Ping;
        let window = !is_ping && (line.has("discovery-window") || client.config.discovery_window);
        let purpose = Purpose { collective, action: line.agent().zip(line.action()), timeout };
        let intent = purpose.intent(client);
        let wanted = Search { collective, filter, listed: None, intent, timeout, window };
        let mut discovered = Discovered::default();
        let mut answers = Vec::new();
        let mut add = |pong: Pong, _: &mut Console| {
            if is_ping && let Pong::Answer { sender, delay } = &pong {
                answers.push(PingAnswer { sender: clean_line(sender).into_owned(), delay: *delay });
            }
            discovered.add_pong(pong);
            if limits.answers == Some(answers.len()) { Continue::No } else { Continue::Yes }
        };
        let searched = search(client, &wanted, console, &mut add).await?;
        discovered.troubles.iter().for_each(|trouble| console.warn(trouble));
        let names: Vec<_> = discovered.nodes.iter().map(Identity::as_str).collect();
        let reach = Reach::of_search(searched.finding, purpose, &names, client, console).await;
        let overhead = searched.published.saturating_duration_since(limits.start);
        Ok(Heard { nodes: discovered.nodes, ping: PingOutcome { answers, overhead }, reach })
    }

    fn output(&self, heard: &Heard, duration: Duration) -> String {
        let names = || lines(heard.nodes.iter().map(Identity::as_str));
        match self.line.verb {
            Verb::Request | Verb::Facts => String::new(),
            Verb::Ping => self.ping_output(&heard.ping),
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

    fn ping_output(&self, ping: &PingOutcome) -> String {
        let is_silent = self.line.has("silent");
        let shown = ping.answers.iter().filter(|_| !is_silent);
        if self.line.has("names") {
            lines(shown.map(|answer| answer.sender.as_str()))
        } else if is_silent {
            ping_summary(ping).trim_start().to_owned()
        } else {
            format!("{}\n{}", shown.map(ping_line).collect::<String>(), ping_summary(ping))
        }
    }
}

fn lines<'a>(names: impl Iterator<Item = &'a str>) -> String {
    names.map(|name| format!("{}\n", clean_line(name))).collect()
}
