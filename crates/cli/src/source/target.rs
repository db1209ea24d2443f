//! Gateways that are asked through the connected one, and the check that an answer is theirs.

use antiphon_admin::Reply;
use antiphon_core::{GatewayId, MemberView, RegionId, Snapshot};

/// The most gateways, and the most regions, in the report of another gateway. Commands compare all
/// of them with each other, so a longer list could keep them busy forever.
const MEMBERS_MAX: usize = 10_000;

/// A gateway to ask, with its region as the connected gateway knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The name of the gateway.
    pub gateway: GatewayId,
    /// Its region.
    pub region: RegionId,
}

impl Target {
    /// Returns the gateway that made this snapshot.
    pub fn of(core: &Snapshot) -> Self {
        Self { gateway: core.gateway.clone(), region: core.region.clone() }
    }

    /// Returns an answer of this gateway, or the reason why it does not count: a gateway of another
    /// region must not answer in the name of ours.
    pub(super) fn accept<T: Reply>(&self, answer: T) -> Result<T, String> {
        if let Some((gateway, region)) = answer.origin()
            && (gateway, region) != (&self.gateway, &self.region)
        {
            return Err(format!("it answered as {gateway} of region {region}"));
        }
        if answer.members() > MEMBERS_MAX {
            return Err(format!("its report has more than {MEMBERS_MAX} gateways or regions"));
        }
        Ok(answer)
    }
}

impl From<&MemberView> for Target {
    fn from(member: &MemberView) -> Self {
        Self { gateway: member.gateway.clone(), region: member.region.clone() }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use antiphon_admin::{Answer, Report};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_gateway_cannot_answer_in_the_name_of_another() {
        let us = Target { gateway: "us-1".parse().unwrap(), region: "us".parse().unwrap() };
        let answer = |gateway: &str, region: &str| {
            let answer = json!({
                "schema": "", "at": Duration::ZERO, "fabric": "acme", "region": region,
                "gateway": gateway, "said": "good",
            });
            let read = us.accept::<Answer<String>>(serde_json::from_value(answer).unwrap());
            read.map(|answer| answer.content)
        };
        assert_eq!(answer("us-1", "us").as_deref(), Ok("good"));
        for (gateway, region) in [("eu-1", "eu"), ("us-1", "eu"), ("eu-1", "us")] {
            let expected = format!("it answered as {gateway} of region {region}");
            assert_eq!(answer(gateway, region), Err(expected));
        }
    }

    #[test]
    fn a_report_has_a_limited_number_of_gateways() {
        let report = include_bytes!("../../tests/golden/report.json");
        let mut report: Report = serde_json::from_slice(report).unwrap();
        let target = Target::of(&report.core);
        let read = |report: &Report| target.accept(report.clone()).is_ok();
        assert!(read(&report));
        let member = report.core.gateways[0].clone();
        report.core.gateways.resize(MEMBERS_MAX + 1, member);
        assert!(!read(&report));
    }
}
