//! The names that were looked up, and the threads that look them up.

use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, ErrorKind},
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{LOOK_UP_TIMEOUT, Pool, Trouble};

/// Limit for the threads of each pool. Further names wait in turn.
pub(super) const THREADS_MAX: usize = 32;
/// Limit for the names that wait in each pool. Further look-ups fail at once.
const WAITING_MAX: usize = 4096;
/// Limit for the known names, which is more than both pools hold. The least recently used gives way.
const NAMES_MAX: usize = 4 * WAITING_MAX;
/// Duration from which a look-up counts as slow.
const SLOW: Duration = Duration::from_secs(2);
/// Time for which a look-up counts as recent.
const RECENT: Duration = Duration::from_secs(45);
/// Time after which the last good addresses serve, if the name was looked up recently. A request to
/// a service waits this long.
const PATIENCE_RECENT: Duration = Duration::from_millis(100);
/// The same for other names, whose addresses are more likely to have changed.
const PATIENCE_OLD: Duration = Duration::from_secs(1);
/// The texts of glibc, musl and macOS for a name without addresses. The standard library does not
/// expose their codes.
const NO_SUCH_NAME: [&str; 4] =
    ["not known", "No address associated", "does not resolve", "no usable address"];

type Answer = io::Result<Vec<SocketAddr>>;

/// The look-ups of a process.
pub(super) struct Resolver {
    look_up: Box<dyn Fn(&str) -> Answer + Send + Sync>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    names: BTreeMap<String, Name>,
    queues: BTreeMap<Pool, Queue>,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<String>,
    threads: usize,
}

#[derive(Default)]
struct Name {
    /// The last good addresses.
    addresses: Vec<SocketAddr>,
    pending: Option<Pending>,
    finished: Option<Finished>,
}

/// A look-up that waits for a thread, or runs.
#[derive(Clone)]
struct Pending {
    pool: Pool,
    since: Instant,
    ended: CancellationToken,
}

struct Finished {
    pool: Pool,
    at: Instant,
    took: Duration,
    error: Option<String>,
}

