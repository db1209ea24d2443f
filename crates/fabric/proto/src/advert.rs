//! Conversions of adverts.

use std::{collections::BTreeMap, num::NonZeroU32, sync::Arc, time::Duration};

use antiphon_core::{
    AdvertContent, AdvertDraft, BrokerTroubles, Contact, GatewayId, Incarnation, NodeLoss, Offer,
    OriginKey, Presence, Reach, SpokeNotice, SpokeReport, Stamp, Topology, policy::Carriers,
};

use crate::{
    ADJACENCIES_MAX, COLLECTIVES_MAX, FieldError, Problem, SPOKE_LINKS_MAX,
    field::{each, list, micros, name, names, nested, state},
    hello::{endpoint, version},
    limits, v1,
};

impl From<&AdvertDraft> for v1::Advert {
    fn from(draft: &AdvertDraft) -> Self {
        Self {
            gateway: draft.gateway.to_string(),
            region: draft.region.to_string(),
            incarnation: draft.stamp.incarnation.0,
            version: draft.stamp.version,
            made_us: draft.made.map(micros),
            content: Some(match &draft.content {
                AdvertContent::Topology(topology) => {
                    v1::advert::Content::Topology((&**topology).into())
                }
                AdvertContent::Offer(offer) => v1::advert::Content::Offer(offer.into()),
                AdvertContent::Hints(hints) => v1::advert::Content::Hints((&**hints).into()),
                AdvertContent::HintsPart(part) => v1::advert::Content::HintsPart((&**part).into()),
                AdvertContent::Orders(orders) => v1::advert::Content::Orders(orders.into()),
                AdvertContent::SpokeLinks(report) => {
                    v1::advert::Content::SpokeLinks(v1::SpokeLinks {
                        adjacencies: entries(&report.links),
                        absent: report.absent.iter().map(Into::into).collect(),
                        quiet: report.quiet.iter().map(ToString::to_string).collect(),
                        patterns: report.patterns.as_ref().map(Into::into),
                    })
                }
            }),
        }
    }
}

impl TryFrom<v1::Advert> for AdvertDraft {
    type Error = FieldError;

    fn try_from(advert: v1::Advert) -> Result<Self, FieldError> {
        let stamp = Stamp { incarnation: Incarnation(advert.incarnation), version: advert.version };
        let newer = || FieldError::new("content", Problem::Newer);
        Ok(Self {
            gateway: name("gateway", &advert.gateway)?,
            region: name("region", &advert.region)?,
            stamp,
            made: advert.made_us.map(Duration::from_micros),
            content: match advert.content.ok_or_else(newer)? {
                v1::advert::Content::Topology(topology) => {
                    AdvertContent::Topology(Arc::new(nested("topology", topology)?))
                }
                v1::advert::Content::Offer(offer) => AdvertContent::Offer(nested("offer", offer)?),
                v1::advert::Content::Hints(hints) => {
                    AdvertContent::Hints(Arc::new(nested("hints", hints)?))
                }
                v1::advert::Content::HintsPart(part) => {
                    AdvertContent::HintsPart(Arc::new(nested("hints_part", part)?))
                }
                v1::advert::Content::Orders(orders) => {
                    AdvertContent::Orders(nested("orders", orders)?)
                }
                v1::advert::Content::SpokeLinks(report) => {
                    let absent = each(
                        "spoke_links.absent",
                        report.absent,
                        SPOKE_LINKS_MAX,
                        TryInto::try_into,
                    )?;
                    let links = adjacencies(report.adjacencies, SPOKE_LINKS_MAX);
                    let links = links.map_err(|error| error.within("spoke_links"))?;
                    let quiet = names("spoke_links.quiet", &report.quiet, SPOKE_LINKS_MAX)?;
                    let notice = report.patterns.map(SpokeNotice::try_from).transpose()?;
                    let patterns = notice.map(|notice| notice.spokes);
                    AdvertContent::SpokeLinks(Arc::new(SpokeReport {
                        links,
                        absent,
                        quiet,
                        patterns,
                    }))
                }
            },
        })
    }
}

impl From<&Topology> for v1::Topology {
    fn from(topology: &Topology) -> Self {
        Self {
            state: v1::GatewayState::from(topology.state).into(),
            broker: topology.broker,
            transit: topology.transit,
            transit_ruled: topology.transit_ruled,
            adjacencies: entries(&topology.adjacencies),
            hub: topology.hub,
            silent: topology.silent.iter().map(ToString::to_string).collect(),
            native: topology.native.iter().map(ToString::to_string).collect(),
            origin_key: topology.origin_key.map(|key| key.0.to_vec().into()).unwrap_or_default(),
            grouped_replies: topology.grouped_replies,
            carriers: (!topology.carriers.is_all()).then(|| (&topology.carriers).into()),
            presence: topology.presence.as_ref().map(Into::into),
            spoke: topology.spoke,
            troubles: (!topology.troubles.is_empty()).then(|| (&topology.troubles).into()),
            broken_connections: topology.broken_connections.map_or(0, NonZeroU32::get),
        }
    }
}

impl From<&Presence> for v1::Presence {
    fn from(Presence { contact, reach, unrouted, gossips }: &Presence) -> Self {
        Self {
            endpoint: contact.endpoint.to_string(),
            version: contact.version.clone(),
            siblings_only: !reach.is_all(),
            unrouted: unrouted.iter().map(ToString::to_string).collect(),
            gossips: *gossips,
        }
    }
}

impl TryFrom<v1::Presence> for Presence {
    type Error = FieldError;

