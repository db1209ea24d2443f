//! Starts the gateways of all regions together, because they wait for each other.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use serde_json::json;
use toml::Table;

use super::Start;
use crate::config_file::{merge, table};
use crate::lab::relays::{Place, Relays};
use crate::lab::{Gateway, Region, Relayed, UpError, processes};
use crate::names;
use crate::ports::{self, ATTEMPTS};
use crate::process::Process;
use crate::sockets;

impl Start<'_> {
    /// Starts all gateways and waits until they are ready. If other programs took their ports,
    /// tries again with other ports.
    pub(super) async fn gateways(
        &self,
        regions: &mut [Region],
        relays: &mut Relays,
    ) -> Result<(), UpError> {
        let mut attempt = 1;
        loop {
            let places = self.places(regions)?;
            match self.gateways_at(&places, regions, relays).await {
                Err(UpError::Process(error)) if attempt < ATTEMPTS && error.is_port_race() => {
                    attempt += 1;
                    regions.iter_mut().for_each(|region| region.gateways.clear());
                }
                other => return other,
            }
        }
    }

    /// Starts a gateway at each place, and waits until all are ready.
    pub(super) async fn gateways_at(
        &self,
        places: &[Place],
        regions: &mut [Region],
        relays: &mut Relays,
    ) -> Result<(), UpError> {
        self.progress.begin("Starting gateways", places.len());
        if self.options.relayed != Relayed::Nothing {
            relays.start_links(places).await?;
        }
        let federation: BTreeMap<_, _> =
            regions.iter().map(|region| (region.name.clone(), region.name.clone())).collect();
        for place in places {
            let Some(region) = regions.iter_mut().find(|region| region.name == place.region) else {
                continue;
            };
            let socket = sockets::socket(self.files.dir(), &place.gateway)
                .map_err(|source| UpError::write(self.files.dir(), source))?;
            let http = ports::local(ports::free()?);
            let mut config = table(&json!({
                "fabric": names::FABRIC,
                "region": place.region,
                "gateway": place.gateway,
                "broker": self.broker(region, &place.gateway, relays),
                "link": self.link(place, places, relays),
                "transit": { "allow": true },
                "export": { "collectives": names::COLLECTIVES },
                "federation": { "names": federation },
                "admin": { "listen": format!("unix:{}", socket.display()) },
                "http": { "listen": http },
            }));
            config.extend(self.trust(&place.region));
            merge(&mut config, &self.named_regions());
            merge(&mut config, &self.options.gateway_settings);
            let file = self.files.region(&region.name)?.join(format!("{}.toml", place.gateway));
            fs::write(&file, config.to_string()).map_err(|source| UpError::write(&file, source))?;
            let process = self.spawn_gateway(&file, place)?;
            let (name, link) = (place.gateway.clone(), place.link);
            region.gateways.push(Gateway { name, config: file, socket, http, link, process });
        }
        self.all_ready(regions).await
    }

    /// Chooses a free port for the links of each gateway.
    pub(super) fn places(&self, regions: &[Region]) -> Result<Vec<Place>, UpError> {
        let mut places = Vec::new();
        for region in regions {
            for number in 1..=self.options.gateways {
                places.push(Place {
                    region: region.name.clone(),
                    gateway: names::gateway(&region.name, number),
                    link: ports::local(ports::free()?),
                });
            }
        }
        Ok(places)
    }

    /// Returns the settings with which a gateway expects all regions. They need no host names, because
    /// the certificates have URIs.
    fn named_regions(&self) -> Table {
        if !self.options.names_regions {
            return Table::new();
        }
        let names: BTreeMap<_, _> = self.keys.keys().map(|region| (region, json!([]))).collect();
        table(&json!({ "identity": { "names": names } }))
    }

    fn broker(&self, region: &Region, gateway: &str, relays: &Relays) -> Table {
        let relayed = relays.brokers(&region.name).iter();
        let relayed: Vec<_> =
            relayed.map(|relay| format!("nats://localhost:{}", relay.address().port())).collect();
        table(&json!({
            "servers": if relayed.is_empty() { region.broker.urls() } else { relayed },
            "monitors": region.broker.monitors(),
            "tls": self.keys(&region.name).pki.files(gateway),
        }))
    }

    /// Returns the link settings of a gateway. The first gateway of the first region is the seed
    /// for all gateways.
    fn link(&self, place: &Place, places: &[Place], relays: &Relays) -> Table {
        let dial = relays.dial(&place.gateway);
        let seed = places.first().map(|seed| match dial.get(&seed.gateway) {
            Some(relay) => relay.clone(),
            None => localhost(seed.link),
        });
        let mut link = table(&json!({
            "listen": place.link,
            "advertise": localhost(place.link),
            "seeds": seed.as_slice(),
            "tls": self.keys(&place.region).pki.files(&place.gateway),
        }));
        if !dial.is_empty() {
            link.insert("dial".to_owned(), dial.into());
        }
        link
    }

    fn spawn_gateway(&self, config: &Path, place: &Place) -> Result<Process, UpError> {
        // An earlier gateway of this name may have left a list of regions with other keys, and may have
        // known regions and nodes that this lab lacks.
        for state in ["regions", "expected", "nodes"] {
            fs::remove_file(config.with_extension(state)).ok();
        }
        let folder = self.files.region(&place.region)?;
        let mut process = processes::gateway(self.options, &folder, &place.gateway);
        process.start()?;
        Ok(process)
    }

    async fn all_ready(&self, regions: &mut [Region]) -> Result<(), UpError> {
        let gateways = regions.iter_mut().flat_map(Region::gateways_mut);
        for (index, gateway) in gateways.enumerate() {
            gateway.ready().await?;
            self.progress.done(index + 1);
        }
        Ok(())
    }
}

fn localhost(address: SocketAddr) -> String {
    format!("localhost:{}", address.port())
}
