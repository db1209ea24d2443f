//! The callers of refused requests. Reports have only the ids of these requests.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::Answer;
use antiphon_core::{RequestsQuery, RequestsView};
use futures_util::future::join_all;

use crate::{
    check::{Evidence, refused},
    source::{admin::AdminConnection, patience::with_travel, target::Target},
};

/// The most requests that are looked up. The findings about others name no caller.
const REQUESTS_MAX: usize = 64;
/// The time that a gateway may take to answer, besides the time on the lines.
const PATIENCE: Duration = Duration::from_secs(2);

/// Asks the gateways that refused requests for their callers. A gateway may decline, because that
/// needs the right `audit`.
pub(super) async fn look_up(evidence: &mut Evidence, gateway: &AdminConnection) {
    let patience = with_travel(PATIENCE, evidence.slowest_round_trip());
    let mut seen = BTreeSet::new();
    let requests = refused::requests(evidence).filter(|(_, request)| seen.insert(*request));
    let asking = requests.take(REQUESTS_MAX).map(|(report, request)| {
        let target = Target::of(&report.core);
        let query = RequestsQuery { request: Some(request.clone()), after: 0, limit: 1 };
        async move { gateway.ask(&target, &query, patience).await.ok()?.ok() }
    });
    let asking: Vec<_> = asking.collect();
    evidence.callers = of(join_all(asking).await.into_iter().flatten()).collect();
}

/// Returns the id and the caller of each request in these records.
pub(super) fn of(
    records: impl IntoIterator<Item = Answer<RequestsView>>,
) -> impl Iterator<Item = (String, String)> {
    let requests = records.into_iter().flat_map(|answer| answer.content.requests);
    requests.filter_map(|record| Some((record.request, record.content?.caller)))
}
