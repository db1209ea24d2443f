mod manual;

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{LinkTraffic, RevokedFacts};
use antiphon_core::{Alarm, DropReason, DropView, LocalView, Tally, TallyKey, TallyView};

use serde_json::json;

use super::*;
use crate::testing::report;

fn metrics_page(report: &Report) -> String {
    Metrics::new().text(report)
}

fn assert_line(page: &str, line: &str) {
    assert!(page.lines().any(|found| found == line), "no line {line:?} in\n{page}");
}

#[test]
fn a_fresh_gateway_shows_what_it_is() {
    let page = metrics_page(&report());
    assert_line(
        &page,
        "antiphon_info{version=\"0.1.0\",fabric=\"acme\",region=\"eu\",gateway=\"eu-1\",\
         incarnation=\"7\"} 1.0",
    );
    assert_line(&page, "antiphon_start_time_seconds 40.0");
    assert_line(&page, "antiphon_broker_up 0.0");
    assert_line(&page, "antiphon_state{state=\"starting\"} 1.0");
    let link = "{certificate=\"link\"}";
    let end = format!("antiphon_certificate_expiry_timestamp_seconds{link} 2000000000.0");
    assert_line(&page, &end);
    assert_line(&page, &format!("antiphon_certificate_refused{link} 0.0"));
    assert_line(&page, &format!("antiphon_certificate_renewals_total{link} 0"));
}

#[test]
fn a_gateway_that_only_observes_is_marked() {
    let mut report = report();
    assert_line(&metrics_page(&report), "antiphon_observes 0.0");
    report.core.observes = true;
    assert_line(&metrics_page(&report), "antiphon_observes 1.0");
}

#[test]
fn units_are_counted_by_region_pair_kind_and_collective() {
    let mut report = report();
    report.core.tallies.push(TallyView {
        key: TallyKey {
            to: "us".parse().unwrap(),
            kind: UnitKind::Request,
            collective: Some("mcollective".parse().unwrap()),
        },
        tally: Tally {
            created: 10,
            delivered: 6,
            dropped: BTreeMap::from([(DropReason::NoRoute, 2)]),
            corrected: BTreeMap::from([(DropReason::NoRoute, 3)]),
            in_doubt: 1,
        },
        pending: 1,
    });
    let page = metrics_page(&report);
    let labels = "from=\"eu\",to=\"us\",kind=\"request\",collective=\"mcollective\"";
    assert_line(&page, &format!("antiphon_units_created_total{{{labels}}} 10"));
    assert_line(&page, &format!("antiphon_units_delivered_total{{{labels}}} 6"));
    let dropped = format!("antiphon_units_dropped_total{{{labels},reason=\"no-route\"}} 5");
    assert_line(&page, &dropped);
    assert_line(&page, &format!("antiphon_units_in_doubt{{{labels}}} 1.0"));
    assert_line(&page, &format!("antiphon_units_pending{{{labels}}} 1.0"));
}

#[test]
fn drops_and_refusals_are_counted_by_reason() {
    let mut report = report();
    let drops = DropView {
        reason: DropReason::NotTransport,
        to: None,
        count: 3,
        recent: 0,
        last_five_minutes: 0,
        before_first_link: 0,
    };
    report.core.drops.push(drops);
    let kinds = BTreeMap::from([("untrusted".to_owned(), 5)]);
    report.daemon.refusals.insert("link".to_owned(), kinds);
    let page = metrics_page(&report);
    assert_line(&page, "antiphon_drops_total{reason=\"not-transport\",to=\"\"} 3");
    assert_line(&page, "antiphon_identity_refusals_total{place=\"link\",kind=\"untrusted\"} 5");
}

#[test]
fn local_requests_have_their_own_metric_and_stay_in_the_old_one() {
    let mut report = report();
    report.core.local = vec![LocalView { reason: DropReason::LocalNode, count: 4, recent: 1 }];
    let page = metrics_page(&report);
    assert_line(&page, "antiphon_local_requests_total{reason=\"local-node\"} 4");
    assert_line(&page, "antiphon_local_requests_total{reason=\"no-region\"} 0");
    assert_line(&page, "antiphon_drops_total{reason=\"local-node\",to=\"\"} 4");
}

#[test]
fn two_links_to_one_peer_are_one_row() {
    let mut report = report();
    let connection = Connection { bytes_in: 3, bytes_out: 4, queued: 0 };
    for link in [1, 2] {
        report.daemon.links.push(LinkTraffic {
            link,
            gateway: "us-1".parse().unwrap(),
            region: "us".parse().unwrap(),
            control: connection,
            data: connection,
            frames_out: 0,
            batches_out: 0,
            frames_in: 0,
            small_segment_bytes: None,
            rate_in: 0,
            rate_out: 0,
            certificate_end: Some(Duration::from_secs(1_900_000_000)),
            certificate_life: None,
        });
    }
    let labels = "gateway=\"us-1\",region=\"us\",connection=\"data\",direction=\"in\"";
    let page = metrics_page(&report);
    assert_line(&page, &format!("antiphon_link_bytes_total{{{labels}}} 6"));
    let end = "antiphon_peer_certificate_expiry_timestamp_seconds";
    assert_line(&page, &format!("{end}{{gateway=\"us-1\",region=\"us\"}} 1900000000.0"));
}

