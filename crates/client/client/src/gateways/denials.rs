//! Asks the gateways whether their rules have kept a request from some regions.

use std::collections::{BTreeSet, VecDeque};

use antiphon_wire::reach::Intent;

use super::inquiry::{about, defer};
use super::{Audience, Finding, about_routes};
use crate::connection::ConnectionEvent;
use crate::connection::client::{Client, ExchangeError, Sent};

/// The regions that a request has not reached, although they are reachable.
#[derive(Debug, Default)]
pub(crate) struct Denials {
    /// The regions for which a gateway has dropped it, because a policy denies it.
    pub(crate) dropped: BTreeSet<String>,
    /// The regions from which an export rule keeps such requests now. The rule may be newer than the request.
    pub(crate) excluded: BTreeSet<String>,
    /// The regions from which a rate limit has kept some of its messages.
    pub(crate) limited: BTreeSet<String>,
}

impl Denials {
    /// Returns the regions from which a policy keeps such requests.
    pub(crate) fn denied(&self) -> BTreeSet<String> {
        &self.dropped | &self.excluded
    }
}

/// Returns the denials of a `request` that serves some `work`. It waits for no receipts. Adds other events to
/// `deferred`.
pub(crate) async fn denials(
    sent: Sent,
    request: Intent,
    work: Intent,
    client: &mut Client,
    deferred: &mut VecDeque<ConnectionEvent>,
) -> Result<Denials, ExchangeError> {
    let defer = &mut |event| defer(event, deferred);
    let (collective, is_work) = (sent.collective.clone(), request == work);
    let audience = Audience::InRegions(BTreeSet::new());
    let Finding::Judged(judgement) = about(sent, client, request, audience, defer).await? else {
        return Ok(Denials::default());
    };
    let mut excluded = judgement.excluded_regions();
    // A region that the work cannot reach either has none of its nodes.
    if !excluded.is_empty()
        && !is_work
        && let Finding::Judged(routes) = about_routes(client, work, &collective, defer).await?
    {
        excluded = &excluded - &routes.excluded_regions();
    }
    Ok(Denials {
        dropped: judgement.denying_regions(),
        excluded,
        limited: judgement.limiting_regions(),
    })
}
