//! Connects a [`Dialogue`] to the broker and the clock.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, SystemTime};

use antiphon_broker::SubscriptionId;
use antiphon_reach::{Arrival, Asker, Dialogue, Gateways, Inquiry, RequestKind, Step};
use antiphon_wire::reach::{Answer, Intent, Question, SUBJECT, reply_subject};
use antiphon_wire::{Collective, RequestId};
use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use super::{Audience, Finding, Silence};
use crate::config::AskGateways;
use crate::connection::client::{Client, ExchangeError, Sent};
use crate::connection::{ConnectionError, ConnectionEvent, UNUSED_SUBJECT};
use crate::discovery::ANSWERS_MAX;
use crate::request::new_request_id;

/// Asks the gateways about the request that the client has sent last. It is never sent again.
pub(crate) async fn about_last_request(
    client: &mut Client,
    intent: Intent,
    audience: Audience,
) -> Result<Finding, ExchangeError> {
    let Some(sent) = client.last_sent.clone() else { return Ok(Finding::Unneeded) };
    about(sent, client, intent, audience, &mut drop).await
}

/// Asks the gateways which regions a request could reach, before it is sent. No region is judged.
/// Other events that arrive meanwhile go to `on_event`.
pub(crate) async fn about_routes(
    client: &mut Client,
    intent: Intent,
    collective: &Collective,
    on_event: &mut (dyn FnMut(ConnectionEvent) + Send),
) -> Result<Finding, ExchangeError> {
    let unsent = unsent(collective, client)?;
    about(unsent, client, intent, Audience::InRegions(BTreeSet::new()), on_event).await
}

/// Does the same as [`about_routes`], and judges the regions that are lost, away or halted.
pub(crate) async fn about_obstacles(
    client: &mut Client,
    intent: Intent,
    collective: &Collective,
) -> Result<Finding, ExchangeError> {
    let routes = about_routes(client, intent.clone(), collective, &mut drop).await?;
    let blocked = match &routes {
        Finding::Judged(routes) if routes.has_obstacle() => {
            &routes.known_regions() - &routes.open_regions()
        }
        Finding::Judged(_) | Finding::Unanswered(_) | Finding::Unneeded => return Ok(routes),
    };
    about(unsent(collective, client)?, client, intent, Audience::InRegions(blocked), &mut drop)
        .await
}

/// Returns a request that is never published, because each question needs one.
fn unsent(collective: &Collective, client: &Client) -> Result<Sent, ExchangeError> {
    Ok(Sent {
        id: new_request_id(client.signer().version())?,
        collective: collective.clone(),
        messages: 0,
        at: Instant::now(),
        kind: RequestKind::Discovery,
    })
}

pub(super) async fn about(
    sent: Sent,
    client: &mut Client,
    intent: Intent,
    audience: Audience,
    on_event: &mut (dyn FnMut(ConnectionEvent) + Send),
) -> Result<Finding, ExchangeError> {
    let mut driver = Driver::new(sent.at);
    let mut inquiry =
        Inquiry::new(asker(client, intent), audience, driver.sent(sent), driver.now());
    while let Some(event) = driver.next(&mut inquiry, client).await? {
        on_event(event);
    }
    driver.close(&mut inquiry, client).await?;
    Ok(inquiry.finish())
}

/// Keeps an event that arrives during a question for later. Drops those beyond [`ANSWERS_MAX`].
pub(super) fn defer(event: ConnectionEvent, deferred: &mut VecDeque<ConnectionEvent>) {
    if deferred.len() < ANSWERS_MAX {
        deferred.push_back(event);
    }
}

pub(super) fn asker(client: &Client, intent: Intent) -> Asker {
    let gateways = if client.ask_gateways == AskGateways::Off {
        Gateways::Ignored
    } else if client.expects_gateways() {
        Gateways::Expected
    } else {
        Gateways::Possible
    };
    Asker {
        intent,
        ttl: client.config.ttl,
        federations: client.config.federations.clone(),
        gateways,
        allow_missing: client.allow_missing_regions.clone(),
    }
}

/// The clock and the subscriptions of an inquiry.
pub(super) struct Driver {
    /// The time from which the inquiry's times count.
    start: Instant,
    /// The time up to which all messages have been read. It serves as the clock, so that a client that
    /// was blocked reads what arrived in time, and a flood of messages does not keep it waiting.
    read_until: Instant,
    /// The subscriptions for the gateways' answers about the current requests, of which there are at most two.
    answers: Vec<(SubscriptionId, RequestId)>,
    /// The subscription for the broker's response to a message on [`UNUSED_SUBJECT`].
    wildcard_test: Option<SubscriptionId>,
}

