//! Replies for commands of 0.1.0, which reject a whole reply that contains a reason they do not know.
//!
//! Later commands name their release in each query. Gateways pass a query on unchanged, so the gateway
//! that answers learns it even through one of 0.1.0.

use antiphon_core::DropReason;
use serde::Serialize;
use serde_json::{Map, Value, json};

/// The release that this command names.
pub(crate) const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// The key of the release in a query.
const RELEASE_KEY: &str = "release";

/// The labels of the drop reasons that 0.1.0 knows.
const REASONS: &str = "\
    not-transport unknown-protocol headers-missing ambiguous-json too-deep \
    request-unreadable subject-mismatch already-federated registration reply-to-missing \
    not-exported service-interest-unknown service-local service-stays service-nowhere \
    local-node no-region federation-incomplete target-refused return-address-invalid \
    origin-unknown frame-too-large natively-joined reply-subject-refused no-route queue-full \
    expired origin-unproved hop-limit visited transit-refused broker-away payload-too-large \
    publish-denied malformed token-invalid not-accepted policy-export policy-accept \
    policy-transit caller-unproved verifier-busy rate-limited halted account-full unknown \
    internal";
/// The labels of the rejections that 0.1.0 knows.
const REJECTIONS: &str = "\
    own-region collective-not-held event-not-wanted natively-joined heard-through not-there \
    service-interest-unknown policy-export action-unknown caller-unproved rate-limited \
    halted service-local service-stays service-not-offered service-elsewhere";
/// The keys whose value can be a drop reason.
const REASON_KEYS: [&str; 3] = ["reason", "refused", "dropped"];
/// The keys whose value can contain counts by drop reason.
const COUNT_KEYS: [&str; 3] = ["dropped", "refused", "local"];
/// The keys whose value has such counts for each region.
const REGION_COUNT_KEYS: [&str; 2] = ["lost", "lost_answers"];

/// Returns the JSON of a query, with the release of this command.
pub(crate) fn with_release(query: &impl Serialize) -> serde_json::Result<Vec<u8>> {
    let mut query = serde_json::to_value(query)?;
    if query.is_null() {
        query = Map::new().into();
    }
    if let Some(fields) = query.as_object_mut() {
        fields.insert(RELEASE_KEY.to_owned(), RELEASE.into());
    }
    serde_json::to_vec(&query)
}

/// Returns true if a query names no release, like those of 0.1.0.
#[must_use]
pub fn is_earlier(query: &[u8]) -> bool {
    !serde_json::from_slice::<Value>(query).is_ok_and(|query| query.get(RELEASE_KEY).is_some())
}

/// Replaces the reasons that 0.1.0 does not know. Drop reasons become `unknown`, and keep their counts.
pub fn translate(reply: &mut Value) {
    match reply {
        Value::Array(items) => items.iter_mut().for_each(translate),
        Value::Object(fields) => {
            // The reason of an order is an operator's text.
            let is_order = fields.contains_key("by");
            for (key, value) in fields {
                translate_field(key, value, is_order);
                translate(value);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn translate_field(key: &str, value: &mut Value, is_order: bool) {
    if REASON_KEYS.contains(&key) && !is_order && value.as_str().is_some_and(is_later) {
        *value = DropReason::Unknown.label().into();
    } else if COUNT_KEYS.contains(&key) {
        add_up_later(value);
    } else if REGION_COUNT_KEYS.contains(&key) {
        value.as_object_mut().into_iter().flat_map(Map::values_mut).for_each(add_up_later);
    } else if key == "rejection"
        && let Some(why) = value.get("why").and_then(Value::as_str)
        && !has(REJECTIONS, why)
    {
        // 0.1.0 has no unknown rejection, but shows the name of a rule.
        *value = json!({"why": "policy-export", "rule": why});
    }
}

/// Moves the counts of later reasons to `unknown`.
fn add_up_later(counts: &mut Value) {
    let Some(counts) = counts.as_object_mut() else { return };
    let later: Vec<String> = counts.keys().filter(|label| is_later(label)).cloned().collect();
    for label in later {
        let count = counts.remove(&label).and_then(|count| count.as_u64()).unwrap_or_default();
        let sum = counts.entry(DropReason::Unknown.label()).or_insert_with(|| 0.into());
        *sum = sum.as_u64().unwrap_or_default().saturating_add(count).into();
    }
}

fn is_later(label: &str) -> bool {
    DropReason::from_label(label).is_some() && !has(REASONS, label)
}

fn has(labels: &str, label: &str) -> bool {
    labels.split(' ').any(|known| known == label)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use antiphon_core::{
        AuditedRequest, Dropped, NextStep, ProbeEnd, RejectedMessages, Rejection, RequestsQuery,
        Tally,
    };

    use super::*;
    use crate::{AnyQuestion, ReportQuery, Topic};

    fn translated(reply: impl Serialize) -> Value {
        let mut reply = json!({"said": [reply]});
        translate(&mut reply);
        reply["said"][0].take()
    }

    #[test]
    fn no_later_reason_reaches_an_earlier_command() {
        let later = DropReason::ALL.iter().filter(|reason| is_later(reason.label()));
        assert!(later.clone().count() >= 4);
        for &reason in later {
            let counts = BTreeMap::from([(reason, 1)]);
            let by_region = BTreeMap::from([("us".parse().unwrap(), counts.clone())]);
            let entry = AuditedRequest {
                local: counts.clone(),
                refused: counts,
                lost: by_region.clone(),
                lost_answers: by_region,
                ..AuditedRequest::default()
            };
            let subject = String::new();
            let dropped = Dropped { reason, to: None, subject, request: None, size: 1, count: 1 };
            let rejected = RejectedMessages { reason, count: 1 };
            let ends = (ProbeEnd::Dropped(reason), NextStep::Drop { reason });
            let text = translated((entry, dropped, rejected, ends, json!({"refused": reason})));
            let text = text.to_string();
            assert_eq!(text.matches("\"unknown\"").count(), 9, "{text}");
            assert!(!text.contains(reason.label()), "{text}");
        }
    }

    #[test]
    fn counts_keep_their_sum_and_texts_stay() {
        use DropReason::{NoRoute, Replayed, ShutOut, Unknown};
        let dropped = [(NoRoute, 1), (Replayed, 2), (ShutOut, 4), (Unknown, 8)].into();
        let tally = translated(Tally { dropped, ..Tally::default() });
        assert_eq!(tally["dropped"], json!({"no-route": 1, "unknown": 14}));
        let order = json!({"by": "root", "reason": "replayed", "region": "replayed"});
        assert_eq!(translated(&order), order);
        let rejection = translated(json!({"rejection": Rejection::ShutOut}))["rejection"].take();
        let rule = Some("shut-out".to_owned());
        assert_eq!(rejection, json!(Rejection::PolicyExport { rule }));
    }

    #[test]
    fn only_queries_of_later_commands_name_a_release() {
        assert!(is_earlier(b"") && is_earlier(b"null") && is_earlier(br#"{"limit":1}"#));
        let report = with_release(&ReportQuery).unwrap();
        assert!(!is_earlier(&report) && Topic::Report.read(&report).is_ok());
        let requests = with_release(&RequestsQuery { request: None, after: 0, limit: 7 }).unwrap();
        let read = Topic::Requests.read(&requests);
        assert!(matches!(read, Ok(AnyQuestion::Requests(RequestsQuery { limit: 7, .. }))));
    }
}
