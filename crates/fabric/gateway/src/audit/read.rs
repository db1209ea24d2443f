//! Reads the audit log from its end, in pages.

mod backwards;
mod parts;

use std::{collections::BTreeMap, io, path::Path};

use antiphon_admin::audit::{
    AuditEvent, AuditLine, AuditPage, AuditQuery, LogState, Match, add, id_end, timestamp,
};
use antiphon_core::{AuditedRequest, GatewayId};

use self::backwards::Backwards;
use super::folder::{self, Key, field};

/// The part of the log that one page may search, in bytes. This takes a fraction of a second.
const PAGE_BYTES_MAX: u64 = 16 << 20;
/// The part of the log behind a page that is searched for the outcome of its requests, in bytes:
/// some minutes of a busy region.
const OUTCOME_BYTES: u64 = 8 << 20;
/// Limit for the lines of a page.
const LINES_MAX: usize = 1000;
/// Limit for the size of a page, in bytes. Only lines with inputs are large.
const ANSWER_BYTES_MAX: u64 = 8 << 20;
/// The part of the log before a page in which later times than the page's are searched, in bytes.
const DISORDER_BYTES: u64 = 1 << 20;
/// The size that the name of a node is assumed to have when it is unpacked.
const NAME_BYTES: u64 = 32;
/// Limit for each list about the log in a page.
const LIST_MAX: usize = 20;

/// Reads a page of the log of a gateway with this current file.
///
/// Returns an error if a file cannot be read, or was deleted after the previous page.
pub(crate) fn page(file: &Path, gateway: &GatewayId, query: &AuditQuery) -> io::Result<AuditPage> {
    let overflow = folder::overflow(file);
    let has_overflow = overflow.exists() || !folder::list(&overflow)?.own.is_empty();
    let path = if query.overflow { &overflow } else { file };
    let listing = folder::list(path)?;
    let mut parts = parts::open(path, &listing, gateway)?;
    let (holes, mut compressed) = (parts::holes(&parts), listing.compressed);
    compressed.truncate(LIST_MAX);
    parts.retain(|part| part.may_have(query.since, query.until));
    let mut log = Backwards::new(parts);
    let behind = if query.id_ends.is_empty() { OUTCOME_BYTES } else { 0 };
    if query.at.is_some_and(|at| !log.go_to(at, behind)) {
        return Err(io::Error::other("a file was deleted during the search"));
    }
    let mut search = Search::new(query);
    search.run(&mut log)?;
    let state = LogState { holes, compressed, has_overflow, ..LogState::default() };
    Ok(AuditPage { state: Some(state), ..search.page })
}

/// The search for one page.
struct Search<'a> {
    query: &'a AuditQuery,
    since: String,
    until: Option<String>,
    page: AuditPage,
    /// The outcomes that wait for the line of their request.
    outcomes: BTreeMap<String, AuditedRequest>,
    /// The bytes that were searched, and those in the page.
    searched: u64,
    found: u64,
}

impl<'a> Search<'a> {
    fn new(query: &'a AuditQuery) -> Self {
        let (since, until) = (timestamp(query.since), query.until.map(timestamp));
        let (page, outcomes) = Default::default();
        Self { query, since, until, page, outcomes, searched: 0, found: 0 }
    }

