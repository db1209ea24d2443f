//! Keeps the login to one address, and decides when to log in again.

use std::time::{Duration, Instant};

use antiphon_admin::SshAddress;
use tokio::sync::{mpsc, oneshot};

use super::{
    SshError,
    login::{Fallback, Login},
    options::Prompts,
};
use crate::source::admin::AdminConnection;

/// The pause between the first two logins. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The longest pause. After a login that lasted this long, the pauses start again with the shortest.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// A caller that waits for the connection.
pub(super) type Caller = oneshot::Sender<Result<AdminConnection, SshError>>;

/// The owner of the login to one address.
pub(super) struct Keeper {
    address: SshAddress,
    /// The latest connection, which may have ended since.
    connection: Option<AdminConnection>,
    fallback: Option<Fallback>,
    state: State,
    backoff: Backoff,
}

enum State {
    New,
    LoggedIn(Box<Login>),
    /// The next caller after the pause logs in again.
    Broken(String),
    Final(String),
}

/// The pauses between logins.
struct Backoff {
    last_login: Instant,
    pause: Duration,
}

impl Keeper {
    pub(super) fn new(address: SshAddress) -> Self {
        Self {
            address,
            connection: None,
            fallback: None,
            state: State::New,
            backoff: Backoff::new(Instant::now()),
        }
    }

    /// Answers one caller after the other, so that two logins never run at once.
    pub(super) async fn serve(mut self, mut callers: mpsc::Receiver<Caller>) {
        while let Some(caller) = callers.recv().await {
            if !caller.is_closed() {
                caller.send(Box::pin(self.connect()).await).ok();
            }
        }
    }

    async fn connect(&mut self) -> Result<AdminConnection, SshError> {
        if let Some(connection) = &self.connection
            && !connection.client.is_closed()
        {
            return Ok(connection.clone());
        }
        loop {
            self.state = match &mut self.state {
                State::New => self.log_in(Prompts::Allowed).await,
                State::LoggedIn(login) => match login.connect(&self.address).await {
                    Ok(connection) => return Ok(self.connection.insert(connection).clone()),
                    Err(error @ SshError::NoGateway(_)) => return Err(error),
                    Err(error) => {
                        self.backoff.record_logout(Instant::now());
                        self.state_after(error)
                    }
                },
                State::Broken(_) if self.backoff.is_due(Instant::now()) => {
                    self.log_in(Prompts::Forbidden).await
                }
                State::Broken(reason) => return Err(SshError::Broken(reason.clone())),
                State::Final(reason) => return Err(SshError::Final(reason.clone())),
            };
        }
    }

    async fn log_in(&mut self, prompts: Prompts) -> State {
        let login = Login::start(&self.address, prompts, self.fallback.clone()).await;
        if let Ok(Login::Forwarded(_, fallback)) = &login {
            self.fallback = Some(fallback.clone());
        }
        self.backoff.record_login(Instant::now());
        match login {
            Ok(login) => State::LoggedIn(Box::new(login)),
            Err(error) => self.state_after(error),
        }
    }

    fn state_after(&self, error: SshError) -> State {
        // Repeating a login that has never worked could lock the user's account.
        if self.connection.is_none() || matches!(error, SshError::Final(_)) {
            State::Final(error.to_string())
        } else {
            State::Broken(error.to_string())
        }
    }
}

impl Backoff {
    fn new(now: Instant) -> Self {
        Self { last_login: now, pause: Duration::ZERO }
    }

    /// Records an attempt to log in, whatever its result.
    fn record_login(&mut self, now: Instant) {
        self.last_login = now;
        self.pause = (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
    }

    fn record_logout(&mut self, now: Instant) {
        if now >= self.last_login + PAUSE_MAX {
            self.pause = Duration::ZERO;
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        now >= self.last_login + self.pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_until_a_login_lasts() {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let mut backoff = Backoff::new(start);
        let mut logins = Vec::new();

        for second in 0..200 {
            if backoff.is_due(at(second)) {
                logins.push(second);
                backoff.record_login(at(second));
                backoff.record_logout(at(second));
            }
        }

        assert_eq!(logins, [0, 2, 6, 14, 30, 62, 122, 182]);
        backoff.record_logout(at(300));
        backoff.record_login(at(300));
        assert!(!backoff.is_due(at(301)) && backoff.is_due(at(302)));
    }
}
