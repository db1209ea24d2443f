//! The state of the fabric at one moment, small enough to keep an hour of states.

mod links;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::{Fault, Report, Severity};
use antiphon_core::{Alarm, GatewayId, MemberView, RegionId};
use serde::{Deserialize, Serialize};

pub(super) use self::links::Frames;
use crate::{
    drawing::{LOST, LinkState, Mark, Topology},
    output::summary::Detail,
    resource::finding::{Finding, brief_findings, findings},
    source::{absence, view::View},
};

/// The regions, gateways and links, with their states and traffic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Fabric {
    /// Time of the state, since 1970-01-01 UTC.
    pub(super) at: Duration,
    /// Name of the fabric.
    pub(super) name: String,
    /// Regions, ordered by name.
    pub(super) regions: Vec<Region>,
    /// Links, ordered by the names of their ends.
    pub(super) links: Vec<Link>,
    /// Alarms of all gateways without duplicates, with their severity.
    pub(super) alarms: BTreeMap<String, Mark>,
    /// The lines about sites that are away, and about regions that have never joined.
    #[serde(default)]
    pub(super) absent: Vec<String>,
}

/// One region.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Region {
    pub(super) name: RegionId,
    pub(super) mark: Mark,
    pub(super) collectives: Vec<String>,
    pub(super) gateways: Vec<Gateway>,
}

/// One gateway.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Gateway {
    pub(super) name: GatewayId,
    pub(super) mark: Mark,
    /// The state in a word or two.
    pub(super) state: String,
    pub(super) version: String,
    /// Number of the process's incarnation, which changes at each restart; `None` without an advert.
    pub(super) incarnation: Option<u64>,
    /// The certificate for links; `None` if the gateway did not answer.
    pub(super) certificate: Option<Certificate>,
    /// Findings about the gateway, the most severe first; empty if it did not answer.
    pub(super) findings: Vec<(Mark, String)>,
    /// The alarms in its last report; `None` if the console has no report.
    pub(super) alarms: Option<BTreeSet<String>>,
    /// The reason why the gateway did not answer.
    pub(super) silent: Option<String>,
}

/// A gateway's own certificate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Certificate {
    /// Time of expiry, since 1970-01-01 UTC.
    pub(super) end: Duration,
    /// The severity of the remaining lifetime.
    pub(super) mark: Mark,
    pub(super) fingerprint: String,
}

/// A link, or one that should exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Link {
    /// The gateways at both ends, ordered by name.
    pub(super) ends: [GatewayId; 2],
    pub(super) regions: [RegionId; 2],
    pub(super) state: LinkState,
    /// True if the link counts as down only because both ends are lost. It may still work, for
    /// example if the console's own region is cut off.
    #[serde(default)]
    pub(super) is_unknown: bool,
    /// The smoothed round-trip time.
    pub(super) round_trip: Option<Duration>,
    /// The higher loss of the two directions in thousandths, if packets are lost.
    pub(super) loss_permille: Option<u32>,
    /// Frames per second, in both directions.
    pub(super) rate: Option<f64>,
    /// The reason why the link is down.
    pub(super) reason: String,
}

impl Fabric {
    /// Creates the state from the gateways' reports, the best informed first. Rates are computed
    /// from the earlier counts in `before`.
    pub(super) fn new(now: &View, before: &Frames) -> Self {
        // The last report of a silent gateway is kept for its details. It is no evidence of a
        // working link, because the gateway may be dead.
        let silent: BTreeSet<_> = now.silent.iter().map(|silent| &silent.gateway).collect();
        let current = now.reports().map(|report| &report.core);
        let topology = Topology::new(current.filter(|core| !silent.contains(&core.gateway)));
        let reports: BTreeMap<&GatewayId, &Report> =
            now.reports().map(|report| (&report.core.gateway, report)).collect();
        let detail = now.detail();
        let first = now.reports.first();
        let members = first.map(|report| report.core.gateways.as_slice()).unwrap_or_default();
        let regions = topology.regions.iter().map(|region| {
            let view = first.and_then(|report| {
                report.core.regions.iter().find(|view| view.region == region.name)
            });
            let gateways = region.gateways.iter().map(|drawn| {
                let member = members.iter().find(|member| member.gateway == drawn.name);
                let silent = now.silent.iter().find(|silent| silent.gateway == drawn.name);
                let silent = silent.map(|silent| silent.reason.clone());
                Gateway {
                    silent,
                    ..gateway(drawn, reports.get(&drawn.name).copied(), member, detail)
                }
            });
            Region {
                name: region.name.clone(),
                mark: region.mark,
                collectives: view.map(|view| view.collectives.clone()).unwrap_or_default(),
                gateways: gateways.collect(),
            }
        });
        let mut fabric = Self {
            at: now.at(),
            regions: regions.collect(),
            links: links::links(&topology, now, before),
            alarms: alarms(now, |_| true),
            absent: first.map(|report| absence::lines(&report.core)).unwrap_or_default(),
            name: topology.fabric,
        };
        fabric.mark_unknown_links();
        fabric
    }

