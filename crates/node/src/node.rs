//! One node: its configuration, agents and counters, and the handling of accepted requests.

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use antiphon_broker::Publication;
use antiphon_wire::Collective;
use bytes::Bytes;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::agent::{self, Agents};
use crate::audit;
use crate::clock::Clock;
use crate::config::{Authorization, NodeConfig};
use crate::copies::Seen;
use crate::filter::Profile;
use crate::inventory::{Inventory, InventoryFiles};
use crate::policy::Authorizer;
use crate::processor::{Accepted, Rules, Verdict};
use crate::refusal::RefusalReason;
use crate::registration::RequestSigner;
use crate::reply::{self, ReplySigner};
use crate::rpc::{Answer, Call, Status};
use crate::security::Security;
use crate::stats::Stats;

/// The limit in bytes for a reply: the default of a broker (NATS' `max_payload`), minus room for
/// what gateways add.
const MESSAGE_BYTES_MAX: usize = (1 << 20) - (4 << 10);

/// The threads of the process that may wait for policies and audit logs. Further calls wait without
/// a thread, so that a hung disk leaves threads for discovery.
static FILE_THREADS: Semaphore = Semaphore::const_new(64);

/// The URL of the broker that the node is connected to, or `None` without a connection.
pub(crate) type Connected = watch::Receiver<Option<Arc<str>>>;

/// A node. Several nodes may share a connection.
#[derive(Debug)]
pub struct Node {
    pub(crate) config: NodeConfig,
    pub(crate) clock: Clock,
    pub(crate) stats: Stats,
    pub(crate) agents: Agents,
    /// The time of its start, since 1970-01-01 UTC.
    pub(crate) started: Duration,
    rules: Rules,
    seen: Mutex<Seen>,
    files: Arc<InventoryFiles>,
    authorizer: Arc<Authorizer>,
    signer: Option<Arc<ReplySigner>>,
    /// The credentials for the node's own requests, if it sends any.
    pub(crate) request_signer: Option<RequestSigner>,
    /// The traffic counters of its connection, which several nodes may share.
    pub(crate) traffic: Arc<antiphon_broker::Stats>,
    connected: Connected,
    /// Cancelled when the node is told to stop.
    pub(crate) stop: CancellationToken,
}

/// The parts of a node besides its configuration.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) security: Security,
    pub(crate) signer: Option<Arc<ReplySigner>>,
    pub(crate) request_signer: Option<RequestSigner>,
    pub(crate) clock: Clock,
    pub(crate) agents: Agents,
    pub(crate) files: Arc<InventoryFiles>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) traffic: Arc<antiphon_broker::Stats>,
    pub(crate) connected: Connected,
    pub(crate) stop: CancellationToken,
}

/// A message ready to be published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outgoing {
    pub(crate) subject: String,
    pub(crate) payload: Bytes,
}

impl From<Outgoing> for Publication {
    fn from(Outgoing { subject, payload }: Outgoing) -> Self {
        Self { subject, headers: Default::default(), payload }
    }
}

impl Node {
    pub(crate) fn new(config: NodeConfig, parts: Parts) -> Self {
        let rules = Rules {
            identity: config.identity.as_str().to_owned(),
            collectives: config.collectives.clone(),
            agents: parts.agents.keys().cloned().collect(),
            security: parts.security,
        };
        Self {
            started: parts.clock.now(),
            clock: parts.clock,
            stats: Stats::default(),
            agents: parts.agents,
            signer: parts.signer,
            request_signer: parts.request_signer,
            traffic: parts.traffic,
            connected: parts.connected,
            stop: parts.stop,
            files: parts.files,
            authorizer: parts.authorizer,
            rules,
            seen: Mutex::default(),
            config,
        }
    }

    /// Returns the node's name.
    pub fn identity(&self) -> &str {
        &self.rules.identity
    }

    /// Returns the node's counters.
    pub fn stats(&self) -> &Stats {
        &self.stats
    }

    /// Checks a received payload, and returns the request if the node accepts it. Blocks while it
    /// checks the signature or reads changed files.
    pub(crate) fn check(&self, payload: Bytes) -> Option<Box<Accepted>> {
        let now = self.clock.now();
        match self.rules.check(payload, &self.files.latest(), now) {
            Verdict::Run(accepted) => {
                self.stats.accepted();
                Some(accepted)
            }
            Verdict::Refuse { reason, detail } => {
                self.refuse(reason, &detail);
                None
            }
        }
    }

