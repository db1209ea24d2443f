//! Gateways with planted defects: wrappers that change the events and the actions of the real state
//! machine.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use antiphon_core::{
    Accept, Ack, Action, Advert, AdvertContent, AdvertKey, Body, Control, DialTarget, Epoch, Event,
    Frame, FromBroker, Gateway, GatewayId, LinkFact, LinkId, LinkOrder, Malformed, Now, OriginKey,
    Outcome, Receipts, RegionId, Relayed, Sequenced, Snapshot, Target, policy::Rules,
};
use antiphon_sim::Machine;

use crate::defects::Defect;

/// A gateway with a defect.
#[derive(Debug)]
pub(crate) struct Mutant {
    defect: Defect,
    region: RegionId,
    machine: Gateway,
    count: u64,
    newest: BTreeMap<AdvertKey, u64>,
    peers: BTreeMap<LinkId, GatewayId>,
    sessions: BTreeMap<GatewayId, Session>,
    published: VecDeque<Action>,
    was_down: bool,
    /// The links whose pings are answered at once, in place of the peer.
    pretended: BTreeSet<LinkId>,
    /// The nonce of the last ping on each link.
    pings: BTreeMap<LinkId, u64>,
    keys: BTreeMap<GatewayId, OriginKey>,
    /// The region that first advertised each gateway name, and the one that then took it.
    names: BTreeMap<GatewayId, Vec<RegionId>>,
}

/// The frames that were sent to one peer.
#[derive(Debug, Default)]
struct Session {
    epoch: Epoch,
    last: VecDeque<(u64, Arc<Frame>)>,
    /// The number of frames that the state machine does not know about.
    extra: u64,
}

/// The number of frames or messages that are sent again.
const AGAIN: usize = 5;

impl Mutant {
    pub(crate) fn new(defect: Defect, region: RegionId, machine: Gateway) -> Self {
        Self {
            defect,
            region,
            machine,
            count: 0,
            newest: BTreeMap::new(),
            peers: BTreeMap::new(),
            sessions: BTreeMap::new(),
            published: VecDeque::new(),
            was_down: false,
            pretended: BTreeSet::new(),
            pings: BTreeMap::new(),
            keys: BTreeMap::new(),
            names: BTreeMap::new(),
        }
    }

    /// Returns true at every hundredth call.
    fn now_and_then(&mut self) -> bool {
        self.every(100)
    }

    fn every(&mut self, turns: u64) -> bool {
        self.count += 1;
        self.count.is_multiple_of(turns)
    }

