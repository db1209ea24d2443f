//! Replies for earlier commands, which reject a whole reply that contains a reason they do not know.
//!
//! Commands since 0.2.0 name their release in each query. Gateways pass a query on unchanged, so the gateway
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

/// The release of an earlier command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Earlier {
    V0_1,
    V0_2,
}

impl Earlier {
    /// Returns the earlier release with this name. Commands of 0.1.0 name none.
    #[must_use]
    pub fn of(release: &str) -> Option<Self> {
        if release.is_empty() {
            Some(Self::V0_1)
        } else {
            release.starts_with("0.2.").then_some(Self::V0_2)
        }
    }

    /// Returns the earlier release that has sent a query.
    #[must_use]
    pub fn of_query(query: &[u8]) -> Option<Self> {
        let query = serde_json::from_slice::<Value>(query).unwrap_or_default();
        Self::of(query.get(RELEASE_KEY).and_then(Value::as_str).unwrap_or_default())
    }

    /// Replaces the reasons that the release does not know. Drop reasons become `unknown`, and keep
    /// their counts.
    pub fn translate(self, reply: &mut Value) {
        match reply {
            Value::Array(items) => items.iter_mut().for_each(|item| self.translate(item)),
            Value::Object(fields) => {
                // The reason of an order is an operator's text.
                let is_order = fields.contains_key("by");
                for (key, value) in fields {
                    self.translate_field(key, value, is_order);
                    self.translate(value);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    fn translate_field(self, key: &str, value: &mut Value, is_order: bool) {
        let is_later = value.as_str().is_some_and(|label| self.lacks(label));
        if REASON_KEYS.contains(&key) && !is_order && is_later {
            *value = DropReason::Unknown.label().into();
        } else if COUNT_KEYS.contains(&key) {
            self.add_up_later(value);
        } else if REGION_COUNT_KEYS.contains(&key) {
            let regions = value.as_object_mut().into_iter().flat_map(Map::values_mut);
            regions.for_each(|counts| self.add_up_later(counts));
        } else if (self, key) == (Self::V0_1, "rejection")
            && let Some(why) = value.get("why").and_then(Value::as_str)
            && !has(REJECTIONS, why)
        {
            // 0.1.0 has no unknown rejection, but shows the name of a rule.
            *value = json!({"why": "policy-export", "rule": why});
        }
    }

    /// Moves the counts of later reasons to `unknown`.
    fn add_up_later(self, counts: &mut Value) {
        let Some(counts) = counts.as_object_mut() else { return };
        let later: Vec<String> = counts.keys().filter(|label| self.lacks(label)).cloned().collect();
        for label in later {
            let count = counts.remove(&label).and_then(|count| count.as_u64()).unwrap_or_default();
            let sum = counts.entry(DropReason::Unknown.label()).or_insert_with(|| 0.into());
            *sum = sum.as_u64().unwrap_or_default().saturating_add(count).into();
        }
    }

    fn lacks(self, label: &str) -> bool {
        match self {
            Self::V0_1 => DropReason::from_label(label).is_some() && !has(REASONS, label),
            Self::V0_2 => label == DropReason::Away.label(),
        }
    }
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
        Earlier::V0_1.translate(&mut reply);
        reply["said"][0].take()
    }

    #[test]
    fn no_later_reason_reaches_an_earlier_command() {
        let later = DropReason::ALL.iter().filter(|reason| Earlier::V0_1.lacks(reason.label()));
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
    fn a_command_of_0_2_lacks_only_the_reason_away() {
        let mut reply = json!({"dropped": {"away": 1, "replayed": 2}, "reason": "away"});
        Earlier::of_query(br#"{"release":"0.2.0"}"#).unwrap().translate(&mut reply);
        assert_eq!(reply, json!({"dropped": {"unknown": 1, "replayed": 2}, "reason": "unknown"}));
    }

    #[test]
    fn only_queries_of_later_commands_name_a_release() {
        let is_earlier = |query: &[u8]| Earlier::of_query(query).is_some();
        assert!(is_earlier(b"") && is_earlier(b"null") && is_earlier(br#"{"limit":1}"#));
        let report = with_release(&ReportQuery).unwrap();
        assert!(!is_earlier(&report) && Topic::Report.read(&report).is_ok());
        let requests = with_release(&RequestsQuery { request: None, after: 0, limit: 7 }).unwrap();
        let read = Topic::Requests.read(&requests);
        assert!(matches!(read, Ok(AnyQuestion::Requests(RequestsQuery { limit: 7, .. }))));
    }
}
