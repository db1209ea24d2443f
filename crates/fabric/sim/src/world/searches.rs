//! Clients that search for nodes as Antiphon's own client does, with its state machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{Event, RegionId};
use antiphon_reach::{
    Arrival, Asker, Dialogue as _, Finding, Heard, Origin, Outcome, Ping, Reply, RequestKind,
    Search, Sent, Silence, Step, Thoroughness, Wanted,
};
use antiphon_wire::{
    Filter, RequestId, Transport,
    reach::{self, Answer, Intent},
};

use super::{QueuedEvent, Slot, World, deliveries::Message};
use crate::{
    broker::{ConnectionId, SEARCHED_AGENT, Side},
    message::{CALLER, id_of, number_of},
    watch::{FinishedSearch, Question, SEARCH_TIMEOUT, SearchFilter},
};

/// The interval at which a question is offered again to a process that is paused.
const PAUSED_RETRY: Duration = Duration::from_millis(100);

/// The searches in progress, by the number of their first ping.
pub(super) type Searches = BTreeMap<u64, RunningSearch>;

/// A client that has not reached its verdict yet.
#[derive(Debug)]
pub(super) struct RunningSearch {
    state: Search,
    region: RegionId,
    ping: Question,
    filter: SearchFilter,
    thoroughness: Thoroughness,
    /// The numbers of all its discoveries.
    requests: Vec<u64>,
    /// The numbers of the pings in the current round.
    round: Vec<u64>,
    began: Duration,
    found: BTreeSet<String>,
    /// The time of the last wake-up that was scheduled.
    wake: Duration,
}

/// A client's question on its way to a gateway.
#[derive(Debug)]
pub(crate) struct ClientQuestion {
    request: u64,
    slot: Slot,
    connection: ConnectionId,
    question: reach::Question,
}

impl World {
    /// Makes the monitors of all brokers list the agent that searches look for.
    pub(crate) fn add_searched_agent(&mut self) {
        for broker in self.brokers.values_mut() {
            broker.agents.push(SEARCHED_AGENT);
        }
    }

    /// Begins a search of a client in this region, unless its broker is down.
    pub(crate) fn search(
        &mut self,
        region: &RegionId,
        ping: Question,
        filter: SearchFilter,
        thoroughness: Thoroughness,
    ) {
        if !self.serves_clients(region) {
            return;
        }
        self.watch.search_began(self.now, self.next_request + 1);
        let request = self.ping(region, &ping, &choria_filter(filter));
        let agent = ping.whom.agent().to_owned();
        let intent = Intent { caller: CALLER.to_owned(), agent, action: None };
        let asker = Asker { intent, ttl: ping.ttl, ..Asker::default() };
        let wanted = Wanted {
            filter: &choria_filter(filter),
            listed: None,
            timeout: SEARCH_TIMEOUT,
            window: false,
            thoroughness,
        };
        let search = RunningSearch {
            state: Search::new(asker, &wanted, self.sent(request, &ping), self.now),
            region: region.clone(),
            ping,
            filter,
            thoroughness,
            requests: vec![request],
            round: vec![request],
            began: self.now,
            found: BTreeSet::new(),
            wake: Duration::ZERO,
        };
        self.searches.insert(request, search);
        self.continue_search(request);
    }

    /// Returns true if a client has not reached its verdict yet.
    pub(crate) fn is_searching(&self) -> bool {
        !self.searches.is_empty()
    }

    /// Follows the steps of a search until it waits or ends.
    pub(super) fn continue_search(&mut self, request: u64) {
        let Some(mut search) = self.searches.remove(&request) else { return };
        loop {
            self.send_pings(&mut search);
            match search.state.step(self.now) {
                Step::Ask => self.ask_gateways(&mut search),
                Step::TestForWildcard => search.state.on_no_wildcard(),
                Step::WaitUntil(time) => {
                    if std::mem::replace(&mut search.wake, time) != time {
                        self.queue.add(time, QueuedEvent::SearchDue(request));
                    }
                    self.searches.insert(request, search);
                    return;
                }
                Step::End => match search.state.finish() {
                    Outcome::Done(finding) => return self.end_search(search, finding),
                    Outcome::Repeat => {
                        search.round.clear();
                        search.wake = Duration::ZERO;
                    }
                },
            }
        }
    }

    /// Notifies the searches whose clients have lost their broker, or messages from it.
    pub(super) fn interrupt_searches(&mut self, region: &RegionId) {
        for search in self.searches.values_mut().filter(|search| search.region == *region) {
            search.state.on_interruption();
        }
    }

    /// Passes a message on a reply subject to the search that listens there.
    pub(super) fn hand_to_search(&mut self, region: &RegionId, message: Message<'_>) {
        let at = self.now;
        let Some(request) = number_of(message.subject) else { return };
        let search = self.search_of(request).filter(|(_, search)| search.region == *region);
        let Some((first, search)) = search else { return };
        let transport = Transport::decode(message.payload.clone()).ok();
        let sender = transport.as_ref().and_then(Transport::sender);
        let origin = message.mark.and_then(|mark| mark.split_once('.')).map(|(region, gateway)| {
            Origin { region: region.to_owned(), gateway: gateway.to_owned() }
        });
        let reply = Reply { request: &request_id(request), sender, origin: origin.as_ref(), at };
        if search.state.on_reply(reply) == Heard::New {
            search.found.extend(sender.map(str::to_owned));
        }
        self.continue_search(first);
    }