    fn try_from(presence: v1::Presence) -> Result<Self, FieldError> {
        Ok(Self {
            contact: Contact {
                endpoint: endpoint("presence.endpoint", presence.endpoint)?,
                version: version("presence.version", presence.version)?,
            },
            reach: if presence.siblings_only { Reach::Siblings } else { Reach::All },
            unrouted: names("presence.unrouted", &presence.unrouted, ADJACENCIES_MAX)?,
            gossips: presence.gossips,
        })
    }
}

impl From<&BrokerTroubles> for v1::BrokerTroubles {
    fn from(troubles: &BrokerTroubles) -> Self {
        Self {
            lost_gateways: troubles.lost_gateways.iter().map(ToString::to_string).collect(),
            split_servers: troubles.split_servers.iter().cloned().collect(),
            split_gateways: troubles.split_gateways.iter().map(ToString::to_string).collect(),
            node_loss: troubles.node_loss.map(|loss| v1::NodeLoss {
                nodes: loss.nodes,
                since_s: loss.since.as_secs(),
                unannounced: loss.is_unannounced,
            }),
        }
    }
}

impl TryFrom<v1::BrokerTroubles> for BrokerTroubles {
    type Error = FieldError;

    fn try_from(troubles: v1::BrokerTroubles) -> Result<Self, FieldError> {
        Ok(Self {
            lost_gateways: names("lost_gateways", &troubles.lost_gateways, Self::NAMES_MAX)?,
            split_servers: Self::server_names(&troubles.split_servers),
            split_gateways: names("split_gateways", &troubles.split_gateways, Self::NAMES_MAX)?,
            node_loss: troubles.node_loss.map(|loss| NodeLoss {
                is_unannounced: loss.unannounced,
                nodes: loss.nodes,
                since: Duration::from_secs(loss.since_s),
            }),
        })
    }
}

impl From<&Carriers> for v1::Carriers {
    fn from(Carriers { only, never }: &Carriers) -> Self {
        Self {
            is_listed: only.is_some(),
            only: only.iter().flatten().map(ToString::to_string).collect(),
            never: never.iter().map(ToString::to_string).collect(),
        }
    }
}

impl TryFrom<v1::Carriers> for Carriers {
    type Error = FieldError;

    fn try_from(carriers: v1::Carriers) -> Result<Self, FieldError> {
        let only = names("carriers.only", &carriers.only, ADJACENCIES_MAX)?;
        let never = names("carriers.never", &carriers.never, ADJACENCIES_MAX)?;
        Ok(Self { only: carriers.is_listed.then_some(only), never })
    }
}

impl TryFrom<v1::Topology> for Topology {
    type Error = FieldError;

    fn try_from(topology: v1::Topology) -> Result<Self, FieldError> {
        Ok(Self {
            state: state("state", topology.state)?,
            broker: topology.broker,
            transit: topology.transit,
            transit_ruled: topology.transit_ruled,
            adjacencies: adjacencies(topology.adjacencies, ADJACENCIES_MAX)?,
            hub: topology.hub,
            silent: names("silent", &topology.silent, ADJACENCIES_MAX)?,
            native: names("native", &topology.native, ADJACENCIES_MAX)?,
            grouped_replies: topology.grouped_replies,
            carriers: topology.carriers.unwrap_or_default().try_into()?,
            presence: topology.presence.map(TryInto::try_into).transpose()?,
            spoke: topology.spoke,
            troubles: nested("troubles", topology.troubles.unwrap_or_default())?,
            broken_connections: NonZeroU32::new(topology.broken_connections),
            // An invalid key becomes a key of zeros. No signature matches it, so the gateway's
            // frames are rejected.
            origin_key: match topology.origin_key.len() {
                0 => None,
                _ => {
                    Some(OriginKey(<[u8; 32]>::try_from(&*topology.origin_key).unwrap_or_default()))
                }
            },
        })
    }
}

impl From<&Offer> for v1::Offer {
    fn from(offer: &Offer) -> Self {
        Self {
            collectives: offer.collectives.iter().map(ToString::to_string).collect(),
            events: offer.events.as_ref().map(Into::into),
            buckets: offer.buckets.as_ref().map(Into::into),
            observed: offer.observed.iter().map(ToString::to_string).collect(),
            limits: limits::encode(&offer.limits),
        }
    }
}

impl TryFrom<v1::Offer> for Offer {
    type Error = FieldError;

    fn try_from(offer: v1::Offer) -> Result<Self, FieldError> {
        Ok(Self {
            collectives: names("collectives", &offer.collectives, COLLECTIVES_MAX)?,
            events: offer.events.map(|events| nested("events", events)).transpose()?,
            observed: names("observed", &offer.observed, COLLECTIVES_MAX)?,
            buckets: offer.buckets.map(TryInto::try_into).transpose()?,
            limits: limits::decode(offer.limits)?,
        })
    }
}

fn entries(adjacencies: &BTreeMap<GatewayId, u32>) -> Vec<v1::Adjacency> {
    let all = adjacencies.iter();
    all.map(|(gateway, cost)| v1::Adjacency { gateway: gateway.to_string(), cost: *cost }).collect()
}

fn adjacencies(
    entries: Vec<v1::Adjacency>,
    max: usize,
) -> Result<BTreeMap<GatewayId, u32>, FieldError> {
    let mut adjacencies = BTreeMap::new();
    for v1::Adjacency { gateway, cost } in list("adjacencies", entries, max)? {
        if adjacencies.insert(name("adjacencies.gateway", &gateway)?, cost).is_some() {
            return Err(FieldError::new("adjacencies", Problem::Twice { key: gateway }));
        }
    }
    Ok(adjacencies)
}
