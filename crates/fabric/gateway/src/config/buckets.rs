//! `[buckets]`: the key-value buckets that the region sends and receives.

use std::{collections::BTreeMap, time::UNIX_EPOCH};

use antiphon_config::Table;
use antiphon_core::{BUCKETS_MAX, BucketName, Config, RegionId};

/// The bucket of Choria's elections. A copy would remove the leaders of its region.
const ELECTIONS: &str = "CHORIA_LEADER_ELECTION";

/// Sets the buckets in `core`, and returns the values of `replace`.
pub(super) fn read(table: &Table<'_>, core: &mut Config) -> BTreeMap<BucketName, u64> {
    let (buckets, mut replace) = (&mut core.buckets, BTreeMap::new());
    table.each("send").assign(&mut buckets.send);
    for entry in table.tables("receive") {
        let name = entry.parsed::<BucketName>("name").required();
        let from = entry.parsed::<RegionId>("from");
        let from = from.check(|from| *from != core.region, "must be another region").required();
        let consent = entry.text("replace").try_map(nanoseconds).optional();
        let (Some(name), Some(from)) = (name, from) else { continue };
        if name.as_str() == ELECTIONS {
            entry.problem("name", "elections stay in their region: this bucket cannot be copied");
        }
        if buckets.receive.insert(name.clone(), from).is_some() || buckets.send.contains(&name) {
            entry.problem("name", format_args!("{name} is named twice, but a bucket has one home"));
        }
        replace.extend(consent.map(|time| (name, time)));
    }
    for (key, count) in [("send", buckets.send.len()), ("receive", buckets.receive.len())] {
        if count > BUCKETS_MAX {
            table.problem(key, format_args!("has {count} buckets, but the limit is {BUCKETS_MAX}"));
        }
    }
    replace
}

fn nanoseconds(text: String) -> Result<u64, &'static str> {
    let time = humantime::parse_rfc3339(&text).ok();
    time.and_then(|time| time.duration_since(UNIX_EPOCH).ok()?.as_nanos().try_into().ok()).ok_or(
        "expected the time that antiphon status advises, such as \"2026-12-01T09:30:00.123456789Z\"",
    )
}
