//! The halts in force, applied to requests.
//!
//! Halts are checked where a request enters the fabric, at every gateway that passes it on (as far
//! as possible without parsing the request), and where it leaves. Replies are never checked,
//! because they belong to a request that was allowed.

use antiphon_wire::RequestHead;
use bytes::Bytes;

use super::Rules;
use crate::{
    Body, DropReason, EndToEnd, RegionId, Rejection,
    gateway::message::read::{read_head, read_transport},
    model::policy::Halts,
    rules::orders::{ActiveOrders, OrderOrigin},
};

impl Rules {
    /// Checks whether the halts in force let a frame pass, as far as possible without parsing its
    /// request, and that neither of its regions is shut out.
    pub(crate) fn check_halts_of_frame(&self, end: &EndToEnd) -> Result<(), DropReason> {
        self.check_shut_out(&end.creator.region, &end.to)?;
        let (from, to) = (&end.creator.region, &end.to);
        let request = match &end.body {
            Body::Request(request) => request,
            Body::Bucket(_) => return self.check_halts_between(from, to),
            Body::Reply(_) | Body::NodeEvent(_) => return Ok(()),
        };
        self.check_halts_between(from, to)?;
        let stopped = self.orders.in_force().stops_collective(&request.collective);
        let is_halted = stopped.is_some() && self.halts_apply_between(from, to);
        if is_halted { Err(DropReason::Halted) } else { Ok(()) }
    }

    /// Checks that no halt of the pair of two regions applies here.
    pub(crate) fn check_halts_between(
        &self,
        from: &RegionId,
        to: &RegionId,
    ) -> Result<(), DropReason> {
        let stopped = self.orders.in_force().stops_pair(from, to);
        let is_halted = stopped.is_some() && self.halts_apply_between(from, to);
        if is_halted { Err(DropReason::Halted) } else { Ok(()) }
    }

    /// Checks whether the halts in force allow a request from another gateway to be published here.
    pub(crate) fn check_halts_at_exit(
        &self,
        end: &EndToEnd,
        head: &RequestHead,
    ) -> Result<(), DropReason> {
        check_halts(self.orders.in_force(), head).map_err(|rejection| rejection.reason())?;
        self.check_halts_of_frame(end)
    }

    /// Checks the halts for a request that has waited. `edited` is the request as our nodes get it.
    pub(crate) fn check_halts_again(
        &self,
        end: &EndToEnd,
        edited: Option<&Bytes>,
    ) -> Result<(), DropReason> {
        // Only halts of callers need the parsed request, and usually there is no halt at all.
        let Some(edited) = edited.filter(|_| self.orders.in_force().halts() > 0) else {
            return self.check_halts_of_frame(end);
        };
        // A halt may name the caller as its own region knows it, or as our nodes do.
        [end.body.payload(), edited].into_iter().try_for_each(|payload| {
            self.check_halts_at_exit(end, &read_head(&read_transport(payload.clone())?)?)
        })
    }

    /// Returns true if the halts in force here apply to requests between these regions.
    fn halts_apply_between(&self, from: &RegionId, to: &RegionId) -> bool {
        self.policing.policy().halts == Halts::Shared || [from, to].contains(&&self.ours)
    }
}

/// Checks that no halt applies to the request itself.
pub(crate) fn check_halts(force: &ActiveOrders, head: &RequestHead) -> Result<(), Rejection> {
    let collective = force.stops_collective(head.collective.as_str());
    let caller = || head.caller_ids().find_map(|id| force.stops_caller(&id));
    halted(collective.or_else(caller))
}

/// Checks that no halt applies to requests between these two regions.
pub(crate) fn check_halted_pair(
    force: &ActiveOrders,
    region: &RegionId,
    other: &RegionId,
) -> Result<(), Rejection> {
    halted(force.stops_pair(region, other))
}

fn halted(origin: Option<&OrderOrigin>) -> Result<(), Rejection> {
    let Some(OrderOrigin { region, by, reason }) = origin else { return Ok(()) };
    let (region, by, reason) = (region.clone(), by.clone(), reason.clone());
    Err(Rejection::Halted { region, by, reason })
}