#[test]
fn metrics_contain_when_revocation_lists_are_due() {
    let mut report = report();
    let (issuer, revoked) = ("CN=acme".to_owned(), 2);
    let next_update = Some(Duration::from_secs(1_900_000_000));
    report.daemon.trust.revoked = vec![RevokedFacts { issuer, revoked, next_update }];
    let name = "antiphon_revocation_list_next_update_timestamp_seconds";
    assert_line(&metrics_page(&report), &format!("{name}{{issuer=\"CN=acme\"}} 1900000000.0"));
}

#[test]
fn barriers_fill_a_histogram() {
    let metrics = Metrics::new();
    metrics.barrier.observe(Duration::from_millis(3).as_secs_f64());
    let page = metrics.text(&report());
    assert_line(&page, "antiphon_broker_barrier_seconds_count 1");
    assert!(page.contains("antiphon_broker_barrier_seconds_bucket{le=\"0.004\"} 1"), "{page}");
}

#[test]
fn alarms_are_counted_by_kind_and_kinds_without_any_are_zero() {
    let mut report = report();
    let denied = |subject: &str| Alarm::PermissionDenied {
        operation: "subscribe".to_owned(),
        subject: subject.to_owned(),
    };
    report.daemon.denied = vec![denied("a"), denied("b")];
    let page = metrics_page(&report);
    assert_line(&page, "antiphon_alarms{kind=\"permission-denied\"} 2.0");
    assert_line(&page, "antiphon_alarms{kind=\"natively-joined\"} 0.0");
}

#[test]
fn only_the_gateway_that_reads_interest_reports_it() {
    let mut report = report();
    assert!(!metrics_page(&report).contains("antiphon_interest_complete"));
    report.core.interest.monitors = true;
    report.core.interest.reads = true;
    assert_line(&metrics_page(&report), "antiphon_interest_complete 0.0");
}

#[test]
fn common_process_metrics_have_their_usual_names() {
    let mut report = report();
    report.daemon.process.open_files = 12;
    let page = metrics_page(&report);
    assert_line(&page, "process_open_fds 12.0");
    assert_line(&page, "process_start_time_seconds 40.0");
    assert!(!page.contains("process_max_fds"), "an unknown limit is left out");
}

/// Returns the report of a hub with a link, a request and a collective for each site. The first
/// `lost` sites cannot be reached.
fn hub(sites: usize, lost: usize) -> Report {
    let mut report = report();
    for number in 0..sites {
        let (region, gateway) = (format!("s{number:04}"), format!("s{number:04}-1"));
        let route = json!({ "cost": 1, "next_hops": [gateway], "ends": [gateway] });
        let view = json!({
            "region": region, "ours": false, "gateways": 1, "usable": 1, "collectives": [],
            "route": (number >= lost).then_some(route), "native": false, "transit": false,
        });
        let link = json!({
            "gateway": gateway, "region": region, "version": "", "endpoint": "", "dialed": "them",
            "state": if number < lost { "down" } else { "up" }, "since": Duration::ZERO,
            "rtt": Duration::from_millis(number as u64), "cost": 1, "credit": 1, "queued": 0,
            "unacknowledged": 0, "retransmissions": 0, "frames_in": 2, "frames_out": 2,
            "reason": "", "draining": false,
        });
        let tally = json!({
            "to": region, "kind": "request", "collective": region, "created": 3, "delivered": 2,
            "dropped": {}, "in_doubt": 1, "pending": 0,
        });
        report.core.regions.push(serde_json::from_value(view).unwrap());
        report.core.links.push(serde_json::from_value(link).unwrap());
        report.core.tallies.push(serde_json::from_value(tally).unwrap());
    }
    report
}

#[test]
fn series_do_not_grow_with_a_large_fabric() {
    let series =
        |report| metrics_page(&report).lines().filter(|line| !line.starts_with('#')).count();
    assert_eq!(series(hub(1000, 0)), series(hub(100, 0)));
    assert_eq!(series(hub(1000, 1000)), series(hub(100, 20)));
    assert!(series(hub(1000, 1000)) < 500, "{}", series(hub(1000, 1000)));
    assert!(!metrics_page(&hub(63, 0)).contains("\"*\""), "64 regions keep their series");
}

#[test]
fn large_fabric_names_faulty_regions_and_shows_the_worst_of_the_others() {
    let page = metrics_page(&hub(100, 2));
    assert_line(&page, "antiphon_region_reachable{region=\"s0001\"} 0.0");
    assert_line(&page, "antiphon_link_up{gateway=\"s0001-1\",region=\"s0001\"} 0.0");
    assert_line(&page, "antiphon_region_reachable{region=\"*\"} 1.0");
    assert_line(&page, "antiphon_link_rtt_seconds{gateway=\"*\",region=\"*\"} 0.099");
    let labels = "from=\"eu\",to=\"*\",kind=\"request\",collective=\"*\"";
    assert_line(&page, &format!("antiphon_units_created_total{{{labels}}} 300"));
    assert_line(&page, &format!("antiphon_units_in_doubt{{{labels}}} 100.0"));
    assert_line(&metrics_page(&hub(100, 17)), "antiphon_region_reachable{region=\"*\"} 0.0");
}

#[test]
fn shared_counter_does_not_fall_when_a_link_starts_again() {
    let (metrics, mut report) = (Metrics::new(), hub(100, 0));
    let frames = "antiphon_link_frames_total{gateway=\"*\",region=\"*\",direction=\"in\"}";
    assert_line(&metrics.text(&report), &format!("{frames} 200"));
    report.core.links.pop();
    report.core.links[0].frames_in = 1;
    report.core.links[1].frames_in += 5;
    assert_line(&metrics.text(&report), &format!("{frames} 206"));
}
