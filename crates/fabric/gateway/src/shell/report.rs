//! The report of a gateway: the core's snapshot, and facts that only the shell knows.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use antiphon_admin::{
    CertificateFacts, Daemon, DialFacts, EnrolmentFacts, FileFacts, GossipFacts, LinkTraffic,
    REPORT_SCHEMA, RefusalFacts, Report, TroubleFacts,
};
use antiphon_core::{Alarm, Dropped, Gateway, LinkId, RegionId, RegionPaths, regions::Exclusion};
use antiphon_identity::{Date, IdentityError, Lifetime};

use super::{Shell, facts};
use crate::record::Recorder;

/// Limit for the kinds of refusals that are counted separately. The kinds are a fixed list, which
/// is shorter.
const KINDS_MAX: usize = 64;
/// Limit for the denied subscriptions that are remembered.
const DENIED_MAX: usize = 64;

/// The counts that the shell keeps for the report.
#[derive(Debug, Default)]
pub(super) struct ReportCounters {
    refusals: BTreeMap<String, BTreeMap<String, u64>>,
    pub(super) anonymous_connections: u64,
    vouched: BTreeMap<RegionId, u64>,
    pub(super) denied: BTreeSet<Alarm>,
}

/// The routes of one routing table. They are cached, because computing them takes as long as
/// computing the table.
#[derive(Debug, Default)]
pub(super) struct RouteCache {
    version: Option<u64>,
    ways: Vec<RegionPaths>,
}

impl RouteCache {
    fn get(&mut self, core: &Gateway) -> Vec<RegionPaths> {
        let version = core.table_version();
        if self.version.replace(version) != Some(version) {
            self.ways = core.paths();
        }
        self.ways.clone()
    }
}

impl ReportCounters {
    /// Counts a certificate or statement that was rejected. The first of each kind is logged at
    /// WARN and the others at DEBUG, because any host that can connect can cause them.
    pub(super) fn refused(&mut self, place: &'static str, kind: &str, detail: &str) {
        let count = self.count_refusal(place, kind);
        // A setup that took too long shows a bad line or a monitoring system, not a bad certificate.
        if count == 1 && !kind.ends_with("-timeout") {
            tracing::warn!(place, kind, detail, "certificate or signature rejected");
        } else {
            tracing::debug!(place, kind, detail, count, "certificate or signature rejected");
        }
    }

    /// Counts a refusal, and returns the number of those of its kind.
    pub(super) fn count_refusal(&mut self, place: &'static str, kind: &str) -> u64 {
        let kinds = self.refusals.entry(place.to_owned()).or_default();
        let has_room = kinds.len() < KINDS_MAX || kinds.contains_key(kind);
        let kind = if has_room { kind } else { "other" };
        let count = kinds.entry(kind.to_owned()).or_default();
        *count += 1;
        *count
    }

    /// Counts a request that was signed for a caller of this region.
    pub(super) fn vouched(&mut self, region: RegionId) {
        *self.vouched.entry(region).or_default() += 1;
    }

    /// Remembers a subscription that the broker denies.
    pub(super) fn deny(&mut self, alarm: Alarm) {
        if self.denied.len() < DENIED_MAX {
            log_alarm(&alarm, true);
            self.denied.insert(alarm);
        }
    }

    /// Forgets a denied subscription, because the broker now permits it.
    pub(super) fn allow(&mut self, alarm: &Alarm) {
        if self.denied.remove(alarm) {
            log_alarm(alarm, false);
        }
    }
}

impl Shell {
    /// Counts a certificate or statement that was rejected, and remembers the latest of each kind.
    pub(super) fn refused(&mut self, place: &'static str, kind: &str, detail: &str) {
        self.state.counters.refused(place, kind, detail);
        if self.is_trouble(place, kind, detail) {
            self.state.troubles.refused(place, kind, detail, self.clock.now().unix);
        }
    }