impl Driver {
    pub(super) fn new(start: Instant) -> Self {
        Self { start, read_until: Instant::now(), answers: Vec::new(), wildcard_test: None }
    }

    /// Converts an instant to the inquiry's clock.
    pub(super) fn time(&self, at: Instant) -> Duration {
        at.saturating_duration_since(self.start)
    }

    pub(super) fn now(&self) -> Duration {
        self.time(Instant::now())
    }

    /// Converts a request to the inquiry's clock.
    pub(super) fn sent(&self, sent: Sent) -> antiphon_reach::Sent {
        let Sent { id, collective, messages, at, kind } = sent;
        antiphon_reach::Sent { id, collective, messages, at: self.time(at), kind }
    }

    /// Asks the gateways until another event arrives, and returns that. Returns `None` when there is
    /// nothing more to wait for.
    pub(super) async fn next(
        &mut self,
        inquiry: &mut dyn Dialogue,
        client: &mut Client,
    ) -> Result<Option<ConnectionEvent>, ExchangeError> {
        loop {
            match inquiry.step(self.time(self.read_until)) {
                Step::End => return Ok(None),
                Step::TestForWildcard => self.test_for_wildcard(client).await?,
                Step::Ask => {
                    let question = inquiry.question(self.now());
                    self.ask(&question, client).await?;
                }
                Step::WaitUntil(time) => tokio::select! {
                    biased;
                    () = client.stop.cancelled() => return Ok(None),
                    event = client.connection.next() => {
                        if let Some(other) = self.pass_on(event?, inquiry) {
                            return Ok(Some(other));
                        }
                    }
                    () = sleep_until(self.start + time) => self.read_until = Instant::now(),
                },
            }
        }
    }

    /// Ends the subscriptions for the current requests.
    pub(super) async fn close(
        &mut self,
        inquiry: &mut dyn Dialogue,
        client: &mut Client,
    ) -> Result<(), ConnectionError> {
        let answers = self.answers.drain(..).map(|(subscription, _)| subscription);
        for subscription in answers.chain(self.wildcard_test.take()) {
            client.connection.unsubscribe(subscription).await?;
        }
        if client.stop.is_cancelled() {
            inquiry.set_unneeded();
        }
        Ok(())
    }

    /// Passes an event to the inquiry, or returns it if it is not a response to a question.
    fn pass_on(
        &mut self,
        event: ConnectionEvent,
        inquiry: &mut dyn Dialogue,
    ) -> Option<ConnectionEvent> {
        if let ConnectionEvent::Message { at, .. } = &event {
            self.read_until = self.read_until.max(*at);
        }
        if let ConnectionEvent::Message { subscription, payload, .. } = &event
            && let Some((_, request)) = self.answers.iter().find(|(id, _)| id == subscription)
        {
            // The broker's "no responders" is a message without a payload.
            if payload.is_empty() {
                inquiry.on_silence(Silence::NoSubscriber, self.now());
            } else if let Some(answer) = Answer::decode(payload) {
                let unix = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
                inquiry.on_answer(request, answer, Arrival { at: self.now(), unix });
            }
            return None;
        }
        match event {
            ConnectionEvent::Message { subscription, .. }
                if Some(subscription) == self.wildcard_test =>
            {
                inquiry.on_no_wildcard();
            }
            ConnectionEvent::QuestionDenied => inquiry.on_silence(Silence::Denied, self.now()),
            ConnectionEvent::Message { .. } | ConnectionEvent::Trouble(_) => return Some(event),
        }
        None
    }

    async fn test_for_wildcard(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        let id = new_request_id(client.signer().version())?;
        let reply = reply_subject(client.signer().caller(), &id)?.to_string();
        let subscription = client.connection.begin_subscription(reply.clone()).await?;
        // Both pings of a search may ask for the test.
        if let Some(earlier) = self.wildcard_test.replace(subscription) {
            client.connection.unsubscribe(earlier).await?;
        }
        Ok(client.connection.request(UNUSED_SUBJECT.to_owned(), reply, Bytes::new()).await?)
    }

    async fn ask(&mut self, question: &Question, client: &mut Client) -> Result<(), ExchangeError> {
        let request = question.request();
        let reply = reply_subject(client.signer().caller(), request)?.to_string();
        if self.answers.iter().all(|(_, known)| known != request) {
            let subscription = client.connection.begin_subscription(reply.clone()).await?;
            self.answers.push((subscription, request.clone()));
        }
        Ok(client.connection.request(SUBJECT.to_owned(), reply, question.encode().into()).await?)
    }
}
