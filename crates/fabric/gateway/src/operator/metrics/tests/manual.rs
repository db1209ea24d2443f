//! Generates `docs/reference/metrics.md` from what a gateway serves, and tests that it is current.

use std::{collections::BTreeMap, fmt::Write, time::Duration};

use antiphon_admin::{
    AuthorityFacts, BucketStatus, Connection, LinkTraffic, Report, RevokedFacts, nodes::NodeCounts,
};
use antiphon_core::{Absence, AbsenceCause, DropReason};
use antiphon_testkit::manual::assert_generated;

use super::{hub, metrics_page};

const HEAD: &str = "\
# Metrics

A gateway serves these metrics at `/metrics` of [`[http] listen`](configuration.md#http).
[Monitor with Prometheus](../maintain.md#monitor-with-prometheus) shows how to scrape them. A metric is absent while it
has no value, as are those of buckets on a gateway that copies none.

A *unit* is one message for one region. In the metrics of links and queues, the labels `gateway` and `region` name the
other end. The label `reason` has the [reasons for drops](drops.md), and `kind` of `antiphon_alarms` the
[alarms](alarms.md).

| metric | type | labels | meaning |
|---|---|---|---|
";

const LARGE_FABRICS: &str = "
## Large fabrics

A gateway has up to 18 series for each link, three for each region that it knows, and four for each region, kind of
message and collective that it sends to, besides those for drops. Beyond 64 regions, the number of series no longer
grows:

- Only the gateway's own region keeps all its series. Up to 16 regions that cannot be reached, or have a link with a
  fault, keep their gauges, so that alerts name them.
- All other regions share the series with the label value `*`. Counters and `antiphon_units_*` are their sum, and other
  gauges their worst value: `antiphon_link_up{region=\"*\"}` is 0 if any of these links is down.
- A hub then has fewer than 500 series while all is well, and up to 14 more for each named region with one gateway.
";

/// Returns a report in which every metric has a value, because a gateway leaves out the others.
fn full_report() -> Report {
    let mut report = hub(2, 0);
    let (core, daemon) = (&mut report.core, &mut report.daemon);
    let site = core.regions.last_mut().unwrap();
    site.spoke = true;
    site.absence =
        Some(Absence { since: Duration::ZERO, cause: AbsenceCause::Stopped, is_away: true });
    core.links[0].line.loss_permille = Some(1);
    core.tallies[0].tally.dropped.insert(DropReason::NoRoute, 1);
    core.interest.monitors = true;
    core.interest.reads = true;

    let end = Duration::from_secs(1_900_000_000);
    let connection = Connection { bytes_in: 1, bytes_out: 1, queued: 0 };
    daemon.links.push(LinkTraffic {
        link: 1,
        gateway: core.links[0].gateway.clone(),
        region: core.links[0].region.clone(),
        control: connection,
        data: connection,
        frames_out: 0,
        batches_out: 0,
        frames_in: 0,
        small_segment_bytes: None,
        rate_in: 0,
        rate_out: 0,
        certificate_end: Some(end),
        certificate_life: None,
    });
    daemon.certificates[0].issuers.push(AuthorityFacts {
        name: "CN=acme".to_owned(),
        fingerprint: "ab".repeat(32),
        not_after: end,
        not_after_date: String::new(),
    });
    let issuer = "CN=acme".to_owned();
    daemon.trust.revoked = vec![RevokedFacts { issuer, revoked: 1, next_update: Some(end) }];
    daemon.vouched.insert(core.links[0].region.clone(), 1);
    daemon.buckets.insert("CONFIG".parse().unwrap(), BucketStatus::default());
    daemon.nodes = Some(NodeCounts::default());
    daemon.process.open_files = 1;
    daemon.process.open_files_max = 1;
    daemon.process.memory_bytes = 1;
    daemon.process.memory_bytes_max = 1;
    report
}

/// Returns the name of a metric and its row in the table, from its lines after `# HELP `.
fn describe(family: &str) -> (String, String) {
    let mut lines = family.lines();
    let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
    let (_, kind) = lines.next().unwrap().rsplit_once(' ').unwrap();
    let name = if kind == "counter" { format!("{name}_total") } else { name.to_owned() };
    let sample = lines.find(|line| !line.starts_with('#')).unwrap();
    let pairs = sample.split_once('{').into_iter().flat_map(|(_, pairs)| pairs.split("\","));
    let labels: Vec<String> =
        pairs.map(|pair| format!("`{}`", pair.split_once('=').unwrap().0)).collect();
    let row = format!("| `{name}` | {kind} | {} | {help} |", labels.join(", "));
    (name, row)
}

#[test]
fn page_of_metrics_is_current() {
    let served = metrics_page(&full_report());
    let rows: BTreeMap<String, String> = served.split("# HELP ").skip(1).map(describe).collect();
    let mut page = HEAD.to_owned();
    for row in rows.values() {
        writeln!(page, "{row}").unwrap();
    }
    page += LARGE_FABRICS;
    let command = "cargo test --workspace --profile dev --lib manual::";
    assert_generated("metrics.md", "crates/fabric/gateway/src/operator/metrics", command, &page);
}