    fn mark_unknown_links(&mut self) {
        let gateways = self.regions.iter().flat_map(|region| &region.gateways);
        let lost: BTreeSet<&GatewayId> =
            gateways.filter(|gateway| gateway.state == LOST).map(|gateway| &gateway.name).collect();
        for link in &mut self.links {
            link.is_unknown =
                link.state == LinkState::Down && link.ends.iter().all(|end| lost.contains(end));
        }
    }

    /// Adds the links of the previous state that have vanished, as links that are down.
    ///
    /// A link between two other regions vanishes from the adverts as soon as it is cut, but the
    /// reports of its ends show it as down only at their next poll. It is left out once both ends
    /// report that they have no such link.
    pub(super) fn keep_vanished_links(&mut self, before: &Self, now: &View) {
        let silent: BTreeSet<_> = now.silent.iter().map(|silent| &silent.gateway).collect();
        let current = now.reports().map(|report| (&report.core.gateway, &report.core));
        let reports: BTreeMap<_, _> = current.filter(|(name, _)| !silent.contains(name)).collect();
        let may_expect = |end: &GatewayId, peer: &GatewayId| {
            reports.get(end).is_none_or(|core| core.links.iter().any(|link| link.gateway == *peer))
        };
        // A gateway that only observes may leave working links out of its adverts.
        let members = now.reports.first().into_iter().flat_map(|report| &report.core.gateways);
        let mut shown: BTreeSet<_> = self.gateways().map(|(_, gateway)| &gateway.name).collect();
        for member in members.filter(|member| member.observes) {
            shown.remove(&member.gateway);
        }
        let known: BTreeSet<_> = self.links.iter().map(|link| &link.ends).collect();
        let vanished = before.links.iter().filter(|link| {
            let [end, peer] = &link.ends;
            !known.contains(&link.ends)
                && link.ends.iter().all(|end| shown.contains(end))
                && (may_expect(end, peer) || may_expect(peer, end))
        });
        let down = vanished.map(|link| Link {
            // After a lift, a link that was held down is not advertised at once.
            state: if link.state == LinkState::Held { LinkState::Held } else { LinkState::Down },
            round_trip: None,
            loss_permille: None,
            rate: None,
            ..link.clone()
        });
        let down: Vec<Link> = down.collect();
        self.links.extend(down);
        self.links.sort_by(|link, other| link.ends.cmp(&other.ends));
        self.mark_unknown_links();
    }

    /// Returns true if the pages count what is healthy, instead of listing it.
    pub(super) fn is_large(&self) -> bool {
        Detail::of(self.regions.len()) == Detail::Summary
    }

    /// Returns the links by their regions, which are ordered by name.
    pub(super) fn bundles(&self) -> BTreeMap<[&RegionId; 2], Vec<&Link>> {
        let mut bundles: BTreeMap<_, Vec<&Link>> = BTreeMap::new();
        for link in &self.links {
            let [region, other] = link.regions.each_ref();
            bundles.entry([region.min(other), region.max(other)]).or_default().push(link);
        }
        bundles
    }

