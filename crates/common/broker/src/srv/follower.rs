//! Repeated look-ups of SRV records, for a connection that must not wait for slow name servers.

use std::time::Duration;

use tokio::{task::JoinSet, time::timeout};

use super::{ANSWER_TIMEOUT, Srv, SrvError};
use crate::servers::ServerUrl;

/// Time after which the servers of an earlier look-up are tried.
const PATIENCE: Duration = Duration::from_secs(1);

/// The look-ups of one connection. One runs at a time.
#[derive(Debug, Default)]
pub(crate) struct SrvFollower {
    running: JoinSet<Result<Vec<ServerUrl>, SrvError>>,
    has_answer: bool,
}

impl SrvFollower {
    /// Returns the servers in the records. A look-up that is late goes on, and the next call returns
    /// its result.
    pub(crate) async fn look_up(&mut self, srv: &Srv) -> Result<Vec<ServerUrl>, SrvError> {
        if self.running.is_empty() {
            let srv = srv.clone();
            self.running.spawn(async move { srv.look_up().await });
        }
        let patience = if self.has_answer { PATIENCE } else { ANSWER_TIMEOUT };
        let Ok(Some(Ok(result))) = timeout(patience, self.running.join_next()).await else {
            return Err(SrvError::Timeout);
        };
        self.has_answer |= result.is_ok();
        result
    }
}
