//! Pings between the gateways of a region, through its broker.
//!
//! Below `antiphon.ping.FABRIC.REGION.`, a gateway `a` subscribes to `a.>`, and pings `b` with two
//! requests:
//!
//! | subject | reply subject | answered by |
//! |---|---|---|
//! | `b.ping` | `a.pong.b` | `b`, or the broker with "no responders" |
//! | `b` | `a.handled.b` | the broker with "no responders", because no gateway subscribes |
//!
//! The readers of `a` subscribe to `a.ping`, so that `a` is not gone while the broker holds one of them.
//! Each also subscribes to `a.reader.NUMBER`. Once it has readers, `a` looks for its own dead connections
//! with these requests instead of `a.ping`:
//!
//! | subject | reply subject | swallowed by |
//! |---|---|---|
//! | `a.main` | `a.pong.a` | an earlier main connection |
//! | `a.reader.NUMBER` | `a.gone.NUMBER` | that lost reader |
//!
//! The broker may deny these subjects. The core then relies on links alone.

use std::time::Duration;

use antiphon_broker::{BrokerCommand, Delivery, Presence, Publication, SubscriptionId};
use antiphon_core::{BrokerPing, Event, GatewayId};
use bytes::Bytes;

use super::Shell;

/// Prefix of all subjects for pings.
pub(super) const PREFIX: &str = "antiphon.ping.";
/// The id of the first subscription. The core counts its own from zero.
const FIRST_ID: u64 = 1 << 46;
/// Limit on the pings that are answered each second, because a node may be able to send them.
const ANSWERS_MAX: u32 = 100;

/// The subscription for pings, and its use.
#[derive(Debug, Default)]
pub(super) struct BrokerPings {
    /// The number of subscriptions so far, because an id must not be used again while it ends.
    count: u64,
    active: Option<SubscriptionId>,
    /// The pings that were answered since `second`.
    answered: u32,
    second: Duration,
}

impl BrokerPings {
    fn may_answer(&mut self, now: Duration) -> bool {
        if now >= self.second + Duration::from_secs(1) {
            self.second = now;
            self.answered = 0;
        }
        self.answered = self.answered.saturating_add(1);
        self.answered <= ANSWERS_MAX
    }
}

impl Shell {
    /// Subscribes, unless the subscription has outlasted the previous connection.
    pub(super) fn subscribe_to_pings(&mut self) {
        let subject = format!("{}{}.>", self.ping_prefix(), self.config.gateway);
        let pings = &mut self.state.pings;
        if pings.active.is_none() {
            let id = SubscriptionId(FIRST_ID + pings.count);
            pings.count += 1;
            pings.active = Some(id);
            self.broker.submit(BrokerCommand::Subscribe { id, subject, group: None });
        }
        self.state.troubles.are_pings_denied = false;
        self.drive(Event::BrokerPing(BrokerPing::Subscribed));
    }

    /// Gives up until the next connection, because each attempt would cost a line in the broker's log.
    pub(super) fn on_ping_denied(&mut self, subject: &str) {
        if let Some(id) = self.state.pings.active.take() {
            tracing::info!(
                subject,
                "the broker denies pings: dead siblings are judged by their links"
            );
            self.state.troubles.are_pings_denied = true;
            self.broker.submit(BrokerCommand::Unsubscribe { id });
            self.hide_readers();
        }
    }

    /// Returns the subjects on which pings find readers, unless the broker denies them.
    pub(super) fn presence_of_readers(&self) -> Option<Presence> {
        let own = format!("{}{}", self.ping_prefix(), self.config.gateway);
        let presence = Presence { common: format!("{own}.ping"), prefix: format!("{own}.reader.") };
        self.state.pings.active.map(|_| presence)
    }

    pub(super) fn ping_on_broker(&mut self, gateway: &GatewayId) {
        if self.state.pings.active.is_none() {
            return;
        }
        let prefix = self.ping_prefix();
        let has_readers = *gateway == self.config.gateway && self.state.readers.were_opened;
        if has_readers {
            for number in &self.state.readers.lost {
                self.broker.offer(BrokerCommand::Request {
                    subject: format!("{prefix}{gateway}.reader.{number}"),
                    reply: format!("{prefix}{gateway}.gone.{number}"),
                    payload: Bytes::new(),
                });
            }
        }
        let ping = if has_readers { ".main" } else { ".ping" };
        for (suffix, answer) in [(ping, "pong"), ("", "handled")] {
            self.broker.offer(BrokerCommand::Request {
                subject: format!("{prefix}{gateway}{suffix}"),
                reply: format!("{prefix}{}.{answer}.{gateway}", self.config.gateway),
                payload: Bytes::new(),
            });
        }
    }

    pub(super) fn on_ping_message(&mut self, delivery: &Delivery) {
        let prefix = self.ping_prefix();
        let tokens = delivery.subject.strip_prefix(&prefix).unwrap_or_default();
        let mut tokens = tokens.split('.').skip(1);
        let kind = tokens.next();
        let last = tokens.next();
        let lost_readers = &mut self.state.readers.lost;
        let gateway = last.and_then(|name| name.parse::<GatewayId>().ok());
        let ping = match (kind, gateway) {
            (Some("ping" | "main"), None) => return self.answer_ping(&prefix, delivery),
            (Some("gone"), _) => {
                let gone = last.and_then(|number| number.parse().ok());
                return lost_readers.retain(|number| Some(*number) != gone);
            }
            (Some("pong"), Some(gateway)) if delivery.payload.is_empty() => {
                if gateway == self.config.gateway && !lost_readers.is_empty() {
                    return;
                }
                BrokerPing::NoSubscriber(gateway)
            }
            (Some("pong"), Some(gateway)) => BrokerPing::Answered(gateway),
            (Some("handled"), Some(gateway)) => BrokerPing::Handled(gateway),
            _ => return,
        };
        self.drive(Event::BrokerPing(ping));
    }

    /// Builds the subject from the sender's name, so that a ping cannot direct the answer elsewhere.
    fn answer_ping(&mut self, prefix: &str, ping: &Delivery) {
        let sender =
            ping.reply.as_ref().and_then(|reply| reply.strip_prefix(prefix)?.split('.').next());
        if let Some(Ok(sender)) = sender.map(str::parse::<GatewayId>)
            && self.state.pings.may_answer(self.clock.now().mono)
        {
            self.broker.offer(BrokerCommand::Publish(Publication {
                subject: format!("{prefix}{sender}.pong.{}", self.config.gateway),
                headers: Default::default(),
                payload: Bytes::from_static(b"pong"),
            }));
        }
    }

    fn ping_prefix(&self) -> String {
        format!("{PREFIX}{}.{}.", self.config.fabric, self.config.region)
    }
}
