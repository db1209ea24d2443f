//! Finds the faults in a report. Reports of other regions may contain any values, so sums saturate,
//! and the time taken grows only with the size of the report.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{Alarm, DropReason, GatewayState, MemberView, OrderView, Snapshot};
use antiphon_identity::{ExpiryStage, Lifetime};

use super::Fault;
use crate::{Daemon, DialFacts, RefusalFacts, RegionsFacts, Report, Use};

impl Report {
    /// Returns all faults, in the order in which `antiphon status` shows those of one severity.
    #[must_use]
    pub fn faults(&self) -> Vec<Fault<'_>> {
        let Self { core, daemon, at, .. } = self;
        // An expired CA explains most other faults.
        let mut faults: Vec<_> = self.ca_faults().collect();
        faults.extend(self.host_faults());
        faults.extend(daemon.regions.iter().flat_map(RegionsFacts::faults).map(Fault::List));
        faults.extend((!core.broker.up).then_some(Fault::BrokerDown {
            lasted: core.broker.since,
            reason: daemon.troubles.broker.as_deref(),
        }));
        if let Some(reason) = daemon.settings.standby {
            faults.push(Fault::Standby(reason));
        } else if core.state != GatewayState::Active {
            faults.push(Fault::NotActive(core.state));
        } else if core.broker.up && !core.joined {
            faults.push(Fault::NotJoined);
        }
        faults.extend(self.expiry(Use::Link, daemon.certificate.lifetime()));
        faults.extend(daemon.troubles.outdated.iter().map(Fault::Outdated));
        let away = core.away();
        let down = core.links.iter().filter(|it| !it.state.is_up() && !away.contains(&it.region));
        let down: Vec<_> = down.collect();
        faults.extend(self.naming_faults());
        faults.extend((!down.is_empty()).then_some(Fault::LinksDown(down)));
        faults.extend(self.line_faults().map(|(peer, fault)| Fault::BadLine { peer, fault }));
        let overflows = daemon.link_overflows.saturating_add(daemon.broker.overflows);
        faults.extend((overflows > 0).then_some(Fault::Overflows(overflows)));
        let losses = self.recent_losses();
        faults.extend((losses > 0).then_some(Fault::RecentLosses(losses)));
        faults.extend(daemon.policy.refused.iter().map(|new| Fault::PolicyRefused(&new.source)));
        faults.extend(daemon.policy.is_empty.then_some(Fault::PolicyEmpty(&daemon.policy.source)));
        faults.extend(self.file_faults());
        faults.extend(core.disagreements.iter().map(Fault::Disagreement));
        faults.extend(core.is_uncompared.then_some(Fault::NotCompared));
        faults.extend(core.orders.iter().filter(|view| view.is_outdated).map(Fault::OutdatedHalt));
        faults.extend(unproven_own_halts(core).map(Fault::OwnHaltUnproven));
        if let Some(trouble) = daemon.enrolment.as_ref().and_then(|vault| vault.trouble.as_ref()) {
            let lasted = at.saturating_sub(trouble.since);
            let left = daemon.certificate.lifetime().left(*at);
            faults.push(Fault::NotRenewed { lasted, left, reason: &trouble.text });
        }
        if let Some(problem) = daemon.audit.as_ref().and_then(|audit| audit.problem.as_ref()) {
            let lasted = at.saturating_sub(problem.since);
            faults.push(Fault::NotAudited { lasted, reason: &problem.reason });
        }
        let displaced = daemon.audit.as_ref().and_then(|audit| audit.displaced);
        faults.extend(displaced.map(Fault::AuditDisplaced));
        faults.extend(self.other_certificate_faults());
        let duplicates = daemon.nodes.map_or(0, |nodes| nodes.duplicates);
        faults.extend((duplicates > 0).then_some(Fault::DuplicateNodes(duplicates)));
        let late = daemon.service_questions.as_ref().and_then(|asked| asked.late.as_deref());
        faults.extend(late.map(Fault::MonitorSlow));
        let is_alone = core.regions.iter().all(|view| view.ours);
        faults
            .extend((is_alone && !daemon.settings.is_only_region).then_some(Fault::NoOtherRegion));
        faults.extend(region_faults(core));
        for view in &core.regions {
            faults.extend(view.troubles.has_lost_gateway().then_some(Fault::DeadConnection(view)));
            faults.extend(view.troubles.is_split().then_some(Fault::ClusterSplit(view)));
            faults.extend(view.troubles.node_loss.map(|loss| Fault::NodesLost(view, loss)));
        }
        for (name, status) in &daemon.buckets {
            faults.extend(status.is_stalled().then_some(Fault::BucketStalled(name, status)));
            faults.extend((status.differing > 0).then_some(Fault::BucketDiffers(name, status)));
            let written = status.local_write.as_deref();
            faults.extend(written.map(|key| Fault::BucketWrittenLocally(name, key)));
        }
        let expired = self.rejects_beacons();
        let is_explained = |alarm: &&Alarm| expired && matches!(alarm, Alarm::TwoClusters { .. });
        faults.extend(self.alarms().filter(|alarm| !is_explained(alarm)).map(Fault::Alarm));
        faults
    }

    /// Returns the alarms of the state machine, and the subscriptions that the broker denies.
    pub fn alarms(&self) -> impl Iterator<Item = &Alarm> {
        self.core.alarms.iter().map(|view| &view.alarm).chain(&self.daemon.denied)
    }

    /// Returns true if a CA for links that the gateway needs has expired. The gateway then rejects
    /// the beacons that this CA proves, which looks as if its broker did not receive them.
    #[must_use]
    pub fn rejects_beacons(&self) -> bool {
        self.cas_in_use().iter().any(|used| {
            let for_links = used.issued.contains(&Use::Link)
                || used.trusted_in.contains(&self.link_ca_setting());
            for_links && used.needed && used.ca.not_after < self.at
        })
    }

    /// Returns the number of messages that were dropped on their way between regions in the last
    /// minute. Those that were refused before routing, such as registration data, are normal.
    #[must_use]
    pub fn recent_losses(&self) -> u64 {
        let routed = self.core.drops.iter().filter(|view| view.to.is_some());
        // An event that our own policy keeps here has a destination, but was never on its way.
        let lost =
            routed.filter(|it| ![DropReason::PolicyExport, DropReason::Away].contains(&it.reason));
        lost.map(|view| view.lost_of(view.recent)).fold(0, u64::saturating_add)
    }

    fn file_faults(&self) -> impl Iterator<Item = Fault<'_>> {
        let Daemon { config: file, files, policy, .. } = &self.daemon;
        let config = files.config.as_ref().map(|changes| Fault::ConfigNotApplied { file, changes });
        let is_unread = files.policy_changed && policy.refused.is_none();
        let policy = is_unread.then_some(Fault::PolicyNotApplied(&policy.file));
        let orders = files.orders_problem.as_deref().map(Fault::OrdersNotStored);
        [config, policy, orders].into_iter().flatten()
    }

    fn host_faults(&self) -> impl Iterator<Item = Fault<'_>> {
        let host = &self.daemon.host;
        let dns = host.dns.as_ref().map(Fault::DnsSlow);
        let disk = host.disk.as_ref().map(Fault::DiskStalled);
        let log = host
            .log_problem
            .as_deref()
            .map(|reason| Fault::LogNotWritten { reason, lost: host.log_lines_lost });
        [dns, disk, log].into_iter().flatten()
    }

    /// Returns the links that fail because `[identity] names` lacks a host, here or at a peer.
    fn naming_faults(&self) -> Vec<Fault<'_>> {
        let Daemon { settings, troubles, .. } = &self.daemon;
        if settings.named_hosts.is_empty() {
            return Vec::new();
        }
        let refusals = troubles.refusals.iter();
        let refused = refusals
            .filter(|refusal| self.at.saturating_sub(refusal.last) < RefusalFacts::REPEATED)
            .filter_map(RefusalFacts::unknown_host)
            .map(Fault::UnknownHost);
        // A peer may be dialled both as a seed and by its name.
        let dials = troubles.dials.iter();
        let rejecting: BTreeSet<&str> = dials
            .filter(|dial| dial.reason.ends_with(DialFacts::NAME_REJECTED))
            .map(|dial| dial.endpoint.as_str())
            .collect();
        let region = &self.core.region;
        let rejected = rejecting.into_iter().map(|peer| Fault::HostRejected { peer, region });
        refused.chain(rejected).collect()
    }

    fn ca_faults(&self) -> impl Iterator<Item = Fault<'_>> {
        self.cas_in_use().into_iter().filter_map(|used| {
            let stage = used.expiry_stage(self.at)?;
            Some(Fault::CaExpires { left: used.ca.not_after.saturating_sub(self.at), used, stage })
        })
    }

    fn expiry(&self, of: Use, lifetime: Lifetime) -> Option<Fault<'_>> {
        let stage = lifetime.expiry_stage(self.at)?;
        Some(Fault::CertificateExpires { of, left: lifetime.left(self.at), stage })
    }

    fn other_certificate_faults(&self) -> impl Iterator<Item = Fault<'_>> {
        let daemon = &self.daemon;
        let lists = daemon.trust.revoked.iter().filter_map(|list| {
            Some(Fault::RevocationListExpired { issuer: &list.issuer, late: list.late(self.at)? })
        });
        // A certificate that expires together with the one for links is usually the same one.
        let others = daemon.certificates.iter();
        let others = others
            .filter(|own| own.of != Use::Link)
            .filter(|own| own.of == Use::Vouch || own.not_after != daemon.certificate.not_after)
            .filter_map(|own| self.expiry(own.of, own.lifetime()));
        // Before the last day, the peer should renew its certificate, and reports failures itself.
        let peers = daemon.links.iter().filter_map(|link| {
            let lifetime = link.peer_certificate()?;
            let left = lifetime.left(self.at);
            let fault = Fault::PeerCertificateExpires { peer: &link.gateway, left };
            (lifetime.expiry_stage(self.at)? == ExpiryStage::Day).then_some(fault)
        });
        let unused = daemon.certificates.iter().filter_map(|own| {
            Some(Fault::CertificateUnused { of: own.of, reason: own.refused.as_ref()? })
        });
        let unverified = daemon.certificates.iter().filter_map(|own| {
            Some(Fault::CertificateUnverified { of: own.of, reason: own.unverified.as_ref()? })
        });
        lists.chain(others).chain(peers).chain(unused).chain(unverified)
    }
}