    /// Counts and remembers an advert that was rejected on this link.
    pub(super) fn refused_advert(&mut self, link: LinkId, kind: &str, detail: String) {
        let place = "advert";
        if !IdentityError::UNADMITTED.contains(&kind) {
            return self.refused(place, kind, &detail);
        }
        self.state.counters.refused(place, kind, &detail);
        let is_open = self.state.open_links.links().any(|open| open == link);
        if is_open && self.is_trouble(place, kind, &detail) {
            let now = self.clock.now();
            let refusal = RefusalFacts {
                place: place.to_owned(),
                kind: kind.to_owned(),
                detail,
                last: now.unix,
            };
            self.state.troubles.unadmitted.note(link, refusal, now.mono);
        }
    }

    /// Returns true if the operator should look at a refusal.
    fn is_trouble(&self, place: &str, kind: &str, detail: &str) -> bool {
        // A removed region may keep dialling, and without a list most regions are unknown. The
        // operator has nothing to repair in either case.
        let is_removed = kind == IdentityError::REMOVED
            || (place != "caller" && self.state.retired.explains(detail, &self.config));
        !is_removed && self.core.exclusion() != Some(Exclusion::NoList)
    }

    pub(super) fn report(&mut self) -> Box<Report> {
        self.refresh_trust();
        let now = self.clock.now();
        let mut core = self.core.snapshot(now);
        for view in &mut core.alarms {
            if let Alarm::DuplicateGateway { gateway, region: None, addresses } = &mut view.alarm {
                *addresses = self.state.troubles.addresses(gateway);
            }
        }
        Box::new(Report {
            schema: REPORT_SCHEMA.to_owned(),
            at: now.unix,
            daemon: self.daemon_facts(now.mono),
            core,
            ways: self.state.route_cache.get(&self.core),
        })
    }

    fn daemon_facts(&self, uptime: Duration) -> Daemon {
        let stats = self.links.stats();
        let links = self.links.counters();
        Daemon {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            is_denied_clients: self.state.clients.is_denied(),
            pid: std::process::id(),
            uptime,
            config: self.config.file.display().to_string(),
            endpoint: self.member.endpoint.to_string(),
            certificate: self.certificate_facts(),
            certificates: self.certificates.all(),
            handovers: self.state.open_links.handovers(),
            refusals: self.state.counters.refusals.clone(),
            anonymous_connections: self.state.counters.anonymous_connections,
            vouched: self.state.counters.vouched.clone(),
            denied: self.state.counters.denied.iter().cloned().collect(),
            broker: self.broker.counts(),
            links: stats.into_iter().map(|link| self.traffic(link, uptime)).collect(),
            link_overflows: links.overflows + links.dials_refused,
            gossip: self.gossip_facts(links.gossip_dropped),
            settings: facts::settings(&self.config),
            policy: self.state.policy.clone(),
            files: FileFacts {
                orders_problem: self.orders.stored.problem(),
                ..self.state.files.clone()
            },
            trust: self.state.trust.clone(),
            process: facts::process(),
            host: facts::host(),
            troubles: self.trouble_facts(),
            enrolment: self.enrolment_facts(),
            audit: self.audit.facts(),
            record: self.recorder.as_ref().map(Recorder::facts),
            nodes: self.nodes.counts(),
            unread_servers: self.interest.as_ref().and_then(super::InterestOut::unread_servers),
            regions: self.regions_facts(),
            buckets: self.buckets.statuses(),
            streams: self.interest.as_ref().and_then(super::InterestOut::streams),
            service_questions: self.interest.as_ref().map(super::InterestOut::service_questions),
        }
    }

