//! The queues from which the loop takes its inputs.

use std::pin::Pin;

use antiphon_broker::{BatchReceiver, BrokerEvent};
use antiphon_core::Event;
use antiphon_identity::Credentials;
use tokio::{
    sync::mpsc,
    time::{Instant, Sleep, sleep_until},
};

use super::{Query, Verdict};
use crate::{
    gossip::GossipEvent,
    link::{LinkEvent, LinkEvents},
};

/// The queues from which the loop takes its inputs.
pub(crate) struct Inputs {
    pub(crate) timer: Timer,
    pub(crate) broker: BatchReceiver<BrokerEvent>,
    pub(crate) links: LinkEvents,
    pub(crate) gossip: mpsc::Receiver<GossipEvent>,
    /// The subscription lists that were read; `None` without monitoring ports.
    pub(crate) interest: Option<mpsc::Receiver<Event>>,
    pub(crate) queries: mpsc::Receiver<Query>,
    pub(crate) renewals: mpsc::Receiver<Credentials>,
    pub(crate) verdicts: mpsc::Receiver<Verdict>,
}

/// An input of the loop. Instead of an event, `None` means that the adapter has ended.
pub(super) enum Input {
    Deadline,
    Broker(Option<BrokerEvent>),
    Link(Option<LinkEvent>),
    Gossip(GossipEvent),
    /// A result of the task that reads subscription lists.
    Event(Event),
    Verdict(Verdict),
    Query(Query),
    Renewed(Credentials),
}

impl Inputs {
    /// Waits for the next input, or until `deadline`.
    pub(super) async fn next(&mut self, deadline: Instant) -> Input {
        let interest = &mut self.interest;
        let interest = async {
            match interest {
                Some(events) => events.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = self.timer.at(deadline) => Input::Deadline,
            event = self.broker.recv() => Input::Broker(event),
            event = self.links.recv() => Input::Link(event),
            Some(event) = self.gossip.recv() => Input::Gossip(event),
            Some(event) = interest => Input::Event(event),
            Some(query) = self.queries.recv() => Input::Query(query),
            Some(credentials) = self.renewals.recv() => Input::Renewed(credentials),
            Some(verdict) = self.verdicts.recv() => Input::Verdict(verdict),
        }
    }
}

/// The loop's timer. It is kept between inputs, because most of them leave the deadline as it is, and
/// setting a timer takes a lock and may wake another thread.
#[derive(Default)]
pub(crate) struct Timer(Option<Pin<Box<Sleep>>>);

impl Timer {
    fn at(&mut self, deadline: Instant) -> Pin<&mut Sleep> {
        let sleep = self.0.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        if sleep.deadline() != deadline {
            sleep.as_mut().reset(deadline);
        }
        sleep.as_mut()
    }
}