    /// Remembers an authorized request. Returns true if the node has run the same signed message
    /// before, and must not run it again.
    fn is_copy(&self, request: &Accepted) -> bool {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let now = self.clock.now().min(request.time);
        !self.config.run_copies && !seen.admit(&request.fingerprint, now)
    }

    /// Counts a refusal and logs it. Only the first, second, fourth, eighth … refusal of a kind is
    /// a warning, so that a flood of bad requests does not flood the log. A filter that does not
    /// match is normal, and never a warning.
    pub(crate) fn refuse(&self, reason: RefusalReason, detail: &str) {
        self.stats.refused(reason);
        let identity = self.identity();
        let count = self.stats.refusals(reason);
        if reason != RefusalReason::Filtered && count.is_power_of_two() {
            warn!(identity, refusal = %reason, count, detail, "request not answered");
        } else {
            debug!(identity, refusal = %reason, count, detail, "request not answered");
        }
    }

    /// Runs an accepted request and returns the reply. Returns `None` if there is no reply; the
    /// reason is then counted as a refusal.
    pub(crate) async fn answer(self: &Arc<Self>, request: Accepted) -> Option<Outgoing> {
        let subject = request.reply.reply_to.clone();
        let payload = match request.agent.as_str() {
            // A ping runs nothing, and its repeated answers show operators that messages are doubled.
            agent::DISCOVERY => self.pong(&request),
            _ => self.call(request.clone()).await,
        }?;
        match reply::encode(
            &request,
            &payload,
            self.sender(&self.connected_server()),
            self.clock.now(),
        ) {
            Ok(payload) => Some(Outgoing { subject, payload }),
            Err(error) => {
                self.refuse(RefusalReason::Unsent, &error.to_string());
                None
            }
        }
    }

    fn pong(&self, request: &Accepted) -> Option<Vec<u8>> {
        if agent::is_ping(&request.payload) {
            return Some(b"pong".to_vec());
        }
        self.refuse(RefusalReason::NotPing, "the payload is not a ping");
        None
    }

    /// Runs an action within the agent's timeout. After the timeout the node sends no reply, like
    /// Choria's nodes.
    async fn call(self: &Arc<Self>, request: Accepted) -> Option<Vec<u8>> {
        let agent = self.agents.get(request.agent.as_str())?.clone();
        let call = match Call::read(request) {
            Ok(call) => call,
            Err(answer) => return Some(answer.encode("")),
        };
        let action = call.action.clone();
        match tokio::time::timeout(agent.timeout(&call), self.run(&agent, call)).await {
            Ok(answer) => Some(answer?.encode(&action)),
            Err(_) => {
                self.refuse(
                    RefusalReason::Timeout,
                    &format!("{}#{action}", agent.ddl.metadata.name),
                );
                None
            }
        }
    }

    /// Runs an action if it exists, the caller is authorized, and the inputs match the agent's DDL.
    /// Returns `None` for a copy of an earlier request.
    async fn run(self: &Arc<Self>, agent: &agent::Agent, call: Call) -> Option<Answer> {
        let Some(action) = agent.ddl.action(&call.action) else {
            return Some(agent::unknown_action(&call));
        };
        let call = Arc::new(call);
        let mut allowed = self.in_background(&call, Self::authorize).await;
        if allowed.is_ok() && self.is_copy(&call.request) {
            let detail = format!("request {} of {}", call.request.id, call.request.caller);
            self.refuse(RefusalReason::Copy, &detail);
            return None;
        }
        if allowed.is_ok() && self.config.audit.is_some() {
            let shown = agent.without_secrets(&call).await.map_or_else(|| call.clone(), Arc::new);
            allowed = self.in_background(&shown, Self::record).await;
        }
        if let Err(reason) = allowed {
            return Some(self.denied(&call, &reason));
        }
        let mut call = Arc::unwrap_or_clone(call);
        if agent.ignores_unknown_inputs() {
            action.retain_known(&mut call.data);
        }
        if agent.checks_inputs()
            && let Err(error) = action.check(&mut call.data)
        {
            let status = if error.is_missing() { Status::MissingData } else { Status::InvalidData };
            return Some(Answer::failed(status, error));
        }
        Some(agent.run(&call, self).await)
    }

    /// Checks if the caller may run or download a task, after the caller was authorized for the
    /// action. The policy gets the name of the task in place of the action. Tokens list only
    /// actions, so they cannot restrict tasks.
    pub(crate) async fn may_run_task(
        self: &Arc<Self>,
        call: &Call,
        task: &str,
    ) -> Result<(), String> {
        let call = Arc::new(Call { action: task.to_owned(), ..call.clone() });
        let allowed = match &self.config.authorization {
            Authorization::Token => Ok(()),
            Authorization::Off | Authorization::ActionPolicy { .. } => {
                self.in_background(&call, Self::authorize).await
            }
        };
        if let Err(reason) = &allowed {
            self.denied(&call, reason);
        }
        allowed
    }

