//! Logs in to the broker, and tests the subscriptions and publications that the gateway will make.

use std::{collections::BTreeMap, time::Duration};

use antiphon_broker::{
    BarrierId, Broker, BrokerCommand, BrokerEvent, Delivery, Operation, Publication, ServerInfo,
    SubscriptionId,
};
use antiphon_core::{Beacon, GatewayState, MARK};
use antiphon_errors::with_sources;
use tokio::time::{Instant, timeout_at};

use super::subjects::{self, SubscriptionTest};
use crate::{clock::Clock, config::Config, credentials::notary::Notary, environment};

/// Time limit for the log-in, with all servers together.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for each answer of the broker.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The subscription to beacons. Further subscriptions get higher numbers.
const BEACONS: SubscriptionId = SubscriptionId(0);

/// The results of the tests with the broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerResult {
    /// The reason why the connection failed, or was lost during the tests.
    pub error: Option<String>,
    /// The server that answered.
    pub server: Option<Server>,
    /// Number of subjects that were tested.
    pub tried: u64,
    /// The subscriptions and publications that the broker denied.
    pub denied: Vec<Denied>,
    /// The gateways whose beacons were received.
    pub beacons: Vec<HeardBeacon>,
}

/// The information that a server gives about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// Its URL.
    pub url: String,
    /// Its version.
    pub version: String,
    /// The largest payload that it accepts, in bytes.
    pub max_payload: u64,
    /// True if it supports NATS headers.
    pub headers: bool,
}

/// A subscription or publication that the broker denied.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Denied {
    /// `subscribe` or `publish`.
    pub operation: &'static str,
    /// The subject that was tested.
    pub tried: String,
    /// The subject that the gateway will use.
    pub subject: String,
    /// True if the gateway will be denied too. If false, the gateway will subscribe in another way,
    /// which cannot be tested because it would take messages away from other gateways.
    pub certain: bool,
    /// True if the permissions are not the reason: the connection had reached its limit for
    /// subscriptions.
    pub over_limit: bool,
}

/// A gateway whose beacon was received.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HeardBeacon {
    /// Its region, from the subject of the beacon.
    pub region: String,
    /// Its name, from the subject of the beacon.
    pub gateway: String,
}

pub(super) async fn try_broker(config: &Config, clock: Clock) -> BrokerResult {
    let mut tried = BrokerResult::default();
    if let Err(error) = Probe::run(config, clock, &mut tried).await {
        tried.error = Some(error);
    }
    tried.denied.sort();
    tried.denied.dedup();
    tried.beacons.sort();
    tried.beacons.dedup();
    tried
}

/// The reason why the broker refused a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Refusal {
    Permission,
    /// The connection has reached its limit for subscriptions.
    OverLimit,
}

/// The connection for the tests, and their results.
struct Probe<'a> {
    broker: Broker,
    tried: &'a mut BrokerResult,
    next: u64,
    /// Operations that the broker denied since the last barrier, with their subjects.
    denied: Vec<(Operation, String)>,
}

impl<'a> Probe<'a> {
    async fn run(config: &Config, clock: Clock, tried: &'a mut BrokerResult) -> Result<(), String> {
        let broker = environment::trial_broker(config).map_err(|error| with_sources(&error))?;
        let mut probe = Probe { broker, tried, next: 0, denied: Vec::new() };
        let server = probe.connected().await?;
        probe.tried.server = Some(Server {
            url: server.url,
            version: server.version,
            max_payload: server.max_payload as u64,
            headers: server.headers,
        });
        let end = Instant::now() + config.periods.beacon + Duration::from_millis(500);
        probe.listen(config, clock, end).await?;
        probe.send(BrokerCommand::Close).await
    }

    async fn connected(&mut self) -> Result<ServerInfo, String> {
        let mut last = "no answer".to_owned();
        let connecting = async {
            loop {
                match self.broker.events.recv().await {
                    Some(BrokerEvent::Connected(server)) => return Some(server),
                    Some(BrokerEvent::ConnectFailed { server, reason }) => {
                        last = format!("{server}: {reason}");
                    }
                    Some(_) => {}
                    None => return None,
                }
            }
        };
        let connected = antiphon_https::dns::timeout(LOGIN_TIMEOUT, connecting).await;
        connected.flatten().ok_or(last)
    }

