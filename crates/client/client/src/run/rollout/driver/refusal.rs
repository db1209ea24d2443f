//! Ends a rollout whose signing service refuses a start or a poll, usually because the token has expired.
//!
//! Further polls would be refused too, and healthy nodes would then look as if they had fallen silent. So
//! the rollout ends as after Ctrl-C: the nodes at work keep their slots, and a later command fetches their
//! results.

use super::{ACCEPTANCE_WAIT, Driver};
use crate::connection::client::ExchangeError;
use crate::request::RequestError;
use crate::request::signer::SignError;
use crate::text::error_line::one_line;

const ADVICE: &str = "no further node is started, because a request could not be signed; if your token has expired, log in again before you continue";

/// Returns true if a signing service has refused to sign, or if the caller's own token or key has become
/// unusable, for example after a login as another user. Waiting cures neither.
pub(super) fn is_refusal(error: &ExchangeError) -> bool {
    matches!(
        error,
        ExchangeError::Request(RequestError::Sign(SignError::Refused { .. } | SignError::Key(_)))
    )
}

impl Driver<'_> {
    pub(super) fn on_refusal(&mut self, refusal: ExchangeError) {
        self.window.close();
        if let Some(earlier) = self.error.replace(refusal) {
            self.warn(one_line(&earlier));
        }
        self.warn(ADVICE.to_owned());
        // The result of other work comes only in the reply to its start. That needs no signature, and no
        // later command could fetch it.
        if self.window.settings().work.runs_in_background() {
            self.interrupted_until.get_or_insert(self.now() + ACCEPTANCE_WAIT);
        }
    }
}
