//! The gateway state machine.
//!
//! [`Gateway`] passes events to its parts and wakes them, answers the driver, moves messages
//! through batches and queues, carries traces and operators' questions, and drains.
//!
//! | module | contents |
//! |---|---|
//! | `steps` | the steps that follow each event, in order, with their deadlines |
//! | `parts` | the parts that own their state. The other modules connect them |
//! | `message` | the path of a message, from the broker to a link and back |
//! | `clients` | a client's question about its request, which starts a count and gets an answer |
//! | `region` | connects the broker, the siblings and the hints with each other and with the ledger |
//! | `fabric` | links and their health, peers, gossip, adverts, topology, spokes, expected regions, draining |
//! | `rules` | applies changes of the policy, the orders and the signed list to links, members and waiting messages |
//! | `reconfigure` | updates the parts that keep a copy of a setting, at a reload |
//! | `operator` | explanations, traces, questions and the snapshot |

mod alarms;
mod clients;
mod fabric;
mod message;
mod operator;
mod parts;
mod reconfigure;
mod region;
mod rules;
mod steps;
mod task;

use std::{collections::BTreeMap, fmt, time::Duration};

use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use self::{
    alarms::Alarms,
    fabric::{Fabric, adverts::Adverts, drain::Drain, gossip::Gossip, peers::Peers},
    message::Traffic,
    operator::{
        probes::Probes,
        questions::{Ask, Questions},
    },
    parts::{
        broker::Broker,
        counting::Counting,
        hints::Hinting,
        ledger::Ledger,
        members::Members,
        nodes::KnownNodes,
        rules::{Rules, verification::VerifiedCaller},
        siblings::Siblings,
        view::FabricView,
    },
};
use crate::{
    Action, Config, Creator, DialFailure, DialTarget, Event, GatewayState, LinkId, Now, RegionId,
};

/// The state machine of one gateway: what it knows, and every decision that it makes.
///
/// No input makes it fail or panic. Everything that it keeps is bounded; see [`crate::Limits`].
pub struct Gateway {
    /// The configuration. Its `federation` also has the names that follow from the list of regions.
    config: Config,
    /// The names for federated clients as they are configured.
    declared_federation: BTreeMap<String, RegionId>,
    me: Creator,
    state: GatewayState,
    /// Random source, used only for dial backoff and for the phase of the pings.
    rng: ChaCha8Rng,
    /// The connection to our broker, and our place in its queue groups.
    broker: Broker,
    /// The other gateways on our broker.
    siblings: Siblings,
    /// The links that carry gossip, and the addresses that gossip and adverts report.
    gossip: Gossip,
    /// The gateways with a known address, and when to dial each of them.
    members: Members,
    /// Gateways that this one has links with, and the sessions over these links.
    peers: Peers,
    /// The adverts of all gateways, and their exchange with the peers.
    adverts: Adverts,
    /// The routes that follow from the adverts, and the place of this gateway among the others.
    fabric: Fabric,
    /// The hints about which nodes are in which region.
    hints: Hinting,
    /// The nodes of our region that should answer.
    nodes: KnownNodes,
    /// The messages that this gateway holds.
    traffic: Traffic,
    /// The outcome of each message.
    ledger: Ledger,
    /// The counts of the replies to discoveries.
    counting: Counting,
    /// The rules for requests: the policy, the orders of operators, and verified callers.
    rules: Rules,
    alarms: Alarms,
    drain: Option<Drain>,
    questions: Questions,
    probes: Probes,
    /// See [`Gateway::next_deadline`].
    deadline: Option<Duration>,
    /// The time of the event that is being handled, or of the last one.
    now: Now,
    /// The actions for the event that is being handled, in order. Empty between two events.
    actions: Vec<Action>,
}

/// Returns the [`FabricView`] of a gateway. Unlike [`Gateway::view`], it borrows only the fields that
/// the view shows, so that a part can change meanwhile.
macro_rules! view {
    ($gateway:expr) => {
        $crate::gateway::parts::view::FabricView {
            config: &$gateway.config,
            me: &$gateway.me,
            adverts: &$gateway.adverts,
            fabric: &$gateway.fabric,
            peers: &$gateway.peers,
            now: $gateway.now,
        }
    };
}
pub(crate) use view;

