//! The refused adverts of gateways that a peer admits, and this gateway does not.
//!
//! They are normal while a region is added or removed, because gateways change one after the other. So
//! such a refusal is reported only while the peer keeps offering the advert.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::RefusalFacts;
use antiphon_core::LinkId;

/// The shortest and the longest pause before a peer offers a refused advert again. Pauses double, so none
/// is longer than all before it together.
const PAUSE_MIN: Duration = Duration::from_secs(30);
const PAUSE_MAX: Duration = Duration::from_secs(480);

/// The latest refusals. Limit: one entry for each open link and kind.
#[derive(Debug, Default)]
pub(in crate::shell) struct UnadmittedAdverts(BTreeMap<(LinkId, String), Series>);

#[derive(Debug)]
struct Series {
    latest: RefusalFacts,
    /// The time of the first refusal, in core time.
    since: Duration,
    /// The time by which the next one is overdue.
    until: Duration,
}

impl UnadmittedAdverts {
    pub(in crate::shell) fn note(&mut self, link: LinkId, latest: RefusalFacts, now: Duration) {
        let key = (link, latest.kind.clone());
        let earlier = self.0.get(&key).filter(|series| now < series.until + PAUSE_MAX);
        let since = earlier.map_or(now, |series| series.since);
        let pause = now.saturating_sub(since).clamp(PAUSE_MIN, PAUSE_MAX);
        self.0.insert(key, Series { latest, since, until: now + pause * 3 / 2 });
    }

    /// Forgets the refusals of a link. A peer that still has the adverts offers them on the next one.
    pub(in crate::shell) fn on_link_down(&mut self, link: LinkId) {
        self.0.retain(|(known, _), _| *known != link);
    }

    /// Returns the latest refusal of each kind whose cause may still last.
    pub(in crate::shell) fn facts(&self, now: Duration) -> Vec<RefusalFacts> {
        let lasting = self.0.values().filter(|series| now < series.until);
        let mut refusals = Vec::from_iter(lasting.map(|series| &series.latest));
        refusals.sort_by_key(|refusal| (&refusal.kind, std::cmp::Reverse(refusal.last)));
        refusals.dedup_by_key(|refusal| &refusal.kind);
        refusals.into_iter().cloned().collect()
    }
}
