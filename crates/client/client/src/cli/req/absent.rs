//! Keeps a request from listed nodes that cannot get it, so that a later command may ask them.
//!
//! A list does not show the regions of its nodes. After the request, a node in a lost region would
//! look like one that has acted without answering, and could never be asked again.

use std::collections::BTreeSet;

use antiphon_output::human;
use antiphon_wire::Identity;

use crate::cli::CommandError;
use crate::cli::answering::{alive, answering, mark_harmless};
use crate::cli::discovery::Found;
use crate::cli::judgement::Purpose;
use crate::cli::session::Session;
use crate::connection::client::Client;
use crate::gateways::{Audience, Finding, Judgement, about_last_request, about_routes};
use crate::job::{Job, JobKind};
use crate::run::rpc::Batches;

/// The request that is about to be sent.
pub(super) struct Request<'a> {
    pub(super) purpose: Purpose<'a>,
    pub(super) batches: Option<Batches>,
    pub(super) job: &'a Job,
    /// True with `--wait`, which pings each node in its turn.
    pub(super) is_followed: bool,
    pub(super) has_limit: bool,
}

/// Removes the nodes that were only named and answer no ping, and returns them. Does so with `--job`.
/// For a list, also while a region is cut off, and if the command continues a stored job. Also
/// removes the nodes whose answers show that they are behind an export rule.
pub(super) async fn take(
    found: &mut Found,
    Request { purpose, batches, job, is_followed, has_limit }: Request<'_>,
    session: &mut Session<'_>,
) -> Result<Vec<Identity>, CommandError> {
    let has_batches = batches.is_some_and(|batches| batches.size < found.nodes.len());
    let may_ping = job.is_named_by_job_option() || found.is_listed || has_batches;
    if found.have_answered || found.nodes.is_empty() || !may_ping {
        return Ok(Vec::new());
    }
    let intent = purpose.intent(session.client);
    let routes = match about_routes(session.client, intent, purpose.collective, &mut drop).await? {
        Finding::Judged(routes) => Some(routes),
        Finding::Unanswered(_) | Finding::Unneeded => None,
    };
    let is_at_risk = |routes: &Judgement| routes.has_obstacle() || job.kind() == JobKind::Continued;
    let is_named = job.is_named_by_job_option();
    // Batches can only be held back for nodes whose answers have shown their regions.
    let has_far_region = |routes: &Judgement| routes.open_regions() != routes.local_regions();
    let (spares_absent, needs_regions) = if is_followed {
        // A rollout finds its absent nodes itself, but those within a limit only one after another. A named
        // job stores the regions of its nodes before the first request.
        (is_named && has_limit, is_named)
    } else {
        let routes = routes.as_deref();
        (
            is_named || (found.is_listed && routes.is_some_and(is_at_risk)),
            has_batches && routes.is_some_and(has_far_region),
        )
    };
    let has_export_rule = routes.as_deref().is_some_and(|it| !it.excluded_regions().is_empty());
    if !spares_absent && !needs_regions && !has_export_rule {
        return Ok(Vec::new());
    }
    let ping = (!is_followed).then_some(("rpcutil", "ping"));
    let pinged = if is_followed {
        let alive = alive(&found.nodes, purpose, session.client).await.map(BTreeSet::from_iter);
        alive.ok().map(|alive| found.nodes.iter().cloned().partition(|node| alive.contains(node)))
    } else {
        answering(found.nodes.clone(), purpose.collective, session).await.ok()
    };
    // A signing service may refuse the ping, and still allow the action.
    let Some((mut present, absent)) = pinged else { return Ok(Vec::new()) };
    found.pinged = present.iter().cloned().collect();
    found.reach.excluded = routes.as_ref().map(|routes| routes.excluded_regions());
    found.reach.leave_out_excluded(&mut present, purpose, session).await?;
    found.nodes.retain(|node| !found.reach.unexported.contains(node.as_str()));
    if absent.is_empty() || !spares_absent {
        return Ok(Vec::new());
    }
    if let Some(routes) = &routes
        && !has_ping_arrived(routes, Purpose { action: ping, ..purpose }, session.client).await?
    {
        return Ok(Vec::new());
    }
    found.nodes = present;
    mark_harmless(session.client);
    found.reach.examine_last_request(Audience::Selected, purpose, session).await;
    session.console.warn(&format!(
        "the request is not sent to {} that did not reply to a ping; finish the job later",
        human::count(absent.len() as u64, "listed node")
    ));
    Ok(absent)
}

/// Returns true if the ping got to all regions that the action can reach. A policy may allow only the
/// action.
async fn has_ping_arrived(
    routes: &Judgement,
    purpose: Purpose<'_>,
    client: &mut Client,
) -> Result<bool, CommandError> {
    let intent = purpose.intent(client);
    let audience = Audience::InRegions(routes.open_regions());
    let Finding::Judged(ping) = about_last_request(client, intent, audience).await? else {
        return Ok(false);
    };
    Ok(ping.missing().regions.is_empty() && ping.open_regions().is_superset(&routes.open_regions()))
}