    /// Changes an event before the state machine handles it. Returns `None` to hide the event.
    fn twist_event(&mut self, event: Event, now: Now) -> Option<Event> {
        Some(match (self.defect, event) {
            (Defect::AcceptsOldAdverts, Event::Link(LinkFact::FromPeer { link, message })) => {
                Event::Link(LinkFact::FromPeer { link, message: self.renew(message) })
            }
            (
                Defect::ResendsInANewEpoch | Defect::RefusesItsOwn | Defect::ClosesSilentLinks,
                Event::LinkUp { link, peer, dialed },
            ) => {
                self.peers.insert(link, peer.gateway.clone());
                Event::LinkUp { link, peer, dialed }
            }
            (Defect::ResendsInANewEpoch, Event::Link(LinkFact::FromPeer { link, message })) => {
                Event::Link(LinkFact::FromPeer { link, message: self.conceal(link, message) })
            }
            (Defect::KeepsDeadLinks, Event::LinkDown { link, .. }) => {
                self.pretended.insert(link);
                return None;
            }
            (Defect::TakesFarForNear, Event::Link(LinkFact::Pong { link, connection, nonce })) => {
                if self.pings.get(&link) != Some(&nonce) {
                    self.pretended.insert(link);
                }
                Event::Link(LinkFact::Pong { link, connection, nonce })
            }
            (Defect::IgnoresAcceptRules, Event::PolicyApplied { mut policy }) => {
                policy.accept = Rules::default();
                Event::PolicyApplied { policy }
            }
            (Defect::IgnoresExportRules, Event::PolicyApplied { mut policy }) => {
                policy.export = Rules::default();
                Event::PolicyApplied { policy }
            }
            (Defect::PrunesOnPartialFilters, Event::Link(LinkFact::FromPeer { link, message })) => {
                Event::Link(LinkFact::FromPeer { link, message: completed(message) })
            }
            (
                Defect::ForgetsVisited,
                Event::Link(LinkFact::Frame {
                    link,
                    arrived: Sequenced { epoch, number, weight, frame },
                }),
            ) => {
                let frame = frame.map(|mut frame| {
                    frame.hop.visited.clear();
                    frame
                });
                Event::Link(LinkFact::Frame {
                    link,
                    arrived: Sequenced { epoch, number, weight, frame },
                })
            }
            (Defect::BelievesOrigins, Event::Link(LinkFact::FromPeer { link, message })) => {
                self.learn_keys(adverts_in(&message));
                Event::Link(LinkFact::FromPeer { link, message })
            }
            (
                Defect::BelievesReports | Defect::BelievesDrops | Defect::VouchesForPeers,
                Event::Originated { advert },
            ) => {
                self.learn_keys(std::slice::from_ref(&advert));
                Event::Originated { advert }
            }
            (_, Event::Link(LinkFact::FromPeer { link, message: Control::Receipts(receipts) }))
                if self.believes(&receipts) =>
            {
                Event::Link(LinkFact::FromPeer { link, message: self.sign_as_ours(receipts) })
            }
            (Defect::BelievesNames, Event::Link(LinkFact::FromPeer { link, message })) => {
                for draft in adverts_in(&message).iter().map(|advert| &advert.draft) {
                    let regions = self.names.entry(draft.gateway.clone()).or_default();
                    if regions.len() < 2 && !regions.contains(&draft.region) {
                        regions.push(draft.region.clone());
                    }
                }
                Event::Link(LinkFact::FromPeer { link, message })
            }
            (Defect::BelievesDates, Event::Link(LinkFact::FromPeer { link, message })) => {
                Event::Link(LinkFact::FromPeer { link, message: redated(message, now) })
            }
            (Defect::BelievesOrigins, Event::Link(LinkFact::Frame { link, mut arrived })) => {
                if let Ok(frame) = &mut arrived.frame {
                    frame.origin = self.keys.get(&frame.end.creator.gateway).copied();
                }
                Event::Link(LinkFact::Frame { link, arrived })
            }
            (Defect::BelievesWeights, Event::Link(LinkFact::Frame { link, mut arrived })) => {
                let weight = arrived.frame.as_ref().map_or(0, |frame| frame.weight());
                arrived.weight = arrived.weight.max(weight);
                Event::Link(LinkFact::Frame { link, arrived })
            }
            (Defect::RefusesItsOwn, Event::Link(LinkFact::Frame { link, mut arrived })) => {
                let passes = |frame: &Frame| {
                    frame.end.creator.region == self.region && frame.end.to != self.region
                };
                if arrived.frame.as_ref().is_ok_and(|frame| passes(frame)) && !self.is_sibling(link)
                {
                    arrived.frame = Err(Malformed { reason: "transit".to_owned() });
                }
                Event::Link(LinkFact::Frame { link, arrived })
            }
            (Defect::ForgetsTheMark, Event::FromBroker(message)) => {
                Event::FromBroker(FromBroker { mark: None, ..message })
            }
            (Defect::IgnoresItsCredit, Event::Link(LinkFact::FromPeer { link, message })) => {
                Event::Link(LinkFact::FromPeer { link, message: granted_all(message) })
            }
            (
                Defect::MissesCredit,
                Event::Link(LinkFact::FromPeer { link, message: Control::Ack(ack) }),
            ) => Event::Link(LinkFact::FromPeer {
                link,
                message: Control::Ack(Ack { granted: 0, ..ack }),
            }),
            (Defect::NeverRejoins, Event::BrokerDown) => {
                self.was_down = true;
                Event::BrokerDown
            }
            (Defect::NeverRejoins, Event::BrokerUp(_)) if self.was_down => return None,
            (_, event) => event,
        })
    }

