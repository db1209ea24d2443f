//! Alarms for the operator: each is raised once, and cleared when its cause is gone.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{Action, Alarm};

/// Limit on active alarms. Some contain names that peers or nodes chose.
const ALARMS_MAX: usize = 256;

/// Time that a transient alarm stays active after its cause was last seen. A peer that broke the
/// protocol reconnects within a second, and the operator should still see the alarm.
pub(crate) const TRANSIENT: Duration = Duration::from_secs(600);

/// The active alarms. Limit: [`ALARMS_MAX`]; further alarms are dropped.
#[derive(Debug, Default)]
pub(crate) struct Alarms {
    /// The active alarms. A transient alarm has the time at which it expires, because the gateway
    /// cannot see when its cause is gone.
    active: BTreeMap<Alarm, Option<Duration>>,
    /// When the first transient alarm expires.
    due: Option<Duration>,
}

impl Alarms {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    /// Returns the active alarms, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Alarm> {
        self.active.keys()
    }

    /// Raises an alarm. Returns `None` if it is active already, or if there are too many.
    pub(crate) fn raise(&mut self, alarm: Alarm) -> Option<Action> {
        // The store of orders has a limit of its own, and many halts must not hide other alarms.
        let counts =
            |alarm: &&Alarm| !matches!(alarm, Alarm::Halted { .. } | Alarm::LinkOrderedDown { .. });
        let has_room =
            || !counts(&&alarm) || self.active.keys().filter(counts).count() < ALARMS_MAX;
        if self.active.contains_key(&alarm) || !has_room() {
            return None;
        }
        self.active.insert(alarm.clone(), None);
        Some(Action::Alarm { alarm, raised: true })
    }

    /// Raises an alarm that clears itself [`TRANSIENT`] from now, even if it is active already.
    pub(crate) fn raise_transient(&mut self, alarm: Alarm, now: Duration) -> Option<Action> {
        let raised = self.raise(alarm.clone());
        *self.active.get_mut(&alarm)? = Some(now + TRANSIENT);
        self.review_due();
        raised
    }

    /// Clears an alarm. Returns `None` if it is not active.
    pub(crate) fn clear(&mut self, alarm: Alarm) -> Option<Action> {
        if self.active.remove(&alarm)?.is_some() {
            self.review_due();
        }
        Some(Action::Alarm { alarm, raised: false })
    }

    pub(crate) fn clear_if(&mut self, is_over: impl Fn(&Alarm) -> bool) -> Vec<Action> {
        let over: Vec<Alarm> = self.iter().filter(|alarm| is_over(alarm)).cloned().collect();
        over.into_iter().filter_map(|alarm| self.clear(alarm)).collect()
    }

    /// Raises these alarms, and clears all others of their kind.
    pub(crate) fn replace(
        &mut self,
        is_of_kind: impl Fn(&Alarm) -> bool,
        alarms: BTreeSet<Alarm>,
    ) -> Vec<Action> {
        let mut actions = self.clear_if(|alarm| is_of_kind(alarm) && !alarms.contains(alarm));
        actions.extend(alarms.into_iter().filter_map(|alarm| self.raise(alarm)));
        actions
    }

    /// Clears the transient alarms whose cause has not been seen again in time.
    pub(crate) fn expire(&mut self, now: Duration) -> Vec<Action> {
        if self.due.is_none_or(|due| now < due) {
            return Vec::new();
        }
        let over = self.active.extract_if(.., |_, until| until.is_some_and(|until| until <= now));
        let cleared = over.map(|(alarm, _)| Action::Alarm { alarm, raised: false }).collect();
        self.review_due();
        cleared
    }

    fn review_due(&mut self) {
        self.due = self.active.values().copied().flatten().min();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(gateway: &str) -> Alarm {
        Alarm::TwoClusters { gateway: gateway.parse().unwrap() }
    }

    #[test]
    fn transient_alarm_lasts_from_its_latest_cause() {
        let mut alarms = Alarms::default();
        assert!(alarms.raise_transient(split("eu-2"), Duration::ZERO).is_some());
        assert!(alarms.raise_transient(split("eu-2"), TRANSIENT / 2).is_none());
        assert!(alarms.expire(TRANSIENT).is_empty());
        assert_eq!(
            alarms.expire(TRANSIENT * 3 / 2),
            [Action::Alarm { alarm: split("eu-2"), raised: false }]
        );
        assert_eq!(alarms.next_deadline(), None);
    }

    #[test]
    fn replacing_alarms_reports_only_the_difference() {
        let mut alarms = Alarms::default();
        alarms.replace(|_| true, ["a", "b", "other"].map(split).into());
        let actions =
            alarms.replace(|alarm| *alarm != split("other"), ["b", "c"].map(split).into());
        let report = |(name, raised)| Action::Alarm { alarm: split(name), raised };
        assert_eq!(actions, [("a", false), ("c", true)].map(report));
    }
}
