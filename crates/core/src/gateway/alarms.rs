//! Alarms for the operator: each is raised once, and cleared when its cause is gone.

use std::{collections::BTreeMap, time::Duration};

use crate::{Action, Alarm, Gateway};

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

    /// Adds an alarm. Returns false if it is active already, or if there are too many.
    fn add(&mut self, alarm: &Alarm) -> bool {
        // The store of orders has a limit of its own, and many halts must not hide other alarms.
        let counts =
            |alarm: &&Alarm| !matches!(alarm, Alarm::Halted { .. } | Alarm::LinkOrderedDown { .. });
        let has_room = || !counts(&alarm) || self.active.keys().filter(counts).count() < ALARMS_MAX;
        let is_new = !self.active.contains_key(alarm) && has_room();
        if is_new {
            self.active.insert(alarm.clone(), None);
        }
        is_new
    }

    /// Makes an active alarm expire [`TRANSIENT`] from now.
    fn make_transient(&mut self, alarm: &Alarm, now: Duration) {
        if let Some(until) = self.active.get_mut(alarm) {
            *until = Some(now + TRANSIENT);
            self.review_due();
        }
    }

    /// Removes an alarm. Returns false if it is not active.
    fn remove(&mut self, alarm: &Alarm) -> bool {
        let until = self.active.remove(alarm);
        if until.flatten().is_some() {
            self.review_due();
        }
        until.is_some()
    }

    /// Returns the transient alarms whose cause has not been seen again in time.
    fn expired(&self, now: Duration) -> Vec<Alarm> {
        if self.due.is_none_or(|due| now < due) {
            return Vec::new();
        }
        let is_over = |until: &Option<Duration>| until.is_some_and(|until| until <= now);
        let over = self.active.iter().filter(|(_, until)| is_over(until));
        over.map(|(alarm, _)| alarm.clone()).collect()
    }

    fn review_due(&mut self) {
        self.due = self.active.values().copied().flatten().min();
    }
}

impl Gateway {
    pub(crate) fn raise_alarm(&mut self, alarm: Alarm) {
        if self.alarms.add(&alarm) {
            self.actions.push(Action::Alarm { alarm, raised: true });
        }
    }

    /// Raises an alarm that clears itself after [`TRANSIENT`]. If it is active already, it stays
    /// active for longer.
    pub(crate) fn raise_transient_alarm(&mut self, alarm: Alarm) {
        self.raise_alarm(alarm.clone());
        self.alarms.make_transient(&alarm, self.now.mono);
    }

    pub(crate) fn clear_alarm(&mut self, alarm: Alarm) {
        if self.alarms.remove(&alarm) {
            self.actions.push(Action::Alarm { alarm, raised: false });
        }
    }

    /// Clears every alarm for which `is_over` returns true.
    pub(crate) fn clear_alarms(&mut self, is_over: impl Fn(&Alarm) -> bool) {
        let over: Vec<Alarm> = self.alarms.iter().filter(|alarm| is_over(alarm)).cloned().collect();
        over.into_iter().for_each(|alarm| self.clear_alarm(alarm));
    }

    pub(crate) fn expire_alarms(&mut self) {
        for alarm in self.alarms.expired(self.now.mono) {
            self.clear_alarm(alarm);
        }
    }
}