    /// Returns true if a link leads to a gateway of the same region.
    fn is_sibling(&self, link: LinkId) -> bool {
        let peer = self.peers.get(&link).map(GatewayId::as_str);
        let region = peer.and_then(|name| name.rsplit_once('-')).map(|(region, _)| region);
        region == Some(self.region.as_str())
    }

    /// Returns true if a new link is refused, because another region has taken the name of its
    /// gateway.
    fn refuses(&self, event: &Event) -> bool {
        let Event::LinkUp { peer, .. } = event else { return false };
        let owner = self.names.get(&peer.gateway).and_then(|regions| regions.last());
        self.defect == Defect::BelievesNames && owner.is_some_and(|owner| *owner != peer.region)
    }

    /// Returns true if the defect is to trust these receipts like those of our region.
    fn believes(&self, receipts: &Receipts) -> bool {
        match self.defect {
            Defect::BelievesReports => receipts.said_by.is_some(),
            Defect::BelievesDrops => receipts.said_by.is_none(),
            Defect::VouchesForPeers => receipts.said_by.as_ref() == Some(&self.region),
            _ => false,
        }
    }

    /// Returns receipts as if a gateway of our region had signed them.
    fn sign_as_ours(&self, receipts: Receipts) -> Control {
        let (to, limit) = (receipts.to.clone(), receipts.limit);
        let message = Control::Receipts(Receipts { said_by: None, ..receipts });
        let (message, origin) = (Some(Box::new(message)), self.keys.values().next().copied());
        Control::Relayed(Relayed { to, limit, message, origin, sealed: None })
    }

    fn learn_keys(&mut self, adverts: &[Advert]) {
        for advert in adverts {
            if let AdvertContent::Topology(topology) = &advert.draft.content {
                let key = topology.origin_key.map(|key| (advert.draft.gateway.clone(), key));
                self.keys.extend(key);
            }
        }
    }

    /// Gives adverts a newer stamp than all earlier ones.
    fn renew(&mut self, message: Control) -> Control {
        let Control::Adverts { mut adverts, answered } = message else { return message };
        for advert in &mut adverts {
            let newest = self.newest.entry(advert.draft.key()).or_default();
            *newest += 1;
            advert.draft.stamp.incarnation.0 = u64::MAX / 2;
            advert.draft.stamp.version = *newest;
        }
        Control::Adverts { adverts, answered }
    }

    /// Hides the frames that the state machine does not know about.
    fn conceal(&self, link: LinkId, message: Control) -> Control {
        let session = self.peers.get(&link).and_then(|peer| self.sessions.get(peer));
        let hide = |epoch, next: u64| match session {
            Some(session) if session.epoch == epoch => next.saturating_sub(session.extra),
            _ => next,
        };
        match message {
            Control::Ack(ack) => Control::Ack(Ack { next: hide(ack.epoch, ack.next), ..ack }),
            Control::Accept(accept) => {
                let next = accept.next.map(|next| hide(accept.epoch, next));
                Control::Accept(Accept { next, ..accept })
            }
            message => message,
        }
    }

    /// Removes or repeats one identity in every fifth list.
    fn miscount(&mut self, frame: Arc<Frame>) -> Arc<Frame> {
        let mut twisted = (*frame).clone();
        let Body::Request(request) = &mut twisted.end.body else { return frame };
        let Target::Directed { identities } = &mut request.target else { return frame };
        if identities.len() < 2 || !self.every(5) {
            return frame;
        }
        let last = identities.pop();
        if self.defect == Defect::DoublesAnIdentity {
            identities.extend(last.iter().chain(&last).cloned());
        }
        Arc::new(twisted)
    }

    /// Answers pings in place of the peer.
    fn pretend(&mut self, actions: &[Action], now: Now) -> Vec<Action> {
        let mut more = Vec::new();
        for action in actions {
            if let Action::Link(LinkOrder::Ping { link, connection, nonce }) = action
                && self.pretended.contains(link)
            {
                let (link, connection, nonce) = (*link, *connection, *nonce);
                more.extend(
                    self.machine
                        .handle(Event::Link(LinkFact::Pong { link, connection, nonce }), now),
                );
            }
        }
        more
    }