    pub(super) fn on_client_question(&mut self, asked: Box<ClientQuestion>) {
        let ClientQuestion { request, slot, connection, .. } = *asked;
        let is_running = self.search_of(request).is_some();
        let process = self.process(slot);
        if process.connection != Some(connection) || !is_running {
            return;
        }
        if process.paused.is_some() {
            return self.after(PAUSED_RETRY, QueuedEvent::ClientAsks(asked));
        }
        self.catch_up(slot);
        match asked.question {
            reach::Question::Reach(question) => {
                let question = Box::new(question);
                self.handle(slot, Event::ClientAsked { question, reply_to: request.to_string() });
            }
            reach::Question::Names(question) => self.on_names_question(slot, request, question),
        }
    }

    pub(super) fn on_gateway_answer(&mut self, request: u64, answer: Answer) {
        if let Answer::Names(reach::NamesAnswer { page: Some(page), .. }) = &answer
            && let Some((first, _)) = self.search_of(request)
        {
            self.watch.names_received(first, page);
        }
        let now = self.now();
        if let Some((first, search)) = self.search_of(request) {
            let arrival = Arrival { at: now.mono, unix: now.unix.as_secs() };
            search.state.on_answer(&request_id(request), answer, arrival);
            self.continue_search(first);
        }
    }

    /// Returns the search that listens for the replies to a ping, with the number of its first one.
    fn search_of(&mut self, request: u64) -> Option<(u64, &mut RunningSearch)> {
        let found = self.searches.iter_mut().find(|(_, search)| search.round.contains(&request));
        found.map(|(first, search)| (*first, search))
    }

    /// Publishes a ping, and returns its number. Of a filter, nodes can only lack the agent.
    fn ping(&mut self, region: &RegionId, ping: &Question, filter: &Filter) -> u64 {
        if !filter.agent.is_empty() {
            self.agent_searches.insert(self.next_request + 1);
        }
        self.ask(region, ping)
    }

    /// Publishes the pings of a round.
    fn send_pings(&mut self, search: &mut RunningSearch) {
        while let Some(ping) = search.state.next_ping() {
            let filter = match &ping {
                Ping::Discovery => &choria_filter(search.filter),
                Ping::Check { filter, .. } => filter,
            };
            let request = self.ping(&search.region, &search.ping, filter);
            if ping == Ping::Discovery {
                search.requests.push(request);
            }
            search.round.push(request);
            search.state.on_sent(self.sent(request, &search.ping), self.now);
            if !self.serves_clients(&search.region) {
                search.state.on_interruption();
            }
        }
    }

    fn serves_clients(&self, region: &RegionId) -> bool {
        self.brokers.get(region).is_some_and(|broker| broker.up && !broker.deaf)
    }

    fn sent(&self, request: u64, ping: &Question) -> Sent {
        Sent {
            id: request_id(request),
            collective: ping.collective.clone(),
            messages: 1,
            at: self.now,
            kind: RequestKind::Discovery,
        }
    }

    fn ask_gateways(&mut self, search: &mut RunningSearch) {
        let question = search.state.question(self.now);
        let Some(request) = number_of(question.request().as_str()) else { return };
        let Some(broker) = self.brokers.get(&search.region) else { return };
        let mut listeners = broker.connected();
        listeners.retain(|slot| broker.side(*slot) == Side::Main);
        if listeners.is_empty() && broker.dead().is_empty() {
            search.state.on_silence(Silence::NoSubscriber, self.now);
        }
        for slot in listeners {
            let Some(connection) = self.process(slot).connection else { continue };
            let asked = ClientQuestion { request, slot, connection, question: question.clone() };
            let at = self.broker_arrival(slot, 1);
            self.queue.add(at, QueuedEvent::ClientAsks(Box::new(asked)));
        }
    }

    fn end_search(&mut self, search: RunningSearch, finding: Finding) {
        let RunningSearch { region, filter, thoroughness, requests, began, found, .. } = search;
        let mut judgement = antiphon_reach::Judgement::default();
        match finding {
            Finding::Judged(judged) => judgement = *judged,
            // These clients have had answers of gateways before.
            Finding::Unanswered(_) => judgement.add_unknown("no gateway answers"),
            Finding::Unneeded => {}
        }
        let period = began..self.now;
        let search =
            FinishedSearch { region, filter, thoroughness, requests, period, found, judgement };
        self.trace.verdict(&search);
        self.inspect_search(search);
    }
}

fn request_id(number: u64) -> RequestId {
    RequestId::try_from(id_of(number)).expect("32 hexadecimal characters")
}

fn choria_filter(filter: SearchFilter) -> Filter {
    match filter {
        SearchFilter::All => Filter::default(),
        SearchFilter::Agent => {
            Filter { agent: vec![SEARCHED_AGENT.to_owned()], ..Filter::default() }
        }
        SearchFilter::Pattern => Filter { identity: vec!["/./".to_owned()], ..Filter::default() },
    }
}
