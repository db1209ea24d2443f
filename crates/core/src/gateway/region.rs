//! Our own region: its broker, the subscriptions of this gateway there, and the sibling gateways.

pub(crate) mod beacons;
pub(crate) mod broker;
mod connections;
pub(crate) mod fair_queue;
pub(crate) mod joins;
pub(crate) mod lookups;
mod node_loss;
mod observing;
pub(crate) mod queue_groups;
mod readers;
mod refusals;
pub(crate) mod siblings;
pub(crate) mod subscriptions;
pub(crate) mod troubles;

use std::{collections::BTreeSet, num::NonZeroU32, time::Duration};

use self::{
    beacons::Beacons, broker::Broker, connections::Connections, joins::NewJoins, lookups::Lookups,
    queue_groups::QueueGroups, siblings::Siblings, subscriptions::reply_subjects,
};
use crate::{
    BrokerTroubles, Config, Now,
    gateway::{message::services::Services, task::Task},
};

/// The state of our own region, and the part of this gateway in it.
#[derive(Debug)]
pub(crate) struct LocalRegion {
    pub(crate) broker: Broker,
    pub(crate) queue_groups: QueueGroups,
    /// The task that joins or leaves the queue groups. Depends on the broker, exchanged adverts,
    /// routes, beacons, and whether this gateway drains.
    pub(crate) joining: Task,
    /// The readiness that was last reported.
    pub(crate) ready: bool,
    pub(crate) beacons: Beacons,
    pub(crate) joins: NewJoins,
    pub(crate) siblings: Siblings,
    pub(crate) connections: Connections,
    /// The faults that this gateway has found in the broker.
    pub(crate) troubles: BrokerTroubles,
    /// See [`crate::Topology::broken_connections`].
    pub(crate) broken_connections: Option<NonZeroU32>,
    pub(crate) services: Services,
    pub(crate) lookups: Lookups,
    /// The subjects on which our nodes answer requests from other regions.
    reply_subjects: BTreeSet<String>,
    /// When those of them end that only an earlier configuration had; `None`: there are none.
    pub(crate) former_replies_until: Option<Duration>,
}

impl LocalRegion {
    pub(crate) fn new(config: &Config, now: Now) -> Self {
        Self {
            broker: Broker::default(),
            queue_groups: QueueGroups::default(),
            joining: Task::default(),
            ready: false,
            beacons: Beacons::new(config, now.mono),
            joins: NewJoins::default(),
            siblings: Siblings::default(),
            connections: Connections::default(),
            troubles: BrokerTroubles::default(),
            broken_connections: None,
            services: Services::default(),
            lookups: Lookups::default(),
            reply_subjects: reply_subjects(config),
            former_replies_until: None,
        }
    }
}
