//! Asks nodes for the state of a task again and again, until it has ended on each.
//!
//! A slow node may need a minute for its reply, whereas a node that was restarting has lost the poll for good.
//! The client cannot tell them apart. So it keeps polling while earlier polls are unanswered, and takes the
//! reply to any of them. The interval doubles meanwhile, so that an overloaded node gets few polls. All polls
//! share one subscription.

use std::collections::BTreeMap;
use std::time::Duration;

use antiphon_wire::{Agent, Collective, Filter, Identity};
use serde_json::json;
use tokio::time::Instant;

use super::ask::status;
use super::outcome::{Outcome, State};
use super::run::{Event, TaskError};
use super::{AGENT, TaskId};
use crate::connection::ConnectionError;
use crate::connection::client::{Client, Exchange, ExchangeError, Next, Targets, deadline};
use crate::discovery::Continue;
use crate::replies::results::RpcReply;
use crate::request::{Ask, new_request_id};
use crate::run::rpc::{CallError, patience_for};
use crate::text::clean;
use crate::text::error_line::one_line;

/// The pause before the first poll. Each pause is 1.5 times as long as the one before.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// The least time between two polls of a node that has not replied, because Choria starts Ruby for each.
const REPEAT_AFTER: Duration = Duration::from_secs(5);
/// The least time that nodes have to report a state, even if the timeout of the run is near.
const PATIENCE_MIN: Duration = Duration::from_secs(10);
/// The time without any reply after which a node counts as silent. It is enough for most reboots.
const SILENT_AFTER: Duration = Duration::from_secs(180);
/// The number of consecutive replies without a state after which a node counts as silent.
const REFUSALS_MAX: u8 = 3;
/// The number of rounds without a broker after which the client gives up. This takes more than five
/// minutes.
const ROUNDS_WITHOUT_BROKER: u8 = 20;

