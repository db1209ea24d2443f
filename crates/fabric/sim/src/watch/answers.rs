//! The check of the answers that gateways give to a client that asks which regions got its request.

use std::collections::BTreeSet;

use antiphon_wire::{
    RequestId,
    reach::{Delivery, Intent, ReachAnswer, ReachQuestion},
};

use super::{Invariant, Recipients};
use crate::{
    message::{CALLER, id_of},
    world::World,
};

impl World {
    /// Returns the answers of the gateways in the client's region about a request.
    pub fn answers_about(&self, number: u64) -> Vec<ReachAnswer> {
        let Some(asked) = self.watch().request(number) else { return Vec::new() };
        let Ok(request) = RequestId::try_from(id_of(number)) else { return Vec::new() };
        let question = ReachQuestion {
            listen_ms: None,
            sequence: 0,
            request,
            collective: asked.collective.clone(),
            intent: Intent {
                caller: CALLER.to_owned(),
                agent: asked.whom.agent().to_owned(),
                action: None,
            },
            federations: Vec::new(),
            wanted_agent: None,
            scope: None,
            reads_zlib: false,
            wants_attendance: false,
        };
        let hosts = self
            .slots()
            .filter(|slot| self.config(*slot).region == asked.region && self.is_healthy(*slot));
        let gateways = hosts.filter_map(|slot| self.gateway(slot));
        gateways.map(|(gateway, now)| gateway.answer_reach_question(&question, now)).collect()
    }

    /// Returns the regions for which a gateway confirms a request, and has no doubt.
    pub fn confirmed_regions(&self, number: u64) -> BTreeSet<String> {
        let reports = self.answers_about(number).into_iter().flat_map(|answer| answer.regions);
        let confirmed = reports.filter(|(_, report)| {
            report.delivery == Some(Delivery::Confirmed) && report.doubt.is_none()
        });
        confirmed.map(|(region, _)| region).collect()
    }

    /// Checks that no gateway confirms a broadcast for a region in which a connected node missed it.
    pub(super) fn inspect_answers(&mut self, number: u64) {
        let watch = self.watch();
        let Some(asked) = watch.request(number) else { return };
        if asked.whom != Recipients::AllNodes || watch.is_malicious(&asked.region) {
            return;
        }
        let unreached = watch.unreached(asked);
        if unreached.is_empty() {
            return;
        }
        let confirmed = self.confirmed_regions(number);
        let wrong = unreached.iter().find(|(_, region)| confirmed.contains(region.as_str()));
        let Some((node, region)) = wrong else { return };
        let what =
            format!("a gateway confirms request {number} for {region}, but {node} missed it");
        let now = self.now().mono;
        self.watch_mut().violated(now, Invariant::Truthful, what);
    }
}
