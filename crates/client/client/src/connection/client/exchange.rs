//! One request of a client: signs and publishes its batches, and receives the replies.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::time::Duration;

use antiphon_broker::SubscriptionId;
use antiphon_reach::RequestKind;
use antiphon_wire::{
    Agent, Cluster, Collective, Federation, IdError, Identity, RequestId, Subject, Transport,
};
use bytes::Bytes;
use futures_util::stream::{FuturesOrdered, StreamExt as _};
use tokio::time::{Instant, sleep_until};

use super::Client;
use crate::connection::recipients::{groups, only_for};
use crate::connection::{ConnectionError, ConnectionEvent};
use crate::job::{JobError, NodeResult};
use crate::request::{Ask, RequestError, Route, SignedRequest, new_request_id, reply_subject};

/// The maximum number of signatures that are created at the same time.
const SIGNING_MAX: usize = 8;
/// The time after which a reply is stored in its job, so that its node does not count as silent after a kill.
const STORED_AFTER: Duration = Duration::from_millis(250);

/// A request id with a subscription for its replies. Several batches can be sent in one exchange.
pub struct Exchange<'c> {
    client: &'c mut Client,
    id: RequestId,
    /// The subject for replies: the client's own, or one that the user chose.
    reply_to: String,
    subscription: Option<SubscriptionId>,
    /// The events that arrived while the gateways were asked for routes, in a limited number.
    deferred: VecDeque<ConnectionEvent>,
    /// The time at which the replies that the job has only in memory are stored.
    store_at: Option<Instant>,
}

/// The next event of an exchange.
#[derive(Debug)]
pub enum Next {
    /// A reply arrived.
    Answer {
        /// The time of arrival.
        at: Instant,
        /// The decoded message.
        transport: Box<Transport>,
    },
    /// A message could not be decoded, or replies may have been lost.
    Trouble(String),
    /// The deadline passed.
    TimedOut,
    /// The user interrupted the command.
    Stopped,
}

/// An event of an exchange, or a reply to another request that the client has sent meanwhile.
#[derive(Debug)]
pub(crate) enum Heard {
    Own(Next),
    Other {
        sender: String,
        /// The region of that node; `None` if its reply has passed no gateway.
        region: Option<String>,
    },
}

/// The recipients of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Targets<'a> {
    /// All nodes with the agent. The request is one message.
    Broadcast,
    /// Any single node with the service. The request is one message.
    Service,
    /// These nodes. The request is one message for each node. Unless its filter has identities, the
    /// names of up to 100 of the nodes are signed as part of it, so that other nodes refuse the message.
    Nodes(&'a [Identity]),
}

/// A request that the client has published.
#[derive(Clone, Debug)]
pub(crate) struct Sent {
    pub(crate) id: RequestId,
    pub(crate) collective: Collective,
    /// The number of its messages, in all batches.
    pub(crate) messages: u64,
    /// The time of its last batch.
    pub(crate) at: Instant,
    pub(crate) kind: RequestKind,
}

/// The reason why an exchange failed.
#[derive(Debug, thiserror::Error)]
pub enum ExchangeError {
    /// The request could not be created.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The broker connection failed, or the broker rejected an operation.
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    /// A name is not valid in a subject.
    #[error(transparent)]
    Id(#[from] IdError),
    /// The request was not sent, because its nodes could not be added to the stored file of its job.
    #[error("no further node was asked")]
    Job(#[from] JobError),
    /// The request would go to all nodes, which the configuration forbids.
    #[error(
        "{} forbids requests to all nodes (require_client_filter); add a filter with -F, -C, -I, -W or -S",
        path.display()
    )]
    FilterRequired {
        /// The configuration file.
        path: PathBuf,
    },
}

