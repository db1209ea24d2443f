//! Finds out whether an export rule is the reason why named nodes do not answer a request.
//!
//! A name does not show the region of its node. So if nodes stay silent, and a rule of the client's region
//! keeps the action from some region, they get a ping. Its answers show where they are. The request has
//! left by then, so nodes that answer in time cost nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_wire::reach::Intent;
use antiphon_wire::{Collective, Filter, Identity};
use tokio::time::{Instant, timeout_at};

use super::{Finding, about_routes};
use crate::client::{Exchange, ExchangeError, Heard, Next, Targets};
use crate::discovery::{ANSWERS_MAX, send_ping};
use crate::text::{clean_line, some_nodes};

/// The silence after which the gateways are asked for their rules.
const ASK_AFTER: Duration = Duration::from_millis(250);
/// The time limit for these questions, because the replies to the request wait meanwhile.
const ASK_TIMEOUT: Duration = Duration::from_millis(250);
/// The time after an answer from behind a rule in which a node of the same name may answer from elsewhere.
const NAMESAKE_WAIT: Duration = Duration::from_millis(250);
/// The time that nodes have to answer the ping, before a warning names the rule as a possible cause.
const PING_WAIT: Duration = Duration::from_secs(1);
/// The maximum number of regions to name.
const NAMED: usize = 20;

/// The time at which a rule is named for a node that answers nothing, and so may be anywhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Guess {
    /// As soon as the node has ignored a ping. It may still answer the action.
    Early,
    /// Only if the node stays silent, because a command that succeeds must not make cron send mail.
    AtTimeout,
}

/// The search for export rules during one request without batches.
pub(crate) struct RuleWatch<'a> {
    collective: &'a Collective,
    agent: &'a str,
    action: &'a str,
    guess: Guess,
    stage: Stage,
}

enum Stage {
    /// The nodes have until this time before the gateways are asked. It is `None` until the request has left.
    Waiting(Option<Instant>),
    Pinged(Box<Ping>),
    /// No rule applies, or the gateways have not answered.
    Over,
}

/// The ping to the silent nodes. Their number limits the sets of nodes.
struct Ping {
    /// The subscription for its answers; `None` if it could not be signed.
    answers: Option<SubscriptionId>,
    /// The regions from which a rule keeps the action.
    excluded: BTreeSet<String>,
    /// Those among them that no warning has named yet.
    unnamed: BTreeSet<String>,
    unanswered: BTreeSet<String>,
    /// The nodes that have answered only from excluded regions.
    behind_rule: BTreeSet<String>,
    /// The time from which these are not awaited.
    give_up_at: Instant,
    /// The time at which the other regions are named, if a silent node has not answered the ping by then.
    name_at: Option<Instant>,
}

impl<'a> RuleWatch<'a> {
    pub(crate) fn new(
        collective: &'a Collective,
        agent: &'a str,
        action: &'a str,
        guess: Guess,
    ) -> Self {
        Self { collective, agent, action, guess, stage: Stage::Waiting(None) }
    }

    /// Waits for the next reply like [`Exchange::next`]. Returns a rule as trouble, and times out early
    /// if all `silent` nodes are behind one.
    pub(crate) async fn next(
        &mut self,
        exchange: &mut Exchange<'_>,
        silent: &BTreeSet<String>,
        until: Instant,
    ) -> Result<Next, ExchangeError> {
        loop {
            let ping = match &mut self.stage {
                Stage::Over => return Ok(exchange.next(until).await?),
                Stage::Waiting(due) => {
                    let due = *due.get_or_insert_with(|| Instant::now() + ASK_AFTER);
                    let next = exchange.next(due.min(until)).await?;
                    if !matches!(next, Next::TimedOut) || due >= until {
                        return Ok(next);
                    }
                    let ping = self.ping(exchange, silent, until).await;
                    self.stage = ping.map(Box::new).map_or(Stage::Over, Stage::Pinged);
                    continue;
                }
                Stage::Pinged(ping) => ping,
            };
            let end = if silent.is_subset(&ping.behind_rule) { ping.give_up_at } else { until };
            let wake = ping.name_at.into_iter().fold(end.min(until), Instant::min);
            let place = match exchange.next_or(ping.answers, wake).await? {
                Heard::Other { sender, region } => ping.on_answer(&sender, region),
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

    /// Returns the subscription that the caller has to end, if a ping was sent.
    pub(crate) fn into_subscription(self) -> Option<SubscriptionId> {
        match self.stage {
            Stage::Pinged(ping) => ping.answers,
            Stage::Waiting(_) | Stage::Over => None,
        }
    }

    /// Pings the silent nodes, if a rule keeps the action from some region.
    async fn ping(
        &self,
        exchange: &mut Exchange<'_>,
        silent: &BTreeSet<String>,
        until: Instant,
    ) -> Option<Ping> {
        let limit = until.min(Instant::now() + ASK_TIMEOUT);
        let action = (self.agent, Some(self.action));
        let excluded = self.excluded(exchange, action, limit).await.filter(|it| !it.is_empty())?;
        let unpinged =
            self.excluded(exchange, ("discovery", None), limit).await.unwrap_or_default();
        let nodes: Vec<_> =
            silent.iter().filter_map(|node| node.parse::<Identity>().ok()).collect();
        let (client, _) = exchange.lend_client();
        // The gateways are asked about the action afterwards, not about this ping.
        let last_sent = client.last_sent.take();
        let sent =
            send_ping(client, self.collective, &Filter::default(), Targets::Nodes(&nodes)).await;
        let answers = sent.ok().and_then(|(ping, _)| ping.into_subscription());
        client.last_sent = last_sent;
        // Silence points to the rule only if the ping gets to just the regions that the action gets to.
        let shows_rule = answers.is_some() && unpinged == excluded;
        let is_early = shows_rule && self.guess == Guess::Early;
        Some(Ping {
            answers,
            unnamed: excluded.clone(),
            excluded,
            unanswered: silent.clone(),
            behind_rule: BTreeSet::new(),
            give_up_at: until,
            name_at: Some(if is_early { Instant::now() + PING_WAIT } else { until }),
        })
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
        let mut defer = |event| {
            if deferred.len() < ANSWERS_MAX {
                deferred.push_back(event);
            }
        };
        match timeout_at(limit, about_routes(client, intent, self.collective, &mut defer)).await {
            Ok(Ok(Finding::Judged(routes))) => Some(routes.excluded_regions()),
            Ok(Ok(Finding::Unanswered(_) | Finding::Unneeded) | Err(_)) | Err(_) => None,
        }
    }
}

impl Ping {
    /// Notes a node's answer. Returns the end of a warning, if it is the first from an excluded region.
    fn on_answer(&mut self, node: &str, region: Option<String>) -> Option<String> {
        let is_first = self.unanswered.remove(node);
        let Some(region) = region.filter(|region| self.excluded.contains(region)) else {
            self.behind_rule.remove(node);
            return None;
        };
        if !is_first {
            return None;
        }
        self.behind_rule.insert(node.to_owned());
        self.give_up_at = Instant::now() + NAMESAKE_WAIT;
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
