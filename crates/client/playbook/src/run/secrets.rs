//! Keeps the secrets of a run out of its journal.

use super::{Active, Answer, Event, Judged, Run};
use crate::Mask;

impl Run {
    /// Returns the mask for the secrets of the run.
    pub fn mask(&self) -> &Mask {
        &self.mask
    }

    /// Returns an event as the journal stores it, without the secrets of the run. Every event must pass
    /// through this method before [`Run::handle`], so that a replayed run makes the same decisions.
    pub fn without_secrets(&self, event: Event) -> Event {
        // The mask may be empty although there are secrets, because it does not contain empty ones.
        if !self.playbook.inputs.values().any(|input| input.secret) {
            return event;
        }
        let Event::Answered { ask, node, answer } = event else { return event };
        let judged = match &self.active {
            Some(Active::Asking(asking)) if asking.awaits(ask, &node) => {
                let judged = asking.judge(&answer, &self.values, self.setup.rules);
                let failure = judged.failure.map(|why| self.mask.text(&why));
                Some(Judged { failure, ..judged })
            }
            Some(Active::Asking(_) | Active::Pause { .. } | Active::Confirm { .. }) | None => None,
        };
        let (message, data) = (self.mask.text(&answer.message), self.mask.value(answer.data));
        Event::Answered { ask, node, answer: Answer { message, data, judged, ..answer } }
    }
}
