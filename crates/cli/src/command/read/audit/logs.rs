//! Reads the audit logs of several gateways, page by page, as one.

use std::{
    collections::BTreeSet,
    time::{Duration, UNIX_EPOCH},
};

use antiphon_admin::{
    Report,
    audit::{AuditLine, AuditQuery, id_end},
};
use antiphon_core::RegionId;
use tokio::time::Instant;

use super::{log::Log, quota::Quota};
use crate::{
    Failure,
    output::{human, screen::message},
    resource::audit::Events,
    source::{admin::AdminConnection, archive::Silent, ask_all, gateways, target::Target},
};

/// Time after which the user learns which logs are still searched.
const SLOW: Duration = Duration::from_secs(10);
/// Time before and after a request in which its further batches are searched.
const BATCHES: Duration = Duration::from_secs(24 * 3600);
/// Limit on the ids in one query, in bytes. A question has room for 16 KiB.
const ID_BYTES_MAX: usize = 12 << 10;

/// The audit logs of several gateways.
pub(super) struct Logs {
    asked: AdminConnection,
    /// The region of the asked gateway.
    own_region: RegionId,
    timeout: Duration,
    /// The gateways that have always answered.
    targets: Vec<Target>,
    /// Gateways that did not answer.
    pub(super) silent: Vec<Silent>,
    /// When the search began; `None` after the message that it takes long.
    begun: Option<Instant>,
}

/// The result of a search.
pub(super) struct Found {
    pub(super) events: Events,
    /// The time before which there are more events, if there are any.
    pub(super) cut: Option<String>,
    /// The logs that were read.
    pub(super) logs: Vec<Log>,
}

impl Logs {
    /// Returns the logs of all gateways in the report, or only of those in one region.
    pub(super) fn new(
        asked: AdminConnection,
        report: &Report,
        region: Option<&RegionId>,
        timeout: Duration,
    ) -> Self {
        let (targets, own_region) = (gateways(report, region), report.core.region.clone());
        let (silent, begun) = (Vec::new(), Some(Instant::now()));
        Self { asked, own_region, timeout, targets, silent, begun }
    }

    /// Returns the latest events. There are more than the query's limit if the last of them have
    /// the same time, because the next search can only continue before that time.
    pub(super) async fn latest(&mut self, query: &AuditQuery) -> Result<Found, Failure> {
        let logs = self.targets.iter().map(|target| Log::new(target.clone(), query.clone()));
        let mut logs: Vec<Log> = logs.collect();
        let mut quota = Quota::new(self.own_region.clone(), query.limit);
        let (mut events, mut last) = (Events::default(), None);
        let cut = loop {
            let Some((log, line)) = self.next(&mut logs, &mut quota).await? else { break None };
            let is_new = events.is_new(&line);
            let is_earlier = last.as_ref().is_some_and(|last| line.timestamp < *last);
            if is_new && is_earlier && events.count() >= query.limit {
                break last;
            }
            if is_new {
                log.idle_pages = 0;
            }
            last = Some(line.timestamp.clone());
            events.add(line);
        };
        let whole = self.all_lines(&events, query).await?;
        events.complete(whole);
        for Log { target, .. } in &logs {
            events.read(target.region.clone(), target.gateway.clone());
        }
        Ok(Found { events, cut, logs })
    }

    /// Returns all lines of the requests among these events. The limit, the times and the node of a
    /// query select only some of the lines of a request.
    async fn all_lines(&mut self, events: &Events, first: &AuditQuery) -> Result<Events, Failure> {
        let mut whole = Events::default();
        for query in queries(events) {
            let log = |target: &Target| {
                let query = AuditQuery {
                    since: query.since.saturating_sub(BATCHES),
                    until: query.until.map(|until| until + BATCHES),
                    id_ends: query.id_ends.clone(),
                    limit: usize::MAX,
                    ..AuditQuery::default()
                };
                Log::new(target.clone(), query)
            };
            let mut logs = self.targets.iter().map(log).collect();
            let mut quota = Quota::new(self.own_region.clone(), first.limit);
            while let Some((_, line)) = self.next(&mut logs, &mut quota).await? {
                if events.is_about_request(&line) {
                    whole.add(line);
                }
            }
        }
        Ok(whole)
    }

    /// Takes the newest line of all logs.
    async fn next<'a>(
        &mut self,
        logs: &'a mut Vec<Log>,
        quota: &mut Quota,
    ) -> Result<Option<(&'a mut Log, AuditLine)>, Failure> {
        self.fill(logs, quota).await?;
        let newest = logs.iter_mut().max_by(|log, other| log.time().cmp(&other.time()));
        Ok(newest.and_then(|log| log.take().map(|line| (log, line))))
    }

    /// Fetches pages until each log has its newest line, or has ended.
    async fn fill(&mut self, logs: &mut Vec<Log>, quota: &mut Quota) -> Result<(), Failure> {
        loop {
            // A gateway is asked for its main files and for its overflow in turn.
            let mut seen = BTreeSet::new();
            let empty = logs.iter().filter(|log| log.wanted().is_some()).map(|log| &log.target);
            let empty: Vec<Target> =
                empty.filter(|target| seen.insert(&target.gateway)).cloned().collect();
            if empty.is_empty() {
                return Ok(());
            }
            if self.begun.take_if(|begun| begun.elapsed() >= SLOW).is_some() {
                let names = human::list(empty.iter().map(|target| &target.gateway));
                message(format_args!(
                    "still searching the logs of {names}; --since and --region limit the search"
                ));
            }
            let (pages, mut silent) = ask_all(&self.asked, empty, |asked, target| {
                let wanted = logs.iter().filter(|log| log.target == target).find_map(Log::wanted);
                let (query, timeout) = (wanted.cloned().unwrap_or_default(), self.timeout);
                async move {
                    let page = asked.ask(&target, &query, timeout).await?;
                    Ok(page.map(|page| (target, page)))
                }
            })
            .await?;
            for (target, page) in pages {
                let log =
                    logs.iter_mut().find(|log| log.target == target && log.wanted().is_some());
                match log.map(|log| log.add(page, quota)) {
                    Some(Err(reason)) => silent.push(Silent::new(target, reason)),
                    Some(Ok(overflow)) => logs.extend(overflow),
                    None => {}
                }
            }
            let answers = |target: &Target| silent.iter().all(|all| all.gateway != target.gateway);
            logs.retain(|log| answers(&log.target));
            self.targets.retain(answers);
            self.silent.extend(silent);
        }
    }
}

/// Returns the ids and times of the requests among these events, in as few queries as possible.
fn queries(events: &Events) -> Vec<AuditQuery> {
    let mut queries: Vec<AuditQuery> = Vec::new();
    let (mut bytes, mut seen) = (ID_BYTES_MAX, BTreeSet::new());
    for (id, time) in events.requests() {
        let at = humantime::parse_rfc3339(time).ok();
        let Some(at) = at.and_then(|at| at.duration_since(UNIX_EPOCH).ok()) else { continue };
        let end = id_end(id);
        // Each line must be found by one query only.
        if seen.insert(end) {
            if bytes >= ID_BYTES_MAX {
                queries.push(AuditQuery { since: at, ..AuditQuery::default() });
                bytes = 0;
            }
            bytes += serde_json::Value::from(end).to_string().len() + 1;
            if let Some(query) = queries.last_mut() {
                query.id_ends.insert(end.to_owned());
            }
        }
        if let Some(query) = queries.iter_mut().rfind(|query| query.id_ends.contains(end)) {
            query.since = query.since.min(at);
            query.until = query.until.max(Some(at));
        }
    }
    queries
}
