//! The pages of one gateway's audit log.

use std::collections::BTreeSet;

use antiphon_admin::audit::{AuditLine, AuditPage, AuditQuery, LogState};

use super::quota::Quota;
use crate::source::target::Target;

/// The most pages in a row that bring no event. A gateway searches up to 16 MiB for each.
const IDLE_PAGES_MAX: u32 = 1000;

/// The main files of one gateway's audit log, or its overflow.
pub(super) struct Log {
    pub(super) target: Target,
    pub(super) is_overflow: bool,
    /// Lines that are not used yet, the newest last.
    lines: Vec<AuditLine>,
    /// The query for the next page; `None` after the last.
    next: Option<AuditQuery>,
    /// The latest time that the next page is known to have.
    next_time: Option<String>,
    /// Number of pages since the last event.
    pub(super) idle_pages: u32,
    /// The state of the log; `None` before its first page.
    pub(super) state: Option<LogState>,
    pub(super) similar_callers: BTreeSet<String>,
    /// The number of lines that the gateway could not read.
    pub(super) damaged: u64,
}

impl Log {
    pub(super) fn new(target: Target, query: AuditQuery) -> Self {
        Self {
            target,
            is_overflow: query.overflow,
            lines: Vec::new(),
            next: Some(query),
            next_time: None,
            idle_pages: 0,
            state: None,
            similar_callers: BTreeSet::new(),
            damaged: 0,
        }
    }

    /// Returns the query for the next page, if that page may have the newest line.
    pub(super) fn wanted(&self) -> Option<&AuditQuery> {
        self.next
            .as_ref()
            .filter(|_| self.lines.is_empty() || self.next_time.as_deref() > self.time())
    }

    /// Adds the next page. Its lines count as lines of this gateway, whatever they contain. Returns
    /// the overflow, if this is the first page of a log that has one.
    ///
    /// Fails if the log would never end, or if its region has used up its quota.
    pub(super) fn add(
        &mut self,
        page: AuditPage,
        quota: &mut Quota,
    ) -> Result<Option<Self>, &'static str> {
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
        let lines = page.lines.into_iter().rev();
        let lines = lines.map(|line| AuditLine {
            gateway: gateway.clone(),
            region: region.clone(),
            ..line
        });
        self.lines.splice(..0, lines);
        self.lines.sort_by(|line, other| line.timestamp.cmp(&other.timestamp));
        self.similar_callers.extend(page.similar_callers);
        self.damaged = self.damaged.saturating_add(page.damaged);
        let has_overflow = page.state.as_ref().is_some_and(|state| state.has_overflow);
        let overflow = (has_overflow && query.at.is_none() && !query.overflow).then(|| {
            Self::new(self.target.clone(), AuditQuery { overflow: true, ..query.clone() })
        });
        (self.state, self.next_time) = (page.state, page.next_time);
        self.next = page.next.map(|at| AuditQuery { at: Some(at), ..query });
        Ok(overflow)
    }

    /// Returns the time of the newest line.
    pub(super) fn time(&self) -> Option<&str> {
        self.lines.last().map(|line| line.timestamp.as_str())
    }

    /// Takes the newest line.
    pub(super) fn take(&mut self) -> Option<AuditLine> {
        self.lines.pop()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn log() -> Log {
        let (gateway, region) = ("us-1".parse().unwrap(), "us".parse().unwrap());
        Log::new(Target { gateway, region }, AuditQuery::default())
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
        let line = log.take().unwrap();
        assert_eq!((line.region.as_str(), line.gateway.as_str()), ("us", "us-1"));
        assert!(log.next.is_none());
    }

    #[test]
    fn lines_with_a_wrong_time_do_not_hold_up_the_lines_before_them() {
        let (mut log, mut first) = (log(), page(Some(7)));
        first.next_time = Some(first.lines[0].timestamp.clone());
        first.lines[0].timestamp = "1970-01-01T00:00:00.000Z".to_owned();
        log.add(first, &mut quota()).unwrap();
        assert!(log.wanted().is_some());
        log.add(page(None), &mut quota()).unwrap();
        assert_eq!(log.time(), Some("2026-12-24T07:00:00.000Z"));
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

    mod slow {
        use super::*;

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
}
