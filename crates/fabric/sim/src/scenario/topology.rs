//! The hosts and the regions of a scenario, and the names that refer to them.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use antiphon_core::{
    Config, Contact, Endpoint, GatewayId, HintsConfig, Incarnation, Limits, NodeEventsConfig,
    OriginKey, Periods, RegionId, Release, Spokes, WantedEvents,
};

use super::{GatewaySpec, RegionSpec, Scenario, error::Fault};
use crate::world::Slot;

/// A host for a gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) name: String,
    pub(crate) config: Config,
    pub(crate) running: bool,
}

/// The hosts, in the order of their slots, and the regions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Topology {
    pub(crate) places: Vec<Place>,
    pub(crate) regions: BTreeMap<String, RegionId>,
    /// The members of the signed list at the start; `None`: the gateways use no list.
    pub(crate) listed: Option<BTreeSet<RegionId>>,
    /// The regions that forge entries of the list.
    pub(crate) forgers: BTreeSet<RegionId>,
    /// The spokes, which all hubs name alike.
    pub(crate) spokes: Spokes,
}

impl Topology {
    pub(crate) fn new(scenario: &Scenario) -> Result<Self, Fault> {
        let mut regions = BTreeMap::new();
        for (name, spec) in &scenario.regions {
            let region = RegionId::try_from(name.as_str())
                .map_err(|error| fault(&spec.span(), format!("regions: {error}")))?;
            regions.insert(name.clone(), region);
        }
        let with = |wanted: fn(&RegionSpec) -> bool| -> BTreeSet<RegionId> {
            let specs = scenario.regions.iter().filter(|(_, spec)| wanted(spec.get_ref()));
            specs.filter_map(|(name, _)| regions.get(name).cloned()).collect()
        };
        let uses_list = !with(|spec| spec.listed.is_some()).is_empty();
        let listed = uses_list.then(|| with(|spec| spec.listed != Some(false)));
        let forgers = with(|spec| spec.forges);
        let mut topology =
            Self { places: Vec::new(), regions, listed, forgers, spokes: Spokes::default() };
        topology.add_spokes(scenario)?;
        topology.add_regular(scenario)?;
        topology.add_places(scenario)?;
        Ok(topology)
    }

    fn add_spokes(&mut self, scenario: &Scenario) -> Result<(), Fault> {
        let hubs = scenario.regions.iter().filter(|(_, spec)| !spec.get_ref().spokes.is_empty());
        for (name, spec) in hubs {
            let regions = &spec.get_ref().spokes;
            if !self.spokes.is_empty() && self.spokes.regions != *regions {
                return Err(fault(&spec.span(), "spokes: must be the same at all hubs".to_owned()));
            }
            let spokes = Spokes { regions: regions.clone(), except: self.spokes.except.clone() };
            self.spokes = spokes.around(&self.region(name, "regions", &spec.span())?);
        }
        Ok(())
    }

    fn add_regular(&mut self, scenario: &Scenario) -> Result<(), Fault> {
        for (name, spec) in &scenario.regions {
            for number in 1..=spec.get_ref().gateways.unwrap_or(2) {
                let gateway = format!("{name}-{number}");
                let config = self.config(scenario, name, &gateway, &spec.span())?;
                self.places.push(Place { name: gateway, config, running: true });
            }
        }
        Ok(())
    }

    fn add_places(&mut self, scenario: &Scenario) -> Result<(), Fault> {
        for (name, spec) in &scenario.places {
            let place = spec.get_ref();
            let gateway = place.gateway.as_deref().unwrap_or(name);
            let mut config = self.config(scenario, &place.region, gateway, &spec.span())?;
            if !place.seeds.is_empty() {
                let wrong = |error| fault(&spec.span(), format!("places.{name}.seeds: {error}"));
                let seeds = place.seeds.iter().map(|seed| seed.parse().map_err(wrong));
                config.seeds = seeds.collect::<Result<_, _>>()?;
            }
            if let Some(observes) = place.observe {
                config.observe = observes.then(|| config.export.clone());
            }
            let running = place.running.unwrap_or(true);
            self.places.push(Place { name: name.clone(), config, running });
        }
        Ok(())
    }

