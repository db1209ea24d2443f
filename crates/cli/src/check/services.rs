//! Checks of the questions that gateways ask their brokers about services.

use std::time::Duration;

use antiphon_admin::{Fault, QuestionCost, ServiceQuestions};

use super::{Advice, Check, Evidence, Finding, Outcome, Test};
use crate::output::human;

/// The number of questions about one service within [`ServiceQuestions::PERIOD`] that is frequent.
const FREQUENT: u32 = 150;
/// The mean duration from which questions are slow.
const SLOW: Duration = Duration::from_millis(100);
/// The least number of questions whose mean counts.
const SAMPLE_MIN: u32 = 5;

pub(super) const CHECKS: &[Check] = &[Check {
    code: "BROK-025",
    title: "Service lookups put little load on brokers",
    meaning: "Before forwarding a request to a service, a gateway looks for a local one \
                  through the monitoring endpoints, which makes each server scan all its \
                  subscriptions. In the last five minutes, these lookups were frequent or slow. If \
                  one takes over 0.9 s, the request is lost.",
    next: Advice::hint(
        "check the monitoring port; if the region never offers the service, list it in [services] remote",
    ),
    test: Test::Running(questions),
}];

fn questions(evidence: &Evidence) -> Outcome {
    let late = evidence.findings(|fault| matches!(fault, Fault::MonitorSlow(_)));
    let costly = evidence.reports().flat_map(|report| {
        let unserved = report.daemon.service_questions.iter().flat_map(|asked| &asked.unserved);
        unserved.filter_map(move |(service, &QuestionCost { questions, time })| {
            let mean = time.checked_div(questions)?;
            (questions >= FREQUENT || (questions >= SAMPLE_MIN && mean >= SLOW)).then(|| {
                Finding::warning(format!(
                    "{} has asked its brokers {questions} times in {} for the service {service}, \
                     which they lack; each question took {} ms",
                    report.core.gateway,
                    human::span(ServiceQuestions::PERIOD),
                    mean.as_millis()
                ))
            })
        })
    });
    Outcome::of(late.chain(costly), format!("at {}", evidence.gateways_asked()))
}
