//! Questions between gateways: those that operators ask other gateways through this one, and those
//! that other gateways ask this one.

mod folders;
mod forget;
mod packing;
mod shares;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_admin::{
    Answer, AnyQuestion, EXPLANATION_SCHEMA, NODE_CHANGES_SCHEMA, NODES_SCHEMA, RECORDS_SCHEMA,
    ReloadQuery, Report, Topic, TraceQuery,
    audit::AuditQuery,
    nodes::NodesQuery,
    orders::EFFECTS_SCHEMA,
    regions::REGIONS_SCHEMA,
    servers::{SERVERS_SCHEMA, ServersQuery},
};
use antiphon_core::{
    AdvertKey, AdvertKind, AskFailure, Event, ExplainQuery, Explanation, GatewayId, QuestionKey,
    RequestsQuery, RequestsView, Trace,
};
use antiphon_wire::{EventSubject, reach::NamesQuery};
use bytes::Bytes;
use tokio::sync::{
    mpsc::{self, error::TrySendError},
    oneshot, watch,
};

pub(super) use self::packing::unpack;
use self::{
    folders::Folders,
    packing::{Unpacked, Work, awaited, blocking, pack, pack_all, ready, without_folders},
    shares::{Asker, Shares},
};
use super::{EncodedQuestion, Shell, ShellHandle};
use crate::{config::Config, servers::Servers};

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
    folders: watch::Sender<Folders>,
    servers: Servers,
    last_ticket: u64,
    open: BTreeMap<u64, oneshot::Sender<Result<Bytes, AskFailure>>>,
}

/// Creates the list of open questions, and the task that packs answers for the shell.
pub(crate) fn answers(
    shell: ShellHandle,
    config: &Config,
) -> (Answers, impl Future<Output = ()> + use<>) {
    let (unpacked, queue) = mpsc::channel(UNPACKED_LEN_MAX);
    let (folders, hidden) = watch::channel(Folders::of(config));
    let answers = Answers {
        unpacked,
        shares: Shares::default(),
        folders,
        servers: Servers::default(),
        last_ticket: 0,
        open: BTreeMap::new(),
    };
    (answers, pack_all(queue, hidden, shell))
}

/// Returns the event that answers a question with the result of its trace.
pub(super) fn traced(asked: QuestionKey, trace: &Trace) -> Event {
    Event::Answer { asked, answer: pack(trace) }
}

impl Answers {
    /// Hides the folders of another configuration from now on.
    pub(super) fn configure(&self, config: &Config) {
        self.folders.send_replace(Folders::of(config));
    }

    pub(super) fn begin(
        &mut self,
        question: EncodedQuestion,
        answer: oneshot::Sender<Result<Bytes, AskFailure>>,
    ) -> Event {
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        self.open.insert(ticket, answer);
        let EncodedQuestion { to, topic, body, timeout } = question;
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
        let prepared = self.prepare(&asked, topic, body);
        prepared.unwrap_or_else(|reason| Some(Event::Answer { asked, answer: Err(reason) }))
    }

