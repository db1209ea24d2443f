//! Lets a step with `retry: {silent: true}` outlast the client's broker, which its playbook may have rebooted.

use antiphon_playbook::{Answer, Asked, Event};

use super::{DriveError, Driver, Watcher};
use crate::connection::client::{Client, ExchangeError};
use crate::one_line;

impl Driver {
    /// Sends a request and collects its answers. If the step retries silent nodes, the loss of the broker only
    /// ends the attempt.
    pub(super) async fn attempt(
        &mut self,
        asked: &Asked,
        client: &mut Client,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        let error = match self.ask(asked, client, watcher).await {
            Err(error) if error.is_lost_broker() && self.run.retries_silent_nodes() => error,
            result => return result,
        };
        self.has_lost_broker = true;
        let message = one_line(&error);
        self.warn(&message, watcher);
        for node in self.run.unanswered(asked.id) {
            let answer = Answer {
                status: 5,
                message: message.clone(),
                lacks_result: true,
                ..Answer::default()
            };
            self.handle(Event::Answered { ask: asked.id, node, answer }, watcher)?;
        }
        Ok(())
    }

    /// Waits for a broker that an earlier attempt has lost.
    pub(super) async fn regain_broker(&mut self, client: &mut Client) -> Result<(), ExchangeError> {
        if self.has_lost_broker {
            client.connection.recover().await?;
            self.has_lost_broker = false;
        }
        Ok(())
    }
}
