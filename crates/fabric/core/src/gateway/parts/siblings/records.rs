//! One record for each gateway on our broker.

use std::{collections::BTreeMap, time::Duration};

use super::{clusters::Awaited, watch::WatchedConnection};
use crate::{Beacon, GatewayId};

/// The records, by gateway. Limit: [`crate::Limits::gateways_max`] for each field of a record.
#[derive(Debug, Default)]
pub(super) struct Records(BTreeMap<GatewayId, Record>);

/// The signs of life of one gateway.
///
/// Each field has its own time, because it accepts other evidence. A replayed beacon shows that the
/// brokers are one cluster, but not that its gateway runs. An answered ping shows that the gateway
/// runs, but not that its last beacon is still true.
#[derive(Debug, Default)]
pub(super) struct Record {
    /// Its last valid beacon with the time of arrival, until the beacon expires.
    pub(super) beacon: Option<(Beacon, Duration)>,
    /// The wait for any beacon of a sibling that has a link with us.
    pub(super) awaited: Option<Awaited>,
    /// The state of a sibling's broker connection, or of an earlier one of this gateway.
    pub(super) connection: Option<WatchedConnection>,
}

impl Records {
    /// Returns the record of a gateway, which may be new. The caller must set one of its fields.
    pub(super) fn enter(&mut self, gateway: &GatewayId) -> &mut Record {
        self.0.entry(gateway.clone()).or_default()
    }

    /// Changes all records, and forgets those that are empty then.
    pub(super) fn update(&mut self, mut change: impl FnMut(&GatewayId, &mut Record)) {
        self.0.retain(|gateway, record| {
            change(gateway, record);
            record.beacon.is_some() || record.awaited.is_some() || record.connection.is_some()
        });
    }

    pub(super) fn beacon(&self, gateway: &GatewayId) -> Option<&(Beacon, Duration)> {
        self.0.get(gateway)?.beacon.as_ref()
    }

    pub(super) fn beacons(&self) -> impl Iterator<Item = &(Beacon, Duration)> {
        self.0.values().filter_map(|record| record.beacon.as_ref())
    }

    pub(super) fn connection(&self, gateway: &GatewayId) -> Option<&WatchedConnection> {
        self.0.get(gateway)?.connection.as_ref()
    }

    pub(super) fn connection_mut(&mut self, gateway: &GatewayId) -> Option<&mut WatchedConnection> {
        self.0.get_mut(gateway)?.connection.as_mut()
    }

    pub(super) fn connections(&self) -> impl Iterator<Item = &WatchedConnection> {
        self.0.values().filter_map(|record| record.connection.as_ref())
    }

    /// Returns the gateways whose connection meets a condition.
    pub(super) fn gateways_with(
        &self,
        condition: fn(&WatchedConnection) -> bool,
    ) -> impl Iterator<Item = &GatewayId> {
        let records = self.0.iter();
        let chosen = records.filter(move |(_, it)| it.connection.as_ref().is_some_and(condition));
        chosen.map(|(gateway, _)| gateway)
    }

    pub(super) fn connections_mut(&mut self) -> impl Iterator<Item = &mut WatchedConnection> {
        self.0.values_mut().filter_map(|record| record.connection.as_mut())
    }
}
