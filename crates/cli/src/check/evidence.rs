//! The facts that the checks of a running fabric use.
//!
//! Each report may list every gateway of the fabric. So a check calls the functions that read all
//! reports once, not for each region or finding.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use antiphon_admin::{Fault, Report, nodes::NodeState, regions::Exclusion};
use antiphon_core::{
    AbsenceCause, Alarm, Dropped, GatewayId, GatewayState, LinkView, MemberView, RegionId,
    RegionView, Snapshot,
};

use super::{
    Advice, Cure, Finding,
    facts::{ClientFacts, Pair, ServerFacts},
};
use crate::{
    output::summary::Detail,
    source::{absence, nodes::FabricNodes, patience, spokes::retain_regions},
};

/// Age up to which drops and policy refusals count as recent.
pub(super) const RECENT: Duration = Duration::from_secs(300);
/// Age up to which rarer events, such as refused links, count as recent.
pub(super) const LAST_HOUR: Duration = Duration::from_secs(3600);

/// All facts that were gathered about a running fabric.
#[derive(Clone, Debug, Default)]
pub struct Evidence {
    /// Gateways that answered, the one that the command asked first. Never empty when checks run.
    pub asked: Vec<GatewayAnswer>,
    /// Gateways that did not answer, with the reason.
    pub silent: BTreeMap<String, String>,
    /// The first report's snapshot as it came, if it has regions that are away or have never joined.
    /// The checks see no report that has them: see [`Evidence::set_aside_absent`].
    pub with_absent: Option<Snapshot>,
    /// True if all gateways were asked, not only one.
    pub whole: bool,
    /// Servers of brokers, as their monitoring ports describe them.
    pub servers: Vec<ServerFacts>,
    /// Nodes as gateways list them, for regions without a list from a monitoring port.
    pub listed: FabricNodes,
    /// Monitoring ports that only gateways on other hosts can reach: their URL names `localhost`,
    /// or they do not answer this host.
    pub servers_elsewhere: BTreeSet<String>,
    /// Results of the pings and probes between regions.
    pub pairs: Vec<Pair>,
    /// The client that sent the pings.
    pub client: ClientFacts,
    /// The callers of requests that were refused recently, by the id of the request.
    pub callers: BTreeMap<String, String>,
    /// The copies of certificates on this machine; `None` if the command could not look at them.
    pub copies: Option<Copies>,
    /// Expected number of regions.
    pub expect_regions: Option<u64>,
    /// Expected number of gateways.
    pub expect_gateways: Option<u64>,
    /// Release of this command.
    pub version: String,
}

/// One gateway that answered.
#[derive(Clone, Debug)]
pub struct GatewayAnswer {
    /// Its report.
    pub report: Report,
    /// True if the gateway runs on this host.
    pub local: bool,
    /// Time that the answer took; `None` from an archive.
    pub took: Option<Duration>,
    /// Our own clock halfway between question and answer; `None` from an archive.
    pub here: Option<Duration>,
}

/// The regions that are meant to reach their hubs, but not each other.
pub(crate) struct Spokes<'a>(BTreeSet<&'a str>);

impl Spokes<'_> {
    /// Returns true if the two regions are not meant to reach each other.
    pub(crate) fn separates(&self, region: &str, other: &str) -> bool {
        region != other && self.0.contains(region) && self.0.contains(other)
    }
}

/// The state of the installer's copies of certificates.
#[derive(Clone, Debug)]
pub enum Copies {
    /// Each copy that differs from its original, with that original.
    Stale(Vec<(PathBuf, PathBuf)>),
    /// The file that names the originals is missing, as after a purge of the package.
    WithoutSources(PathBuf),
}

impl Evidence {
    /// Takes the sites that are away out of the reports, so that no check misses them.
    pub fn set_aside_absent(&mut self) {
        // Only the gateway that has refused a site knows that it runs.
        let views = self.reports().flat_map(|report| &report.core.regions);
        let is_refused =
            |it: &&RegionView| it.absence.is_some_and(|it| it.cause == AbsenceCause::Refused);
        let refused: BTreeMap<_, _> =
            views.filter(is_refused).map(|it| (it.region.clone(), it.absence)).collect();
        let views = self.asked.iter_mut().flat_map(|asked| &mut asked.report.core.regions);
        for view in views.filter(|it| it.is_away()) {
            view.absence = refused.get(&view.region).copied().unwrap_or(view.absence);
        }
        let first = self.reports().next().map(|report| &report.core);
        let first = first.filter(|core| !absence::lines(core).is_empty()).cloned();
        let away = first.as_ref().map(Snapshot::away).unwrap_or_default();
        for member in first.iter().flat_map(|core| &core.gateways) {
            if away.contains(&member.region) {
                self.silent.remove(member.gateway.as_str());
            }
        }
        // In a lab, a site that has only lost its line still answers the command.
        self.asked.retain(|asked| !away.contains(&asked.report.core.region));
        for GatewayAnswer { report, .. } in &mut self.asked {
            let own: BTreeSet<RegionId> = report.core.away().into_iter().cloned().collect();
            retain_regions(report, |region| !away.contains(region) && !own.contains(region));
        }
        self.with_absent = first;
    }