/// Polls until all nodes have finished, the timeout has passed, or the user interrupts the command. Returns
/// one outcome for each node.
pub(super) async fn poll(
    client: &mut Client,
    id: &TaskId,
    collective: &Collective,
    nodes: &[Identity],
    timeout: Option<Duration>,
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<Outcome>, TaskError> {
    let end = timeout.map(|timeout| deadline(Instant::now(), timeout));
    let mut watch = Watch::new(nodes);
    let agent = Agent::try_from(AGENT).map_err(CallError::from)?;
    let (action, data) = status(id);
    let ask = Ask {
        collective,
        agent: &agent,
        filter: &Filter { agent: vec![AGENT.to_owned()], ..Filter::default() },
        message: &json!({"agent": AGENT, "action": action, "data": data}).to_string().into_bytes(),
        ttl: client.config.ttl,
    };
    let main = client.config.main_collective.clone();
    let is_in_time = || end.is_none_or(|end| Instant::now() < end);
    while !nodes.is_empty() && !client.stop.is_cancelled() && is_in_time() {
        let id = new_request_id(client.signer().version())?;
        match client.open_for(id, &main, nodes.len()).await {
            Ok(mut exchange) => {
                watch.run(&mut exchange, &ask, end, progress).await.map_err(CallError::from)?;
                // The connection may have closed already.
                exchange.close().await.ok();
                break;
            }
            Err(error) => watch.on_error(error, progress).map_err(CallError::from)?,
        }
    }
    Ok(watch.finish())
}

/// The state of the nodes that are followed. Their number limits all maps.
struct Watch {
    /// The nodes that have not finished, each with its number of consecutive replies without a state.
    open: BTreeMap<Identity, u8>,
    /// The open nodes that have not replied since they were last polled.
    unanswered: BTreeMap<Identity, Unanswered>,
    /// The last reported outcome of each node.
    known: BTreeMap<Identity, Outcome>,
    /// True if the timeout has passed, so that only the replies to earlier polls are awaited.
    is_ending: bool,
    rounds_without_broker: u8,
}

/// The times of the polls since a node's last reply.
struct Unanswered {
    first: Instant,
    latest: Instant,
    /// The time between the last two polls, or zero after the first.
    interval: Duration,
}

impl Unanswered {
    fn new(at: Instant) -> Self {
        Self { first: at, latest: at, interval: Duration::ZERO }
    }

    fn on_poll(&mut self, at: Instant) {
        self.interval = at.saturating_duration_since(self.latest);
        self.latest = at;
    }

    /// Returns the time of the next poll, which is at least `wait_min` after the latest.
    fn next_poll(&self, wait_min: Duration) -> Instant {
        // A node that has rebooted meanwhile is polled in the last round before it would count as silent.
        let last_round = self.first + SILENT_AFTER.saturating_sub(PAUSE_MAX);
        (self.latest + self.interval * 2).min(last_round).max(self.latest + wait_min)
    }
}

impl Watch {
    fn new(nodes: &[Identity]) -> Self {
        Self {
            open: nodes.iter().map(|node| (node.clone(), 0)).collect(),
            unanswered: BTreeMap::new(),
            known: BTreeMap::new(),
            is_ending: false,
            rounds_without_broker: 0,
        }
    }

    async fn run(
        &mut self,
        exchange: &mut Exchange<'_>,
        ask: &Ask<'_>,
        end: Option<Instant>,
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<(), ExchangeError> {
        let mut pause = PAUSE_MIN;
        loop {
            let next = Instant::now() + pause;
            let end = end.filter(|end| *end <= next);
            if self.listen(exchange, end.unwrap_or(next), progress).await? == Continue::No {
                return Ok(());
            }
            if end.is_some() {
                let until = self.begin_ending();
                return self.listen(exchange, until, progress).await.map(drop);
            }
            pause = (pause + pause / 2).min(PAUSE_MAX);
            self.give_up_silent_nodes(progress);
            match self.send(exchange, ask).await {
                Ok(()) => self.rounds_without_broker = 0,
                Err(error) => self.on_error(error, progress)?,
            }
        }
    }

    /// Polls the open nodes, except for those that have only just got a poll and not replied to it.
    async fn send(
        &mut self,
        exchange: &mut Exchange<'_>,
        ask: &Ask<'_>,
    ) -> Result<(), ExchangeError> {
        // This waits for a lost broker, so that its absence does not count against the nodes.
        exchange.flush().await?;
        let (now, wait) = (Instant::now(), REPEAT_AFTER + patience_for(self.open.len()));
        let is_due = |node: &&Identity| {
            self.unanswered.get(*node).is_none_or(|it| it.next_poll(wait) <= now)
        };
        let due: Vec<_> = self.open.keys().filter(is_due).cloned().collect();
        if due.is_empty() {
            return Ok(());
        }
        exchange.renew_id()?;
        let at = exchange.send(ask, Targets::Nodes(&due)).await?;
        for node in due {
            self.unanswered.entry(node).or_insert_with(|| Unanswered::new(at)).on_poll(at);
        }
        Ok(())
    }

    /// Processes the replies until a time. Returns [`Continue::No`] as soon as none is awaited any more, or
    /// the user interrupts the command.
    async fn listen(
        &mut self,
        exchange: &mut Exchange<'_>,
        until: Instant,
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<Continue, ExchangeError> {
        while !(self.open.is_empty() || (self.is_ending && self.unanswered.is_empty())) {
            match exchange.next(until).await {
                Ok(Next::Answer { transport, .. }) => match transport.reply() {
                    Ok(reply) => self.enter(&RpcReply::read(&reply), progress),
                    Err(error) => {
                        let sender = clean(transport.sender().unwrap_or("an unnamed node"));
                        progress(Event::Trouble(&format!("invalid reply from {sender}: {error}")));
                    }
                },
                Ok(Next::Trouble(trouble)) => progress(Event::Trouble(&trouble)),
                Ok(Next::TimedOut) => return Ok(Continue::Yes),
                Ok(Next::Stopped) => break,
                // The broker was lost while a poll was sent. The next round reports that.
                Err(ConnectionError::Refused { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(Continue::No)
    }

    /// Processes a reply. A node that has reported no state is asked again a few times, because the cause
    /// may pass. If the timeout passes first, the user still sees the node's message.
    fn enter(&mut self, reply: &RpcReply, progress: &mut dyn FnMut(Event<'_>)) {
        let Some((node, refusals)) = self.open.remove_entry(reply.sender.as_str()) else { return };
        self.unanswered.remove(&node);
        let outcome = Outcome::read(node.clone(), reply);
        if outcome.state == State::Running {
            self.open.insert(node.clone(), 0);
        } else if outcome.state == State::Silent && refusals + 1 < REFUSALS_MAX {
            self.open.insert(node.clone(), refusals + 1);
        } else {
            progress(Event::Ended(&outcome));
        }
        self.known.insert(node, outcome);
    }

    fn give_up_silent_nodes(&mut self, progress: &mut dyn FnMut(Event<'_>)) {
        let now = Instant::now();
        for (node, _) in
            self.unanswered.extract_if(.., |_, polls| polls.first + SILENT_AFTER <= now)
        {
            self.open.remove(&node);
            let outcome = Outcome::silent(node.clone());
            progress(Event::Ended(&outcome));
            self.known.insert(node, outcome);
        }
    }

    /// Notes that the timeout has passed. Returns the time until which recent polls may still be answered.
    fn begin_ending(&mut self) -> Instant {
        let (now, patience) = (Instant::now(), PATIENCE_MIN + patience_for(self.open.len()));
        self.is_ending = true;
        self.unanswered.retain(|_, polls| now < polls.first + patience);
        self.unanswered.values().map(|polls| polls.first + patience).max().unwrap_or(now)
    }

    /// Reports a lost broker, and returns any other error. Tasks continue without a broker, and the adapter
    /// reconnects.
    fn on_error(
        &mut self,
        error: ExchangeError,
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<(), ExchangeError> {
        let is_passing = matches!(
            error,
            ExchangeError::Connection(
                ConnectionError::Unreachable { .. } | ConnectionError::Refused { .. }
            )
        );
        if !is_passing || self.rounds_without_broker == ROUNDS_WITHOUT_BROKER {
            return Err(error);
        }
        self.rounds_without_broker += 1;
        self.unanswered.clear();
        progress(Event::Trouble(&one_line(&error)));
        Ok(())
    }

    fn finish(mut self) -> Vec<Outcome> {
        for node in self.open.into_keys() {
            let running = Outcome::bare(node.clone(), State::Running, String::new());
            self.known.entry(node).or_insert(running);
        }
        self.known.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_doubles_until_the_last_round() {
        let start = Instant::now();
        let mut polls = Unanswered::new(start);

        let seconds = [(); 6].map(|()| {
            let at = polls.next_poll(REPEAT_AFTER);
            polls.on_poll(at);
            (at - start).as_secs()
        });

        assert_eq!(seconds, [5, 15, 35, 75, 155, 165]);
    }
}
