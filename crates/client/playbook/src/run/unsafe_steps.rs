//! Skips the requests of an older run that would [pass text from nodes to a shell](crate::script).
//!
//! The parser refuses them for new runs. An older run may have sent some already, and its journal must still
//! replay. So the run skips them only from the place in its journal at which this release has taken it over.

use super::{Action, Active, News, Purpose, Run};
use crate::Request;

impl Run {
    /// Returns true if the driver must call [`Run::skip_unsafe_requests`] before the next event.
    pub fn may_send_unsafe_requests(&self) -> bool {
        !self.skips_unsafe_requests && !self.playbook.unsafe_steps().is_empty()
    }

    /// Makes the run skip such requests from now on.
    pub fn skip_unsafe_requests(&mut self) {
        self.skips_unsafe_requests = true;
    }

    /// Returns the message for a request that must be skipped. `request` still has its placeholders.
    pub(super) fn skip_if_unsafe(
        &self,
        path: &str,
        purpose: Purpose,
        request: &Request,
    ) -> Option<Action> {
        let name = request.unsafe_placeholder().filter(|_| self.skips_unsafe_requests)?;
        let step = if purpose == Purpose::Undo { format!("undo {path}") } else { path.to_owned() };
        let why = format!("because a shell would run the text of ${{{name}}}");
        Some(Action::Tell(News::StepSkipped { step, why }))
    }

    /// Drops the request during which the run was interrupted, if it must not be sent again.
    pub(super) fn drop_unsafe_request(&mut self, out: &mut Vec<Action>) {
        let Some(Active::Asking(asking)) = &self.active else { return };
        let written = match asking.purpose {
            Purpose::Do => asking.step.requests().next(),
            Purpose::Undo => asking.step.undo.as_ref(),
        };
        let skip = written.and_then(|it| self.skip_if_unsafe(&asking.path, asking.purpose, it));
        if let Some(skip) = skip {
            out.push(skip);
            self.active = None;
        }
    }
}
