//! Finds out why named nodes do not answer a request, so that the client need not wait for its timeout.
//!
//! A name shows neither the region of its node, nor whether the node is running. So nodes that stay silent
//! get a ping. Its answers show which of them are behind an export rule of the client's region. Those that
//! ignore it too may be [`offline`]. The request has left by then, so nodes that answer in time cost nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_wire::reach::Intent;
use antiphon_wire::{Collective, Filter, Identity};
use tokio::time::{Instant, timeout_at};

use super::inquiry::defer;
use super::offline::{self, Survey};
use super::probation::{Probation, Step};
use super::{Finding, about_routes};
use crate::connection::client::{Exchange, ExchangeError, Heard, Next, Targets};
use crate::discovery::send_ping_with_reply_to;
use crate::text::{clean_line, some_nodes};

/// The silence after which the gateways are asked for their rules.
const ASK_AFTER: Duration = Duration::from_millis(250);
/// The time limit for these questions, because the replies to the request wait meanwhile.
const ASK_TIMEOUT: Duration = Duration::from_millis(250);
/// The time after an answer from behind a rule in which a node of the same name may answer from elsewhere.
const NAMESAKE_WAIT: Duration = Duration::from_millis(250);
/// The further silence after which nodes are pinged although there is no rule.
const PING_AFTER: Duration = Duration::from_millis(750);
/// The time that nodes have to answer the ping, before the client suspects that they cannot.
const PING_WAIT: Duration = Duration::from_secs(1);
/// The maximum number of regions to name.
const NAMED: usize = 20;

/// The time at which the client warns of a node that answers nothing, although it knows no cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guess {
    /// As soon as the node has ignored a ping. It may still answer the action.
    Early,
    /// Only if the node stays silent, because a command that succeeds must not make cron send mail.
    AtTimeout,
}

/// The search for the causes of silence in one batch.
pub(crate) struct SilenceWatch<'a> {
    collective: &'a Collective,
    agent: &'a str,
    action: &'a str,
    guess: Guess,
    /// The additional time that the nodes get for each ping or request, because there are so many.
    delay: Duration,
    stage: Stage,
    /// The command's latest search for all nodes, which each batch passes on to the next.
    pub(crate) survey: Option<Survey>,
    /// True if nodes that keep ignoring pings are not awaited, although they may still reply.
    pub(crate) is_impatient: bool,
}

enum Stage {
    /// The nodes have until this time before the gateways are asked for their rules.
    BeforeRules(Instant),
    /// No rule is known, and the nodes have until this time before they are pinged.
    BeforePing(Instant),
    Pinged(Box<Ping>),
}

/// The ping to the silent nodes. Their number limits the sets of nodes.
#[derive(Default)]
struct Ping {
    /// `None` if it could not be signed.
    sent: Option<SentPing>,
    /// The regions from which a rule keeps the action.
    excluded: BTreeSet<String>,
    /// Those among them that no warning has named yet.
    unnamed: BTreeSet<String>,
    unanswered: BTreeSet<String>,
    /// The nodes that cannot reply: they have answered only from excluded regions, or are offline.
    unable: BTreeSet<String>,
    /// The time from which these are not awaited.
    give_up_at: Option<Instant>,
    /// The time at which the client checks whether the nodes that have not answered are offline.
    check_at: Option<Instant>,
    /// The time at which the other regions are named, if a silent node has not answered the ping by then.
    name_at: Option<Instant>,
    probation: Option<Probation>,
}

/// A ping that was published. Its repetitions share its subscription, so that a late answer still counts.
struct SentPing {
    at: Instant,
    reply_to: String,
    answers: Option<SubscriptionId>,
}

impl<'a> SilenceWatch<'a> {
    /// Begins to watch a batch that has just been sent.
    pub(crate) fn new(
        collective: &'a Collective,
        (agent, action): (&'a str, &'a str),
        guess: Guess,
        delay: Duration,
    ) -> Self {
        let stage = Stage::BeforeRules(Instant::now() + ASK_AFTER);
        Self { collective, agent, action, guess, delay, stage, survey: None, is_impatient: false }
    }