    /// Returns all links between two regions, or within one.
    pub(super) fn between(&self, region: &str, other: &str) -> Vec<&Link> {
        let joins = |link: &&Link| {
            let [from, to] = link.regions.each_ref().map(RegionId::as_str);
            (from, to) == (region, other) || (from, to) == (other, region)
        };
        self.links.iter().filter(joins).collect()
    }

    pub(super) fn region(&self, name: &str) -> Option<&Region> {
        self.regions.iter().find(|region| region.name.as_str() == name)
    }

    /// Returns a gateway and its region.
    pub(super) fn gateway(&self, name: &str) -> Option<(&Region, &Gateway)> {
        let mut all = self.gateways();
        all.find(|(_, gateway)| gateway.name.as_str() == name)
    }

    /// Returns the gateways of a region that are able to take commands.
    pub(super) fn running(&self, region: &RegionId) -> impl Iterator<Item = &GatewayId> {
        let its = self.gateways().filter(move |(owner, _)| owner.name == *region);
        its.filter(|(_, gateway)| gateway.mark != Mark::Problem).map(|(_, gateway)| &gateway.name)
    }

    pub(super) fn gateways(&self) -> impl Iterator<Item = (&Region, &Gateway)> {
        self.regions
            .iter()
            .flat_map(|region| region.gateways.iter().map(move |gateway| (region, gateway)))
    }

    /// Returns true if the other state differs in more than numbers, such as rates.
    pub(super) fn differs(&self, other: &Self) -> bool {
        let states = |fabric: &Self| -> Vec<(Mark, String, Option<u64>)> {
            fabric
                .gateways()
                .map(|(_, gateway)| (gateway.mark, gateway.state.clone(), gateway.incarnation))
                .collect()
        };
        let links = |fabric: &Self| -> Vec<LinkState> {
            fabric.links.iter().map(|link| link.state).collect()
        };
        (&self.alarms, &self.absent) != (&other.alarms, &other.absent)
            || links(self) != links(other)
            || states(self) != states(other)
    }
}

fn gateway(
    drawn: &crate::drawing::Gateway,
    report: Option<&Report>,
    member: Option<&MemberView>,
    detail: Detail,
) -> Gateway {
    let findings = match detail {
        Detail::Whole => findings,
        Detail::Summary => brief_findings,
    };
    let findings = report.map(findings).unwrap_or_default().into_iter();
    let stamp = member.and_then(|member| member.advert);
    let version = report.map(|report| report.daemon.version.clone());
    Gateway {
        name: drawn.name.clone(),
        mark: drawn.mark,
        state: drawn.state.to_owned(),
        version: version.or_else(|| Some(member?.version.clone())).unwrap_or_default(),
        incarnation: stamp.map(|stamp| stamp.incarnation.0),
        certificate: report.map(certificate),
        findings: findings.map(|finding| (mark(finding.severity), finding.text)).collect(),
        alarms: report.map(|report| report.alarms().map(|it| finding(it).text).collect()),
        silent: None,
    }
}

fn certificate(report: &Report) -> Certificate {
    let own = &report.daemon.certificate;
    let near = own.lifetime().expiry_stage(report.at);
    Certificate {
        end: own.not_after,
        mark: near.map_or(Mark::Good, |near| mark(near.into())),
        fingerprint: own.fingerprint.clone(),
    }
}

pub(super) const fn mark(severity: Severity) -> Mark {
    match severity {
        Severity::Warning => Mark::Warning,
        Severity::Problem => Mark::Problem,
    }
}

fn finding(alarm: &Alarm) -> Finding {
    Finding::of(&Fault::Alarm(alarm))
}

/// Returns the alarms of all gateways without duplicates. The last report of a silent gateway does not
/// count, because its alarms may have ended.
pub(super) fn alarms(now: &View, wanted: impl Fn(&Alarm) -> bool) -> BTreeMap<String, Mark> {
    let silent: BTreeSet<_> = now.silent.iter().map(|silent| &silent.gateway).collect();
    now.reports()
        .filter(|report| !silent.contains(&report.core.gateway))
        .flat_map(Report::alarms)
        .filter(|alarm| wanted(alarm))
        .map(finding)
        .map(|found| (found.text, mark(found.severity)))
        .collect()
}
