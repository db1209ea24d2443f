//! The verdict on the replies of a region that has got the request.

use antiphon_wire::reach::{Count, RegionReport};

use super::reasons::describe;
use super::{Judge, Remedy, Verdict};
use crate::answers::Region;
use crate::arrivals::Comparison;

impl Judge<'_> {
    /// Returns true if the client has all replies that a region's gateways have counted.
    pub(super) fn is_whole(&self, Region { name, report, .. }: &Region<'_>) -> bool {
        matches!(&report.count, Some(Count::Taken(shares))
            if self.observed.arrivals.compare(name, shares) == Comparison::Whole)
    }

    /// Returns a verdict if replies may have been lost on their way to the client.
    pub(super) fn lost_replies(&self, region: &Region<'_>) -> Option<Verdict> {
        let report = &region.report;
        let Some(count) = &report.count else { return self.guess_lost_replies(region) };
        // A fault of the broker keeps replies from the gateways, and so from their count.
        if let Some(doubt) = &report.doubt {
            return Some(Verdict::InDoubt(doubt.clone(), Remedy::None));
        }
        match count {
            Count::Elsewhere if self.observed.mute_gateway.is_some() => {
                self.guess_lost_replies(region)
            }
            Count::Elsewhere => {
                let reason =
                    "the gateway that took the discovery has not reported the number of answers";
                Some(Verdict::InDoubt(reason.to_owned(), Remedy::Repeat))
            }
            Count::Awaited(gateway) => Some(without_count(gateway.as_deref(), report)),
            Count::Failed(reason) => Some(Verdict::InDoubt(reason.clone(), Remedy::Repeat)),
            Count::Taken(shares) => {
                with_count(self.observed.arrivals.compare(region.name, shares), report)
            }
        }
    }
}

fn without_count(gateway: Option<&str>, report: &RegionReport) -> Verdict {
    let reason = match (&report.obstacle, gateway) {
        (Some(obstacle), _) => describe(obstacle),
        (None, Some(gateway)) => {
            format!("its gateway {gateway} has not reported the number of answers")
        }
        (None, None) => "its gateways have not reported the number of answers".to_owned(),
    };
    Verdict::InDoubt(reason, Remedy::AwaitReplies)
}

fn with_count(comparison: Comparison, report: &RegionReport) -> Option<Verdict> {
    let cause = report.loss.as_ref().map_or_else(String::new, |loss| format!(": {loss}"));
    match comparison {
        Comparison::Whole => None,
        Comparison::Short { arrived, counted } => {
            let reason = format!("only {arrived} of its {counted} answers arrived{cause}");
            Some(Verdict::InDoubt(reason, Remedy::AwaitReplies))
        }
        Comparison::Different { counted } => {
            let reason = format!("some of its first {counted} answers did not arrive{cause}");
            Some(Verdict::InDoubt(reason, Remedy::Repeat))
        }
    }
}
