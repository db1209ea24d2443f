//! Follows a request from the log of its client's region to the logs of the regions that received it,
//! and to their brokers. A later stage is shown only if the one before does not explain it.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::audit::{AuditEvent, AuditLine};
use antiphon_core::{GatewayId, RegionId};

use crate::resource::Total;

/// A place where a request is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Sent,
    Received,
    Claimed,
}

/// The journeys of all requests.
#[derive(Clone, Debug, Default)]
pub(super) struct Journeys(BTreeMap<Key, Journey>);

/// The parts of a request that are the same at all stages. Its caller changes if a region vouches for it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    origin: String,
    id: String,
    /// The agent, the action, the task and the kind of target.
    what: String,
}

#[derive(Clone, Debug, Default)]
struct Journey {
    stages: BTreeSet<(RegionId, Stage)>,
    /// The messages that the origin sent to each region.
    sent: BTreeMap<RegionId, u64>,
    gateways: BTreeMap<(RegionId, GatewayId), Messages>,
}

/// The messages of a request at one gateway.
#[derive(Clone, Copy, Debug, Default)]
struct Messages {
    received: u64,
    published: u64,
    /// Messages with the mark that the gateway got from its broker.
    claimed: u64,
}

impl Stage {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events are not requests")]
    pub(super) fn of(event: &AuditEvent) -> Option<Self> {
        match event {
            AuditEvent::Request(_) => Some(Self::Sent),
            AuditEvent::Received(_) => Some(Self::Received),
            AuditEvent::Claimed(_) => Some(Self::Claimed),
            _ => None,
        }
    }
}

impl Journeys {
    pub(super) fn add(&mut self, line: &AuditLine) {
        let Some(((key, stage), entry)) = key(line).zip(line.event.request()) else { return };
        let journey = self.0.entry(key).or_default();
        journey.stages.insert((line.region.clone(), stage));
        let here = journey.gateways.entry((line.region.clone(), line.gateway.clone())).or_default();
        let add = |sum: &mut u64, count: u64| *sum = sum.saturating_add(count);
        match stage {
            Stage::Sent => {}
            Stage::Received => {
                add(&mut here.received, entry.messages);
                let refused = entry.refused.values().total();
                add(&mut here.published, entry.messages.saturating_sub(refused));
            }
            Stage::Claimed => add(&mut here.claimed, entry.messages),
        }
    }

    /// Adds the messages that a request's region has sent. The line must include its outcomes,
    /// because a gateway may send a request to further regions later.
    pub(super) fn add_sent(&mut self, line: &AuditLine) {
        let AuditEvent::Request(entry) = &line.event else { return };
        let Some(journey) = key(line).and_then(|(key, _)| self.0.get_mut(&key)) else { return };
        for (to, count) in &entry.sent {
            let sum = journey.sent.entry(to.clone()).or_default();
            *sum = sum.saturating_add(*count);
        }
    }

    /// Replaces journeys by those of a search for all their lines.
    pub(super) fn complete(&mut self, whole: Self) {
        self.0.extend(whole.0);
    }

    /// Returns true if the request of a line is known, but not at this stage in this region.
    pub(super) fn lacks_stage(&self, line: &AuditLine) -> bool {
        self.of(line)
            .is_some_and(|(journey, stage)| !journey.stages.contains(&(line.region.clone(), stage)))
    }

    /// Returns true if a line is needed to judge a known stage of its request.
    pub(super) fn explains(&self, line: &AuditLine) -> bool {
        self.lacks_stage(line)
            && self.of(line).is_some_and(|(journey, stage)| {
                let mut regions = journey.stages.iter().map(|(region, _)| region);
                stage != Stage::Received || regions.any(|region| *region == line.region)
            })
    }

    /// Returns true if the stage before that of a line accounts for all its messages.
    pub(super) fn is_explained(&self, line: &AuditLine) -> bool {
        let Some((journey, stage)) = self.of(line) else { return false };
        let here = journey.gateways.iter().filter(|((region, _), _)| *region == line.region);
        let here = || here.clone().map(|(_, messages)| messages);
        match stage {
            Stage::Sent => false,
            Stage::Received => {
                let received = here().map(|messages| messages.received).total();
                journey.sent.get(&line.region).is_some_and(|sent| received <= *sent)
            }
            // A gateway does not get its own messages, and one that only observes gets all others.
            Stage::Claimed => {
                let published = here().map(|messages| messages.published).total();
                here().all(|own| own.claimed <= published.saturating_sub(own.published))
            }
        }
    }

    fn of(&self, line: &AuditLine) -> Option<(&Journey, Stage)> {
        let (key, stage) = key(line)?;
        Some((self.0.get(&key)?, stage))
    }
}

fn key(line: &AuditLine) -> Option<(Key, Stage)> {
    let (stage, entry) = Stage::of(&line.event).zip(line.event.request())?;
    let origin = match stage {
        Stage::Sent => line.region.as_str(),
        Stage::Received => entry.from.as_ref()?.as_str(),
        Stage::Claimed => entry.claimed_origin.as_ref()?.split('.').next()?,
    };
    let content = entry.content.as_ref()?;
    let what = format!("{:?}", (&content.agent, &content.action, &content.task, content.target));
    Some((Key { origin: origin.to_owned(), id: entry.request.clone(), what }, stage))
}