impl Client {
    /// Opens an exchange: creates a request id and subscribes to the replies. Returns after the
    /// broker has processed the subscription. With `reply_to`, replies go to that subject and the
    /// client does not subscribe.
    pub async fn open(
        &mut self,
        collective: &Collective,
        reply_to: Option<&str>,
    ) -> Result<Exchange<'_>, ExchangeError> {
        let id = new_request_id(self.signer.version())?;
        self.open_as(id, collective, reply_to).await
    }

    /// Opens an exchange with a request id that the caller chose.
    pub(crate) async fn open_as(
        &mut self,
        id: RequestId,
        collective: &Collective,
        reply_to: Option<&str>,
    ) -> Result<Exchange<'_>, ExchangeError> {
        let Some(reply_to) = reply_to else { return self.open_for(id, collective, 0).await };
        self.last_sent = None;
        Ok(Exchange {
            client: self,
            id,
            reply_to: reply_to.to_owned(),
            subscription: None,
            deferred: VecDeque::new(),
            store_at: None,
        })
    }

    /// Opens an exchange in which this many nodes are asked by name at once. The replies of many nodes
    /// arrive over several connections, and so not in the order that the count of a discovery needs.
    pub(crate) async fn open_for(
        &mut self,
        id: RequestId,
        collective: &Collective,
        nodes: usize,
    ) -> Result<Exchange<'_>, ExchangeError> {
        let reply_to = reply_subject(collective, &self.signer, &id)?.to_string();
        let subscription = Some(self.connection.subscribe_for(reply_to.clone(), nodes).await?);
        self.last_sent = None;
        Ok(Exchange {
            client: self,
            id,
            reply_to,
            subscription,
            deferred: VecDeque::new(),
            store_at: None,
        })
    }
}

