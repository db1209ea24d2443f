//! A cache for slow answers. It returns the last answer while the next one is on its way.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::{
    sync::watch,
    task::JoinError,
    time::{Instant, timeout},
};

use crate::{output::summary::Detail, source::view::View};

/// Longest time that a page waits for a new answer.
const PATIENCE: Duration = Duration::from_millis(80);

/// Time for which an answer that is no longer fresh is still shown, while the next one is on its way.
const GRACE: Duration = Duration::from_secs(5);

/// The last answer to one question.
#[derive(Debug)]
pub(super) struct CachedAnswer<T> {
    state: watch::Sender<State<T>>,
}

#[derive(Debug)]
struct State<T> {
    /// The answer, or the error as text for people.
    answer: Option<Arc<Result<T, String>>>,
    /// Time of the last question. Only one question is asked at a time.
    asked: Option<Instant>,
    /// Time of the last answer.
    answered: Instant,
    busy: bool,
}

impl<T> Default for CachedAnswer<T> {
    fn default() -> Self {
        let state = State { answer: None, asked: None, answered: Instant::now(), busy: false };
        Self { state: watch::Sender::new(state) }
    }
}

impl<T: Send + Sync + 'static> CachedAnswer<T> {
    /// Returns the last answer, after a short wait for a newer one. Asks again if the last question
    /// is older than `fresh`.
    pub(super) async fn get(
        self: &Arc<Self>,
        fresh: Duration,
        ask: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Option<Arc<Result<T, String>>> {
        let mut begun = false;
        self.state.send_if_modified(|state| {
            begun = !state.busy && state.asked.is_none_or(|asked| asked.elapsed() >= fresh);
            if begun {
                (state.busy, state.asked) = (true, Some(Instant::now()));
                // No page has needed the answer for a while, so it may be hours old.
                if state.answered.elapsed() >= fresh.saturating_add(GRACE) {
                    state.answer = None;
                }
            }
            false
        });
        if begun {
            let this = Arc::clone(self);
            tokio::spawn(async move {
                // The last answer would look current if the task ended without a new one.
                let asked = tokio::spawn(ask).await;
                let answer = asked.unwrap_or_else(|error| Err(stopped(&error)));
                this.state.send_modify(|state| {
                    (state.busy, state.answer) = (false, Some(Arc::new(answer)));
                    state.answered = Instant::now();
                });
            });
        }
        let mut state = self.state.subscribe();
        let answered = state.wait_for(|state| !state.busy);
        // If the new answer is late, the last one is returned.
        let _late = timeout(PATIENCE, answered).await.is_err();
        self.state.borrow().answer.clone()
    }
}

/// The cache for the details of the request or node that was shown last, with its name.
#[derive(Debug)]
pub(super) struct CachedDetails<T>(Mutex<(String, Arc<CachedAnswer<T>>)>);

impl<T> Default for CachedDetails<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Send + Sync + 'static> CachedDetails<T> {
    /// Returns the details for a name. Only a large fabric uses the cache: pages are made again every
    /// second, which is too often to ask hundreds of gateways.
    pub(super) async fn get(
        &self,
        name: &str,
        view: &View,
        ask: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Option<Arc<Result<T, String>>> {
        match view.detail() {
            Detail::Whole => Some(Arc::new(ask.await)),
            Detail::Summary => self.of(name).get(view.period(Duration::ZERO), ask).await,
        }
    }

    fn of(&self, name: &str) -> Arc<CachedAnswer<T>> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if last.0 != name {
            *last = (name.to_owned(), Arc::default());
        }
        Arc::clone(&last.1)
    }
}

/// Returns the text for the case that a task of the console has ended unexpectedly.
pub(super) fn stopped(error: &JoinError) -> String {
    format!("the console has a bug: {error}; please report it, and start the console again")
}

#[cfg(test)]
mod tests {
    use super::*;

    type Answer = Result<&'static str, String>;

    /// Asks until the cache returns an answer of this kind.
    async fn until(
        ask: fn() -> Answer,
        is_wanted: fn(&Answer) -> bool,
        cache: &Arc<CachedAnswer<&'static str>>,
    ) {
        let asking = async {
            loop {
                let answer = cache.get(Duration::ZERO, async move { ask() }).await;
                if answer.as_deref().is_some_and(is_wanted) {
                    return;
                }
            }
        };
        timeout(Duration::from_secs(30), asking).await.expect("the answer came");
    }

    #[tokio::test]
    async fn an_old_answer_is_not_shown_while_the_next_one_is_late() {
        let cache = Arc::default();
        until(|| Ok("good"), Answer::is_ok, &cache).await;
        cache.state.send_modify(|state| state.answered -= GRACE);
        assert!(cache.get(Duration::ZERO, std::future::pending()).await.is_none());
    }

    #[tokio::test]
    async fn a_question_that_panics_leaves_no_old_answer() {
        let cache = Arc::default();
        until(|| Ok("good"), Answer::is_ok, &cache).await;
        until(|| panic!("no such time"), Answer::is_err, &cache).await;
    }
}