    /// Waits for the next reply like [`Exchange::next`]. Returns each cause of silence as trouble, and times
    /// out early if none of the `silent` nodes can reply.
    pub(crate) async fn next(
        &mut self,
        exchange: &mut Exchange<'_>,
        silent: &BTreeSet<String>,
        until: Instant,
    ) -> Result<Next, ExchangeError> {
        loop {
            let ping = match &mut self.stage {
                Stage::BeforeRules(due) | Stage::BeforePing(due) => {
                    let next = exchange.next(until.min(*due)).await?;
                    if !matches!(next, Next::TimedOut) || *due >= until {
                        return Ok(next);
                    }
                    self.stage = self.next_stage(exchange, silent, until).await;
                    continue;
                }
                Stage::Pinged(ping) => ping,
            };
            let give_up_at = ping.give_up_at.filter(|_| silent.is_subset(&ping.unable));
            let probe_at = ping.probation.as_ref().map(Probation::due_at);
            let timers = [give_up_at, ping.check_at, ping.name_at, probe_at];
            let wake = timers.into_iter().flatten().fold(until, Instant::min);
            let place = match exchange.next_or(ping.answers(), wake).await? {
                Heard::Other { sender, region } => ping.on_answer(&sender, region),
                Heard::Own(Next::TimedOut) if ping.check_at == Some(wake) && wake < until => {
                    if let Some(warning) = self.check(exchange, silent, until).await {
                        return Ok(Next::Trouble(warning));
                    }
                    None
                }
                Heard::Own(Next::TimedOut) if probe_at == Some(wake) && wake < until => {
                    ping.probe(exchange, self.collective, silent).await;
                    None
                }
                Heard::Own(Next::TimedOut) if ping.name_at.take().is_some() => {
                    ping.on_silence(silent)
                }
                Heard::Own(next) => return Ok(next),
            };
            if let Some(place) = place {
                let Self { agent, action, .. } = self;
                let rule =
                    format!("your region's policy does not export {agent} {action} to {place}");
                return Ok(Next::Trouble(rule));
            }
        }
    }

    /// Ends the subscription of the ping. Ignores errors, because the connection may have closed already.
    pub(crate) async fn close(self, exchange: &mut Exchange<'_>) {
        if let Stage::Pinged(ping) = self.stage
            && let Some(answers) = ping.answers()
        {
            exchange.lend_client().0.connection.unsubscribe(answers).await.ok();
        }
    }

    /// Takes the next step before the ping. If a rule keeps the action from some region, the nodes are pinged
    /// at once. Otherwise they get more time, because most silent nodes are only about to reply.
    async fn next_stage(
        &self,
        exchange: &mut Exchange<'_>,
        silent: &BTreeSet<String>,
        until: Instant,
    ) -> Stage {
        let now = Instant::now();
        let mut ping = Ping { unanswered: silent.clone(), ..Ping::default() };
        let mut shows_rule = false;
        if let Stage::BeforeRules(_) = self.stage {
            let limit = until.min(now + ASK_TIMEOUT);
            let action = (self.agent, Some(self.action));
            ping.excluded = self.excluded(exchange, action, limit).await.unwrap_or_default();
            if ping.excluded.is_empty() {
                return Stage::BeforePing(now + PING_AFTER + self.delay);
            }
            // Silence points to the rule only if the ping gets to just the regions that the action gets to.
            let unpinged = self.excluded(exchange, ("discovery", None), limit).await;
            shows_rule = unpinged.as_ref() == Some(&ping.excluded);
        }
        ping.sent = send_ping(exchange, self.collective, silent, None).await;
        ping.unnamed = ping.excluded.clone();
        ping.check_at = ping.answers().map(|_| Instant::now() + PING_WAIT + self.delay);
        let is_early = shows_rule && self.guess == Guess::Early;
        ping.name_at = ping.check_at.filter(|_| is_early).or(Some(until));
        Stage::Pinged(Box::new(ping))
    }

    /// Stops waiting for those `silent` nodes that are proven to be offline. Returns a warning, if one is due.
    async fn check(
        &mut self,
        exchange: &mut Exchange<'_>,
        silent: &BTreeSet<String>,
        until: Instant,
    ) -> Option<String> {
        let Stage::Pinged(ping) = &mut self.stage else { return None };
        ping.check_at = None;
        let suspects = silent & &ping.unanswered;
        let action = (self.agent, self.action);
        let mut absent =
            offline::check(exchange, self.collective, action, suspects, &mut self.survey, until)
                .await;
        absent.unable().for_each(|node| ping.give_up(node));
        // Replies from other regions show that there are gateways, although they do not answer questions.
        absent.lacks_gateway &= !exchange.lend_client().0.regions.has_remote();
        let mut awaited_until = until;
        if let Some(sent) = ping.sent.as_ref().filter(|_| self.is_impatient) {
            let likely = absent.likely_offline();
            let are_all = likely.len() == absent.unproven.len();
            let probation = ping.probation.insert(Probation::new(likely, sent.at, self.delay));
            if are_all {
                awaited_until = until.min(probation.ends_at);
            }
        }
        // A node that no list has as offline may only be slow, and a rule has a warning of its own.
        if self.guess == Guess::AtTimeout || !ping.excluded.is_empty() {
            absent.unproven.retain(|_, state| state.is_some());
        }
        absent.warning(awaited_until.saturating_duration_since(Instant::now()))
    }

