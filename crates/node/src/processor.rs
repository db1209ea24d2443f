//! The checks of a received message, in the order of Choria's nodes and without I/O.
//!
//! The order is: transport, request and its schema, credentials, signature, filter, collective,
//! time, agent. If a check fails, the node does not reply. These checks have no memory: the node itself
//! refuses copies of a request that passed them.

use std::time::Duration;

use antiphon_wire::{
    Agent, Collective, Federation, Request, RequestId, Transport, Version, legal_publish_subject,
};
use bytes::Bytes;

use crate::copies::Fingerprint;
use crate::filter::Profile;
use crate::inventory::Inventory;
use crate::refusal::RefusalReason;
use crate::security::{Refusal, Rights, Security};

/// The properties of a node that the checks depend on.
#[derive(Clone, Debug)]
pub struct Rules {
    /// The node's name.
    pub identity: String,
    /// The collectives of the node.
    pub collectives: Vec<Collective>,
    /// Names of its agents, sorted.
    pub agents: Vec<String>,
    /// The verifier for callers and signatures.
    pub security: Security,
}

/// A request that passed every check, with the information for its reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The id of the request.
    pub id: RequestId,
    /// The caller's id from the signed request.
    pub caller: String,
    /// The name of the client's host, as the client states it.
    pub sender: String,
    /// The collective that the request is for.
    pub collective: Collective,
    /// The agent to run.
    pub agent: Agent,
    /// The request's time to live.
    pub ttl: Duration,
    /// The time when the request was created, since 1970-01-01 UTC.
    pub time: Duration,
    /// The agent's payload.
    pub payload: Bytes,
    /// The identity of the signed message.
    pub fingerprint: Fingerprint,
    /// The rights that the caller's token grants. `None` in v1.
    pub rights: Option<Rights>,
    /// The information for the reply.
    pub reply: ReplyTarget,
}

/// The destination and form of a reply, taken from the transport of the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplyTarget {
    /// The protocol version of the reply.
    pub version: Version,
    /// The subject of the reply.
    pub reply_to: String,
    /// The federation header and the hops of a federated request, which are copied into the reply.
    pub echo: Option<(Federation, Vec<Vec<String>>)>,
}

/// The result of the checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The node runs the request.
    Run(Box<Accepted>),
    /// The node does not reply.
    Refuse {
        /// The reason, for the counters.
        reason: RefusalReason,
        /// The detail, for the log.
        detail: String,
    },
}

impl Rules {
    /// Checks a payload in the form in which the broker delivered it. `now` is the time since
    /// 1970-01-01 UTC.
    ///
    /// Never panics, whatever the payload. Takes about a tenth of a millisecond, because of the
    /// signature.
    pub fn check(&self, payload: Bytes, inventory: &Inventory, now: Duration) -> Verdict {
        match self.accept(payload, inventory, now) {
            Ok(accepted) => Verdict::Run(Box::new(accepted)),
            Err(Refusal { reason, detail }) => Verdict::Refuse { reason, detail },
        }
    }

    fn accept(
        &self,
        payload: Bytes,
        inventory: &Inventory,
        now: Duration,
    ) -> Result<Accepted, Refusal> {
        let transport = Transport::decode(payload)
            .map_err(|error| Refusal::because(RefusalReason::Transport, &error))?;
        if transport.version() != self.security.version() {
            return Err(Refusal::new(
                RefusalReason::Version,
                "the message uses the other protocol version",
            ));
        }
        let reply = ReplyTarget::of(&transport)?;
        let request = transport
            .request()
            .map_err(|error| Refusal::because(RefusalReason::Request, &error))?;
        request.check_schema().map_err(|error| Refusal::because(RefusalReason::Schema, &error))?;
        let rights = self.security.check(&request, now)?;
        self.check_target(&request, inventory)?;
        check_time(&request, now)?;
        self.check_agent(&request)?;
        Ok(accepted(request, rights, reply))
    }

    /// Checks the filter, and then the collective.
    fn check_target(&self, request: &Request, inventory: &Inventory) -> Result<(), Refusal> {
        let profile = Profile {
            identity: &self.identity,
            agents: &self.agents,
            classes: &inventory.classes,
            facts: &inventory.facts,
            unknown: &inventory.unknown,
        };
        if !profile.matches(&request.filter) {
            return Err(Refusal::new(RefusalReason::Filtered, "the filter does not match"));
        }
        if !self.collectives.contains(&request.head.collective) {
            return Err(Refusal::new(RefusalReason::Collective, &request.head.collective));
        }
        Ok(())
    }

    fn check_agent(&self, request: &Request) -> Result<(), Refusal> {
        let agent = request.head.agent.as_str();
        if self.agents.iter().any(|known| known == agent) {
            return Ok(());
        }
        Err(Refusal::new(RefusalReason::UnknownAgent, agent))
    }
}

impl ReplyTarget {
    fn of(transport: &Transport) -> Result<Self, Refusal> {
        let reply_to = transport.reply_to().ok_or_else(|| {
            Refusal::new(RefusalReason::ReplyTo, "the message has no reply subject")
        })?;
        legal_publish_subject(reply_to)
            .map_err(|error| Refusal::because(RefusalReason::ReplyTo, &error))?;
        let echo = transport.federation().map(|header| (header.clone(), transport.seen_by()));
        Ok(Self { version: transport.version(), reply_to: reply_to.to_owned(), echo })
    }
}

fn check_time(request: &Request, now: Duration) -> Result<(), Refusal> {
    if request.head.is_fresh(now) {
        return Ok(());
    }
    let (apart, ttl) = (now.abs_diff(request.head.time).as_secs(), request.head.ttl);
    Err(Refusal::new(
        RefusalReason::Expired,
        format_args!("the time differs by {apart} s, with a ttl of {ttl:?}"),
    ))
}

fn accepted(request: Request, rights: Option<Rights>, reply: ReplyTarget) -> Accepted {
    let payload = Bytes::copy_from_slice(&request.payload());
    Accepted {
        fingerprint: Fingerprint::of(&request),
        id: request.head.id,
        caller: request.head.caller.as_str().to_owned(),
        sender: request.sender,
        collective: request.head.collective,
        agent: request.head.agent,
        ttl: request.head.ttl,
        time: request.head.time,
        payload,
        rights,
        reply,
    }
}
