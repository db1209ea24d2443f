//! Facts about a request that are not in its head. They are found out only if a rule depends on
//! them.

use std::time::Duration;

use antiphon_wire::RequestHead;
use bytes::Bytes;

use crate::{
    DropReason, Interest, Now, RegionId,
    gateway::message::read::{SignedRequest, read_transport, request_fault},
    model::policy::{Action, CallerProof, Direction, Policy, PolicyRequest, Verdict},
};

/// The facts about a request that are not in its head.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RequestFacts {
    /// The action. `None`: it was not read. `Some(None)`: the request has none.
    pub(crate) action: Option<Option<String>>,
    /// The result of verifying the caller's signature.
    pub(crate) proof: CallerProof,
    /// When the request is decided about. Rates are checked as of then.
    pub(crate) at: Duration,
    /// The answer of the brokers about a local service, if there is one.
    pub(crate) service: Option<Interest>,
}

/// The need to verify the caller's signature before the rules can decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallerCheck {
    NotNeeded,
    Needed,
}

/// A check of a request against the rules for one direction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PolicyCheck<'a> {
    pub(crate) direction: Direction,
    pub(crate) from: &'a RegionId,
    pub(crate) to: &'a RegionId,
    pub(crate) head: &'a RequestHead,
}

impl RequestFacts {
    /// Returns the facts about a request of which only the head has been read.
    pub(crate) fn head(proof: CallerProof, now: Now) -> Self {
        Self { action: None, proof, at: now.mono, service: None }
    }

    fn action(&self) -> Action<'_> {
        match &self.action {
            None => Action::Unread,
            Some(None) => Action::Absent,
            Some(Some(action)) => Action::Is(action),
        }
    }

    /// Returns the request as the rules see it.
    pub(crate) fn asked<'a>(&'a self, check: PolicyCheck<'a>) -> PolicyRequest<'a> {
        let PolicyCheck { direction, from, to, head } = check;
        PolicyRequest {
            direction,
            from,
            to,
            collective: head.collective.as_str(),
            agent: head.agent.as_str(),
            action: self.action(),
            caller: head.caller.as_str(),
            alias: head.caller_alias(),
            proof: self.proof,
        }
    }

    /// Finds out what the rules of a policy need to know for a check.
    pub(crate) fn gather(
        &mut self,
        policy: &Policy,
        check: PolicyCheck<'_>,
        payload: &Bytes,
    ) -> Result<CallerCheck, DropReason> {
        if policy.judge(&self.asked(check)) == Verdict::WantsAction {
            self.action = Some(read_action(payload)?);
        }
        let wants_proof = policy.judge(&self.asked(check)) == Verdict::WantsProof;
        Ok(if wants_proof { CallerCheck::Needed } else { CallerCheck::NotNeeded })
    }

    /// Finds out what the export rules of a policy need to know about a request for these regions.
    pub(crate) fn gather_for_export<'r>(
        &mut self,
        policy: &Policy,
        SignedRequest { head, payload, .. }: SignedRequest<'_>,
        from: &RegionId,
        to: impl Iterator<Item = &'r RegionId>,
    ) -> Result<CallerCheck, DropReason> {
        if policy.export.rules.is_empty() {
            return Ok(CallerCheck::NotNeeded);
        }
        for to in to {
            let check = PolicyCheck { direction: Direction::Export, from, to, head };
            if self.gather(policy, check, payload)? == CallerCheck::Needed {
                return Ok(CallerCheck::Needed);
            }
        }
        Ok(CallerCheck::NotNeeded)
    }
}

/// Returns the action of a request, or `None` if its content is not an RPC body, as for a discovery
/// ping.
fn read_action(payload: &Bytes) -> Result<Option<String>, DropReason> {
    let transport = read_transport(payload.clone())?;
    let request = transport.request().map_err(|error| request_fault(error.kind()))?;
    let body = request.payload();
    if !body.trim_ascii_start().starts_with(b"{") {
        return Ok(None);
    }
    // A node might read an action that we cannot read. So this is an error: otherwise such a
    // request could bypass a rule that names actions.
    request.action().map(Some).map_err(|error| request_fault(error.kind()))
}