    fn config(
        &self,
        scenario: &Scenario,
        region: &str,
        gateway: &str,
        span: &Range<usize>,
    ) -> Result<Config, Fault> {
        let id = self.region(region, "region", span)?;
        let spec = scenario.regions.get(region).map(toml::Spanned::get_ref);
        let spec = spec.cloned().unwrap_or_default();
        let peers = spec.peers.as_ref().map(|names| {
            names.iter().map(|name| self.region(name, "peers", span)).collect::<Result<_, _>>()
        });
        let vouched = spec.vouches.unwrap_or_default();
        let vouched = vouched.iter().map(|name| self.region(name, "vouches", span));
        let vouch_for: BTreeSet<RegionId> = vouched.collect::<Result<_, _>>()?;
        if vouch_for.contains(&id) {
            return Err(fault(span, format!("vouches: {region} cannot vouch for its own callers")));
        }
        let former = (spec.grouped_replies == Some(false)).then_some(Release::V0_6);
        let version = spec.release.or(former).unwrap_or_default().version().to_owned();
        let receive = WantedEvents { kinds: spec.receives, ..WantedEvents::default() };
        let events = NodeEventsConfig { send: spec.sends, receive, ..NodeEventsConfig::default() };
        let is_spoke = self.spokes.contains(&id);
        let seeds = self.seeds(scenario, region, spec.peers.as_deref());
        let (limits, mut periods) = bounds(&scenario.gateway);
        if let Some(ping) = spec.ping {
            if ping.0.is_zero() {
                return Err(fault(span, "ping: must not be 0".to_owned()));
            }
            (periods.ping, periods.link_timeout) = (ping.0, ping.0.saturating_mul(3));
        }
        let reached = self.regions.iter().filter(|(_, other)| !self.spokes.separates(&id, other));
        let federation = reached.map(|(name, other)| (name.clone(), other.clone())).collect();
        let name = |error| fault(span, format!("{gateway:?}: {error}"));
        let fabric = "acme".parse().expect("a plain token");
        let endpoint = format!("{gateway}:7440").parse();
        let endpoint = endpoint.map_err(|error| fault(span, format!("{gateway:?}: {error}")));
        let gateway = gateway.parse().map_err(name)?;
        let mut export = spec.collectives;
        export.insert("mcollective".parse().expect("a plain token"));
        Ok(Config {
            observe: spec.observe.unwrap_or(false).then(|| export.clone()),
            export,
            federation,
            transit: spec.transit.unwrap_or(!is_spoke),
            spokes: if spec.spokes.is_empty() { Spokes::default() } else { self.spokes.clone() },
            away: spec.away.map(|span| span.0),
            named_regions: if spec.named { self.named_by(scenario, &id) } else { BTreeSet::new() },
            seeds,
            peers: peers.transpose()?,
            reach: spec.reach,
            is_site: spec.site,
            hints: HintsConfig {
                remote_services: spec.remote,
                ..hints(&scenario.gateway, spec.monitored)
            },
            limits,
            periods,
            origin_key: key(&gateway),
            vouch_for,
            contact: Contact { endpoint: endpoint?, version },
            events,
            ..Config::new(fabric, id, gateway, Incarnation(0))
        })
    }

    /// Returns the regions that a region names: the hubs for a spoke, and else the other data centres.
    fn named_by(&self, scenario: &Scenario, region: &RegionId) -> BTreeSet<RegionId> {
        let is_spoke = self.spokes.contains(region);
        let specs = scenario.regions.iter();
        let peers = specs.filter(|(_, spec)| !is_spoke || !spec.get_ref().spokes.is_empty());
        let ids = peers.filter_map(|(name, _)| self.regions.get(name));
        ids.filter(|other| *other != region && !self.spokes.contains(other)).cloned().collect()
    }

    /// Returns the addresses that the gateways of a region dial first, in their own region and in
    /// `peers`. A spoke dials all gateways of the hubs, but observing ones only if a hub has no others.
    /// Other regions dial the first gateway of each region that accepts dials, except for spokes.
    fn seeds(&self, scenario: &Scenario, region: &str, peers: Option<&[String]>) -> Vec<Endpoint> {
        let is_spoke =
            |name: &str| self.regions.get(name).is_some_and(|it| self.spokes.contains(it));
        let mut hosts = Vec::new();
        for (other, spec) in &scenario.regions {
            let spec = spec.get_ref();
            if other != region && peers.is_some_and(|peers| !peers.contains(other)) {
                continue;
            }
            let running = running_hosts(scenario, other, spec);
            if is_spoke(region) {
                if !spec.spokes.is_empty() {
                    let observes = |host: &String| {
                        scenario
                            .places
                            .get(host)
                            .is_some_and(|it| it.get_ref().observe == Some(true))
                    };
                    let (observers, others): (Vec<_>, Vec<_>) = running.partition(observes);
                    hosts.extend(if others.is_empty() { observers } else { others });
                }
            } else if spec.reach.is_all() && !is_spoke(other) {
                hosts.extend(running.take(1));
            }
        }
        hosts.iter().filter_map(|host| format!("{host}:7440").parse().ok()).collect()
    }

