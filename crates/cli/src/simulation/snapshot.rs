//! A simulated fabric at one moment, as an archive with the reports of its gateways.
//!
//! A simulation is deterministic, so it can return to the same moment. The simulated gateways can
//! therefore answer questions that go beyond their reports: what they would do with a message, and
//! which requests they remember. The cost is that each such question runs the simulation first, and
//! that another release may reach a different state.

use std::time::Duration;

use antiphon_admin::{
    Answer, CertificateFacts, Daemon, EXPLANATION_SCHEMA, RECORDS_SCHEMA, REPORT_SCHEMA, Report,
};
use antiphon_core::{
    ExplainQuery, Explanation, Gateway, GatewayId, Now, RegionId, RequestsQuery, RequestsView,
};
use antiphon_sim::{BEGIN, Plan, Scenario, Schedule, Slot, World, gateway, watch, world_at};
use anyhow::Context;

use super::Subject;
use crate::{
    output::human,
    source::{
        archive::{Archive, Silent, Simulated},
        arrivals,
    },
};

/// The validity of simulated certificates from the beginning of the simulation.
const CERTIFICATES: Duration = Duration::from_secs(365 * 24 * 3600);

/// Returns the reports of a scenario's gateways at the given time, or at the end of the simulation.
pub fn archive(
    subject: &Subject,
    plan: &Plan,
    seed: u64,
    at: Option<Duration>,
) -> anyhow::Result<Archive> {
    let end = plan.run_for + plan.settle;
    let at = at.unwrap_or(end).min(end);
    let world = world_at(plan, seed, gateway, at);
    let (mut reports, mut silent) = (Vec::new(), Vec::new());
    for slot in world.slots() {
        match world.gateway(slot) {
            Some(running) => reports.push(report(&world, slot, subject, running)),
            None => silent.push(absent(&world, slot)),
        }
    }
    let first = reports.first().context("no gateway is running at that time")?;
    let mut archive = Archive::new(first.core.gateway.clone(), reports, silent);
    let (file, scenario) = (subject.file.clone(), subject.scenario.to_toml());
    archive.simulated = Some(Simulated { file, scenario, seed, at });
    Ok(archive)
}

fn absent(world: &World, slot: Slot) -> Silent {
    let config = world.config(slot);
    let (gateway, region) = (config.gateway.clone(), config.region.clone());
    Silent { gateway, region, reason: "not running".to_owned(), away: false }
}

fn report(world: &World, slot: Slot, subject: &Subject, running: (&Gateway, Now)) -> Report {
    Report { ways: running.0.paths(), ..without_ways(world, slot, &subject.file, running) }
}

/// Returns the report without `ways`, because computing them takes as long as the rest.
fn without_ways(world: &World, slot: Slot, file: &str, (core, now): (&Gateway, Now)) -> Report {
    Report {
        schema: REPORT_SCHEMA.to_owned(),
        at: now.unix,
        daemon: daemon(format!("{}:7440", world.name(slot)), file, now.mono),
        core: core.snapshot(now),
        ways: Vec::new(),
    }
}

/// Returns the data about a simulated process. It lacks a process id, and everything else that
/// would come from the operating system.
fn daemon(endpoint: String, file: &str, uptime: Duration) -> Daemon {
    let not_after = BEGIN + CERTIFICATES;
    Daemon {
        version: format!("{}, simulated", env!("CARGO_PKG_VERSION")),
        uptime,
        config: file.to_owned(),
        endpoint,
        certificate: CertificateFacts {
            life: None,
            not_after,
            not_after_date: human::moment(not_after),
            fingerprint: String::new(),
            issuer: String::new(),
        },
        ..Daemon::default()
    }
}

/// A simulated fabric at one moment, which answers questions.
#[derive(Debug)]
pub struct SimulatedFabric {
    world: World,
}

impl SimulatedFabric {
    /// Simulates again until the moment of the archive.
    pub fn of(archive: &Archive) -> anyhow::Result<Self> {
        let (plan, Simulated { seed, at, .. }) = plan(archive)?;
        Ok(Self { world: world_at(&plan, *seed, gateway, *at) })
    }