impl Exchange<'_> {
    /// Returns the request id.
    pub fn id(&self) -> &RequestId {
        &self.id
    }

    /// Returns the subject for replies.
    pub(crate) fn reply_to(&self) -> &str {
        &self.reply_to
    }

    /// Gives the following messages a new request id, so that nodes do not take them for copies. Replies to
    /// both ids arrive in this exchange.
    pub(crate) fn renew_id(&mut self) -> Result<(), ExchangeError> {
        self.id = new_request_id(self.client.signer.version())?;
        self.client.last_sent = None;
        Ok(())
    }

    /// Signs the request with the current time and publishes it to its targets. Returns the time at
    /// which publishing began. Publishes nothing if the user interrupts the signing.
    pub async fn send(
        &mut self,
        ask: &Ask<'_>,
        targets: Targets<'_>,
    ) -> Result<Instant, ExchangeError> {
        if targets == Targets::Broadcast {
            self.client.check_filter(ask.filter)?;
        }
        let federations = self.client.config.federations.clone();
        self.send_to(&federations, ask, targets).await
    }

    /// Sends a request to these federation clusters, or without any on the client's own broker. It needs
    /// no filter, even if the configuration requires one.
    pub(crate) async fn send_to(
        &mut self,
        federations: &[Cluster],
        ask: &Ask<'_>,
        targets: Targets<'_>,
    ) -> Result<Instant, ExchangeError> {
        let client = &*self.client;
        let groups = match targets {
            Targets::Nodes(nodes) => groups(nodes, &client.regions),
            Targets::Broadcast | Targets::Service => vec![Vec::new()],
        };
        // All groups are signed first, so that no node acts if a signature fails.
        let requests = tokio::select! {
            biased;
            () = client.stop.cancelled() => return Ok(Instant::now()),
            requests = self.sign(ask, &groups) => requests?,
        };
        if let Targets::Nodes(nodes) = targets {
            self.client.job.on_send(&self.id, nodes, ask.ttl)?;
        }
        let begin = Instant::now();
        let earlier = self.client.last_sent.as_ref().map_or(0, |sent| sent.messages);
        let messages = groups.iter().map(|group| group.len().max(1) as u64).sum::<u64>();
        let kind = if ask.agent.as_str() == "discovery" {
            RequestKind::Discovery
        } else if earlier > 0 && self.subscription.is_some() {
            RequestKind::Batches
        } else {
            RequestKind::Action
        };
        self.client.last_sent = Some(Sent {
            kind,
            id: self.id.clone(),
            collective: ask.collective.clone(),
            messages: earlier + messages,
            at: begin,
        });
        for (request, group) in requests.iter().zip(&groups) {
            let targets = if group.is_empty() { targets } else { Targets::Nodes(group) };
            let subjects = subjects(ask.collective, ask.agent, targets);
            if federations.is_empty() {
                let payload = self.transport(request, None);
                for subject in subjects {
                    self.client.connection.publish(subject, payload.clone()).await?;
                }
            } else {
                self.send_federated(federations, request, subjects).await?;
            }
        }
        Ok(begin)
    }

    /// Returns a signed request for each group.
    async fn sign(
        &self,
        ask: &Ask<'_>,
        groups: &[Vec<Identity>],
    ) -> Result<Vec<SignedRequest>, RequestError> {
        let Client { config, signer, .. } = &*self.client;
        let start = Instant::now();
        let (mut signing, mut signed) = (FuturesOrdered::new(), Vec::new());
        let mut waiting = groups.iter();
        loop {
            for group in waiting.by_ref().take(SIGNING_MAX - signing.len()) {
                signing.push_back(async move {
                    let ask = Ask { filter: &only_for(group, ask.filter), ..*ask };
                    SignedRequest::new(&ask, &self.id, &config.identity, signer).await
                });
            }
            let Some(request) = signing.next().await else { return Ok(signed) };
            signed.push(request?);
            // Nodes would silently refuse the first groups as expired.
            if signed.len() < groups.len() && start.elapsed() > ask.ttl / 2 {
                return Err(RequestError::SlowSigner { signed: signed.len(), of: groups.len() });
            }
        }
    }

    /// Sends a group of targets to every federation cluster, because the client does not know which
    /// cluster a node belongs to.
    async fn send_federated(
        &mut self,
        clusters: &[Cluster],
        request: &SignedRequest,
        targets: Vec<String>,
    ) -> Result<(), ExchangeError> {
        let federation =
            Federation { request: self.id.to_string(), reply_to: String::new(), targets };
        let payload = self.transport(request, Some(&federation));
        for cluster in clusters.iter().cloned() {
            let subject = Subject::FederationRequest { cluster }.to_string();
            self.client.connection.publish(subject, payload.clone()).await?;
        }
        Ok(())
    }

    /// Waits for the next reply, until `deadline`.
    pub async fn next(&mut self, deadline: Instant) -> Result<Next, ConnectionError> {
        loop {
            if let Heard::Own(next) = self.next_or(None, deadline).await? {
                return Ok(next);
            }
        }
    }

    /// Does the same as [`Self::next`], but also returns the replies on another subscription.
    pub(crate) async fn next_or(
        &mut self,
        other: Option<SubscriptionId>,
        deadline: Instant,
    ) -> Result<Heard, ConnectionError> {
        loop {
            if self.store_at.is_some_and(|at| at <= Instant::now()) {
                // After an error, the results stay in memory. The next batch or the end of the command reports it.
                self.save_answers().ok();
            }
            let heard = match self.deferred.pop_front() {
                Some(heard) => heard,
                None => tokio::select! {
                    biased;
                    () = self.client.stop.cancelled() => return Ok(Heard::Own(Next::Stopped)),
                    heard = self.client.connection.next() => heard?,
                    () = sleep_until(self.store_at.map_or(deadline, |at| at.min(deadline))) => {
                        if deadline <= Instant::now() {
                            return Ok(Heard::Own(Next::TimedOut));
                        }
                        continue;
                    }
                },
            };
            match heard {
                ConnectionEvent::Trouble(trouble) => return Ok(Heard::Own(Next::Trouble(trouble))),
                ConnectionEvent::QuestionDenied => {}
                // Without this check, a continuous flood of messages would keep the client
                // listening past the deadline. The caller may go on with a later one.
                ConnectionEvent::Message { at, .. } if at > deadline => {
                    self.deferred.push_front(heard);
                    return Ok(Heard::Own(Next::TimedOut));
                }
                ConnectionEvent::Message { at, subscription, payload, origin } => {
                    if Some(subscription) == self.subscription {
                        return Ok(Heard::Own(self.client.read_reply(
                            at,
                            payload,
                            origin.as_ref(),
                        )));
                    }
                    if Some(subscription) == other
                        && let Ok(reply) = Transport::decode(payload)
                    {
                        let sender = reply.sender().unwrap_or_default().to_owned();
                        return Ok(Heard::Other { sender, region: origin.map(|it| it.region) });
                    }
                }
            }
        }
    }

    /// Lends the client for a question to the gateways. Replies that arrive meanwhile
    /// belong in the queue, from which [`Self::next`] takes them.
    pub(crate) fn lend_client(&mut self) -> (&mut Client, &mut VecDeque<ConnectionEvent>) {
        (self.client, &mut self.deferred)
    }

    /// Returns true if the request makes the nodes of the client's job act.
    pub(crate) fn is_acting(&self) -> bool {
        self.client.job.is_acting(&self.id)
    }

    /// Returns true if `--stop-at` forbids a further batch.
    pub(crate) fn has_too_many_failures(&self, batch: Targets<'_>) -> bool {
        matches!(batch, Targets::Nodes(nodes) if self.is_acting() && self.client.job.must_not_start(nodes))
    }

    /// Passes the result in a node's reply to the job.
    pub(crate) fn note_reply(&mut self, sender: &str, result: NodeResult) {
        self.client.job.on_reply(&self.id, sender, result);
        self.store_at.get_or_insert_with(|| Instant::now() + STORED_AFTER);
    }

    /// Adds the answers so far to the stored file of the job, if there is one.
    pub(crate) fn save_answers(&mut self) -> Result<(), ExchangeError> {
        self.store_at = None;
        Ok(self.client.job.save_pending_results()?)
    }

    /// Waits for `pause`. Returns false if the user interrupts the command in the meantime.
    pub(crate) async fn pause(&self, pause: Duration) -> bool {
        tokio::select! {
            biased;
            () = self.client.stop.cancelled() => false,
            () = tokio::time::sleep(pause) => true,
        }
    }

    /// Waits until the broker has processed everything that was sent.
    pub(crate) async fn flush(&mut self) -> Result<(), ConnectionError> {
        self.client.connection.flush().await
    }

    /// Ends the subscription.
    pub async fn close(self) -> Result<(), ConnectionError> {
        match self.subscription {
            Some(subscription) => self.client.connection.unsubscribe(subscription).await,
            None => Ok(()),
        }
    }

    /// Returns the subscription for replies, which the caller then reads and ends.
    pub(crate) fn into_subscription(self) -> Option<SubscriptionId> {
        self.subscription
    }

    fn transport(&self, request: &SignedRequest, federation: Option<&Federation>) -> Bytes {
        request.transport(&Route {
            reply_to: &self.reply_to,
            sender: &self.client.config.identity,
            broker: self.client.connection.broker(),
            federation,
        })
    }
}

fn subjects(collective: &Collective, agent: &Agent, targets: Targets<'_>) -> Vec<String> {
    let (collective, agent) = (collective.clone(), agent.clone());
    match targets {
        Targets::Broadcast => vec![Subject::Broadcast { collective, agent }.to_string()],
        Targets::Service => vec![Subject::Service { collective, agent }.to_string()],
        Targets::Nodes(nodes) => nodes
            .iter()
            .map(|identity| {
                let (collective, identity) = (collective.clone(), identity.clone());
                Subject::Node { collective, identity }.to_string()
            })
            .collect(),
    }
}
