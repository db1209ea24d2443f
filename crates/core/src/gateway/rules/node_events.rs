//! The policy in force, applied to events of nodes.

use antiphon_wire::EventSubject;

use crate::{
    DropReason, Gateway, RegionId,
    model::policy::{Action, CallerProof, Direction, Effect, PolicyRequest, Verdict},
};

impl Gateway {
    /// Checks whether the rules for one direction allow an event, and counts it in the hits of the
    /// rule that decides.
    pub(crate) fn check_event(
        &mut self,
        direction: Direction,
        from: &RegionId,
        to: &RegionId,
        subject: &EventSubject,
    ) -> Result<(), DropReason> {
        self.check_without_caller(&as_request(direction, from, to, subject))
    }

    /// Checks and counts a message that has neither an action nor a caller.
    pub(crate) fn check_without_caller(
        &mut self,
        asked: &PolicyRequest<'_>,
    ) -> Result<(), DropReason> {
        let policing = &mut self.rules.policing;
        policing.count(asked, 1, self.now.mono);
        match policing.policy.judge(asked) {
            Verdict::Ruled(Effect::Allow, _) => Ok(()),
            Verdict::Ruled(Effect::Deny, _)
            | Verdict::WantsAction
            | Verdict::WantsProof
            | Verdict::Forged => Err(match asked.direction {
                Direction::Export => DropReason::PolicyExport,
                Direction::Accept => DropReason::PolicyAccept,
                Direction::Transit => DropReason::PolicyTransit,
            }),
        }
    }
}

/// Returns an event as the rules see it: as a request to an agent with the name of its kind, without
/// an action or a caller.
pub(crate) fn as_request<'a>(
    direction: Direction,
    from: &'a RegionId,
    to: &'a RegionId,
    subject: &'a EventSubject,
) -> PolicyRequest<'a> {
    let collective = subject.collective().unwrap_or_default();
    PolicyRequest { collective, ..to_agent(direction, from, to, subject.kind().label()) }
}

/// Returns a request to an agent, without a collective, an action or a caller.
pub(crate) fn to_agent<'a>(
    direction: Direction,
    from: &'a RegionId,
    to: &'a RegionId,
    agent: &'a str,
) -> PolicyRequest<'a> {
    PolicyRequest {
        direction,
        from,
        to,
        collective: "",
        agent,
        action: Action::Absent,
        caller: "",
        alias: None,
        // A rule that names callers does not match. There is no signature to wait for.
        proof: CallerProof::Verified,
    }
}