    /// Fills the page. An early line does not end the search, because the clock may have been wrong.
    fn run(&mut self, log: &mut Backwards) -> io::Result<()> {
        let mut beyond = 0;
        while let Some((position, text)) = log.previous_line()? {
            let text = String::from_utf8_lossy(&text);
            let time = field(&text, Key::Timestamp);
            let is_early = time.is_some_and(|time| time < self.since.as_str());
            let is_late =
                time.zip(self.until.as_deref()).is_some_and(|(time, until)| time >= until);
            // Lines behind the page are read only for the outcome of its requests.
            let is_behind = self.query.at.is_some_and(|at| log.is_newer(position, at));
            if !is_behind && self.is_full() {
                self.page.next.get_or_insert(position);
                if !is_late && time > self.page.next_time.as_deref() {
                    self.page.next_time = time.map(str::to_owned);
                }
                beyond += text.len() as u64 + 1;
                if beyond > DISORDER_BYTES {
                    break;
                }
                continue;
            }
            self.searched += if is_behind { 0 } else { text.len() as u64 + 1 };
            if is_early || text.is_empty() {
                continue;
            }
            if self.is_outcome_to_join(&text) {
                self.keep_outcome(&text);
            } else if !is_behind && !is_late && self.may_match(&text) {
                self.add(&text);
            }
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.page.lines.len() >= self.query.limit.clamp(1, LINES_MAX)
            || self.searched > PAGE_BYTES_MAX
            || self.found > ANSWER_BYTES_MAX
    }

    fn is_outcome_to_join(&self, text: &str) -> bool {
        self.query.id_ends.is_empty()
            && field(text, Key::Event) == Some("outcome")
            && field(text, Key::RequestId).is_some()
    }

    fn keep_outcome(&mut self, text: &str) {
        if let Ok(AuditLine { event: AuditEvent::Outcome(outcome), .. }) =
            serde_json::from_str(text)
        {
            add(self.outcomes.entry(outcome.request.clone()).or_default(), *outcome);
        }
    }

    /// Returns false if the line certainly does not match. This avoids parsing most lines.
    fn may_match(&self, text: &str) -> bool {
        let AuditQuery { agent, request, id_ends, .. } = self.query;
        if !id_ends.is_empty() {
            let is_wanted = |id: &str| id.contains('\\') || id_ends.contains(id_end(id));
            return field(text, Key::RequestId).is_some_and(is_wanted);
        }
        let mut names = [self.query.caller.as_ref(), agent.as_ref(), request.as_ref()].into_iter();
        let lacks = |name: &String| !name.contains(['"', '\\']) && !text.contains(name.as_str());
        let is_request =
            matches!(field(text, Key::Event), Some("request" | "received" | "claimed"));
        !is_request || !names.any(|name| name.is_some_and(lacks))
    }

    fn add(&mut self, text: &str) {
        let Ok(mut line) = serde_json::from_str::<AuditLine>(text) else {
            // A crash has cut it off, or a later release has written it.
            self.page.damaged += 1;
            return;
        };
        if let Some(entry) = line.event.request().filter(|_| self.query.node.is_some()) {
            self.searched =
                self.searched.saturating_add(entry.node_count.saturating_mul(NAME_BYTES));
        }
        match self.query.compare(&line.event) {
            Match::Yes => {}
            Match::SimilarCaller(caller) if self.page.similar_callers.len() < LIST_MAX => {
                self.page.similar_callers.insert(caller.to_owned());
                return;
            }
            Match::SimilarCaller(_) | Match::No => return,
        }
        if let AuditEvent::Request(request) = &mut line.event
            && let Some(outcome) = self.outcomes.remove(&request.request)
        {
            add(request, outcome);
        }
        self.found += text.len() as u64;
        self.page.lines.push(line);
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, time::Duration};

    use super::*;

    fn page(file: &Path, query: &AuditQuery) -> io::Result<AuditPage> {
        super::page(file, &"eu-1".parse().unwrap(), query)
    }

    const START: Duration = Duration::from_secs(1_795_478_400);

    fn at(second: u64) -> Duration {
        START + Duration::from_secs(second)
    }

    fn line(second: u64, event: &str) -> String {
        let time = timestamp(at(second));
        format!(
            r#"{{"format":1,"timestamp":"{time}","region":"eu","gateway":"eu-1","event":{event}}}"#
        ) + "\n"
    }

    fn request(second: u64, id: u64, caller: &str) -> String {
        let event = format!(
            r#""request","request_id":"r{id}","messages":1,"caller":"choria={caller}.mcollective","request_time":0,"collective":"mcollective","agent":"shell","target":"all""#
        );
        line(second, &event)
    }

    fn answers(second: u64, id: u64) -> String {
        line(second, &format!(r#""outcome","request_id":"r{id}","answers":{{"us":{id}}}"#))
    }

    /// Returns the ids of the requests on each page, with the number of their answers.
    fn pages(file: &Path, mut query: AuditQuery) -> Vec<Vec<(String, u64)>> {
        let mut pages = Vec::new();
        loop {
            let read = page(file, &query).unwrap();
            let requests = read.lines.iter().filter_map(|line| {
                let AuditEvent::Request(request) = &line.event else { return None };
                Some((request.request.clone(), request.answers.values().sum()))
            });
            pages.push(requests.collect());
            query.at = read.next;
            if query.at.is_none() {
                return pages;
            }
        }
    }

    fn ids(pages: &[Vec<(String, u64)>]) -> Vec<u64> {
        pages.iter().flatten().map(|(id, _)| id[1..].parse().unwrap()).collect()
    }

    #[test]
    fn pages_cover_all_files_and_each_request_has_its_answers() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("audit.jsonl");
        let old = folder.path().join("audit-20261124T000010.000Z.jsonl");
        let both = |from: u64, to: u64| -> String {
            (from..to)
                .map(|id| request(id, id, "alice") + &answers(id + 3, id.max(4) - 4))
                .collect()
        };
        fs::write(&old, both(0, 10)).unwrap();
        fs::write(&file, both(10, 20)).unwrap();
        let pages = pages(&file, AuditQuery { limit: 3, ..AuditQuery::default() });
        assert_eq!(ids(&pages), (0..20).rev().collect::<Vec<_>>());
        assert!(pages.iter().all(|page| page.len() <= 3), "{pages:?}");
        let answered = pages.iter().flatten().filter(|(_, answers)| *answers > 0).count();
        assert_eq!(answered, 15, "those of requests 1 to 15 are in the log: {pages:?}");
    }

    #[test]
    fn a_page_announces_later_lines_before_it() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("audit.jsonl");
        let lines = [(900, 1), (5, 2), (6, 3), (901, 4)].map(|(at, id)| request(at, id, "alice"));
        fs::write(&file, lines.concat()).unwrap();
        let page = page(&file, &AuditQuery { limit: 2, ..AuditQuery::default() }).unwrap();
        assert_eq!(page.next_time, Some(timestamp(at(900))));
    }

    #[test]
    fn a_query_for_ids_returns_each_of_their_lines() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("audit.jsonl");
        let lines = [request(1, 1, "alice"), request(2, 2, "bob"), answers(3, 1), answers(4, 2)];
        fs::write(&file, lines.concat()).unwrap();
        let query =
            AuditQuery { id_ends: ["r1".to_owned()].into(), limit: 9, ..Default::default() };
        let lines = page(&file, &query).unwrap().lines;
        let entries = lines.iter().filter_map(|line| line.event.request());
        let numbers: Vec<_> = entries.map(|entry| (entry.messages, entry.answers.len())).collect();
        assert_eq!(numbers, [(0, 1), (1, 0)]);
    }

