//! Events of nodes and messages about buckets, as the rules of a policy see them.

use antiphon_wire::EventSubject;

use crate::{
    RegionId,
    model::policy::{Action, CallerProof, Direction, PolicyRequest},
};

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