    /// Runs the tests, and collects beacons until `end`.
    async fn listen(&mut self, config: &Config, clock: Clock, end: Instant) -> Result<(), String> {
        let beacons = format!("antiphon.beacon.{}.*.*", config.fabric);
        let hears = self.subscribe(BEACONS, &beacons, None).await?;
        self.publications(config, clock).await?;
        let denied = self.subscriptions(config, (&beacons, hears)).await?;
        while let Ok(event) = timeout_at(end, self.broker.events.recv()).await {
            self.hear(event.ok_or("the connection was closed")?)?;
        }
        let alone = self.is_alone(config);
        for (test, refusal) in denied {
            let over_limit = refusal == Refusal::OverLimit;
            let certain = match &test.exclusive_group {
                _ if over_limit => true,
                None => {
                    test.group.is_some() || !test.real_subject.starts_with("choria.federation.")
                }
                Some(group) if alone => {
                    let id = self.next_subscription();
                    let refused = self.subscribe(id, &test.subject, Some(group)).await?;
                    self.send(BrokerCommand::Unsubscribe { id }).await?;
                    if refused.is_none() {
                        continue;
                    }
                    true
                }
                Some(_) => false,
            };
            let (operation, tried, subject) = ("subscribe", test.subject, test.real_subject);
            self.tried.denied.push(Denied { operation, tried, subject, certain, over_limit });
        }
        Ok(())
    }

    /// Returns true if no gateway of the region is running. One beacon with our own name is
    /// allowed, because the test itself sends one.
    fn is_alone(&self, config: &Config) -> bool {
        let ours =
            self.tried.beacons.iter().filter(|beacon| beacon.region == config.region.as_str());
        let (own, siblings): (Vec<_>, Vec<_>) =
            ours.partition(|beacon| beacon.gateway == config.gateway.as_str());
        siblings.is_empty() && own.len() <= 1
    }

    /// Opens all subscriptions at the same time, because the server may limit their number, and the
    /// gateway needs them all. Returns those that were refused. `beacons` is subscribed already,
    /// with the result `hears`.
    async fn subscriptions(
        &mut self,
        config: &Config,
        (beacons, hears): (&str, Option<Refusal>),
    ) -> Result<Vec<(SubscriptionTest, Refusal)>, String> {
        let (mut open, mut denied) = (Vec::new(), Vec::new());
        for test in subjects::subscriptions(config) {
            self.tried.tried += 1;
            let refused = if test.subject == beacons {
                hears
            } else {
                let id = self.next_subscription();
                open.push(id);
                self.subscribe(id, &test.subject, test.group.as_deref()).await?
            };
            denied.extend(refused.map(|refusal| (test, refusal)));
        }
        for id in open {
            self.send(BrokerCommand::Unsubscribe { id }).await?;
        }
        self.barrier().await?;
        Ok(denied)
    }

    fn next_subscription(&mut self) -> SubscriptionId {
        self.next += 1;
        SubscriptionId(self.next)
    }

    /// Subscribes. Returns the reason if the server refuses.
    async fn subscribe(
        &mut self,
        id: SubscriptionId,
        subject: &str,
        group: Option<&str>,
    ) -> Result<Option<Refusal>, String> {
        let over_limit = self.broker.stats.over_limit();
        let (text, group) = (subject.to_owned(), group.map(str::to_owned));
        self.send(BrokerCommand::Subscribe { id, subject: text, group }).await?;
        self.barrier().await?;
        let refused = self.denied.drain(..).any(|(_, denied)| denied == subject);
        Ok(refused.then(|| match self.broker.stats.over_limit() > over_limit {
            true => Refusal::OverLimit,
            false => Refusal::Permission,
        }))
    }

