//! The records of all gateways, and what is missing from them.
//!
//! The gateways of a region share the messages of a request, and each records only its own part. If
//! one of two gateways stops, a request for 30 nodes looks like one for 15.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::Answer;
use antiphon_core::{GatewayId, RegionId, RequestsView};

use super::{Merged, merge};
use crate::{
    output::human,
    source::{
        archive::{Archive, Silent},
        target::Target,
    },
};

/// The requests that several gateways remember.
#[derive(Clone, Debug)]
pub struct Records {
    /// The gateway that was queried first.
    pub asked: GatewayId,
    /// The answers, ordered by gateway.
    pub answers: Vec<Answer<RequestsView>>,
    /// Gateways that did not answer.
    pub silent: Vec<Silent>,
}

impl Records {
    /// Creates the records of an archive's gateways from the answers that are available.
    pub(crate) fn of_archive(archive: &Archive, answers: Vec<Answer<RequestsView>>) -> Self {
        let gateways = archive.reports.iter().map(|report| Target::of(&report.core));
        let lacking = gateways
            .filter(|target| answers.iter().all(|answer| answer.gateway != target.gateway))
            .map(|target| Silent::new(target, "the archive lacks its requests"));
        let silent = archive.silent.iter().cloned().chain(lacking).collect();
        Self { asked: archive.asked.clone(), answers, silent }
    }

    /// Returns the time of the answers, by the clock of the gateway that was queried first. Clocks
    /// of other regions may be wrong.
    pub(crate) fn at(&self) -> Duration {
        let own = self.answers.iter().find(|answer| answer.gateway == self.asked);
        own.or(self.answers.first()).map(|answer| answer.at).unwrap_or_default()
    }

    /// Returns the latest requests, the newest first, at most `limit`.
    #[must_use]
    pub fn merged(&self, limit: usize) -> Vec<Merged> {
        let mut requests = merge(&self.answers, limit);
        for request in &mut requests {
            // The gateways of the client's region record the outcome in all other regions too.
            let client = request.client_region();
            let is_needed = |region: &RegionId| client.is_none_or(|client| client == region);
            let is_partial = self.silent.iter().any(|silent| is_needed(&silent.region))
                || self.started_within(request.age).any(|(answer, _)| is_needed(&answer.region))
                || self.forgotten(request).next().is_some();
            request.is_partial = is_partial;
        }
        requests
    }

    /// Returns true if all gateways have answered, apart from those of sites that are away.
    pub(crate) fn is_complete(&self) -> bool {
        self.silent.iter().all(|gateway| gateway.away)
    }

    /// Returns a line for each gateway whose records of these requests may be missing.
    #[must_use]
    pub fn warnings(&self, requests: &[Merged]) -> Vec<String> {
        let (away, silent): (Vec<&Silent>, Vec<_>) = self.silent.iter().partition(|it| it.away);
        let sites: BTreeSet<_> = away.iter().map(|it| &it.region).collect();
        let silent = silent.into_iter().map(|Silent { gateway, region, reason, .. }| {
            format!("records are missing from {gateway} of {region}: {reason}")
        });
        let forgotten: BTreeSet<_> = requests.iter().flat_map(|it| self.forgotten(it)).collect();
        let silent = silent.chain(forgotten.into_iter().map(|(gateway, region)| {
            format!("records are missing from {gateway} of {region}: it is no longer known")
        }));
        let oldest = requests.iter().map(|request| request.age).max().unwrap_or_default();
        let started = self.started_within(oldest).map(|(Answer { gateway, region, .. }, uptime)| {
            let uptime = human::span(uptime);
            format!("earlier records are missing from {gateway} of {region}: it started {uptime} ago")
        });
        antiphon_client::away_line(sites).into_iter().chain(silent).chain(started).collect()
    }

    /// Returns the gateways that have shared a request, and that the fabric no longer knows.
    fn forgotten<'a>(
        &self,
        request: &'a Merged,
    ) -> impl Iterator<Item = (&'a GatewayId, &'a RegionId)> {
        let shared = request.parts.iter().flat_map(|part| {
            part.record.siblings.iter().map(move |gateway| (gateway, &part.region))
        });
        shared.filter(move |(gateway, _)| {
            self.answers.iter().all(|answer| answer.gateway != **gateway)
                && self.silent.iter().all(|silent| silent.gateway != **gateway)
        })
    }

    /// Returns the gateways that have started within this time, each with its uptime.
    fn started_within(
        &self,
        time: Duration,
    ) -> impl Iterator<Item = (&Answer<RequestsView>, Duration)> {
        let uptimes = self.answers.iter().filter_map(|it| Some((it, it.content.uptime?)));
        uptimes.filter(move |(_, uptime)| *uptime < time)
    }
}
