//! Reads the audit log from its end, in pages.

mod backwards;

use std::{collections::BTreeMap, io, path::Path, time::Duration};

use antiphon_admin::audit::{AuditEvent, AuditLine, AuditPage, AuditQuery, add, timestamp};
use antiphon_core::AuditedRequest;

use self::backwards::Backwards;

/// The part of the log that one page may search, in bytes. This takes a fraction of a second.
const PAGE_BYTES_MAX: u64 = 16 << 20;
/// The part of the log behind a page that is searched for the outcome of its requests, in bytes:
/// some minutes of a busy region.
const OUTCOME_BYTES: u64 = 8 << 20;
/// Limit for the lines of a page.
const LINES_MAX: usize = 1000;
/// Limit for the size of a page, in bytes. Only lines with inputs are large.
const ANSWER_BYTES_MAX: u64 = 8 << 20;
/// Lines may be out of order by this time, because requests are written after up to a second.
const DISORDER: Duration = Duration::from_secs(2);

/// Reads a page of the log with this current file.
///
/// # Errors
/// Returns an error if a file cannot be read.
pub(crate) fn page(file: &Path, query: &AuditQuery) -> io::Result<AuditPage> {
    let mut log = Backwards::open(file, query.since, query.until)?;
    let mut page = AuditPage::default();
    if query.at.is_some_and(|at| !log.go_to(at, OUTCOME_BYTES)) {
        return Ok(page); // The file has been deleted, and all older ones with it.
    }
    let mut outcomes = BTreeMap::new();
    let (mut searched, mut found) = (0, 0);
    let (since, oldest) = (timestamp(query.since), timestamp(query.since.saturating_sub(DISORDER)));
    let until = query.until.map(timestamp);
    while let Some((position, text)) = log.previous_line()? {
        // Lines behind the page are read only for the outcome of its requests.
        let is_behind = query.at.is_some_and(|at| log.is_newer(position, at));
        if !is_behind {
            let is_full = page.lines.len() >= query.limit.clamp(1, LINES_MAX);
            if is_full || searched > PAGE_BYTES_MAX || found > ANSWER_BYTES_MAX {
                page.next = Some(position);
                break;
            }
            searched += text.len() as u64;
        }
        let Some(mut line) = parse(query, &text, is_behind) else { continue };
        if line.timestamp < oldest {
            break;
        }
        if let AuditEvent::Outcome(outcome) = line.event {
            let all: &mut AuditedRequest = outcomes.entry(outcome.request.clone()).or_default();
            add(all, *outcome);
            continue;
        }
        let in_time =
            line.timestamp >= since && until.as_ref().is_none_or(|end| line.timestamp < *end);
        if is_behind || !in_time || !includes(query, &line.event) {
            continue;
        }
        if let AuditEvent::Request(request) = &mut line.event
            && let Some(outcome) = outcomes.remove(&request.request)
        {
            add(request, outcome);
        }
        found += text.len() as u64;
        page.lines.push(line);
    }
    Ok(page)
}

/// Returns the line, or `None` if it certainly does not matter: a quick search of the text
/// avoids parsing most lines. Lines that were cut off by a crash are left out too.
fn parse(query: &AuditQuery, text: &[u8], outcomes_only: bool) -> Option<AuditLine> {
    let text = std::str::from_utf8(text).ok()?;
    let is_outcome = text.contains(r#""event":"outcome""#);
    let names = [&query.caller, &query.agent, &query.request].into_iter().flatten();
    let lacks = |name: &String| !name.contains(['"', '\\']) && !text.contains(name.as_str());
    let is_request = text.contains(r#""event":"request""#);
    if (outcomes_only && !is_outcome) || (is_request && names.into_iter().any(lacks)) {
        return None;
    }
    serde_json::from_str(text).ok()
}

/// Returns true if the query asks for this event.
fn includes(query: &AuditQuery, event: &AuditEvent) -> bool {
    let of_caller = |caller: &str| query.caller.as_ref().is_none_or(|name| is_named(caller, name));
    let to_agent = |agent: Option<&str>| query.agent.is_none() || query.agent.as_deref() == agent;
    let has_id =
        |id: &str| query.request.as_ref().is_none_or(|begin| id.starts_with(begin.as_str()));
    match event {
        AuditEvent::Request(entry) => {
            let content = entry.content.as_ref();
            of_caller(content.map_or("", |content| &content.caller))
                && to_agent(content.map(|content| content.agent.as_str()))
                && has_id(&entry.request)
        }
        AuditEvent::Signature(signed) => {
            of_caller(&signed.caller)
                && to_agent(signed.agent.as_deref())
                && has_id(signed.request_id.as_deref().unwrap_or_default())
        }
        AuditEvent::Command { operator, .. } => {
            let of_operator = |name: &String| operator.contains(name.as_str());
            query.agent.is_none()
                && query.request.is_none()
                && query.caller.as_ref().is_none_or(of_operator)
        }
        AuditEvent::SignatureRefused { .. } => {
            query.caller.is_none() && query.agent.is_none() && query.request.is_none()
        }
        AuditEvent::Listening
        | AuditEvent::NotListening
        | AuditEvent::Ended { .. }
        | AuditEvent::Missing { .. } => true,
        AuditEvent::Outcome(_) | AuditEvent::Unknown => false,
    }
}

/// Returns true if a caller id such as `choria=alice.mcollective` has this name: the whole id, or
/// `alice.mcollective`, or `alice`.
fn is_named(caller: &str, name: &str) -> bool {
    let certificate = caller.split_once('=').map_or(caller, |(_, certificate)| certificate);
    let first = certificate.split('.').next();
    caller == name || certificate == name || first == Some(name)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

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
