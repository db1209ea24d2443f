//! The decision of our own rules about a request that arrives from another region, or passes
//! through ours.

use super::{Asking, Explainer};
use crate::{
    Arrival, DropReason, RegionId,
    gateway::{
        message::read::IncomingRequest,
        parts::rules::{
            facts::{PolicyCheck, RequestFacts},
            halts::{check_halted_pair, check_halts},
        },
    },
    model::policy::{CallerProof, Direction},
};

impl Explainer<'_> {
    /// Explains whether our region accepts a request of another one. If the caller would have to be
    /// proved, assumes that the proof succeeds. A region that only observes answers as if it
    /// forwarded, so that an operator can test its rules before it does.
    pub(super) fn explain_arrival(
        &self,
        asking: Asking<'_>,
        request: &IncomingRequest,
        from: &RegionId,
    ) -> Arrival {
        let refuse = |reason, detail: String| Arrival { refused: Some(reason), detail };
        let head = &request.head;
        if !self.view.config.export.contains(&head.collective) {
            let detail = format!("it does not accept the collective {}", head.collective);
            return refuse(DropReason::NotAccepted, detail);
        }
        if asking.intent.policy.shuts_out(from, self.view.region()) {
            return refuse(DropReason::ShutOut, format!("its policy shuts out {from}"));
        }
        if self.rules.list_disputes().remove(from) {
            let detail = format!("a sibling holds a removal of {from} that it cannot verify");
            return refuse(DropReason::ShutOut, detail);
        }
        let orders = asking.intent.orders;
        let halted = check_halts(orders, head)
            .and_then(|()| check_halted_pair(orders, from, self.view.region()));
        if let Err(rejection) = halted {
            return refuse(rejection.reason(), rejection.to_string());
        }
        let check =
            PolicyCheck { direction: Direction::Accept, from, to: self.view.region(), head };
        let Arrival { refused, mut detail } = self.judge(asking, request, check);
        if !self.rules.accepts(&head.collective, self.view)
            && !self.broker.is_bystander(self.view, self.rules)
        {
            detail +=
                "; now it only observes, and this is what follows after `antiphon observe off`";
        }
        Arrival { refused, detail }
    }

    /// Explains whether our transit rules allow a request between two other regions.
    pub(super) fn explain_transit(
        &self,
        asking: Asking<'_>,
        request: &IncomingRequest,
        from: &RegionId,
        to: &RegionId,
    ) -> Arrival {
        if let Some(end) = [from, to].into_iter().find(|end| self.rules.shuts_out(end)) {
            let detail = format!("its policy shuts out {end}");
            return Arrival { refused: Some(DropReason::ShutOut), detail };
        }
        let check = PolicyCheck { direction: Direction::Transit, from, to, head: &request.head };
        self.judge(asking, request, check)
    }

    fn judge(
        &self,
        asking: Asking<'_>,
        request: &IncomingRequest,
        check: PolicyCheck<'_>,
    ) -> Arrival {
        let mut facts = RequestFacts::head(CallerProof::Verified, asking.now);
        let learned = match asking.asked.payload {
            Some(_) => facts.gather(self.rules.policy(), check, &request.payload).map(drop),
            None => {
                facts.action = Some(asking.asked.action.clone());
                Ok(())
            }
        };
        let (verdict, detail) = self.rules.judge_foreign(&facts.asked(check));
        Arrival { refused: learned.and(verdict).err(), detail }
    }
}
