//! Fetches the names of missed nodes for clients, from our own list or that of another region.
//!
//! A small question causes a pass over a whole list, and with protocol v1 any node may ask. So the passes
//! have a budget, and run beside the loop. A question beyond a limit is ignored, and its client asks again.

use std::time::Duration;

use antiphon_core::{AskFailure, GatewayId, NOT_IN_AUDIENCE, NamesRoute};
use antiphon_wire::reach::{NamesAnswer, NamesQuestion};
use futures_util::{StreamExt as _, stream::poll_fn};
use tokio::{sync::mpsc, task::spawn_blocking};

use super::{Shell, ShellHandle};

/// Limit on the fetches in progress, and on those that wait. Operators keep most of the core's questions.
const FETCHES_MAX: usize = 16;
/// The time limit for one page, beyond the time for its way.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The time in which the budget earns one node of a pass: 200,000 in a second.
const TIME_PER_NODE: Duration = Duration::from_micros(5);
/// The least and the most nodes that one pass counts for. Another region states the number itself.
const CHARGED_NODES: std::ops::RangeInclusive<u32> = 400..=250_000;
/// The time for which the budget can be saved up.
const SAVED_MAX: Duration = Duration::from_secs(5);

/// The shell's handle for the task that fetches names.
#[derive(Debug)]
pub(crate) struct NameFetches {
    queue: mpsc::Sender<Fetch>,
    /// The budget for our own list. These questions need no discovery, so a flood of them must leave
    /// the other budget untouched.
    own: Budget,
    others: Budget,
}

#[derive(Debug)]
struct Fetch {
    gateway: GatewayId,
    question: NamesQuestion,
    reply_to: String,
}

#[derive(Debug, Default)]
struct Budget {
    /// The time at which the passes so far will have been earned.
    earned: Duration,
}

impl NameFetches {
    /// Returns the handle, and the task, which runs until the shell has ended.
    pub(crate) fn new(shell: ShellHandle) -> (Self, impl Future<Output = ()> + Send) {
        let (queue, mut fetches) = mpsc::channel::<Fetch>(FETCHES_MAX);
        let task = poll_fn(move |context| fetches.poll_recv(context))
            .for_each_concurrent(FETCHES_MAX, move |fetch| fetch.run(shell.clone()));
        (Self { queue, own: Budget::default(), others: Budget::default() }, task)
    }
}

impl Shell {
    pub(super) fn on_names_question(&mut self, question: NamesQuestion, reply_to: String) {
        let now = self.clock.now();
        match self.core.route_names(&question, now) {
            NamesRoute::Elsewhere => {}
            NamesRoute::Refused => {
                let refusal = NamesAnswer { number: question.number, page: None };
                self.broker.publish_unmarked(reply_to, refusal.encode().into());
            }
            NamesRoute::Ask { gateway, nodes } => {
                let NameFetches { queue, own, others } = &mut self.names;
                let budget = if gateway == self.member.gateway { own } else { others };
                if let Ok(place) = queue.try_reserve()
                    && budget.admit(nodes, now.mono)
                {
                    place.send(Fetch { gateway, question, reply_to });
                }
            }
        }
    }
}

impl Fetch {
    async fn run(self, shell: ShellHandle) {
        let Self { gateway, question, reply_to } = self;
        let page = match shell.ask_typed(gateway.clone(), &question.query, TIMEOUT).await {
            Ok(page) => Some(page),
            Err(error) if is_lasting(&error) => None,
            Err(error) => {
                tracing::debug!(%gateway, reason = error.to_string(), "cannot fetch names for a client");
                return;
            }
        };
        let answer = NamesAnswer { number: question.number, page };
        let Ok(payload) = spawn_blocking(move || answer.encode()).await else { return };
        let publish = move |shell: &mut Shell| {
            if shell.broker.has_spare_room() {
                shell.broker.publish_unmarked(reply_to, payload.into());
            }
        };
        // If the shell has ended, the client asks a sibling.
        shell.call(publish).await.ok();
    }
}

/// Returns true if the other region would refuse a repetition too.
fn is_lasting(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(AskFailure::Refused(reason)) if reason == NOT_IN_AUDIENCE)
}

impl Budget {
    /// Returns true if a pass over so many nodes may begin, and charges for it.
    fn admit(&mut self, nodes: u64, now: Duration) -> bool {
        if self.earned > now + SAVED_MAX {
            return false;
        }
        let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
        let charged = nodes.clamp(*CHARGED_NODES.start(), *CHARGED_NODES.end());
        self.earned = self.earned.max(now) + TIME_PER_NODE * charged;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_about_a_large_list_gets_a_burst_and_then_four_passes_a_second() {
        let mut budget = Budget::default();
        let mut admitted = |second| {
            (0..1000).filter(|_| budget.admit(50_000, Duration::from_secs(second))).count()
        };

        assert_eq!([admitted(0), admitted(1), admitted(2)], [21, 4, 4]);
    }
}