    /// Returns the recent problems. A seed that must not be dialled from here is not one: it opens the
    /// links itself.
    fn trouble_facts(&self) -> TroubleFacts {
        let mut facts = self.state.troubles.facts();
        facts.recent_units = Some(self.state.recent_units.counts(&self.core));
        facts.connection_limit = self.broker.stats.connection_limit();
        facts.delayed_searches =
            self.interest.as_ref().and_then(super::InterestOut::delayed_searches);
        facts.one_way = self.state.one_way.facts();
        facts.outdated = self.state.troubles.still_outdated(self.clock.now().mono);
        facts.refusals.extend(self.state.troubles.unadmitted.facts(self.clock.now().mono));
        // A handshake that began before a reload is still judged by the earlier names.
        let is_named =
            |host: &str| self.config.naming.names.values().flatten().any(|name| name == host);
        facts.refusals.retain(|refusal| !refusal.unknown_host().is_some_and(is_named));
        let has_closed_address = |dial: &DialFacts| {
            dial.endpoint.parse().is_ok_and(|endpoint| self.core.is_closed_address(&endpoint))
        };
        let is_closed = |dial: &DialFacts| dial.gateway.is_none() && has_closed_address(dial);
        facts.one_way.retain(|dial| !has_closed_address(dial));
        // These gateways are no longer dialled.
        let has_list = self.core.has_region_list();
        let is_excluded = |dial: &DialFacts| match &dial.gateway {
            Some(gateway) => self.core.region_of_member(gateway).is_none(),
            None => {
                has_list && dial.endpoint.parse().is_ok_and(|it| self.core.is_excluded_address(&it))
            }
        };
        let is_retired = |dial: &DialFacts| {
            dial.gateway.is_some() && self.state.retired.explains(&dial.reason, &self.config)
        };
        facts.dials.retain(|dial| !(is_closed(dial) || is_excluded(dial) || is_retired(dial)));
        facts
    }

    /// Adds the peer's certificate and the rates to the counters of a link.
    fn traffic(&self, mut traffic: LinkTraffic, now: Duration) -> LinkTraffic {
        let certificate = self.state.open_links.certificate(LinkId(traffic.link));
        traffic.certificate_end = certificate.map(|certificate| certificate.end);
        traffic.certificate_life = certificate.and_then(|certificate| certificate.length);
        self.state.rates.fill(now, &mut traffic);
        traffic
    }

    fn certificate_facts(&self) -> CertificateFacts {
        let credentials = self.notary.credentials();
        let Lifetime { end, length } = credentials.leaf().validity.into();
        CertificateFacts {
            not_after: end,
            not_after_date: Date(credentials.not_after()).to_string(),
            life: length,
            fingerprint: credentials.fingerprint().to_string(),
            issuer: credentials.leaf().issuer.clone(),
        }
    }

    fn enrolment_facts(&self) -> Option<EnrolmentFacts> {
        let (vault, state) = (self.config.vault.as_ref()?, self.enrolment.as_ref()?);
        Some(facts::enrolment(vault, &state.borrow()))
    }

    fn gossip_facts(&self, dropped_by_links: u64) -> GossipFacts {
        let status = self.gossip.status();
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        GossipFacts {
            members: read(&status.members),
            sent: read(&status.traffic.sent).saturating_sub(dropped_by_links),
            unsent: read(&status.traffic.unsent) + dropped_by_links,
            received: read(&status.traffic.received),
            discarded: read(&status.traffic.discarded),
            restarts: read(&status.restarts),
        }
    }
}

/// Logs a dropped message as one line at DEBUG. Subjects contain no names of customers, but
/// requests may.
pub(super) fn log_dropped(dropped: &Dropped) {
    let Dropped { reason, to, subject, request, size, count } = dropped;
    let to = to.as_ref().map(RegionId::as_str);
    tracing::debug!(%reason, to, subject, request, size, count, "dropped");
}

/// Logs a request that stays in its region as one line at DEBUG.
pub(super) fn log_local(local: &Dropped) {
    let Dropped { reason, subject, request, size, .. } = local;
    tracing::debug!(%reason, subject, request, size, "stays in the region");
}

pub(super) fn log_alarm(alarm: &Alarm, raised: bool) {
    if raised {
        tracing::warn!(?alarm, "alarm raised");
    } else {
        tracing::info!(?alarm, "alarm cleared");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_kinds_of_refusals_are_still_counted_when_the_list_is_full() {
        let mut counters = ReportCounters::default();
        for number in 0..KINDS_MAX {
            counters.refused("link", &format!("kind-{number}"), "");
        }
        for kind in ["kind-0", "new", "newer"] {
            counters.refused("link", kind, "");
        }
        let kinds = &counters.refusals["link"];
        assert_eq!((kinds["kind-0"], kinds["other"], kinds.len()), (2, 2, KINDS_MAX + 1));
    }
}