    #[test]
    fn a_query_selects_by_caller_agent_id_and_time() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("audit.jsonl");
        let command = line(4, r#""command","operator":"alice (uid 7)","command":"drain""#);
        let lines = [
            request(1, 1, "alice"),
            request(2, 2, "bob"),
            line(3, r#""listening""#),
            command,
            "{\"cut off\n".to_owned(),
            request(5, 3, "alice"),
        ];
        fs::write(&file, lines.concat()).unwrap();
        let all = AuditQuery { limit: 100, ..AuditQuery::default() };
        let found = |query: AuditQuery| {
            let lines = page(&file, &query).unwrap().lines;
            (ids(&pages(&file, query)), lines.len())
        };
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(found(all.clone()), (vec![3, 2, 1], 5));
        for name in ["alice", "alice.mcollective", "choria=alice.mcollective"] {
            let (requests, _) = found(AuditQuery { caller: text(name), ..all.clone() });
            assert_eq!(requests, [3, 1], "{name}");
        }
        assert!(found(AuditQuery { caller: text("ali"), ..all.clone() }).0.is_empty());
        assert_eq!(found(AuditQuery { agent: text("shell"), ..all.clone() }), (vec![3, 2, 1], 4));
        assert_eq!(found(AuditQuery { agent: text("puppet"), ..all.clone() }), (vec![], 1));
        assert_eq!(found(AuditQuery { request: text("r2"), ..all.clone() }), (vec![2], 2));
        assert_eq!(found(AuditQuery { since: at(2), until: Some(at(5)), ..all }), (vec![2], 3));
    }
}
