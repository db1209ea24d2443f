//! Duplicate identities: those that exist in our region and in another region.
//!
//! Other regions advertise their nodes as filters, which have false positives. A match with a
//! filter is therefore only a reason to ask the other gateway. An identity is a duplicate if both
//! regions certainly have it. If neither gateway knows its name, only its hash, the brokers are
//! read again to find the name.
//!
//! A node that has moved is in both regions' hints until the old region reads its brokers again. So
//! a region that learns of a duplicate reads them, and does not answer for that identity until then.
//! The alarm needs the own reading, and an answer after it.
//!
//! Cost: a question for about every hundredth identity, after each change of the filters. Identities are compared by hashes of 64
//! bits, which may collide.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::Collective;

use crate::model::hints::IdentityHash;
use crate::model::id::{GatewayId, RegionId};

/// Limit on the duplicates. No operator looks at more.
const DUPLICATES_MAX: usize = 64;
/// Limit on the matches that wait for a question. The matches of one step share their questions.
const MATCHES_MAX: usize = 4096;
/// Limit on the identities that other gateways have denied. Further ones are asked about again.
const DENIED_MAX: usize = 1 << 18;
/// Time from a change in another gateway's filters to their comparison with our identities.
const SPACING: Duration = Duration::from_secs(30);
/// The same for the first filters of a gateway, and for a change in our identities.
const FIRST: Duration = Duration::from_secs(1);
/// Pause between two steps of a comparison.
const PACE: Duration = Duration::from_millis(10);
/// Interval between questions about a duplicate.
const AGAIN: Duration = Duration::from_secs(60);
/// The same for one that is not yet certain.
const SOON_AGAIN: Duration = Duration::from_secs(2);
/// Time after its last confirmation for which a duplicate is kept.
const EXPIRY: Duration = Duration::from_secs(200);
/// Time to look for a name before the alarm is raised without it.
const NAME_WAIT: Duration = Duration::from_secs(30);

/// The duplicates, and the state of the comparison that finds them.
///
/// Limits: [`DUPLICATES_MAX`], [`MATCHES_MAX`], [`DENIED_MAX`], and one entry for each gateway whose filters are
/// kept. A duplicate is forgotten [`EXPIRY`] after its last confirmation.
#[derive(Debug, Default)]
pub(crate) struct DuplicateFinder {
    /// The time of the next comparison with each gateway's filters.
    compare: BTreeMap<GatewayId, Duration>,
    step: Option<Step>,
    matches: BTreeMap<(GatewayId, Collective), BTreeMap<IdentityHash, String>>,
    matches_len: usize,
    /// The false positives of each gateway's current filters, by collective.
    denied: BTreeMap<GatewayId, BTreeSet<(Collective, IdentityHash)>>,
    denied_len: usize,
    found: BTreeMap<(RegionId, IdentityHash), DuplicateIdentity>,
    wake: Option<Duration>,
    /// The version of the known gateways for which `compare` was last cleaned.
    cleaned: Option<u64>,
}

/// A node of our region that another region may have too.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Suspect<'a> {
    /// The gateway of the other region.
    pub(crate) gateway: &'a GatewayId,
    pub(crate) collective: &'a Collective,
    pub(crate) identity: IdentityHash,
    /// The name; empty if it is not known.
    pub(crate) name: &'a str,
}

/// The next step of a comparison: our identities from `from` on.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) gateway: GatewayId,
    pub(crate) collective: Collective,
    pub(crate) from: IdentityHash,
    due: Duration,
}

/// The evidence that two regions have an identity at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proof {
    /// Our hints have it, but they may be out of date.
    None,
    /// Our brokers were read after the other region had it.
    Ours,
    /// After that, the other region answered that it still has it.
    Both,
}

/// An identity that two regions have.
#[derive(Clone, Debug)]
pub(crate) struct DuplicateIdentity {
    pub(crate) collective: Collective,
    /// The gateway of the other region that confirmed it.
    pub(crate) gateway: GatewayId,
    /// The name; empty while it is not known.
    pub(crate) name: String,
    pub(crate) proof: Proof,
    since: Duration,
    confirmed: Duration,
    ask_at: Duration,
    /// The name in the alarm, if an alarm is raised.
    pub(crate) raised: Option<String>,
}

