//! Work that runs only after a change or at a set time, so that unrelated events do not pay for it.

use std::time::Duration;

/// The time at which a piece of work is next needed.
///
/// Code that changes something the work depends on calls [`Task::wake`]. The work itself sets `due`
/// for when it is needed without a change. Cost: if a call to `wake` is missing, the work is late
/// until it is due.
#[derive(Debug)]
pub(crate) struct Task {
    woken: bool,
    /// When the work is needed even if nothing changes; `None`: never.
    pub(crate) due: Option<Duration>,
}

impl Default for Task {
    /// Returns a task whose work is needed at the first opportunity.
    fn default() -> Self {
        Self { woken: true, due: None }
    }
}

impl Task {
    /// Notes that something the work depends on has changed.
    pub(crate) fn wake(&mut self) {
        self.woken = true;
    }

    /// Returns true if something has changed since the work was last done.
    pub(crate) fn is_woken(&self) -> bool {
        self.woken
    }

    /// Returns true if the work is needed now. The caller must then do it, because the task no
    /// longer counts as woken.
    pub(crate) fn begin(&mut self, now: Duration) -> bool {
        std::mem::take(&mut self.woken) || self.due.is_some_and(|due| due <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    #[test]
    fn a_task_runs_when_woken_and_when_due() {
        let mut task = Task::default();
        assert!(task.begin(at(0).mono));
        assert!(!task.begin(at(0).mono));
        task.wake();
        assert!(task.begin(at(0).mono));
        task.due = Some(at(2).mono);
        assert!(!task.begin(at(1).mono));
        assert!(task.begin(at(2).mono));
    }
}