    /// Copies the data for an answer, and has it packed by a task. Returns the event that the question
    /// causes, if any.
    fn prepare(
        &mut self,
        asked: &QuestionKey,
        topic: &str,
        body: &Bytes,
    ) -> Result<Option<Event>, String> {
        let topic = Topic::named(topic).ok_or("unknown topic")?;
        let (asker, now) = (self.asker(&asked.from), self.clock.now());
        let slot = self.answers.shares.admit(&asker, topic, now.mono)?;
        let mut event = None;
        let work = match topic.read(body).map_err(|error| error.to_string())? {
            AnyQuestion::Report(query) if asker == Asker::OwnRegion => {
                ready(&query, *self.report())
            }
            AnyQuestion::Report(_) => without_folders(
                self.report_for(&asker),
                self.answers.folders.borrow().with_policies(&self.state.policy),
            ),
            AnyQuestion::Advert(query) => {
                let key = AdvertKey { gateway: asked.from.clone(), kind: AdvertKind::Topology };
                ready(&query, self.core.advert_stamp(&key))
            }
            AnyQuestion::Trace(TraceQuery { to, timeout }) => {
                let timeout = timeout.min(TRACE_TIMEOUT_MAX);
                return Ok(Some(Event::Trace { asked: asked.clone(), to, timeout }));
            }
            AnyQuestion::Requests(query) => ready(&query, self.requests_for(&asker, &query)),
            AnyQuestion::Explain(query) => ready(&query, self.explain(&query)?),
            AnyQuestion::Nodes(query) => {
                let nodes = Arc::clone(&self.nodes);
                let answer = self.answer_with(NODES_SCHEMA, query);
                blocking::<NodesQuery>(move || answer.map(|query| nodes.page(&query)))
            }
            AnyQuestion::MissedNodes(query) => {
                let nodes = Arc::clone(&self.nodes);
                blocking::<NamesQuery>(move || nodes.names(&query))
            }
            AnyQuestion::Audit(query) => {
                let audit = self.audit.clone();
                awaited::<AuditQuery>(async move { audit.page(query).await })
            }
            AnyQuestion::NodeChanges(query) => {
                let changes = self.core.node_changes(&query, now);
                ready(&query, self.answer_with(NODE_CHANGES_SCHEMA, changes))
            }
            AnyQuestion::Servers(_) => self.servers()?,
            AnyQuestion::Regions(query) if query.entries && asker != Asker::OwnRegion => {
                return Err("only the gateways of its region get the entries".to_owned());
            }
            AnyQuestion::Regions(query) => {
                ready(&query, self.answer_with(REGIONS_SCHEMA, self.regions_view(&query)))
            }
            AnyQuestion::Effects(query) if query.orders.is_empty() && asker == Asker::OwnRegion => {
                ready(&query, self.answer_with(EFFECTS_SCHEMA, self.gateways_to_ask()))
            }
            AnyQuestion::Effects(query) => {
                ready(&query, self.answer_with(EFFECTS_SCHEMA, self.order_effects(&query)))
            }
            AnyQuestion::Forget(query) => {
                let forgotten = self.forget(&asker, &query)?;
                event = forgotten.event;
                ready(&query, forgotten.nodes)
            }
            AnyQuestion::ForgetGateway(query) => {
                event = Some(self.forget_gateway(&asker, &query)?);
                ready(&query, ())
            }
            AnyQuestion::Reload(query) => self.reload_for(&asked.from, &asker, query)?,
        };
        self.answers.pack(Unpacked { asked: asked.clone(), asker, work, slot })?;
        Ok(event)
    }