impl Gateway {
    /// Returns a gateway that has just started. `seed` is for its random source, which sets only
    /// dial backoff and the phase of the pings.
    #[must_use]
    pub fn new(config: Config, seed: u64, now: Now) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let me = Creator {
            region: config.region.clone(),
            gateway: config.gateway.clone(),
            incarnation: config.incarnation,
        };
        let mut gateway = Self {
            declared_federation: config.federation.clone(),
            state: GatewayState::Starting,
            broker: Broker::new(&config),
            siblings: Siblings::new(&config, now.mono),
            gossip: Gossip::new(now.mono),
            members: Members::new(&config),
            peers: Peers::new(&config, &mut rng),
            adverts: Adverts::new(&config),
            fabric: Fabric::new(&config),
            hints: Hinting::new(&config, now.mono),
            nodes: KnownNodes::default(),
            traffic: Traffic::new(&config),
            ledger: Ledger::new(me.clone(), &config),
            counting: Counting::default(),
            rules: Rules::new(&config, now),
            alarms: Alarms::default(),
            drain: None,
            questions: Questions::default(),
            probes: Probes::default(),
            deadline: Some(now.mono),
            now,
            actions: Vec::new(),
            rng,
            config,
            me,
        };
        gateway.config.federation = gateway.federation_names();
        gateway
    }

    /// Advances the machine by one event and returns what the driver must do, in order.
    ///
    /// The event itself is handled first. Then the steps in `steps.rs` update everything that
    /// depends on it or on the time. Never blocks, fails or panics, whatever the event contains.
    /// `now.mono` must not go backwards.
    pub fn handle(&mut self, event: Event, now: Now) -> Vec<Action> {
        if let Event::ClientAsked { question, reply_to } = event {
            return self.answer_client(question, reply_to, now);
        }
        self.set_time(now);
        let is_sign_of_life = matches!(&event, Event::Link(fact) if fact.is_sign_of_life());
        let is_gathering = matches!(&event, Event::FromBroker(message)
            if message.more || !self.traffic.reply_batches.is_empty());
        let next_unit = self.ledger.account().next_unit();
        self.on_event(event);
        let was_only_gathered = is_gathering
            && self.actions.is_empty()
            && self.ledger.account().next_unit() == next_unit;
        if was_only_gathered && !self.is_due(now.mono) {
            self.settle_soon();
        } else if !is_sign_of_life || !self.is_settled(now.mono) {
            self.settle();
        }
        std::mem::take(&mut self.actions)
    }

    /// Returns when `handle(Event::Tick, ..)` next has work, as `now.mono`, or `None` if only other
    /// events can cause work. The work may no longer be needed by then.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Duration> {
        self.deadline
    }

    /// Returns true if this gateway is in its region's queue groups. `/readyz` reports this, except
    /// when the broker denies one of the subscriptions.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.broker.is_ready()
    }

    /// Returns the smoothed round trip of a link, or `None` before the first answer and after the
    /// link is gone.
    #[must_use]
    pub fn round_trip(&self, link: LinkId) -> Option<Duration> {
        self.peers.at(link)?.line().rtt()
    }

    fn set_time(&mut self, now: Now) {
        let before = std::mem::replace(&mut self.now, now);
        self.follow_clock(before);
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Tick => self.ledger.read_contents(),
            Event::Drain { grace } => self.on_drain(grace),
            Event::Undrain => self.on_undrain(),
            // `handle` has answered it.
            Event::ClientAsked { .. } => {}
            Event::CountWanted { request, listen, scope } => {
                self.counting.on_scope_wanted(&request, scope);
                let queries =
                    self.counting.on_count_wanted(&request, listen, view!(self), &self.ledger);
                self.send_counts(queries);
            }
            Event::BrokerUp(info) => self.on_broker_up(info),
            Event::BrokerMoved(info) => self.broker.on_moved(info),
            Event::BrokerDown => self.on_broker_down(),
            Event::ReaderLost => self.on_reader_lost(),
            Event::FromBroker(message) => self.on_broker(message),
            Event::BrokerLag(lag) => self.traffic.queues.set_lag(lag),
            Event::Unsubscribed { subscription } => self.broker.on_unsubscribed(subscription),
            Event::BarrierPassed { barrier } => self.on_barrier_passed(barrier),
            Event::PublishRefused { subject, reason } => {
                if let Some(alarm) = self.broker.on_publish_refused(&subject, reason) {
                    self.actions.extend(self.alarms.raise_transient(alarm, self.now.mono));
                }
            }
            Event::InterestRead(reading) => {
                self.hints.on_interest_read(reading, &self.config, self.now)
            }
            Event::InterestAnswered(answer) => self.on_interest(answer),
            Event::AttendanceChecked { check, servers } => {
                self.on_attendance_checked(check, servers)
            }
            Event::ServicesFound(services) => self.hints.on_services_found(services, self.now),
            Event::NodesListed(list) => {
                self.nodes.on_listed(list);
                self.siblings.on_nodes_listed(self.nodes.has_unread_server());
            }
            Event::DisconnectedCounted(_) => {}
            Event::BeaconHeard(beacon) => {
                let change = self.siblings.on_beacon(beacon, view!(self), &mut self.actions);
                self.follow_beacons(change);
            }
            Event::BrokerPing(ping) => {
                self.siblings.on_broker_ping_event(
                    &ping,
                    &self.config,
                    self.now.mono,
                    &mut self.actions,
                );
            }
            Event::ServersSplit(servers) => {
                self.siblings.on_servers_split(&servers);
                self.adverts.schedule_advertising();
            }
            Event::LinkUp { link, peer, dialed } => self.on_link_up(link, peer, dialed),
            Event::LinkDown { link, reason } => {
                if let Some(peer) = self.peers.at(link) {
                    self.siblings.on_link_closed(&peer.hello().gateway, self.now.mono);
                }
                self.on_link_down(link, reason);
            }
            Event::Link(fact) => self.on_link(fact),
            Event::MemberSeen(member) => self.on_record(member),
            Event::MemberGone { gateway } => self.gossip.on_record_gone(&gateway, self.now.mono),
            Event::DialFailed { target, failure } => {
                self.members.wake_dialing();
                if failure == DialFailure::Ourselves {
                    self.fabric.role.task.wake();
                }
                if let (DialTarget::Member { gateway, .. }, DialFailure::Refused { .. }) =
                    (&target, &failure)
                    && let Some(region) = self.region_of_member(gateway).cloned()
                {
                    self.on_region_refused(&region);
                }
                self.members.on_dial_failed(&target, &failure, self.now.mono, &mut self.rng);
            }
            Event::Trace { asked, to, timeout } => self.on_trace(asked, to, timeout),
            Event::Originated { advert } => self.on_originated(advert),
            Event::Verified { ticket, proof, signed } => {
                self.on_verified(ticket, VerifiedCaller { proof, signed });
            }
            Event::Ordered { order } => {
                self.rules.on_ordered(*order, view!(self), &mut self.actions)
            }
            Event::OrderSigned { entry } => {
                self.rules.on_order_signed(*entry, view!(self), &mut self.actions)
            }
            Event::OrdersRenewed { orders } => self.rules.on_orders_renewed(&orders),
            Event::OrdersRestored { orders } => self.rules.restore_orders(orders),
            Event::RegionsRestored { regions } => self.on_regions_restored(regions),
            Event::RegionRefused { region } => self.on_region_refused(&region),
            Event::Forget { region } => self.on_forget(region),
            Event::ForgetNodes => self.nodes.forget(&self.config, self.now),
            Event::NodeStopped { node } => self.nodes.on_stopped(node, self.now.mono),
            Event::ShutdownsDenied => self.nodes.on_shutdowns_denied(),
            Event::ForgetGateway { gateway, region } => self.on_forget_gateway(&gateway, &region),
            Event::PolicyApplied { policy } => self.on_policy(*policy),
            Event::Reconfigured { config } => self.on_reconfigured(*config),
            Event::Distrusted { gateways } => self.on_distrusted(&gateways),
            Event::AboutBucket { to, message } => self.send_about_bucket(to, message),
            Event::CredentialsChanged { is_renewed } => {
                self.adverts.clear_advert_doubts();
                self.rules.compare_orders_again(view!(self), &mut self.actions);
                if is_renewed {
                    self.advertise_again();
                }
            }
            Event::Unverified { gateways } => self.adverts.on_signatures_unverifiable(gateways),
            Event::Disputed { gateways } => self.rules.on_disputed(gateways, view!(self)),
            Event::DisputesReplaced { entries } => {
                self.rules.replace_disputes(entries);
                self.retry_disputed_entries();
            }
            Event::Listed { entries, source } => self.on_entries_given(entries, source),
            Event::TrustChanged { is_revoked, vouch_for } => {
                self.on_trust_changed(is_revoked, vouch_for);
            }
            Event::VouchCertificate { until } => self.rules.set_vouches_until(until),
            Event::Ask { ticket, to, topic, body, timeout } => {
                self.on_ask(Ask { ticket, to, topic, body, timeout });
            }
            Event::Answer { asked, answer } => self.on_answer_ready(asked, answer),
        }
    }

    fn view(&self) -> FabricView<'_> {
        view!(self)
    }

    fn region(&self) -> &RegionId {
        self.view().region()
    }
}

/// Shows only which gateway this is, because the code to print hundreds of collections would be in the
/// program. [`Gateway::snapshot`] has the state.
impl fmt::Debug for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gateway").field("me", &self.me).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
