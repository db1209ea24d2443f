//! Reaches the admin socket of another machine through the user's `ssh`.
//!
//! A process logs in once for each address. A task (`keeper`) owns that `login`, and hands its
//! connection to all callers. The connection passes through a command on the other machine (`session`
//! here, `bridge` there). If that command cannot run, `ssh` forwards the socket (`forwarding`).

pub(crate) mod bridge;
mod forwarding;
mod keeper;
mod login;
mod options;
#[cfg(target_os = "linux")]
mod pinned;
mod process;
mod session;
mod signals;
mod terminal;

use std::{
    collections::BTreeMap,
    io,
    sync::{Mutex, MutexGuard, PoisonError},
};

use antiphon_admin::SshAddress;
use tokio::{
    runtime::{Builder, Runtime},
    sync::{mpsc, oneshot},
};

use self::keeper::{Caller, Keeper};
pub(crate) use self::signals::{interrupted, leave_to_command};
use super::AdminConnection;
use crate::Failure;

/// The most callers in the queue of a keeper. Further ones wait for a place.
const CALLERS_MAX: usize = 16;

/// The logins of this process. They are global, like the terminal and the signals that they depend on.
static LOGINS: Mutex<Logins> = Mutex::new(Logins::Unused);

enum Logins {
    Unused,
    Open {
        /// A runtime for the keepers alone, because some commands use several, one after the other.
        runtime: Runtime,
        /// The keeper of each address that the user named.
        keepers: BTreeMap<String, mpsc::Sender<Caller>>,
    },
    Closed,
}

/// The reason why there is no connection through `ssh`.
#[derive(Clone, Debug, thiserror::Error)]
enum SshError {
    /// The login works, but the socket cannot be opened. The next attempt needs no new login.
    #[error("{0}")]
    NoGateway(String),
    /// The machine cannot be reached, or the login has ended. A new login may help.
    #[error("{0}")]
    Broken(String),
    /// The user was refused, or the first login failed. This process does not log in again.
    #[error("{0}")]
    Final(String),
}

impl From<io::Error> for SshError {
    fn from(error: io::Error) -> Self {
        Self::Broken(error.to_string())
    }
}

/// Returns the connection to a gateway. The first call logs in, which continues if it is cancelled.
pub(super) async fn connect(address: &SshAddress) -> Result<AdminConnection, Failure> {
    let (caller, answer) = oneshot::channel();
    let asking = async {
        keeper_of(address)?.send(caller).await.map_err(|_| closed())?;
        answer.await.map_err(|_| closed())?
    };
    asking.await.map_err(|error: SshError| {
        let context = format!("cannot connect to {address}");
        Failure::unanswered(anyhow::Error::from(error).context(context))
    })
}

/// Returns true if a login has failed that this process will not repeat.
pub(crate) fn is_final(failure: &Failure) -> bool {
    matches!(failure.error.downcast_ref(), Some(SshError::Final(_)))
}

/// Ends all logins, and waits until their processes have ended. Must be called outside a runtime.
pub(crate) fn log_out() {
    *logins() = Logins::Closed;
}

fn keeper_of(address: &SshAddress) -> Result<mpsc::Sender<Caller>, SshError> {
    let mut logins = logins();
    if matches!(*logins, Logins::Unused) {
        signals::log_out_on_signals()?;
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        *logins = Logins::Open { runtime, keepers: BTreeMap::new() };
    }
    let Logins::Open { runtime, keepers } = &mut *logins else { return Err(closed()) };
    let keeper = keepers.entry(address.to_string()).or_insert_with(|| {
        let (keeper, callers) = mpsc::channel(CALLERS_MAX);
        runtime.spawn(Keeper::new(address.clone()).serve(callers));
        keeper
    });
    Ok(keeper.clone())
}

fn logins() -> MutexGuard<'static, Logins> {
    LOGINS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn closed() -> SshError {
    SshError::Final("interrupted".to_owned())
}
