//! Adds up the entries about one request.

use std::collections::BTreeMap;

use antiphon_core::AuditedRequest;

/// Adds an entry about a request to another entry about the same request.
pub fn add(entry: &mut AuditedRequest, other: AuditedRequest) {
    // Without a count, the sum still shows that it lacks names.
    let is_whole = !entry.lacks_names() && !other.lacks_names();
    let named = if is_whole { entry.named().saturating_add(other.named()) } else { 0 };
    let AuditedRequest {
        request,
        from: _,
        claimed_origin: _,
        subject,
        messages,
        content,
        first_message: _,
        nodes,
        more_nodes,
        node_count: _,
        sent,
        not_sent,
        local,
        refused,
        lost,
        in_doubt,
        answers,
        lost_answers,
    } = other;
    if entry.request.is_empty() {
        entry.request = request;
    }
    if entry.subject.is_empty() {
        entry.subject = subject;
    }
    entry.messages = entry.messages.saturating_add(messages);
    if entry.content.is_none() {
        entry.content = content;
    }
    entry.more_nodes.extend(more_nodes);
    if !nodes.is_empty() {
        entry.add_nodes(nodes, named);
    }
    add_counts(&mut entry.sent, sent);
    add_counts(&mut entry.local, local);
    add_counts(&mut entry.refused, refused);
    add_counts(&mut entry.in_doubt, in_doubt);
    add_counts(&mut entry.answers, answers);
    add_reasons(&mut entry.not_sent, not_sent);
    add_reasons(&mut entry.lost, lost);
    add_reasons(&mut entry.lost_answers, lost_answers);
}

fn add_counts<K: Ord>(counts: &mut BTreeMap<K, u64>, others: BTreeMap<K, u64>) {
    for (key, count) in others {
        let sum = counts.entry(key).or_default();
        *sum = sum.saturating_add(count);
    }
}

fn add_reasons<R: Ord, K: Ord>(
    regions: &mut BTreeMap<R, BTreeMap<K, u64>>,
    others: BTreeMap<R, BTreeMap<K, u64>>,
) {
    for (region, reasons) in others {
        add_counts(regions.entry(region).or_default(), reasons);
    }
}
