//! Explanations for requests of clients of Choria Federation.

use antiphon_wire::{Collective, Subject};
use bytes::Bytes;

use super::{
    AGENT, Asking, CheckOutcome, Explainer, REPLY_TO, assumed_request,
    checks::{check, failed, failure, malformed, no_message, passed},
    path::{EntryPoint, SampleMessage, transit_note},
};
use crate::{
    CandidateView, Check, CheckResult, Config, DropReason, ExplainError, ExplainQuery, Explanation,
    RegionId, Target,
    gateway::message::{
        federated::{TargetCheck, TargetRejection},
        read::{IncomingFederated, IncomingRequest, addressed},
    },
};

/// Limit on rejected targets that are shown one by one.
const TARGETS_SHOWN: usize = 10;

impl Explainer<'_> {
    pub(super) fn explain_federated(
        &self,
        asking: Asking<'_>,
        explanation: &mut Explanation,
    ) -> Result<CheckOutcome, ExplainError> {
        let region = match named_region(self.view.config, asking, explanation) {
            Ok(region) => region,
            Err(reason) => return Ok(Err(reason)),
        };
        let federated = match self.read_federated(asking, explanation)? {
            Ok(federated) => federated,
            Err(reason) => return Ok(Err(reason)),
        };
        let checks = &mut explanation.checks;
        if let Err(reason) = self.decider.serves(&region) {
            let detail = format!("the name stands for region {region}");
            return Ok(Err(failed(checks, "region", &detail, reason)));
        }
        passed(checks, "region", format!("region {region} is known"));
        let leaves = Some(&region).filter(|region| *region != self.view.region()).into_iter();
        let facts = match self.rule_facts(asking, federated.signed(), leaves, checks) {
            Ok(facts) => facts,
            Err(reason) => return Ok(Err(failed(checks, "rules", "", reason))),
        };
        let (head, intent) = (&federated.head, asking.intent);
        let check = TargetCheck { head, facts: &facts, region: &region, intent };
        let sorted = federated
            .targets
            .iter()
            .map(|target| (target.as_str(), self.decider.read_target(check, target)));
        let sorted: Vec<_> = sorted.collect();
        checks.extend(targets(&sorted));
        explanation.candidates =
            self.named_candidate(asking, &federated, &region, &sorted, explanation);
        let good = sorted.iter().any(|(_, read)| read.is_ok());
        let first = sorted.iter().find_map(|(_, read)| read.as_ref().err());
        Ok(first.filter(|_| !good).map_or(Ok(()), |rejection| Err(rejection.reason())))
    }

    /// Returns the parsed request, or one with the properties that the operator has given.
    fn read_federated(
        &self,
        asking: Asking<'_>,
        explanation: &mut Explanation,
    ) -> Result<Result<IncomingFederated, DropReason>, ExplainError> {
        let checks = &mut explanation.checks;
        let Some(payload) = &asking.asked.payload else {
            checks.push(no_message());
            return assumed_federated(self.view.config, asking.asked).map(Ok);
        };
        Ok(match self.traffic.reader(self.view).federated(payload.clone()) {
            Ok(federated) => {
                let count = federated.targets.len();
                passed(checks, "message", format!("a well-formed request for {count} targets"));
                Ok(federated)
            }
            Err(rejection) => {
                Err(malformed(checks, payload, self.view.config.limits.frame_bytes_max, &rejection))
            }
        })
    }

    /// Returns the candidate for the only region that may get the request.
    fn named_candidate(
        &self,
        asking: Asking<'_>,
        federated: &IncomingFederated,
        region: &RegionId,
        sorted: &[(&str, Result<Target, TargetRejection>)],
        explanation: &Explanation,
    ) -> Vec<CandidateView> {
        let good = sorted.iter().find_map(|(_, read)| read.as_ref().ok());
        let entry_point = EntryPoint::new(asking.assumptions, explanation);
        let way = good.map(|target| {
            let sample =
                SampleMessage::request(&federated.head, target.clone(), &federated.reply_to);
            self.path_to(&entry_point, &sample, region)
        });
        let rejection = sorted.iter().find_map(|(_, read)| match read {
            Err(TargetRejection::Decided(rejection)) if good.is_none() => Some(rejection.clone()),
            Ok(_) | Err(_) => None,
        });
        if way.is_none() && rejection.is_none() {
            return Vec::new();
        }
        let detail = match &rejection {
            Some(rejection) => rejection.to_string(),
            None => "the region that the client names".to_owned(),
        };
        let detail = detail
            + &transit_note(self.view.adverts.database(), &explanation.from, region, way.as_ref());
        vec![CandidateView { way, ..CandidateView::new(region, rejection, detail) }]
    }
}

/// Returns the checks of the targets, rejected ones first.
fn targets(sorted: &[(&str, Result<Target, TargetRejection>)]) -> Vec<Check> {
    let rejected: Vec<Check> = sorted
        .iter()
        .filter_map(|(target, read)| match read {
            Ok(_) => None,
            Err(TargetRejection::Invalid(reason)) => {
                Some(failure("target", (*target).to_owned(), Some(*reason)))
            }
            Err(TargetRejection::Decided(rejection)) => {
                Some(failure("target", format!("{target}: {rejection}"), None))
            }
        })
        .collect();
    let (failed, good) = (rejected.len(), sorted.len() - rejected.len());
    let mut checks: Vec<Check> = rejected.into_iter().take(TARGETS_SHOWN).collect();
    if let Some(more) = failed.checked_sub(TARGETS_SHOWN).filter(|more| *more > 0) {
        checks.push(failure("target", format!("{more} more are refused"), None));
    }
    match sorted {
        [(target, Ok(_))] => passed(&mut checks, "target", format!("{target} is asked")),
        _ if good > 0 => passed(&mut checks, "target", format!("{good} targets are asked")),
        _ => {}
    }
    checks
}

/// Returns the region that the subject names.
fn named_region(
    config: &Config,
    asking: Asking<'_>,
    explanation: &mut Explanation,
) -> Result<RegionId, DropReason> {
    let checks = &mut explanation.checks;
    passed(checks, "subject", "a request of a client of Choria Federation".to_owned());
    let name = if let Subject::FederationRequest { cluster } = asking.parsed {
        cluster.as_str()
    } else {
        ""
    };
    let Some(region) = config.federation.get(name) else {
        let detail = format!("nothing is served under the name {name} here");
        return Err(failed(checks, "federation", &detail, DropReason::NotExported));
    };
    let detail = format!("{name} stands for region {region}");
    if explanation.from == config.region {
        passed(checks, "federation", detail);
    } else {
        let detail = format!("{detail} here; that region's own names are not known");
        checks.push(check("federation", CheckResult::Unknown, detail));
    }
    Ok(region.clone())
}

fn assumed_federated(
    config: &Config,
    asked: &ExplainQuery,
) -> Result<IncomingFederated, ExplainError> {
    let mut targets = asked.targets.clone();
    if targets.is_empty() {
        let first = config.export.first();
        targets.extend(first.map(|collective| format!("{collective}.broadcast.agent.{AGENT}")));
    }
    let parsed = targets.first().and_then(|target| Subject::parse(target).ok());
    let addressed = parsed.as_ref().and_then(|subject| addressed(subject).ok());
    let Some((collective, target)) = addressed else {
        return Err(ExplainError::Illegal("the target is not a request subject".to_owned()));
    };
    let collective: &Collective = collective;
    let IncomingRequest { head, .. } = assumed_request(asked, collective, target)?;
    Ok(IncomingFederated { head, targets, reply_to: REPLY_TO.to_owned(), payload: Bytes::new() })
}
