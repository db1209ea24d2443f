//! Explanations for the replies of nodes.

use std::collections::BTreeSet;

use super::{
    Asking, CheckOutcome, Explainer, REPLY_TO,
    checks::{check, failed, passed, what_is_wrong},
    path::{EntryPoint, SampleMessage},
};
use crate::{
    CandidateView, CheckResult, Explanation, RegionId, gateway::message::read::EchoedAddress,
};

impl Explainer<'_> {
    /// Explains a reply. Without a message, its client may be in any region.
    pub(super) fn explain_reply(
        &self,
        asking: Asking<'_>,
        explanation: &mut Explanation,
    ) -> CheckOutcome {
        let checks = &mut explanation.checks;
        if explanation.from == *self.view.region() {
            passed(checks, "subject", "an answer of a node of this region".to_owned());
        } else {
            let detail = "only that region knows whether its nodes answer on this subject";
            checks.push(check("subject", CheckResult::Unknown, detail.to_owned()));
        }
        let Some(payload) = &asking.asked.payload else {
            let detail = "no message was given: its federation header says who asked";
            checks.push(check("message", CheckResult::Unknown, detail.to_owned()));
            let others =
                self.view.adverts.database().topologies().map(|(_, region, _)| region.clone());
            let others: BTreeSet<RegionId> = others
                .chain([self.view.region().clone()])
                .filter(|region| *region != explanation.from)
                .collect();
            self.add_return_paths(asking, others, None, explanation);
            return Ok(());
        };
        let read = self.traffic.reader(self.view).reply(payload.clone()).and_then(|reply| {
            match reply.federation() {
                Some(federation) => EchoedAddress::read(
                    federation,
                    self.view.region(),
                    self.view.adverts.database(),
                ),
                None => Ok(None),
            }
        });
        match read {
            Err(rejection) => {
                let wrong =
                    what_is_wrong_with_answer(payload, self.view.config.limits.frame_bytes_max);
                Err(failed(checks, "message", &wrong, rejection.reason))
            }
            Ok(None) => {
                let detail = "no answer to a request of this fabric: left alone";
                passed(checks, "message", detail.to_owned());
                Ok(())
            }
            Ok(Some(answer)) => {
                let EchoedAddress { request, address } = &answer;
                explanation.request = Some(request.clone());
                passed(checks, "message", format!("an answer to request {request}"));
                self.add_return_paths(
                    asking,
                    [address.region.clone()].into(),
                    Some(&answer),
                    explanation,
                );
                Ok(())
            }
        }
    }

    fn add_return_paths(
        &self,
        asking: Asking<'_>,
        regions: BTreeSet<RegionId>,
        answer: Option<&EchoedAddress>,
        explanation: &mut Explanation,
    ) {
        let entry_point = EntryPoint::new(asking.assumptions, explanation);
        let (sample, detail) = match answer {
            Some(EchoedAddress { address, .. }) => {
                let prefer = Some(address.gateway.clone());
                (SampleMessage::reply(&address.reply_to, prefer), "its client asked")
            }
            None => (SampleMessage::reply(REPLY_TO, None), "if its client asked"),
        };
        let candidate = |region: RegionId| CandidateView {
            way: Some(self.path_to(&entry_point, &sample, &region)),
            ..CandidateView::new(&region, None, detail.to_owned())
        };
        explanation.candidates = regions.into_iter().map(candidate).collect();
    }
}

/// Returns what is wrong with a reply. In contrast to a request it contains no signed request.
fn what_is_wrong_with_answer(payload: &bytes::Bytes, bytes_max: u64) -> String {
    match antiphon_wire::Transport::decode(payload.clone()) {
        Ok(_) if payload.len() as u64 <= bytes_max => String::new(),
        Ok(_) | Err(_) => what_is_wrong(payload, bytes_max),
    }
}