    /// Returns the regions from which export rules keep a request, or `None` if no gateway answers in time.
    async fn excluded(
        &self,
        exchange: &mut Exchange<'_>,
        (agent, action): (&str, Option<&str>),
        limit: Instant,
    ) -> Option<BTreeSet<String>> {
        let (client, deferred) = exchange.lend_client();
        let caller = client.signer().caller().to_string();
        let intent = Intent { caller, agent: agent.to_owned(), action: action.map(str::to_owned) };
        let mut defer = |event| defer(event, deferred);
        match timeout_at(limit, about_routes(client, intent, self.collective, &mut defer)).await {
            Ok(Ok(Finding::Judged(routes))) => Some(routes.excluded_regions()),
            Ok(Ok(Finding::Unanswered(_) | Finding::Unneeded) | Err(_)) | Err(_) => None,
        }
    }
}

/// Pings nodes by name. Returns `None` if the ping was not sent.
async fn send_ping(
    exchange: &mut Exchange<'_>,
    collective: &Collective,
    nodes: &BTreeSet<String>,
    reply_to: Option<&str>,
) -> Option<SentPing> {
    let nodes: Vec<_> = nodes.iter().filter_map(|node| node.parse::<Identity>().ok()).collect();
    let (client, _) = exchange.lend_client();
    // The gateways are asked about the action afterwards, not about this ping.
    let last_sent = client.last_sent.take();
    let (filter, targets) = (Filter::default(), Targets::Nodes(&nodes));
    let sent = send_ping_with_reply_to(reply_to, client, collective, &filter, targets).await;
    let sent = sent.ok().map(|(ping, at)| {
        let reply_to = ping.reply_to().to_owned();
        SentPing { at, reply_to, answers: ping.into_subscription() }
    });
    client.last_sent = last_sent;
    sent
}

impl Ping {
    fn answers(&self) -> Option<SubscriptionId> {
        self.sent.as_ref()?.answers
    }

    /// Stops waiting for a node, unless it answers later.
    fn give_up(&mut self, node: &str) {
        self.unanswered.remove(node);
        self.unable.insert(node.to_owned());
        self.give_up_at = self.give_up_at.max(Some(Instant::now()));
    }

    /// Takes the step of the probation that is due.
    async fn probe(
        &mut self,
        exchange: &mut Exchange<'_>,
        collective: &Collective,
        silent: &BTreeSet<String>,
    ) {
        let Some(mut probation) = self.probation.take() else { return };
        match probation.step(silent, Instant::now()) {
            None => {}
            Some(Step::GiveUp(nodes)) => nodes.iter().for_each(|node| self.give_up(node)),
            Some(Step::Ping(nodes)) => {
                let reply_to = self.sent.as_ref().map(|first| first.reply_to.as_str());
                let sent = send_ping(exchange, collective, &nodes, reply_to).await;
                // Nodes cannot ignore a ping that was not sent, so they then get the whole timeout.
                self.probation = sent.map(|_| probation);
            }
        }
    }

    /// Notes a node's answer. Returns the end of a warning, if it is the first from an excluded region.
    fn on_answer(&mut self, node: &str, region: Option<String>) -> Option<String> {
        self.probation.iter_mut().for_each(|probation| probation.on_answer(node));
        let is_first = self.unanswered.remove(node);
        let Some(region) = region.filter(|region| self.excluded.contains(region)) else {
            self.unable.remove(node);
            return None;
        };
        if !is_first {
            return None;
        }
        self.unable.insert(node.to_owned());
        self.give_up_at = Some(Instant::now() + NAMESAKE_WAIT);
        self.unnamed
            .remove(&region)
            .then(|| format!("region {}, where {node} is", clean_line(&region)))
    }

    /// Returns the end of a warning, if a node has answered neither the request nor the ping.
    fn on_silence(&self, silent: &BTreeSet<String>) -> Option<String> {
        let node = silent.intersection(&self.unanswered).next()?;
        let unnamed: Vec<_> = self.unnamed.iter().map(|region| clean_line(region)).collect();
        let regions = some_nodes(unnamed.iter().map(AsRef::as_ref), NAMED);
        let noun = if unnamed.len() == 1 { "region" } else { "regions" };
        (!unnamed.is_empty()).then(|| {
            format!("{noun} {regions}, where {node} may be: it does not reply to a ping either")
        })
    }
}
