//! Questions between gateways: those that operators ask other gateways through this one, and those
//! that other gateways ask this one.

mod folders;
mod packing;
mod shares;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_admin::{
    EXPLANATION_SCHEMA, NODE_CHANGES_SCHEMA, NODES_SCHEMA, RECORDS_SCHEMA, Topic, TraceAsked,
    UNKNOWN_TOPIC,
};
use antiphon_core::{
    AdvertKey, AdvertKind, AskFailure, Event, GatewayId, QuestionKey, RequestsQuery, Trace,
};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use tokio::sync::{
    mpsc::{self, error::TrySendError},
    oneshot,
};

use self::{
    folders::Folders,
    packing::{Content, Packer, Unpacked, pack},
    shares::{Asker, Shares},
};
use super::{Question, Shell, ShellHandle};
use crate::{audit::AuditLog, config::Config, nodes::Nodes};

pub use packing::unpack;

/// Limit for answers that wait to be packed. Further questions are rejected.
const UNPACKED_LEN_MAX: usize = 32;

/// Most records of requests in an answer for another region.
const RECORDS_MAX: usize = 1000;

/// Longest timeout that a trace may have.
const TRACE_TIMEOUT_MAX: Duration = Duration::from_secs(20);

/// The open questions of our operators, whose number the core limits, and the answers for other
/// gateways that wait to be packed.
#[derive(Debug)]
pub(crate) struct Answers {
    unpacked: mpsc::Sender<Unpacked>,
    shares: Shares,
    last_ticket: u64,
    open: BTreeMap<u64, oneshot::Sender<Result<Bytes, AskFailure>>>,
}

/// Creates the list of open questions, and the task that packs answers for the shell.
pub(crate) fn answers(
    shell: ShellHandle,
    nodes: Arc<Nodes>,
    audit: AuditLog,
    config: &Config,
) -> (Answers, impl Future<Output = ()> + Send + 'static) {
    let (sender, unpacked) = mpsc::channel(UNPACKED_LEN_MAX);
    let packer = Packer { unpacked, nodes, audit, folders: Folders::of(config) };
    let shares = Shares::default();
    let answers = Answers { unpacked: sender, shares, last_ticket: 0, open: BTreeMap::new() };
    (answers, packer.run(shell))
}

impl Answers {
    pub(super) fn begin(
        &mut self,
        question: Question,
        answer: oneshot::Sender<Result<Bytes, AskFailure>>,
    ) -> Event {
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        self.open.insert(ticket, answer);
        let Question { to, topic, body, timeout } = question;
        Event::Ask { ticket, to, topic, body, timeout }
    }

    /// Queues an answer to be packed, or returns the reason why that is not possible.
    fn pack(&self, unpacked: Unpacked) -> Result<(), String> {
        self.unpacked.try_send(unpacked).map_err(|error| match error {
            TrySendError::Full(_) => "too many open questions".to_owned(),
            TrySendError::Closed(_) => "the gateway is stopping".to_owned(),
        })
    }

    pub(super) fn end(&mut self, ticket: u64, answer: Result<Bytes, AskFailure>) {
        let Some(sender) = self.open.remove(&ticket) else { return };
        if sender.send(answer).is_err() {
            tracing::debug!("the caller left before another gateway answered");
        }
    }
}

impl Shell {
    /// Handles a question of another gateway. Returns the next event, or `None` if a task packs the
    /// answer.
    pub(super) fn answer(
        &mut self,
        asked: QuestionKey,
        topic: &str,
        body: &Bytes,
    ) -> Option<Event> {
        tracing::debug!(from = %asked.from, topic, "asked");
        match self.prepare(&asked, topic, body) {
            Ok(trace) => trace,
            Err(reason) => Some(Event::Answer { asked, answer: Err(reason) }),
        }
    }

    /// Copies the data for an answer, and has it packed by a task. For a trace, returns the event that
    /// begins it.
    fn prepare(
        &mut self,
        asked: &QuestionKey,
        topic: &str,
        body: &Bytes,
    ) -> Result<Option<Event>, String> {
        let topic = Topic::named(topic).ok_or(UNKNOWN_TOPIC)?;
        let (asker, now) = (self.asker(&asked.from), self.clock.now());
        let slot = self.answers.shares.admit(&asker, topic, now.mono)?;
        let content = match topic {
            Topic::Trace => {
                let TraceAsked { to, timeout } = read(body)?;
                let timeout = timeout.min(TRACE_TIMEOUT_MAX);
                return Ok(Some(Event::Trace { asked: asked.clone(), to, timeout }));
            }
            Topic::Report => Content::Report(self.report()),
            Topic::Advert => {
                let key = AdvertKey { gateway: asked.from.clone(), kind: AdvertKind::Topology };
                Content::Advert(self.core.advert_stamp(&key))
            }
            Topic::Requests => {
                let mut wanted: RequestsQuery = read(body)?;
                if asker != Asker::OwnRegion {
                    wanted.limit = wanted.limit.min(RECORDS_MAX);
                }
                let view = self.core.requests(&wanted, now);
                Content::Requests(Box::new(self.answer_with(RECORDS_SCHEMA, view)))
            }
            Topic::Explain => {
                let explained = self.explain(&read(body)?).map_err(|error| error.to_string())?;
                Content::Explanation(Box::new(self.answer_with(EXPLANATION_SCHEMA, explained)))
            }
            Topic::Nodes => Content::Nodes(Box::new(self.answer_with(NODES_SCHEMA, read(body)?))),
            Topic::Audit => Content::Audit(read(body)?),
            Topic::NodeChanges => {
                let view = self.core.node_changes(&read(body)?, now);
                Content::NodeChanges(Box::new(self.answer_with(NODE_CHANGES_SCHEMA, view)))
            }
        };
        self.answers.pack(Unpacked { asked: asked.clone(), asker, content, slot })?;
        Ok(None)
    }

    /// Returns who asks. The core has checked that the question comes from the region of `gateway`. A
    /// gateway of our region counts as one only while a link to it is up, because other regions could
    /// read the answer on any other route.
    fn asker(&self, gateway: &GatewayId) -> Asker {
        if *gateway == self.member.gateway {
            return Asker::OwnRegion;
        }
        let linked = self.state.open_links.region_of(gateway);
        if linked == Some(&self.member.region) {
            return Asker::OwnRegion;
        }
        Asker::Other(linked.or_else(|| self.core.region_of_member(gateway)).cloned())
    }
}

pub(super) fn traced(asked: QuestionKey, trace: &Trace) -> Event {
    Event::Answer { asked, answer: pack(trace) }
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    serde_json::from_slice(body).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use antiphon_core::Incarnation;

    use super::*;

    #[test]
    fn an_answer_that_cannot_be_packed_is_declined_with_the_reason() {
        let unpacked = || {
            let (from, incarnation) = ("eu-2".parse().unwrap(), Incarnation(1));
            let asker = Asker::OwnRegion;
            Unpacked {
                asked: QuestionKey { from, incarnation, number: 1 },
                slot: Shares::default().admit(&asker, Topic::Advert, Duration::ZERO).unwrap(),
                asker,
                content: Content::Advert(None),
            }
        };
        let (sender, waiting) = mpsc::channel(1);
        let (shares, open) = (Shares::default(), BTreeMap::new());
        let answers = Answers { unpacked: sender, shares, last_ticket: 0, open };
        answers.pack(unpacked()).unwrap();
        assert_eq!(answers.pack(unpacked()).unwrap_err(), "too many open questions");
        drop(waiting);
        assert_eq!(answers.pack(unpacked()).unwrap_err(), "the gateway is stopping");
    }
}