    /// Simulates again until the moment of the archive, and calls `show` with the reports at
    /// regular intervals.
    pub(crate) fn watch(
        archive: &Archive,
        every: Duration,
        mut show: impl FnMut(Vec<Report>, Vec<Silent>),
    ) -> anyhow::Result<Self> {
        let (plan, simulated) = plan(archive)?;
        let each = |world: &World| {
            let (mut reports, mut silent) = (Vec::new(), Vec::new());
            for slot in world.slots() {
                match world.gateway(slot) {
                    Some(running) => {
                        reports.push(without_ways(world, slot, &simulated.file, running))
                    }
                    None => silent.push(absent(world, slot)),
                }
            }
            show(reports, silent);
        };
        let (seed, at) = (simulated.seed, simulated.at);
        Ok(Self { world: watch(&plan, seed, gateway, Schedule { until: at, every }, each) })
    }

    /// Returns what a gateway would do with a message. If the question names another region, a gateway of
    /// that region answers. Gateways of the regions that get a request explain their own rules.
    pub fn explain(
        &self,
        of: &GatewayId,
        asked: &ExplainQuery,
    ) -> anyhow::Result<Answer<Explanation>> {
        let own = self.gateway(of)?;
        let region = own.0.snapshot(own.1).region;
        let other = asked.from.as_ref().filter(|from| **from != region);
        let (gateway, now) = other.and_then(|other| self.one_of(other)).unwrap_or(own);
        let mut explanation = gateway.explain(asked, now)?;
        let question = arrivals::question(asked, &explanation);
        for region in arrivals::regions_to_ask(&explanation) {
            let answer = match self.one_of(&region) {
                Some((there, now)) => {
                    there.explain(&question, now).map_err(|error| error.to_string())
                }
                None => Err("no gateway of it is running".to_owned()),
            };
            arrivals::add(&mut explanation, &region, &answer);
        }
        Ok(by(gateway, now, EXPLANATION_SCHEMA, explanation))
    }

    /// Returns the requests that a gateway remembers.
    pub fn requests(
        &self,
        of: &GatewayId,
        wanted: &RequestsQuery,
    ) -> anyhow::Result<Answer<RequestsView>> {
        let (gateway, now) = self.gateway(of)?;
        Ok(by(gateway, now, RECORDS_SCHEMA, gateway.requests(wanted, now)))
    }

    fn gateway(&self, name: &GatewayId) -> anyhow::Result<(&Gateway, Now)> {
        let mut named = self.world.slots().filter(|slot| self.world.config(*slot).gateway == *name);
        let found = named.find_map(|slot| self.world.gateway(slot));
        found.with_context(|| format!("no gateway {name} is running at that time"))
    }

    fn one_of(&self, region: &RegionId) -> Option<(&Gateway, Now)> {
        let mut there =
            self.world.slots().filter(|slot| self.world.config(*slot).region == *region);
        there.find_map(|slot| self.world.gateway(slot))
    }
}

/// Returns the plan of the simulation from which the archive comes.
fn plan(archive: &Archive) -> anyhow::Result<(Plan, &Simulated)> {
    let simulated = archive.simulated.as_ref().context(
        "the archive contains only reports of real gateways; such questions need a running \
             gateway or the snapshot of a simulation",
    )?;
    let Simulated { file, scenario: text, .. } = simulated;
    let mut scenario = Scenario::parse(file, text)?;
    // Snapshots of 0.11.0 and earlier may name nodes that do not exist, which those releases ignored.
    scenario.remove_unknown_nodes();
    Ok((scenario.plan(file, text)?, simulated))
}

fn by<T>(gateway: &Gateway, now: Now, schema: &str, content: T) -> Answer<T> {
    let view = gateway.snapshot(now);
    Answer {
        schema: schema.to_owned(),
        at: now.unix,
        fabric: view.fabric,
        region: view.region,
        gateway: view.gateway,
        content,
    }
}