    /// Sends the last frames of the previous session first. Returns the number of frames that the
    /// state machine does not know about.
    fn resend(&mut self, link: LinkId, epoch: Epoch, actions: &mut Vec<Action>) -> u64 {
        let Some(peer) = self.peers.get(&link) else { return 0 };
        let session = self.sessions.entry(peer.clone()).or_default();
        if session.epoch != epoch {
            session.extra = session.last.len() as u64;
            session.epoch = epoch;
            for (number, (weight, frame)) in (0..).zip(session.last.drain(..)) {
                actions.push(Action::Link(LinkOrder::Send {
                    link,
                    sequenced: Sequenced { epoch, number, weight, frame },
                }));
            }
        }
        session.extra
    }

    fn remember(&mut self, link: LinkId, weight: u64, frame: Arc<Frame>) {
        let Some(peer) = self.peers.get(&link) else { return };
        let session = self.sessions.entry(peer.clone()).or_default();
        session.last.push_back((weight, frame));
        if session.last.len() > AGAIN {
            session.last.pop_front();
        }
    }

    /// Changes an action before it is executed.
    fn twist_action(&mut self, action: Action, actions: &mut Vec<Action>) {
        match (self.defect, action) {
            (Defect::PublishesTwice, action @ Action::Publish { .. }) => {
                if self.now_and_then() {
                    actions.push(action.clone());
                }
                actions.push(action);
            }
            (Defect::KeepsItsStartTime, Action::Originate { mut draft }) => {
                self.count = self.count.max(draft.stamp.incarnation.0);
                draft.stamp.incarnation.0 = self.count;
                actions.push(Action::Originate { draft });
            }
            (Defect::LosesFrames, action @ Action::Publish { .. }) => {
                if !self.now_and_then() {
                    actions.push(action);
                }
            }
            (Defect::RepublishesOnReconnect, action @ Action::Publish { .. }) => {
                self.published.push_back(action.clone());
                if self.published.len() > AGAIN {
                    self.published.pop_front();
                }
                actions.push(action);
            }
            (
                Defect::TellsLies,
                Action::Link(LinkOrder::Control { link, message: Control::Receipts(mut all) }),
            ) => {
                all.receipts.iter_mut().for_each(|one| one.outcome = Outcome::Delivered);
                actions.push(Action::Link(LinkOrder::Control {
                    link,
                    message: Control::Receipts(all),
                }));
            }
            (Defect::TrustsFilters, Action::Link(LinkOrder::Control { link, message })) => {
                actions.push(Action::Link(LinkOrder::Control { link, message: listed(message) }));
            }
            (
                Defect::ResendsInANewEpoch,
                Action::Link(LinkOrder::Send {
                    link,
                    sequenced: Sequenced { epoch, number, weight, frame },
                }),
            ) => {
                let number = number + self.resend(link, epoch, actions);
                self.remember(link, weight, Arc::clone(&frame));
                actions.push(Action::Link(LinkOrder::Send {
                    link,
                    sequenced: Sequenced { epoch, number, weight, frame },
                }));
            }
            (
                Defect::LosesAnIdentity | Defect::DoublesAnIdentity,
                Action::Link(LinkOrder::Send {
                    link,
                    sequenced: Sequenced { epoch, number, weight, frame },
                }),
            ) => {
                let frame = self.miscount(frame);
                let weight = weight.max(frame.weight());
                actions.push(Action::Link(LinkOrder::Send {
                    link,
                    sequenced: Sequenced { epoch, number, weight, frame },
                }));
            }
            (
                Defect::SkipsANumber,
                Action::Link(LinkOrder::Send {
                    link,
                    sequenced: Sequenced { epoch, number, weight, frame },
                }),
            ) => {
                let number = number + u64::from(self.now_and_then());
                actions.push(Action::Link(LinkOrder::Send {
                    link,
                    sequenced: Sequenced { epoch, number, weight, frame },
                }));
            }
            (Defect::ClosesSilentLinks, Action::Suspect { gateway, suspect: true }) => {
                let link = self.peers.iter().rfind(|(_, peer)| **peer == gateway);
                actions.extend(link.map(|(link, _)| {
                    Action::Link(LinkOrder::CloseLink { link: *link, reason: "silent".to_owned() })
                }));
            }
            (
                Defect::TakesFarForNear,
                Action::Link(LinkOrder::Ping { link, connection, nonce }),
            ) => {
                self.pings.insert(link, nonce);
                actions.push(Action::Link(LinkOrder::Ping { link, connection, nonce }));
            }
            (Defect::SpokesWaitForGossip, Action::Dial { target: DialTarget::Member { .. } })
                if self.region.as_str().starts_with('s') => {}
            (_, action) => actions.push(action),
        }
    }
}