    /// Publishes a message on each subject, which no agent, node or client reacts to, and a beacon.
    async fn publications(&mut self, config: &Config, clock: Clock) -> Result<(), String> {
        let mark = config.region.to_string();
        let tries = subjects::publications(config);
        let mut real_subject = BTreeMap::new();
        for test in tries {
            let headers = vec![(MARK.to_owned(), mark.clone())];
            let publication = Publication {
                subject: test.subject.clone(),
                headers: headers.into(),
                payload: "{}".into(),
            };
            self.send(BrokerCommand::Publish(publication)).await?;
            real_subject.insert(test.subject, test.real_subject);
        }
        let (subject, payload) = beacon(config, clock)?;
        real_subject.insert(subject.clone(), subject.clone());
        let publication = Publication { subject, headers: Default::default(), payload };
        self.send(BrokerCommand::Publish(publication)).await?;
        self.tried.tried += real_subject.len() as u64;
        self.barrier().await?;
        for (_, tried) in self.denied.drain(..) {
            let subject = real_subject.get(&tried).cloned().unwrap_or_else(|| tried.clone());
            let (operation, certain, over_limit) = ("publish", true, false);
            self.tried.denied.push(Denied { operation, tried, subject, certain, over_limit });
        }
        Ok(())
    }

    async fn send(&mut self, command: BrokerCommand) -> Result<(), String> {
        self.broker.commands.send(command).await.map_err(|_| "the connection was closed".to_owned())
    }

    /// Waits until the broker has processed all earlier commands.
    async fn barrier(&mut self) -> Result<(), String> {
        self.next += 1;
        let id = BarrierId(self.next);
        self.send(BrokerCommand::Barrier { id }).await?;
        let end = Instant::now() + ANSWER_TIMEOUT;
        loop {
            let event = timeout_at(end, self.broker.events.recv()).await;
            let event = event.map_err(|_| "the broker does not answer".to_owned())?;
            let event = event.ok_or("the connection was closed")?;
            if matches!(event, BrokerEvent::BarrierPassed { id: passed } if passed == id) {
                return Ok(());
            }
            self.hear(event)?;
        }
    }

    fn hear(&mut self, event: BrokerEvent) -> Result<(), String> {
        match event {
            BrokerEvent::Disconnected { reason } => return Err(reason),
            BrokerEvent::PermissionDenied { operation, subject } => {
                self.denied.push((operation, subject));
            }
            BrokerEvent::PublishRefused { subject, .. } => {
                self.denied.push((Operation::Publish, subject));
            }
            BrokerEvent::Message(delivery) => self.hear_beacon(&delivery),
            BrokerEvent::Connected(_)
            | BrokerEvent::Moved(_)
            | BrokerEvent::ConnectFailed { .. }
            | BrokerEvent::Unsubscribed { .. }
            | BrokerEvent::SubscriptionAllowed { .. }
            | BrokerEvent::ReaderLost { .. }
            | BrokerEvent::BarrierPassed { .. }
            | BrokerEvent::Lagged { .. }
            | BrokerEvent::Closed => {}
        }
        Ok(())
    }

    /// Records a beacon. Our own beacon is received too.
    fn hear_beacon(&mut self, delivery: &Delivery) {
        let tokens: Vec<&str> = delivery.subject.split('.').collect();
        if let ([_, _, _, region, gateway], BEACONS) = (tokens.as_slice(), delivery.subscription) {
            let heard =
                HeardBeacon { region: (*region).to_owned(), gateway: (*gateway).to_owned() };
            self.tried.beacons.push(heard);
        }
    }
}

/// Returns the subject and the payload of a beacon. Gateways ignore it, because its time is in
/// 1970. If the configured broker belonged to another region by mistake, a current beacon would
/// make both regions assume that their brokers are joined.
fn beacon(config: &Config, clock: Clock) -> Result<(String, bytes::Bytes), String> {
    let (fabric, region, gateway) = (&config.fabric, &config.region, &config.gateway);
    let own = config.link.tls.credentials().map_err(|error| with_sources(&error))?;
    let names = config.naming.to_names(fabric).map_err(|error| with_sources(&error))?;
    let notary = Notary::new(fabric.clone(), names, own.credentials);
    let beacon = Beacon {
        region: region.clone(),
        gateway: gateway.clone(),
        incarnation: clock.incarnation(),
        state: GatewayState::Starting,
        joined: false,
        regions: 0,
        made: Duration::ZERO,
    };
    let sealed = notary.sign_beacon(beacon).map_err(|error| with_sources(&error))?;
    Ok((format!("antiphon.beacon.{fabric}.{region}.{gateway}"), sealed))
}