impl DuplicateFinder {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.wake
    }

    pub(crate) fn is_due(&self, now: Duration) -> bool {
        self.wake.is_some_and(|due| due <= now)
    }

    /// Schedules a comparison, because another region's gateway has sent new filters.
    pub(crate) fn on_filters(&mut self, gateway: &GatewayId, now: Duration) {
        self.cleaned = None;
        self.denied_len -= self.denied.remove(gateway).map_or(0, |denied| denied.len());
        let due = self.compare.entry(gateway.clone()).or_insert(now + FIRST);
        *due = (*due).min(now + SPACING);
        let due = *due;
        self.wake_by(due);
    }

    /// Schedules comparisons, because a reading that began at `began` has ended. The next review
    /// removes the duplicates that it did not show.
    pub(crate) fn on_own_nodes(&mut self, began: Duration, now: Duration) {
        for duplicate in self.found.values_mut() {
            if duplicate.proof == Proof::None && duplicate.since <= began {
                (duplicate.proof, duplicate.ask_at) = (Proof::Ours, now);
                self.wake = Some(now);
            }
        }
        for due in self.compare.values_mut() {
            *due = (*due).min(now + FIRST);
        }
        if !self.compare.is_empty() {
            self.wake_by(now + FIRST);
        }
    }

    /// Returns the step that is due: the next one of the present comparison, or the first one of a
    /// new comparison. `collectives` are ours, in order. The same gateway is compared again after
    /// `again`.
    pub(crate) fn next_step<'a>(
        &mut self,
        mut collectives: impl Iterator<Item = &'a Collective>,
        now: Duration,
        again: Duration,
    ) -> Option<Step> {
        if let Some(step) = self.step.take_if(|step| step.due <= now) {
            return Some(step);
        }
        if self.step.is_some() {
            return None;
        }
        let (gateway, due) = self.compare.iter_mut().find(|(_, due)| **due <= now)?;
        *due = now + again;
        let collective = collectives.next()?.clone();
        Some(Step { gateway: gateway.clone(), collective, from: IdentityHash(0), due: now })
    }

    /// Schedules the next step of a comparison: from this identity on, or with the next of our
    /// collectives.
    pub(crate) fn go_on<'a>(
        &mut self,
        step: Step,
        from: Option<IdentityHash>,
        mut collectives: impl Iterator<Item = &'a Collective>,
        now: Duration,
    ) {
        let due = now + PACE;
        self.step = match from {
            Some(from) => Some(Step { from, due, ..step }),
            None => collectives.find(|next| **next > step.collective).map(|next| Step {
                collective: next.clone(),
                from: IdentityHash(0),
                due,
                ..step
            }),
        };
    }

    /// Records that one of our identities is in a gateway's filter.
    pub(crate) fn on_match(&mut self, suspect: Suspect<'_>, now: Duration) {
        let Suspect { gateway, collective, identity, name } = suspect;
        if self.matches_len >= MATCHES_MAX {
            return;
        }
        let of_one = self.matches.entry((gateway.clone(), collective.clone())).or_default();
        if of_one.insert(identity, name.to_owned()).is_none() {
            self.matches_len += 1;
        }
        self.wake_by(now);
    }

    /// Records that a gateway's region does not have an identity. Each gateway has its share of the
    /// room.
    pub(crate) fn on_denied(&mut self, suspect: Suspect<'_>) {
        if self.denied_len >= DENIED_MAX || !self.compare.contains_key(suspect.gateway) {
            return;
        }
        let denied = self.denied.entry(suspect.gateway.clone()).or_default();
        if denied.len() < DENIED_MAX / self.compare.len() {
            let is_new = denied.insert((suspect.collective.clone(), suspect.identity));
            self.denied_len += usize::from(is_new);
        }
    }

    /// Returns true if the gateway has denied the identity since its filters last changed.
    pub(crate) fn is_denied(&self, suspect: Suspect<'_>) -> bool {
        let denied = self.denied.get(suspect.gateway);
        denied
            .is_some_and(|denied| denied.contains(&(suspect.collective.clone(), suspect.identity)))
    }

    /// Returns everything to ask about: new matches, and duplicates that were last confirmed long
    /// ago.
    pub(crate) fn take_questions(
        &mut self,
        now: Duration,
    ) -> BTreeMap<(GatewayId, Collective), BTreeMap<IdentityHash, String>> {
        self.matches_len = 0;
        let mut asked = std::mem::take(&mut self.matches);
        for ((_, identity), duplicate) in &mut self.found {
            if duplicate.ask_at <= now {
                let is_certain = duplicate.proof == Proof::Both;
                duplicate.ask_at = now + if is_certain { AGAIN } else { SOON_AGAIN };
                let of_one = asked.entry((duplicate.gateway.clone(), duplicate.collective.clone()));
                of_one.or_default().insert(*identity, duplicate.name.clone());
            }
        }
        asked
    }

    /// Records an identity that this region has, as ours does. A new one begins with `proof`.
    pub(crate) fn on_confirmed(
        &mut self,
        region: &RegionId,
        suspect: Suspect<'_>,
        proof: Proof,
        now: Duration,
    ) {
        let Suspect { gateway, collective, identity, name } = suspect;
        let key = (region.clone(), identity);
        if self.found.len() >= DUPLICATES_MAX && !self.found.contains_key(&key) {
            return;
        }
        let duplicate = self.found.entry(key).or_insert_with(|| DuplicateIdentity {
            collective: collective.clone(),
            gateway: gateway.clone(),
            name: String::new(),
            proof,
            since: now,
            confirmed: now,
            ask_at: now + SOON_AGAIN,
            raised: None,
        });
        duplicate.confirmed = now;
        if duplicate.proof == Proof::Both {
            duplicate.ask_at = now + AGAIN;
        }
        duplicate.gateway.clone_from(gateway);
        if duplicate.name.is_empty() {
            name.clone_into(&mut duplicate.name);
        }
        self.wake_by(now);
    }

    /// Records that a region has answered that it has an identity.
    pub(crate) fn on_answered(&mut self, region: &RegionId, identity: IdentityHash) {
        if let Some(duplicate) = self.found.get_mut(&(region.clone(), identity))
            && duplicate.proof == Proof::Ours
        {
            duplicate.proof = Proof::Both;
        }
    }

    /// Returns the identities for which our brokers have to be read again.
    pub(crate) fn unread(&self) -> BTreeSet<IdentityHash> {
        let unread = self.found.iter().filter(|(_, duplicate)| duplicate.proof == Proof::None);
        unread.map(|((_, identity), _)| *identity).collect()
    }

    /// Removes the duplicates for which `stays` returns false, and returns them with their regions.
    pub(crate) fn retain(
        &mut self,
        stays: impl Fn(&RegionId, IdentityHash, &DuplicateIdentity) -> bool,
    ) -> Vec<(RegionId, DuplicateIdentity)> {
        let mut gone = Vec::new();
        self.found.retain(|(region, identity), duplicate| {
            let stays = stays(region, *identity, duplicate);
            if !stays {
                gone.push((region.clone(), duplicate.clone()));
            }
            stays
        });
        gone
    }

    /// Returns the identities whose names are not known.
    pub(crate) fn nameless(&self) -> BTreeSet<IdentityHash> {
        let nameless = self.found.iter().filter(|(_, duplicate)| duplicate.name.is_empty());
        nameless.map(|((_, identity), _)| *identity).collect()
    }

    /// Returns the name of an identity, or an empty text.
    pub(crate) fn name_of(&self, identity: IdentityHash) -> &str {
        let named = |((_, known), duplicate): &(&(RegionId, IdentityHash), &DuplicateIdentity)| {
            *known == identity && !duplicate.name.is_empty()
        };
        self.found.iter().find(named).map_or("", |(_, duplicate)| &duplicate.name)
    }

    /// Records the name of an identity, which was seen or read.
    pub(crate) fn on_name(&mut self, identity: IdentityHash, name: &str, now: Duration) {
        for ((_, known), duplicate) in &mut self.found {
            if *known == identity && duplicate.name.is_empty() {
                name.clone_into(&mut duplicate.name);
                self.wake = Some(now);
            }
        }
    }

    pub(crate) fn found_mut(
        &mut self,
    ) -> impl Iterator<Item = (&RegionId, IdentityHash, &mut DuplicateIdentity)> {
        self.found.iter_mut().map(|((region, identity), duplicate)| (region, *identity, duplicate))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Schedules the next work. The caller has done everything that was due.
    pub(crate) fn plan(&mut self, now: Duration) {
        let duplicates = self.found.values().flat_map(|duplicate| {
            let name = duplicate.since + NAME_WAIT;
            let name = (duplicate.raised.is_none() && name > now).then_some(name);
            [Some(duplicate.ask_at), Some(duplicate.confirmed + EXPIRY), name]
        });
        let compare = match &self.step {
            Some(step) => Some(step.due),
            None => self.compare.values().min().copied(),
        };
        self.wake = duplicates.flatten().chain(compare).min().map(|due| due.max(now + PACE));
    }

    /// Forgets the comparisons with gateways that are no longer known. `version` changes with the
    /// known gateways.
    pub(crate) fn forget(&mut self, version: u64, known: impl Fn(&GatewayId) -> bool) {
        if self.cleaned.replace(version) == Some(version) {
            return;
        }
        self.compare.retain(|gateway, _| known(gateway));
        self.denied.retain(|gateway, _| self.compare.contains_key(gateway));
        self.denied_len = self.denied.values().map(BTreeSet::len).sum();
    }

    fn wake_by(&mut self, due: Duration) {
        self.wake = Some(self.wake.map_or(due, |wake| wake.min(due)));
    }
}

impl DuplicateIdentity {
    pub(crate) fn is_over(&self, now: Duration) -> bool {
        self.confirmed + EXPIRY <= now
    }

    /// Returns the name for the alarm, or `None` while the duplicate is not certain, or the name
    /// is still looked for.
    pub(crate) fn title(&self, identity: IdentityHash, now: Duration) -> Option<String> {
        if self.proof != Proof::Both {
            return None;
        }
        if !self.name.is_empty() {
            return Some(self.name.clone());
        }
        (self.since + NAME_WAIT <= now).then(|| format!("#{:016x}", identity.0))
    }
}