    /// Records a call in the audit log, if there is one. A call that cannot be recorded must not
    /// run.
    pub(crate) async fn audit(self: &Arc<Self>, call: Call) -> Result<(), String> {
        self.in_background(&Arc::new(call), Self::record).await
    }

    /// Runs a check that blocks.
    async fn in_background(
        self: &Arc<Self>,
        call: &Arc<Call>,
        check: fn(&Self, &Call) -> Result<(), String>,
    ) -> Result<(), String> {
        let (node, call) = (self.clone(), call.clone());
        let permit = FILE_THREADS.acquire().await.expect("the semaphore is never closed");
        let checked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            check(&node, &call)
        })
        .await;
        checked.unwrap_or_else(|error| Err(format!("the check failed: {error}")))
    }

    /// Returns true if an answer fits into one message of a broker with the default limit.
    pub(crate) fn fits(&self, call: &Call, answer: &Answer) -> bool {
        let body = answer.encode(&call.action);
        let sender = self.connected_server();
        let payload = reply::encode(&call.request, &body, self.sender(&sender), self.clock.now());
        payload.is_ok_and(|payload| payload.len() <= MESSAGE_BYTES_MAX)
    }

    /// Returns an answer with as much output as fits into a message. `answer` creates it, with the
    /// number of bytes that each output may have. This number is halved until the answer fits or the
    /// lower end of `bytes` is reached, because some characters need more room in a message than
    /// others.
    pub(crate) fn fitting(
        &self,
        call: &Call,
        bytes: RangeInclusive<usize>,
        answer: impl Fn(usize) -> Answer,
    ) -> Answer {
        let (least, mut bytes_max) = bytes.into_inner();
        loop {
            let answer = answer(bytes_max);
            if bytes_max <= least || self.fits(call, &answer) {
                return answer;
            }
            bytes_max /= 2;
        }
    }

    fn denied(&self, call: &Call, reason: &str) -> Answer {
        let (agent, action) = (&call.request.agent, &call.action);
        warn!(identity = self.identity(), %agent, action, reason, "call denied");
        Answer::aborted("You are not authorized to call this agent or action")
    }

    /// Checks a call against the policy. Blocks.
    fn authorize(&self, call: &Call) -> Result<(), String> {
        let inventory = match self.config.authorization {
            // A policy must not allow an action because of facts that may be out of date.
            Authorization::ActionPolicy { .. } => self.files.load(),
            Authorization::Off | Authorization::Token => self.files.latest(),
        };
        let profile = Profile {
            identity: self.identity(),
            agents: self.agent_names(),
            classes: &inventory.classes,
            facts: &inventory.facts,
            unknown: &inventory.unknown,
        };
        self.authorizer.decide(call, &profile)
    }

    /// Records a call in the audit log. Blocks.
    fn record(&self, call: &Call) -> Result<(), String> {
        let Some(log) = &self.config.audit else { return Ok(()) };
        audit::append(log, call, self.clock.now())
            .map_err(|error| format!("cannot write the audit log {}: {error}", log.file.display()))
    }

    fn sender<'a>(&'a self, broker: &'a str) -> reply::Sender<'a> {
        reply::Sender { identity: self.identity(), broker, signer: self.signer.as_deref() }
    }

    /// Returns facts and classes, whose files are read again if they changed.
    pub(crate) async fn inventory(&self) -> Inventory {
        let files = self.files.clone();
        tokio::task::spawn_blocking(move || files.latest())
            .await
            .expect("reading facts does not panic, and is not cancelled while the node runs")
    }

    /// Does the same as [`Self::inventory`], but blocks.
    pub(crate) fn inventory_now(&self) -> Inventory {
        self.files.latest()
    }

    pub(crate) fn agent_names(&self) -> &[String] {
        &self.rules.agents
    }

    pub(crate) fn collective_names(&self) -> Vec<&str> {
        self.config.collectives.iter().map(Collective::as_str).collect()
    }

    /// Returns the URL of the broker, or an empty text without a connection.
    pub(crate) fn connected_server(&self) -> String {
        self.connected.borrow().as_deref().unwrap_or_default().to_owned()
    }

    pub(crate) fn watch_connection(&self) -> Connected {
        self.connected.clone()
    }
}