impl Resolver {
    pub(super) fn new(look_up: impl Fn(&str) -> Answer + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { look_up: Box::new(look_up), state: Mutex::default() })
    }

    /// Returns the current addresses of a name, or else the last good ones.
    pub(super) async fn addresses(
        self: &Arc<Self>,
        host: &str,
        pool: Pool,
        limit: Duration,
    ) -> Answer {
        let pending = self.start(host, pool)?;
        let patience = self.state().names.get(host).and_then(Name::patience);
        let left = patience.map_or(limit, |time| time.saturating_sub(pending.since.elapsed()));
        let has_ended = timeout(left.min(limit), pending.ended.cancelled()).await.is_ok();

        match self.state().names.get(host) {
            Some(name) if !name.addresses.is_empty() => Ok(name.addresses.clone()),
            Some(Name { finished: Some(Finished { error: Some(error), .. }), .. }) if has_ended => {
                Err(io::Error::other(format!("DNS: {error}")))
            }
            Some(_) | None => {
                Err(io::Error::new(ErrorKind::TimedOut, "DNS: the name was not resolved in time"))
            }
        }
    }

    /// Waits for the look-ups that are pending now.
    pub(super) async fn pending_ended(&self) {
        let all: Vec<_> =
            self.state().names.values().filter_map(|name| name.pending.clone()).collect();
        for pending in all {
            pending.ended.cancelled().await;
        }
    }

    /// Returns true if a recent look-up returned addresses, but took at least this long.
    pub(super) fn has_answered_after(&self, time: Duration) -> bool {
        let state = self.state();
        state
            .names
            .values()
            .filter_map(Name::recent)
            .any(|last| last.error.is_none() && last.took >= time)
    }

    pub(super) fn troubles(&self) -> Vec<Trouble> {
        self.state().names.iter().filter_map(|(host, name)| name.trouble(host)).collect()
    }

    /// Returns the pending look-up of a name, or starts a new one.
    fn start(self: &Arc<Self>, host: &str, pool: Pool) -> io::Result<Pending> {
        let mut state = self.state();
        let known = state.names.get(host).and_then(|name| name.pending.clone());
        if let Some(pending) = &known {
            // A broker may share its host with a gateway, whose name waits behind those of sites.
            let overtakes = pool == Pool::Servers && state.queue(Pool::Peers).contains(host);
            if !overtakes {
                return Ok(pending.clone());
            }
        }
        self.enqueue(state.queue(pool), host, pool)?;
        let pending = match known {
            Some(pending) => {
                state.queue(Pool::Peers).waiting.retain(|waiting| waiting != host);
                Pending { pool, ..pending }
            }
            None => Pending { pool, since: Instant::now(), ended: CancellationToken::new() },
        };
        state.names.entry(host.to_owned()).or_default().pending = Some(pending.clone());
        state.limit_names();
        Ok(pending)
    }

    fn enqueue(self: &Arc<Self>, queue: &mut Queue, host: &str, pool: Pool) -> io::Result<()> {
        if queue.waiting.len() >= WAITING_MAX {
            return Err(io::Error::other("DNS: too many names wait for an answer"));
        }
        if queue.threads < THREADS_MAX {
            let resolver = Arc::clone(self);
            thread::Builder::new().name("dns".to_owned()).spawn(move || resolver.serve(pool))?;
            queue.threads += 1;
        }
        queue.waiting.push_back(host.to_owned());
        Ok(())
    }

    /// Looks up the names of a pool until none waits.
    fn serve(&self, pool: Pool) {
        loop {
            let mut state = self.state();
            let Some(host) = state.queue(pool).waiting.pop_front() else {
                state.queue(pool).threads -= 1;
                return;
            };
            drop(state);
            let started = Instant::now();
            let answer = (self.look_up)(&host);
            if let Some(name) = self.state().names.get_mut(&host) {
                name.finish(answer, started.elapsed());
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn queue(&mut self, pool: Pool) -> &mut Queue {
        self.queues.entry(pool).or_default()
    }

    fn limit_names(&mut self) {
        if self.names.len() <= NAMES_MAX {
            return;
        }
        let idle = self.names.iter().filter(|(_, name)| name.pending.is_none());
        let oldest = idle.min_by_key(|(_, name)| name.finished.as_ref().map(|last| last.at));
        if let Some(host) = oldest.map(|(host, _)| host.clone()) {
            self.names.remove(&host);
        }
    }
}

impl Queue {
    fn contains(&self, host: &str) -> bool {
        self.waiting.iter().any(|waiting| waiting == host)
    }
}

impl Name {
    fn recent(&self) -> Option<&Finished> {
        self.finished.as_ref().filter(|finished| finished.at.elapsed() < RECENT)
    }

    /// Returns the time after which the last good addresses serve, if there are any.
    fn patience(&self) -> Option<Duration> {
        let patience = if self.recent().is_some() { PATIENCE_RECENT } else { PATIENCE_OLD };
        (!self.addresses.is_empty()).then_some(patience)
    }

    fn finish(&mut self, answer: Answer, took: Duration) {
        let Some(Pending { pool, ended, .. }) = self.pending.take() else { return };
        let error = match answer {
            Ok(addresses) => {
                self.addresses = addresses;
                self.addresses.is_empty().then(|| "the name has no address".to_owned())
            }
            Err(error) => {
                let error = error.to_string();
                // After silent name servers, a later source in nsswitch.conf may also report that it
                // lacks the name. So only a quick answer shows that the name was removed.
                if took < SLOW && NO_SUCH_NAME.iter().any(|text| error.contains(text)) {
                    self.addresses.clear();
                }
                Some(error)
            }
        };
        self.finished = Some(Finished { pool, at: Instant::now(), took, error });
        ended.cancel();
    }

    fn trouble(&self, host: &str) -> Option<Trouble> {
        let has_addresses = !self.addresses.is_empty();
        let trouble = |pool, took, is_failing| Trouble {
            name: host.to_owned(),
            pool,
            took,
            is_failing,
            has_addresses,
        };
        // Without earlier addresses, a quick failure shows in the error of the connection.
        if let Some(last) = self.recent()
            && (last.took >= SLOW || (last.error.is_some() && has_addresses))
        {
            return Some(trouble(last.pool, last.took, last.error.is_some()));
        }
        let pending = self.pending.as_ref().filter(|pending| pending.since.elapsed() >= SLOW)?;
        let took = pending.since.elapsed();
        // The next name server may still answer, and the last good addresses serve until then.
        Some(trouble(pending.pool, took, !has_addresses || took >= LOOK_UP_TIMEOUT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_look_up_fails_only_without_addresses_or_when_it_is_overdue() {
        let is_failing = |addresses: &[SocketAddr], took| {
            let (since, ended) = (Instant::now() - took, CancellationToken::new());
            let pending = Some(Pending { pool: Pool::Servers, since, ended });
            let name = Name { addresses: addresses.to_vec(), pending, finished: None };
            name.trouble("broker").unwrap().is_failing
        };
        let known = ["192.0.2.1:0".parse().unwrap()];
        assert!(!is_failing(&known, SLOW));
        assert!(is_failing(&known, LOOK_UP_TIMEOUT));
        assert!(is_failing(&[], SLOW));
    }
}
