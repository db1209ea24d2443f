//! Metrics for the key-value buckets in the configuration.

use antiphon_admin::{BucketStatus, Report};

use super::page::{Page, Row};

pub(super) fn show(page: &mut Page, report: &Report) {
    let all =
        || report.daemon.buckets.iter().map(|(name, it)| ([("bucket", name.to_string())], it));
    let gauge = |of: fn(&BucketStatus) -> f64| all().map(move |(name, it)| Row::new(name, of(it)));
    let count = |of: fn(&BucketStatus) -> u64| all().map(move |(name, it)| Row::new(name, of(it)));
    let help = "Time since the copy was last known to be current, or the home bucket was readable";
    page.gauge("bucket_lag_seconds", help, gauge(|it| it.lag.as_secs_f64()));
    let help = "Known revisions of the home bucket that the copy has not caught up with";
    page.gauge("bucket_behind_revisions", help, gauge(|it| it.behind as f64));
    page.gauge("bucket_keys", "Keys with a value in this region", gauge(|it| it.keys as f64));
    let help = "Keys that are not copied, or stay as they are";
    page.gauge("bucket_differing_keys", help, gauge(|it| it.differing as f64));
    let help = "Values and removals written to the copy";
    page.counter("bucket_writes", help, count(|it| it.written));
    let help = "Writes to the copy that no gateway has made";
    page.counter("bucket_local_writes", help, count(|it| it.local_writes));
}
