//! Statements that a gateway signs about itself.

use std::time::Duration;

use antiphon_core::{AdvertDraft, Beacon, GatewayId, Incarnation, Member, Order, Reach, RegionId};
use bytes::Bytes;
use prost::Message;

use crate::{
    FieldError, PROTOCOL, Problem,
    field::{list, micros, name, nested, required, state},
    hello::{endpoint, version},
    v1,
};

/// Most certificates in a chain.
pub const CHAIN_MAX: usize = 8;

/// A decoded statement. This type does not record whether its signature was verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The fabric in which the statement is valid.
    pub fabric: RegionId,
    /// The content of the statement.
    pub body: StatementBody,
}

/// The content of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatementBody {
    /// An advert, which gateways flood over the links.
    Advert(AdvertDraft),
    /// The address of the gateway, published by gossip.
    Endpoint(Member),
    /// A beacon, published on the gateway's own broker.
    Beacon(Beacon),
    /// An order that an operator has given at a gateway.
    Order {
        /// The gateway.
        gateway: GatewayId,
        /// Its region.
        region: RegionId,
        /// The order.
        order: Order,
        /// See [`antiphon_core::OrderEntry::renewed`].
        renewed: Option<Duration>,
    },
}

impl Statement {
    /// Encodes the statement for [`v1::Sealed::statement`].
    pub fn encode(&self) -> Bytes {
        let body = match &self.body {
            StatementBody::Advert(draft) => v1::statement::Body::Advert(draft.into()),
            StatementBody::Endpoint(member) => v1::statement::Body::Endpoint(member.into()),
            StatementBody::Beacon(beacon) => v1::statement::Body::Beacon(beacon.into()),
            StatementBody::Order { gateway, region, order, renewed } => {
                let (gateway, region) = (gateway.to_string(), region.to_string());
                v1::statement::Body::Order(v1::OrderStatement {
                    gateway,
                    region,
                    order: Some(order.into()),
                    renewed_us: renewed.map_or(0, micros),
                })
            }
        };
        v1::Statement { fabric: self.fabric.to_string(), body: Some(body) }.encode_to_vec().into()
    }

    /// Decodes [`v1::Sealed::statement`]. Does not verify the signature.
    pub fn decode(bytes: Bytes) -> Result<Self, FieldError> {
        let statement = v1::Statement::decode(bytes).map_err(|error| undecodable(&error))?;
        let newer = || FieldError::new("statement.body", Problem::Newer);
        let body = match statement.body.ok_or_else(newer)? {
            v1::statement::Body::Advert(advert) => {
                StatementBody::Advert(nested("statement.advert", advert)?)
            }
            v1::statement::Body::Endpoint(record) => {
                StatementBody::Endpoint(nested("statement.endpoint", record)?)
            }
            v1::statement::Body::Beacon(beacon) => {
                StatementBody::Beacon(nested("statement.beacon", beacon)?)
            }
            v1::statement::Body::Order(given) => StatementBody::Order {
                gateway: name("statement.order.gateway", &given.gateway)?,
                region: name("statement.order.region", &given.region)?,
                order: required("statement.order.order", given.order)?.try_into()?,
                renewed: (given.renewed_us > 0).then(|| Duration::from_micros(given.renewed_us)),
            },
        };
        Ok(Self { fabric: name("statement.fabric", &statement.fabric)?, body })
    }
}

impl v1::Sealed {
    /// Decodes the signed envelope of a statement.
    pub fn read(bytes: Bytes) -> Result<Self, FieldError> {
        let sealed = Self::decode(bytes).map_err(|error| undecodable(&error))?;
        let chain = list("chain", sealed.chain, CHAIN_MAX)?;
        if chain.is_empty() {
            return Err(FieldError::new("chain", Problem::Missing));
        }
        Ok(Self { chain, ..sealed })
    }
}

impl From<&Member> for v1::EndpointRecord {
    fn from(member: &Member) -> Self {
        let state = v1::GatewayState::from(member.state);
        let (state, state_for_siblings) = match member.reach {
            Reach::All => (state, v1::GatewayState::Unspecified),
            Reach::Siblings => (v1::GatewayState::Draining, state),
        };
        Self {
            region: member.region.to_string(),
            gateway: member.gateway.to_string(),
            incarnation: member.incarnation.0,
            endpoint: member.endpoint.to_string(),
            state: state.into(),
            version: member.version.clone(),
            protocol: PROTOCOL,
            state_for_siblings: state_for_siblings.into(),
        }
    }
}

impl TryFrom<v1::EndpointRecord> for Member {
    type Error = FieldError;

    fn try_from(record: v1::EndpointRecord) -> Result<Self, FieldError> {
        let (reach, state) = match record.state_for_siblings {
            0 => (Reach::All, state("state", record.state)?),
            known => (Reach::Siblings, state("state_for_siblings", known)?),
        };
        Ok(Self {
            gateway: name("gateway", &record.gateway)?,
            region: name("region", &record.region)?,
            incarnation: Incarnation(record.incarnation),
            endpoint: endpoint("endpoint", record.endpoint)?,
            reach,
            state,
            version: version("version", record.version)?,
        })
    }
}

impl From<&Beacon> for v1::Beacon {
    fn from(beacon: &Beacon) -> Self {
        Self {
            region: beacon.region.to_string(),
            gateway: beacon.gateway.to_string(),
            incarnation: beacon.incarnation.0,
            state: v1::GatewayState::from(beacon.state).into(),
            joined: beacon.joined,
            regions: beacon.regions,
            made_us: micros(beacon.made),
        }
    }
}

impl TryFrom<v1::Beacon> for Beacon {
    type Error = FieldError;

    fn try_from(beacon: v1::Beacon) -> Result<Self, FieldError> {
        Ok(Self {
            region: name("region", &beacon.region)?,
            gateway: name("gateway", &beacon.gateway)?,
            incarnation: Incarnation(beacon.incarnation),
            state: state("state", beacon.state)?,
            joined: beacon.joined,
            regions: beacon.regions,
            made: Duration::from_micros(beacon.made_us),
        })
    }
}

fn undecodable(error: &prost::DecodeError) -> FieldError {
    FieldError::new("sealed", Problem::Undecodable { reason: error.to_string() })
}