    /// Returns the work for the facts about our broker's servers.
    fn servers(&self) -> Result<Work, &'static str> {
        let monitors = self.interest.as_ref().ok_or("[broker] monitors is empty")?.monitors();
        let (servers, clock) = (self.answers.servers.clone(), self.clock);
        let answer = self.answer_with(SERVERS_SCHEMA, ());
        Ok(awaited::<ServersQuery>(async move {
            let facts = servers.read(&monitors, clock).await;
            Ok(answer.map(|()| facts))
        }))
    }

    /// Returns the work for a reload that an operator requests through the gateway `from`.
    fn reload_for(
        &self,
        from: &GatewayId,
        asker: &Asker,
        mut query: ReloadQuery,
    ) -> Result<Work, &'static str> {
        if *asker != Asker::OwnRegion {
            return Err("only a gateway of its region that has a link to it may request a reload");
        }
        if *from != self.member.gateway {
            query.by = format!("{}, through {from}", query.by.escape_debug());
        }
        let reloads = self.reloadable.orders.clone();
        let reload = async move { reloads.reload(query).await.map_err(|gone| gone.to_string()) };
        Ok(awaited::<ReloadQuery>(reload))
    }

    /// Returns the report, without requests that the asker may not see.
    fn report_for(&mut self, asker: &Asker) -> Box<Report> {
        let mut report = self.report();
        if let Asker::Other(region) = asker
            && self.config.shows_only_involved
        {
            report.core.keep_involving(region.as_ref());
            report.daemon.troubles.refusals.retain(|refusal| refusal.place != "caller");
            let examples = &report.core.examples;
            report.daemon.troubles.revoked_requests.retain(|request| {
                examples.iter().any(|example| example.dropped.request.as_ref() == Some(request))
            });
        }
        report
    }

    /// Returns the records of requests that the asker may see.
    fn requests_for(&self, asker: &Asker, query: &RequestsQuery) -> Answer<RequestsView> {
        let Asker::Other(region) = asker else { return self.requests(query) };
        let limit = query.limit.min(RECORDS_MAX);
        if !self.config.shows_only_involved {
            return self.requests(&RequestsQuery { limit, ..query.clone() });
        }
        let mut answer = self.requests(&RequestsQuery { limit: RECORDS_MAX, ..query.clone() });
        answer.content.keep_involving(region.as_ref());
        answer.content.requests.truncate(limit);
        answer
    }

    /// Returns the records of requests.
    pub(crate) fn requests(&self, query: &RequestsQuery) -> Answer<RequestsView> {
        let now = self.clock.now();
        let records = RequestsView { uptime: Some(now.mono), ..self.core.requests(query, now) };
        self.answer_with(RECORDS_SCHEMA, records)
    }

    /// Explains what the gateway would decide about a message. If our region signs it for a caller
    /// of a region with another CA, adds the caller id that our nodes will see.
    pub(crate) fn explain(&self, asked: &ExplainQuery) -> Result<Answer<Explanation>, String> {
        let mut explanation =
            self.core.explain(asked, self.clock.now()).map_err(|error| error.to_string())?;
        let (from, ours) = (&explanation.from, &self.config.region);
        let vouch = self.verifiers.vouching().filter(|vouching| vouching.concerns(from));
        // Events of nodes have no caller.
        let is_event = EventSubject::is_legal(&explanation.subject);
        if let Some(vouch) = vouch.filter(|_| from != ours && !is_event) {
            let vouched = vouch.describe(from, explanation.caller.as_deref());
            let here = explanation.candidates.iter_mut();
            for candidate in
                here.filter(|candidate| candidate.region == *ours && candidate.rejection.is_none())
            {
                let detail = match &mut candidate.arrival {
                    Some(arrival) => &mut arrival.detail,
                    None => &mut candidate.detail,
                };
                *detail = format!("{detail}; {vouched}");
            }
        }
        Ok(self.answer_with(EXPLANATION_SCHEMA, explanation))
    }

    pub(super) fn answer_with<T>(&self, schema: &str, content: T) -> Answer<T> {
        Answer {
            schema: schema.to_owned(),
            at: self.clock.now().unix,
            fabric: self.config.fabric.clone(),
            region: self.member.region.clone(),
            gateway: self.member.gateway.clone(),
            content,
        }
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

#[cfg(test)]
mod tests {
    use antiphon_admin::AdvertQuery;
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
                work: ready(&AdvertQuery, None),
            }
        };
        let (sender, waiting) = mpsc::channel(1);
        let (shares, open) = (Shares::default(), BTreeMap::new());
        let answers = Answers {
            unpacked: sender,
            shares,
            folders: watch::Sender::default(),
            servers: Servers::default(),
            last_ticket: 0,
            open,
        };
        answers.pack(unpacked()).unwrap();
        assert_eq!(answers.pack(unpacked()).unwrap_err(), "too many open questions");
        drop(waiting);
        assert_eq!(answers.pack(unpacked()).unwrap_err(), "the gateway is stopping");
    }
}