/// Returns the halts of the gateway's region that it does not follow. A region that is shut out
/// cannot cause this fault by inventing one.
fn unproven_own_halts(core: &Snapshot) -> impl Iterator<Item = &OrderView> {
    let shut_out = &core.policy.policy.shut_out;
    core.orders.iter().filter(|view| {
        view.region == core.region
            && view.order.is_stop
            && !view.followed
            && view.lifted_by.is_none()
            && !view.suppliers.iter().any(|region| shut_out.contains(region))
    })
}

fn region_faults(core: &Snapshot) -> Vec<Fault<'_>> {
    let mut usable = BTreeMap::<_, u64>::new();
    for member in usable_gateways(core) {
        *usable.entry(&member.region).or_default() += 1;
    }
    let shut_out = &core.policy.policy.shut_out;
    let wanted = core.regions.iter().filter(|view| !view.ours && !shut_out.contains(&view.region));
    let faults = wanted.filter(|view| !view.is_away()).filter_map(|view| {
        if view.is_lost() {
            return Some(Fault::NoRoute(view));
        }
        let usable = usable.get(&view.region).copied().unwrap_or_default();
        let fault = Fault::GatewaysMissing { region: &view.region, usable, known: view.gateways };
        (usable < view.gateways).then_some(fault)
    });
    faults.collect()
}

/// Returns the gateways that can publish in their region and that have a route. The route matters
/// because the advert of a gateway that died stays valid for a while, but its links do not.
pub fn usable_gateways(core: &Snapshot) -> impl Iterator<Item = &MemberView> {
    core.gateways.iter().filter(|member| {
        let reached = member.gateway == core.gateway || member.route.is_some();
        reached
            && member.state.is_some_and(GatewayState::takes_frames)
            && member.broker == Some(true)
    })
}
