//! Reads the audit logs of several gateways, page by page, as one.

use std::{collections::VecDeque, time::Duration};

use antiphon_admin::{
    Report,
    audit::{AuditLine, AuditPage, AuditQuery},
};
use antiphon_core::RegionId;
use tokio::time::Instant;

use super::quota::Quota;
use crate::{
    Failure,
    output::{human, screen::message},
    resource::audit::Events,
    source::{admin::AdminConnection, archive::Silent, ask_all, gateways, target::Target},
};

/// The most pages in a row that bring no event. A gateway searches up to 16 MiB for each.
const IDLE_PAGES_MAX: u32 = 1000;
/// Time after which the user learns which logs are still searched.
const SLOW: Duration = Duration::from_secs(10);

/// The audit logs of several gateways.
pub(super) struct Logs {
    asked: AdminConnection,
    /// The region of the asked gateway.
    own_region: RegionId,
    timeout: Duration,
    logs: Vec<Log>,
    /// Gateways that did not answer.
    pub(super) silent: Vec<Silent>,
    /// When the search began; `None` after the message that it takes long.
    begun: Option<Instant>,
}

/// The audit log of one gateway.
struct Log {
    target: Target,
    /// Lines that are not used yet, the newest first.
    lines: VecDeque<AuditLine>,
    /// The query for the next page; `None` after the last.
    next: Option<AuditQuery>,
    /// Number of pages since the last event.
    idle_pages: u32,
}

impl Logs {
    /// Returns the logs of all gateways in the report, or only of those in one region.
    pub(super) fn new(
        asked: AdminConnection,
        report: &Report,
        region: Option<&RegionId>,
        timeout: Duration,
    ) -> Self {
        let logs = gateways(report, region).into_iter().map(Log::new).collect();
        let own_region = report.core.region.clone();
        Self { asked, own_region, timeout, logs, silent: Vec::new(), begun: Some(Instant::now()) }
    }

    /// Returns true if any gateway answered.
    pub(super) fn has_answers(&self) -> bool {
        !self.logs.is_empty()
    }

    /// Returns the latest events, and whether there are no older ones.
    pub(super) async fn latest(
        &mut self,
        query: AuditQuery,
        limit: usize,
    ) -> Result<(Events, bool), Failure> {
        for log in &mut self.logs {
            log.next = Some(query.clone());
        }
        let mut events = Events::default();
        let mut quota = Quota::new(self.own_region.clone(), limit);
        while events.count() < limit {
            self.fill(&mut quota).await?;
            let newest = self.logs.iter_mut().filter(|log| !log.lines.is_empty());
            let newest = newest.max_by(|log, other| log.time().cmp(&other.time()));
            let Some(log) = newest else { break };
            let Some(line) = log.lines.pop_front() else { break };
            let before = events.count();
            events.add(line);
            if events.count() > before {
                log.idle_pages = 0;
            }
        }
        let is_complete = self.logs.iter().all(|log| log.lines.is_empty() && log.next.is_none());
        for Log { target, .. } in &self.logs {
            events.read(target.region.clone(), target.gateway.clone());
        }
        Ok((events, is_complete))
    }

    /// Fetches pages until each log has a line, or has ended.
    async fn fill(&mut self, quota: &mut Quota) -> Result<(), Failure> {
        loop {
            let empty = self.logs.iter().filter(|log| log.lines.is_empty() && log.next.is_some());
            let empty: Vec<Target> = empty.map(|log| log.target.clone()).collect();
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
                let log = self.logs.iter().find(|log| log.target == target);
                let query = log.and_then(|log| log.next.clone()).unwrap_or_default();
                let timeout = self.timeout;
                async move {
                    let page = asked.ask(&target, &query, timeout).await?;
                    Ok(page.map(|page| (target, page)))
                }
            })
            .await?;
            for (target, page) in pages {
                let log = self.logs.iter_mut().find(|log| log.target == target);
                if let Some(Err(reason)) = log.map(|log| log.add(page, quota)) {
                    silent.push(Silent::new(target, reason));
                }
            }
            self.logs
                .retain(|log| !silent.iter().any(|silent| silent.gateway == log.target.gateway));
            self.silent.extend(silent);
        }
    }
}

impl Log {
    fn new(target: Target) -> Self {
        Self { target, lines: VecDeque::new(), next: None, idle_pages: 0 }
    }

    /// Adds the next page. Its lines count as lines of this gateway, whatever they contain.
    ///
    /// # Errors
    /// Fails if the log would never end, or if its region has used up its quota.
    fn add(&mut self, page: AuditPage, quota: &mut Quota) -> Result<(), &'static str> {
        quota.charge(&self.target.region, &page)?;
        let query = self.next.take().unwrap_or_default();
        self.idle_pages += 1;
        if page.next.is_some() {
            if page.next == query.at {
                return Err("it repeats a page of its log");
            }
            if self.idle_pages >= IDLE_PAGES_MAX {
                // An endless log, or a real one of many gigabytes.
                return Err("too many pages without such an event: add --since or --until");
            }
        }
        let Target { gateway, region } = &self.target;
        self.lines.extend(page.lines.into_iter().map(|line| AuditLine {
            gateway: gateway.clone(),
            region: region.clone(),
            ..line
        }));
        self.next = page.next.map(|at| AuditQuery { at: Some(at), ..query });
        Ok(())
    }

    /// Returns the time of the next line.
    fn time(&self) -> Option<&str> {
        self.lines.front().map(|line| line.timestamp.as_str())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn log() -> Log {
        let (gateway, region) = ("us-1".parse().unwrap(), "us".parse().unwrap());
        Log::new(Target { gateway, region })
    }

    fn quota() -> Quota {
        Quota::new("eu".parse().unwrap(), 50)
    }

    /// Returns a page with one line, which continues at this offset of a file.
    fn page(next: Option<u32>) -> AuditPage {
        let next = next.map(|offset| json!({ "file": 1, "offset": offset }));
        let line = json!({
            "format": 1, "timestamp": "2026-12-24T07:00:00.000Z", "region": "eu", "gateway": "eu-1",
            "event": "listening",
        });
        serde_json::from_value(json!({ "lines": [line], "next": next })).unwrap()
    }

    #[test]
    fn the_lines_of_a_log_are_those_of_its_gateway() {
        let mut log = log();
        log.add(page(None), &mut quota()).unwrap();
        let line = log.lines.pop_front().unwrap();
        assert_eq!((line.region.as_str(), line.gateway.as_str()), ("us", "us-1"));
        assert!(log.next.is_none());
    }

    #[test]
    fn a_log_ends_even_if_its_gateway_does_not_end_it() {
        let mut repeating = log();
        repeating.add(page(Some(7)), &mut quota()).unwrap();
        assert!(repeating.add(page(Some(7)), &mut quota()).is_err());

        let mut endless = log();
        let ended = (0..=IDLE_PAGES_MAX)
            .find(|offset| endless.add(page(Some(*offset)), &mut quota()).is_err());
        assert!(ended.is_some());
    }

    #[test]
    fn another_region_cannot_fill_the_memory_with_large_lines() {
        let (mut log, mut quota) = (log(), quota());
        let large = |offset| {
            let mut page = page(Some(offset));
            page.lines.iter_mut().for_each(|line| line.timestamp = "x".repeat(8 << 20));
            page
        };

        let reason = (0..20).find_map(|offset| log.add(large(offset), &mut quota).err());

        assert!(reason.unwrap().contains("too much data"));
        assert_eq!(log.lines.len(), 8, "64 MiB");
    }
}