    /// Returns the sites that are away.
    pub(super) fn away(&self) -> impl Iterator<Item = &RegionView> {
        self.with_absent.iter().flat_map(|core| &core.regions).filter(|view| view.is_away())
    }

    /// Returns the reports of all gateways that answered, the one that the command asked first.
    pub(super) fn reports(&self) -> impl Iterator<Item = &Report> + Clone {
        self.asked.iter().map(|asked| &asked.report)
    }

    /// Returns the answers of gateways that the operator of this command runs: those that it reached
    /// directly, and others of the same region. Gateways of other regions may report anything.
    pub(crate) fn own(&self) -> impl Iterator<Item = &GatewayAnswer> {
        let region = self.asked.first().map(|asked| &asked.report.core.region);
        let is_own =
            move |asked: &&GatewayAnswer| asked.local || Some(&asked.report.core.region) == region;
        self.asked.iter().filter(is_own)
    }

    /// Returns the evidence without the reports of gateways that know that they are revoked, unless
    /// the command asked such a gateway.
    pub(super) fn without_revoked(&self) -> Cow<'_, Self> {
        let is_revoked = |asked: &GatewayAnswer| {
            let list = asked.report.daemon.regions.as_ref();
            list.is_some_and(|list| list.exclusion == Some(Exclusion::Revoked))
        };
        if matches!(self.asked.iter().position(is_revoked), None | Some(0)) {
            return Cow::Borrowed(self);
        }
        let mut evidence = self.clone();
        evidence.asked.retain(|asked| !is_revoked(asked));
        Cow::Owned(evidence)
    }

    /// Returns the servers of a region's broker that were asked.
    pub(super) fn servers_of(&self, region: &str) -> impl Iterator<Item = &ServerFacts> {
        self.servers.iter().filter(move |server| server.region == region)
    }

    /// Returns the longest round trip that any gateway has measured on a link.
    pub(crate) fn slowest_round_trip(&self) -> Duration {
        self.links().map(|(_, link)| patience::round_trip(link)).max().unwrap_or_default()
    }

    /// Returns the region, collective and identity of each connected node, as brokers list them.
    pub(super) fn nodes_of_brokers(&self) -> impl Iterator<Item = (&str, &str, &str)> {
        self.servers.iter().flat_map(|server| {
            let nodes = server.nodes.iter().flatten();
            nodes.map(move |(collective, node)| (&*server.region, &**collective, &**node))
        })
    }

    /// Returns the region, collective and identity of each connected node, as brokers and gateways
    /// list them. Gateways list only the collectives that their region exports.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (&str, &str, &str)> {
        let of_gateways = self.listed.regions.iter().flat_map(|region| {
            let nodes = region.nodes.iter().filter(|node| node.state == NodeState::Connected);
            nodes.flat_map(move |node| {
                let collectives = node.collectives.iter();
                collectives
                    .map(move |collective| (region.region.as_str(), &**collective, &*node.name))
            })
        });
        self.nodes_of_brokers().chain(of_gateways)
    }

    /// Returns the number of gateways that answered, as text: `1 gateway` or `6 gateways`.
    pub(super) fn gateways_asked(&self) -> String {
        crate::output::human::count(self.asked.len() as u64, "gateway")
    }

    /// Returns the reports by region.
    pub(super) fn by_region(&self) -> BTreeMap<&RegionId, Vec<&Report>> {
        let mut all: BTreeMap<&RegionId, Vec<&Report>> = BTreeMap::new();
        for report in self.reports() {
            all.entry(&report.core.region).or_default().push(report);
        }
        all
    }

    /// Returns every fault, with the report that shows it.
    pub(super) fn faults(&self) -> impl Iterator<Item = (&Report, Fault<'_>)> {
        self.reports()
            .flat_map(|report| report.faults().into_iter().map(move |fault| (report, fault)))
    }

    /// Returns the selected faults as `antiphon status` describes them, after their gateway's name.
    pub(super) fn findings(
        &self,
        select: impl Fn(&Fault<'_>) -> bool,
    ) -> impl Iterator<Item = Finding> {
        self.faults().filter(move |(_, fault)| select(fault)).map(|(report, fault)| {
            let finding = Finding::at(&fault, &report.daemon.settings);
            Finding { text: format!("{}: {}", report.core.gateway, finding.text), ..finding }
        })
    }

    /// Returns the faults that are alarms, with the report that shows them.
    pub(super) fn alarms(&self) -> impl Iterator<Item = (&Report, &Alarm)> {
        self.reports().flat_map(|report| report.alarms().map(move |alarm| (report, alarm)))
    }

    /// Returns every link, with the report that lists it.
    pub(super) fn links(&self) -> impl Iterator<Item = (&Report, &LinkView)> {
        self.reports().flat_map(|report| report.core.links.iter().map(move |link| (report, link)))
    }

    /// Returns every region but the reporting gateway's own, with the report that lists it.
    pub(super) fn other_regions(&self) -> impl Iterator<Item = (&Report, &RegionView)> {
        self.reports().flat_map(|report| {
            let others = report.core.regions.iter().filter(|region| !region.ours);
            others.map(move |region| (report, region))
        })
    }

    /// Returns the messages that were dropped at most `span` ago, with the report that lists them.
    pub(super) fn recent_drops(&self, span: Duration) -> impl Iterator<Item = (&Report, &Dropped)> {
        self.reports().flat_map(move |report| {
            let examples = report.core.examples.iter();
            let recent = examples.filter(move |example| is_recent(report, example.at, span));
            recent.map(move |example| (report, &example.dropped))
        })
    }

    /// Returns true if every gateway that answered is meant to work without other regions.
    pub(super) fn is_one_region(&self) -> bool {
        self.reports().next().is_some()
            && self.reports().all(|report| report.daemon.settings.is_only_region)
    }

    /// Returns every gateway of the fabric, with the newest advert that any report holds. Of equal
    /// adverts, one that lists links is preferred, because only one report may contain them. What a
    /// spoke knows about other regions counts last.
    pub(super) fn members(&self) -> BTreeMap<&GatewayId, &MemberView> {
        let mut newest = BTreeMap::new();
        for core in self.reports().map(|report| &report.core) {
            for member in &core.gateways {
                let is_whole = has_all_links(core, &member.region);
                let rank = (is_whole, member.advert, !member.adjacencies.is_empty());
                let known = newest.entry(&member.gateway).or_insert((rank, member));
                if rank > known.0 {
                    *known = (rank, member);
                }
            }
        }
        newest.into_iter().map(|(gateway, (_, member))| (gateway, member)).collect()
    }

    /// Returns true if the gateway that the command asked knows this region as a spoke.
    pub(super) fn is_spoke(&self, region: &RegionId) -> bool {
        self.reports().next().is_some_and(|report| report.core.is_site(region))
    }

    /// Returns true if the command runs at a spoke and this is the name of another one, or if the
    /// region is away or has never joined. The reports then do not show that it exists.
    pub(super) fn is_hidden(&self, region: &RegionId) -> bool {
        let own = self.asked.first().map(|asked| &asked.report.core);
        own.is_some_and(|core| {
            core.spokes.separates(&core.region, region) || core.never_joined.contains(region)
        }) || self.away().any(|view| view.region == *region)
    }

    /// Returns true if the gateway that the command asked shuts this region out.
    pub(super) fn shuts_out(&self, region: &str) -> bool {
        let own = self.reports().take(1).flat_map(|report| &report.core.policy.policy.shut_out);
        own.map(RegionId::as_str).any(|name| name == region)
    }

    /// Returns the spokes.
    pub(crate) fn spokes(&self) -> Spokes<'_> {
        let regions = self.region_names().into_iter().filter(|region| self.is_spoke(region));
        Spokes(regions.map(RegionId::as_str).collect())
    }

    /// Returns the names of all regions that any report mentions.
    pub(crate) fn region_names(&self) -> BTreeSet<&RegionId> {
        let others = self.reports().flat_map(|report| &report.core.regions);
        let own = self.reports().map(|report| &report.core.region);
        others.map(|view| &view.region).chain(own).collect()
    }

    /// Returns those of [`Self::region_names`] that exist not only in a configuration.
    pub(super) fn joined_regions(&self) -> BTreeSet<&RegionId> {
        let views = self.reports().flat_map(|report| &report.core.regions);
        let joined = views.filter(|view| {
            view.absence
                .is_none_or(|absence| absence.cause != antiphon_core::AbsenceCause::NeverLinked)
        });
        let own = self.reports().map(|report| &report.core.region);
        joined.map(|view| &view.region).chain(own).collect()
    }

    /// Returns the report of a gateway, if it answered.
    pub(super) fn report_of(&self, gateway: &GatewayId) -> Option<&Report> {
        self.reports().find(|report| report.core.gateway == *gateway)
    }

    /// Returns the advice for a cure in the words of a region's setup, if a gateway of it answered.
    pub(super) fn cure_in(&self, region: &str, cure: Cure<'_>) -> Option<Advice> {
        let report = self.reports().find(|report| report.core.region.as_str() == region)?;
        Some(
            Advice::hint("in all of region ")
                .value(region)
                .words(", ")
                .then(&cure.at(&report.daemon.settings)?),
        )
    }

    /// Returns the reports by gateway. Of two with the same name, the first counts.
    pub(super) fn by_gateway(&self) -> BTreeMap<&GatewayId, &Report> {
        self.asked.iter().rev().map(|asked| (&asked.report.core.gateway, &asked.report)).collect()
    }

    /// Returns the amount of detail that suits the size of the fabric.
    pub(crate) fn detail(&self) -> Detail {
        Detail::of(self.reports().map(|report| report.core.regions.len()).max().unwrap_or_default())
    }

    /// Returns the gateways that answered, or to which another one has a route. All others are dead
    /// or cut off. Checks use this to report the cause only, and not its consequences.
    pub(super) fn reachable_gateways(&self) -> BTreeSet<&GatewayId> {
        let mut reachable: BTreeSet<_> =
            self.reports().map(|report| &report.core.gateway).collect();
        let members = self.reports().flat_map(|report| &report.core.gateways);
        reachable
            .extend(members.filter(|member| member.route.is_some()).map(|member| &member.gateway));
        reachable
    }

    /// Returns true if gateways of this region answered and none of them has a broker connection.
    pub(crate) fn broker_is_away(&self, region: &str) -> bool {
        let mut ours = self.reports().filter(|report| report.core.region.as_str() == region);
        let first = ours.next();
        first.into_iter().chain(ours).all(|report| !report.core.broker.up) && first.is_some()
    }

    /// Returns the regions with a gateway that can publish there. MEMB-013 reports the others.
    pub(crate) fn working_regions(&self) -> BTreeSet<&str> {
        let reachable = self.reachable_gateways();
        let working = self.members().into_values().filter(|member| {
            accepts_frames(member)
                && member.broker == Some(true)
                && reachable.contains(&member.gateway)
        });
        working.map(|member| member.region.as_str()).collect()
    }

    /// Returns the gateways that only their siblings can dial.
    pub(super) fn closed_gateways(&self) -> BTreeSet<&GatewayId> {
        let members = self.reports().flat_map(|report| &report.core.gateways);
        members.filter(|member| !member.reach.is_all()).map(|member| &member.gateway).collect()
    }

    /// Returns the regions in which other regions can dial no gateway.
    pub(super) fn closed_regions(&self) -> BTreeSet<&RegionId> {
        let closed = self.closed_gateways();
        let members = self.members();
        let open = members.values().filter(|member| !closed.contains(&member.gateway));
        let open: BTreeSet<&RegionId> = open.map(|member| &member.region).collect();
        members
            .values()
            .map(|member| &member.region)
            .filter(|region| !open.contains(region))
            .collect()
    }

    /// Returns the links that both gateways advertise, as pairs of gateways.
    pub(super) fn adjacencies(&self) -> Vec<(&MemberView, &MemberView)> {
        let members = self.members();
        let mut all = Vec::new();
        for member in members.values().filter(|member| accepts_frames(member)) {
            for other in member.adjacencies.keys().filter_map(|name| members.get(name)) {
                let mutual =
                    accepts_frames(other) && other.adjacencies.contains_key(&member.gateway);
                if mutual && member.gateway < other.gateway {
                    all.push((*member, *other));
                }
            }
        }
        all
    }
}

/// Returns true if a snapshot has all links of a region's gateways. A spoke does not learn of its
/// hub's links with other spokes.
pub(crate) fn has_all_links(core: &Snapshot, region: &RegionId) -> bool {
    *region == core.region || !core.spokes.contains(&core.region)
}

/// Returns true if the gateway accepts frames, according to its advert. One that only observes
/// beside siblings that forward hides its broker and its links.
pub(super) fn accepts_frames(member: &MemberView) -> bool {
    let is_hidden = member.observes && member.broker.is_none();
    member.state.is_some_and(GatewayState::takes_frames) && !is_hidden
}

/// Returns true if `then` is at most `span` before the time of the report.
pub(super) fn is_recent(report: &Report, then: Duration, span: Duration) -> bool {
    report.at.saturating_sub(then) <= span
}

/// Returns the share in per cent, or `None` if `whole` is 0.
pub(super) fn percent(part: u64, whole: u64) -> Option<u64> {
    part.saturating_mul(100).checked_div(whole)
}
