//! Questions to the brokers about services, and the search for services that have just started.

use std::{
    collections::VecDeque,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use antiphon_admin::ServiceQuestions;
use antiphon_broker::{Monitors, Question};
use antiphon_core::{Event, Interest};
use antiphon_wire::{Agent, Subject};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

use super::events::Confirmations;

/// Limit on the questions that are remembered for the report. The oldest ones give way.
const REMEMBERED_MAX: usize = 4096;

/// The recent questions, for the report.
#[derive(Debug, Default)]
pub(super) struct QuestionLog(Mutex<Log>);

#[derive(Debug, Default)]
struct Log {
    /// The beginning, the service and the duration of those that found no subscriber.
    unserved: VecDeque<(Instant, Agent, Duration)>,
    /// The monitoring port that last missed a deadline.
    late: Option<(Instant, String)>,
    /// The monitoring port that left the last question without a result.
    failed: Option<(Instant, String)>,
}

impl QuestionLog {
    /// Asks all servers whether a client subscribes to exactly this subject, or has just done so.
    /// Gateways do not count, because they subscribe with wildcards.
    pub(super) async fn ask(&self, monitors: &Monitors, subject: &str) -> Interest {
        let begun = Instant::now();
        let question = monitors.question(subject);
        let interest = answer(&question).await.unwrap_or_else(|problem| {
            tracing::debug!(subject, problem, "not every server answered a question");
            Interest::Unknown
        });
        let mut log = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(port) = question.late() {
            log.late = Some((begun, port.to_string()));
        }
        let failed = question.failed().filter(|_| interest == Interest::Unknown);
        log.failed = failed.map(|port| (begun, port.to_string()));
        if interest != Interest::Present
            && let Ok(Subject::Service { agent, .. }) = Subject::parse(subject)
        {
            if log.unserved.len() == REMEMBERED_MAX {
                log.unserved.pop_front();
            }
            log.unserved.push_back((begun, agent, begun.elapsed()));
        }
        interest
    }

    pub(super) fn report(&self) -> ServiceQuestions {
        let log = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_recent = |at: &Instant| at.elapsed() < ServiceQuestions::PERIOD;
        let late = log.late.iter().chain(&log.failed).find(|(at, _)| is_recent(at)).cloned();
        let mut report = ServiceQuestions { late: late.map(|(_, port)| port), ..<_>::default() };
        for (_, agent, took) in log.unserved.iter().filter(|(at, ..)| is_recent(at)) {
            let cost = report.unserved.entry(agent.to_string()).or_default();
            cost.questions += 1;
            cost.time += *took;
        }
        report
    }
}

async fn answer(question: &Question<'_>) -> Result<Interest, String> {
    if question.has_same_listener().await {
        return Ok(Interest::Present);
    }
    let (listeners, coverage) = question.listeners().await;
    match coverage.problem {
        _ if !listeners.is_empty() => Ok(Interest::Present),
        Some(problem) => Err(problem),
        None if coverage.servers == 0 => Ok(Interest::Unknown),
        // In this order, a client that leaves between the two questions is found by one of them.
        None if question.has_left(Interest::LEFT_TIME).await? => Ok(Interest::Left),
        None => Ok(Interest::Absent),
    }
}

/// Reports the services of the latest connections after a host has announced its start. A whole
/// reading would take too long in a large fleet. `duty` is set at each poll, to its interval.
pub(super) async fn follow_starts(
    monitors: &Monitors,
    mut starts: Confirmations,
    mut duty: watch::Receiver<Duration>,
    facts: &mpsc::Sender<Event>,
) {
    loop {
        tokio::select! {
            Ok(()) = duty.changed() => starts.on_duty(*duty.borrow()),
            () = starts.due() => {
                let begun = Instant::now();
                let subjects = monitors.latest_subjects().await;
                starts.on_read(begun);
                // Skips most subscriptions before they are parsed.
                let candidates = subjects.iter().filter(|subject| subject.contains(".service."));
                let services = candidates.filter_map(|subject| {
                    let Ok(Subject::Service { collective, agent }) = Subject::parse(subject) else {
                        return None;
                    };
                    Some((collective, agent))
                });
                let services: Vec<_> = services.take(REMEMBERED_MAX).collect();
                if !services.is_empty() && facts.send(Event::ServicesFound(services)).await.is_err() {
                    return;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn question_that_times_out_is_reported_with_its_port_for_a_while() {
        // The operating system accepts the connection, but no program answers.
        let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", silent.local_addr().unwrap());
        let monitors = Monitors::new(vec![url.parse().unwrap()], None);
        let log = QuestionLog::default();

        let interest = log.ask(&monitors, "mcollective.broadcast.service.signer").await;

        let report = log.report();
        assert_eq!((interest, report.late), (Interest::Unknown, Some(url)));
        assert_eq!(report.unserved["signer"].questions, 1);
        tokio::time::sleep(ServiceQuestions::PERIOD).await;
        assert_eq!(log.report(), ServiceQuestions::default());
    }

    #[tokio::test]
    async fn port_that_refuses_a_question_is_reported() {
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let url = format!("http://{}", closed.local_addr().unwrap());
        let log = QuestionLog::default();
        log.ask(&Monitors::new(vec![url.parse().unwrap()], None), "a.broadcast.service.b").await;
        assert_eq!(log.report().late, Some(url));
    }
}
