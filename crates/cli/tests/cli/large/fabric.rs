//! The reports of a hub with many spokes, each with two gateways.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::Report;
use antiphon_cli::{
    check::{Evidence, evidence::GatewayAnswer},
    source::{
        archive::{Archive, Silent},
        view::View,
    },
};
use antiphon_core::{
    Absence, AbsenceCause, GatewayId, LinkStatus, LinkView, MemberView, RegionId, RegionView, Route,
};

use crate::check::good;

const HUB: &str = "hub";

/// A hub and its spokes `s0001`, `s0002`, …
pub(crate) struct Star {
    regions: Vec<RegionId>,
    /// The spokes whose line is cut.
    lost: BTreeSet<RegionId>,
    template: Report,
    /// True if the hub allows that.
    is_away: bool,
}

fn gateways(region: &RegionId) -> [GatewayId; 2] {
    [1, 2].map(|number| format!("{region}-{number}").parse().unwrap())
}

fn is_hub(region: &RegionId) -> bool {
    region.as_str() == HUB
}

impl Star {
    /// Creates a fabric in which the first `lost` spokes are cut off.
    pub(crate) fn new(spokes: usize, lost: usize) -> Self {
        let names = (1..=spokes).map(|number| format!("s{number:04}"));
        let regions: Vec<RegionId> =
            [HUB.to_owned()].into_iter().chain(names).map(|name| name.parse().unwrap()).collect();
        let mut template = good::report("eu-1");
        template.core.spokes.regions.insert("s*".parse().unwrap());
        (template.core.queues, template.core.tallies) = (Vec::new(), Vec::new());
        template.daemon.links.clear();
        let settings = &mut template.daemon.settings;
        settings.federation.clear();
        settings.named_regions.clear();
        settings.events.as_mut().unwrap().receive.from.clear();
        Self {
            lost: regions[1..=lost].iter().cloned().collect(),
            regions,
            template,
            is_away: false,
        }
    }

    /// Creates a fabric in which the first `away` spokes are away.
    pub(crate) fn at_night(spokes: usize, away: usize) -> Self {
        Self { is_away: true, ..Self::new(spokes, away) }
    }

    /// Returns the regions that a region knows, which are also those with which it has links.
    fn known_to<'a>(&'a self, region: &'a RegionId) -> Vec<&'a RegionId> {
        if is_hub(region) { self.regions.iter().collect() } else { vec![&self.regions[0], region] }
    }

    fn route(&self, to: &RegionId, ends: BTreeSet<GatewayId>) -> Option<Route> {
        let route = self.template.core.regions[0].route.clone().unwrap();
        (!self.lost.contains(to)).then(|| Route { next_hops: ends.clone(), ends, ..route })
    }

    /// Returns a gateway as one of the region `viewer` knows it.
    fn member(&self, viewer: &RegionId, region: &RegionId, gateway: GatewayId) -> MemberView {
        let peers = self.known_to(if is_hub(region) { viewer } else { region }).into_iter();
        let peers = peers.filter(|peer| !is_hub(region) || !self.lost.contains(*peer));
        let peers = peers.flat_map(gateways).filter(|peer| *peer != gateway);
        MemberView {
            adjacencies: peers.map(|peer| (peer, 80)).collect(),
            endpoint: format!("{gateway}.example.net:7440"),
            route: self.route(region, [gateway.clone()].into()),
            region: region.clone(),
            gateway,
            ..self.template.core.gateways[0].clone()
        }
    }

    fn report(&self, region: &RegionId, gateway: &GatewayId) -> Report {
        let mut report = self.template.clone();
        let (core, known) = (&mut report.core, self.known_to(region));
        (core.region, core.gateway) = (region.clone(), gateway.clone());
        core.broker.name = format!("nats-{region}");
        core.siblings = gateways(region).into_iter().filter(|other| other != gateway).collect();
        let members =
            known.iter().flat_map(|of| gateways(of).map(|id| self.member(region, of, id)));
        core.gateways = members.collect();
        let others = core.gateways.iter().filter(|member| member.gateway != *gateway);
        let links = others.map(|member| LinkView {
            gateway: member.gateway.clone(),
            region: member.region.clone(),
            state: if member.route.is_some() { LinkStatus::Up } else { LinkStatus::Down },
            ..self.template.core.links[0].clone()
        });
        core.links = links.collect();
        let regions = known.iter().map(|of| RegionView {
            region: (*of).clone(),
            ours: *of == region,
            route: self.route(of, gateways(of).into()),
            transit: false,
            spoke: !is_hub(of),
            absence: (self.is_away && self.lost.contains(*of)).then_some(Absence {
                since: Duration::from_secs(good::AT - 3600),
                cause: AbsenceCause::Stopped,
                is_away: true,
            }),
            ..self.template.core.regions[0].clone()
        });
        core.regions = regions.collect();
        report.daemon.endpoint = format!("{gateway}.example.net:7440");
        let settings = &mut report.daemon.settings;
        settings.transit = false;
        if is_hub(region) {
            settings.seeds.clear();
        } else {
            settings.peers = Some([self.regions[0].clone()].into());
        }
        report
    }

    /// Returns what the first gateway of the hub gets when it asks all others.
    pub(crate) fn archive(&self) -> Archive {
        let (mut reports, mut silent) = (Vec::new(), Vec::new());
        for region in &self.regions {
            for gateway in gateways(region) {
                if self.lost.contains(region) {
                    let reason = "no route to it".to_owned();
                    silent.push(Silent {
                        gateway,
                        region: region.clone(),
                        reason,
                        away: self.is_away,
                    });
                } else {
                    reports.push(self.report(region, &gateway));
                }
            }
        }
        Archive::new("hub-1".parse().unwrap(), reports, silent)
    }

    /// Returns the archive as a file.
    pub(crate) fn file(&self) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, serde_json::to_vec(&self.archive()).unwrap()).unwrap();
        file
    }

    pub(crate) fn view(&self) -> View {
        View::of_all(self.archive())
    }

    pub(crate) fn evidence(&self) -> Evidence {
        let Archive { reports, silent, .. } = self.archive();
        let here = Some(Duration::from_secs(good::AT));
        let answer = |report| GatewayAnswer { report, local: false, took: None, here };
        Evidence {
            asked: reports.into_iter().map(answer).collect(),
            silent: silent
                .into_iter()
                .map(|gone| (gone.gateway.to_string(), gone.reason))
                .collect(),
            whole: true,
            version: "0.1.0".to_owned(),
            ..Evidence::default()
        }
    }
}
