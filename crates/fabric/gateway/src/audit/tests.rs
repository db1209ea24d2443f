//! Tests of the handle together with its writer.

use antiphon_core::AuditedContent;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::credentials::callers::tests::recorded;

fn request(id: &str, caller: &str) -> Box<AuditedRequest> {
    let sender = Some("x".repeat(255));
    let content = AuditedContent { caller: caller.to_owned(), sender, ..Default::default() };
    let (request, content) = (id.to_owned(), Some(content));
    Box::new(AuditedRequest { request, content, messages: 1, ..AuditedRequest::default() })
}

#[tokio::test]
async fn a_flood_displaces_no_other_request_and_raises_the_alarm() {
    let folder = tempfile::tempdir().unwrap();
    let (region, gateway) = ("eu".parse().unwrap(), "eu-1".parse().unwrap());
    let (file, keep) = (folder.path().join("audit.jsonl"), AUDIT_KEEP_DEFAULT);
    let settings = AuditFile { file, inputs: false, bytes_max: 1 << 20, keep };
    let clock = Clock::starting_at(Duration::from_secs(1_795_486_669));
    let (log, writer) = AuditLog::new(Author { region, gateway, clock }, Some(settings));

    log.request(request("before", "choria=alice.mcollective"));
    for number in 0..6000 {
        log.request(request(&number.to_string(), &format!("choria=x{number}")));
    }
    log.request(request("after", "choria=alice.mcollective"));
    let cancelled = CancellationToken::new();
    cancelled.cancel();
    timeout(Duration::from_secs(60), writer.unwrap().run(cancelled)).await.unwrap();

    let mut query = AuditQuery { limit: 1000, ..AuditQuery::default() };
    let all = log.page(query.clone()).await.unwrap().lines;
    let is_summary = |line: &&AuditLine| matches!(line.event, AuditEvent::Overflow { .. });
    assert_eq!(all.iter().filter(is_summary).count(), 1);
    query.caller = Some("alice".to_owned());
    let page = log.page(query).await.unwrap();
    let ids = page.lines.iter().filter_map(|line| Some(line.event.request()?.request.as_str()));
    assert_eq!(ids.collect::<Vec<_>>(), ["after", "before"]);
    assert!(page.state.unwrap().has_overflow);
    assert!(log.facts().unwrap().displaced.is_some());
}

#[tokio::test]
async fn a_signature_keeps_a_request_out_of_a_flood_under_its_callers_name() {
    let folder = tempfile::tempdir().unwrap();
    let (real, trust, now) = recorded();
    let (region, gateway) = ("eu".parse().unwrap(), "eu-1".parse().unwrap());
    let (file, keep) = (folder.path().join("audit.jsonl"), AUDIT_KEEP_DEFAULT);
    let settings = AuditFile { file: file.clone(), inputs: false, bytes_max: 1 << 20, keep };
    let clock = Clock::starting_at(Duration::from_secs(now.as_secs()));
    let (log, writer) = AuditLog::new(Author { region, gateway, clock }, Some(settings));
    log.set_callers(Some(Arc::new(Callers::load(trust).unwrap())));
    let publish = |id: &str, message: &Bytes| {
        let mut entry = request(id, "choria=alice.mcollective");
        entry.first_message = Some(message.clone());
        log.request(entry);
    };

    (0..500).for_each(|_| publish("id-forged", &Bytes::from_static(b"{}")));
    publish("id-signed", &real);
    publish("id-copied", &real);
    let cancelled = CancellationToken::new();
    cancelled.cancel();
    timeout(Duration::from_secs(60), writer.unwrap().run(cancelled)).await.unwrap();

    let overflow = std::fs::read_to_string(folder::overflow(&file)).unwrap();
    let main = std::fs::read_to_string(file).unwrap();
    assert!(overflow.contains("id-forged") && overflow.contains("id-copied"));
    assert!(main.contains("id-signed") && !main.contains("id-copied"));
}