    pub(crate) fn region(
        &self,
        name: &str,
        key: &str,
        span: &Range<usize>,
    ) -> Result<RegionId, Fault> {
        let known = self.regions.get(name).cloned();
        known.ok_or_else(|| fault(span, format!("{key}: there is no region {name:?}")))
    }

    /// Returns the hosts to which the name of a region or of a host refers.
    pub(crate) fn slots(
        &self,
        name: &str,
        key: &str,
        span: &Range<usize>,
    ) -> Result<Vec<Slot>, Fault> {
        let named = |place: &Place| place.name == name || place.config.region.as_str() == name;
        let found = self.places.iter().enumerate().filter(|(_, place)| named(place));
        let slots: Vec<Slot> = found.map(|(index, _)| Slot(index)).collect();
        if slots.is_empty() {
            return Err(fault(span, format!("{key}: there is no region or gateway {name:?}")));
        }
        Ok(slots)
    }
}

impl Scenario {
    /// Returns the hosts of a region whose gateways run from the start, and do not only observe.
    pub fn forwarding_gateways(&self, region: &str) -> Vec<String> {
        let Some(spec) = self.regions.get(region).map(toml::Spanned::get_ref) else {
            return Vec::new();
        };
        let observes = |host: &String| {
            let own = self.places.get(host).and_then(|place| place.get_ref().observe);
            own.or(spec.observe) == Some(true)
        };
        running_hosts(self, region, spec).filter(|host| !observes(host)).collect()
    }
}

/// Returns the hosts of a region whose gateways run from the start, the numbered ones first.
fn running_hosts(
    scenario: &Scenario,
    region: &str,
    spec: &RegionSpec,
) -> impl Iterator<Item = String> {
    let numbered = (1..=spec.gateways.unwrap_or(2)).map(move |number| format!("{region}-{number}"));
    let places = scenario.places.iter().filter(move |(_, place)| {
        let place = place.get_ref();
        place.region == region && place.running != Some(false)
    });
    numbered.chain(places.map(|(host, _)| host.clone()))
}

/// Returns a key for a gateway. Nothing is signed in the simulation: a frame with this key counts
/// as created by this gateway.
fn key(gateway: &GatewayId) -> OriginKey {
    let mut key = [0; 32];
    let name = gateway.as_str().bytes().take(key.len());
    key.iter_mut().zip(name).for_each(|(to, from)| *to = from);
    OriginKey(key)
}

/// Returns the settings for hints. Gateways read subscription lists only if the scenario sets the
/// interval.
fn hints(spec: &GatewaySpec, monitored: Option<bool>) -> HintsConfig {
    let default = HintsConfig::default();
    let poll = spec.poll.map_or(default.poll, |span| span.0);
    let monitors = spec.poll.is_some() && monitored.unwrap_or(true);
    HintsConfig { monitors, poll, ..default }
}

fn bounds(spec: &GatewaySpec) -> (Limits, Periods) {
    let (mut limits, mut periods) = (Limits::default(), Periods::default());
    limits.queue_bytes_max = spec.queue_bytes.unwrap_or(limits.queue_bytes_max);
    limits.window_bytes = spec.window_bytes.unwrap_or(limits.window_bytes);
    limits.publish_bytes_max = spec.publish_bytes.unwrap_or(limits.publish_bytes_max);
    limits.frame_bytes_max = spec.frame_bytes.unwrap_or(limits.frame_bytes_max);
    periods.lifetime_max = spec.lifetime.map_or(periods.lifetime_max, |span| span.0);
    periods.resume = spec.resume.map_or(periods.resume, |span| span.0);
    periods.advert_expiry = spec.advert_expiry.map_or(periods.advert_expiry, |span| span.0);
    (limits, periods)
}

pub(crate) fn fault(span: &Range<usize>, what: String) -> Fault {
    Fault { span: span.clone(), what }
}