/// Changes a message so that it grants unlimited credit.
fn granted_all(message: Control) -> Control {
    const PLENTY: u64 = u64::MAX;
    match message {
        Control::Accept(accept) => Control::Accept(Accept { granted: PLENTY, ..accept }),
        Control::Ack(ack) => Control::Ack(Ack { granted: PLENTY, ..ack }),
        message => message,
    }
}

fn adverts_in(message: &Control) -> &[Advert] {
    if let Control::Adverts { adverts, .. } = message { adverts } else { &[] }
}

/// Gives adverts the current date.
fn redated(message: Control, now: Now) -> Control {
    let Control::Adverts { mut adverts, answered } = message else { return message };
    adverts.iter_mut().for_each(|advert| advert.draft.made = Some(now.unix));
    Control::Adverts { adverts, answered }
}

/// Removes from receipts that nodes are not listed.
fn listed(message: Control) -> Control {
    match message {
        Control::Receipts(mut all) => {
            let unlisted = all.receipts.iter_mut().filter(|one| one.outcome == Outcome::Unlisted);
            unlisted.for_each(|one| one.outcome = Outcome::Delivered);
            Control::Receipts(all)
        }
        Control::Relayed(relayed) => {
            let message = relayed.message.map(|message| Box::new(listed(*message)));
            Control::Relayed(Relayed { message, ..relayed })
        }
        message => message,
    }
}

/// Marks all filters as complete.
fn completed(message: Control) -> Control {
    let Control::Adverts { mut adverts, answered } = message else { return message };
    for advert in &mut adverts {
        if let AdvertContent::Hints(hints) = &mut advert.draft.content {
            Arc::make_mut(hints).collectives.values_mut().for_each(|one| one.complete = true);
        }
    }
    Control::Adverts { adverts, answered }
}

impl Machine for Mutant {
    fn handle(&mut self, event: Event, now: Now) -> Vec<Action> {
        let again =
            self.defect == Defect::RepublishesOnReconnect && matches!(event, Event::BrokerUp(_));
        if let Event::LinkUp { link, .. } = event
            && self.refuses(&event)
        {
            let reason = "the name is taken".to_owned();
            return vec![Action::Link(LinkOrder::CloseLink { link, reason })];
        }
        let Some(event) = self.twist_event(event, now) else { return Vec::new() };
        let mut actions = if again { self.published.drain(..).collect() } else { Vec::new() };
        let ordered = self.machine.handle(event, now);
        let more = self.pretend(&ordered, now);
        for action in ordered.into_iter().chain(more) {
            self.twist_action(action, &mut actions);
        }
        actions
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.machine.next_deadline()
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.machine.snapshot(now)
    }

    fn gateway(&self) -> Option<&Gateway> {
        // Only these defects are detected by the records of requests, or by the effect of a receipt.
        matches!(self.defect, Defect::TrustsFilters | Defect::BelievesDrops)
            .then_some(&self.machine)
    }

    fn publishes_after_leaving(&self) -> Duration {
        if self.defect == Defect::PublishesTooSoon {
            Duration::ZERO
        } else {
            self.machine.publishes_after_leaving()
        }
    }
}
