//! Makes common faults, one by one, in running fabrics. For each, `antiphon check` must name the
//! cause in its first line.
//!
//! Takes some minutes: `make test-causes`.

#![allow(clippy::print_stdout, reason = "the test prints the finding for each fault")]

mod bench;
mod brokers;
mod certificates;
mod hosts;
mod processes;
mod replaced;
mod rules;

use antiphon_lab::Relayed;
use bench::Bench;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: make test-causes"]
async fn the_cause_of_each_fault_comes_first() {
    let mut bench = Bench::up(|options| options.relayed = Relayed::Links).await;
    rules::collective_not_exported(&mut bench).await;
    rules::nodes_in_another_collective(&mut bench).await;
    rules::policy_denies_everything(&mut bench).await;
    rules::halted_by_another_region(&mut bench).await;
    brokers::stopped(&mut bench).await;
    brokers::without_permission(&mut bench).await;
    brokers::monitoring_port_closed(&mut bench).await;
    brokers::of_another_region(&mut bench).await;
    processes::killed(&mut bench).await;
    processes::frozen(&mut bench).await;
    processes::clock_ten_minutes_off(&mut bench).await;
    processes::port_blocked_in_one_direction(&mut bench).await;
    certificates::wrong_fabric(&mut bench).await;
    certificates::of_untrusted_ca(&mut bench).await;
    certificates::with_another_key(&mut bench).await;
    certificates::expired(&mut bench).await;
    // Last, because the other gateways remember for minutes that the id was used in two regions.
    certificates::wrong_region(&mut bench).await;
    bench.end();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes: make test-causes"]
async fn the_cause_comes_first_if_each_region_has_its_own_ca() {
    let mut bench = Bench::up(|options| {
        options.gateways = 1;
        options.own_cas = true;
    })
    .await;
    certificates::callers_without_an_entry(&mut bench).await;
    processes::all_seeds_down(&mut bench).await;
    bench.end();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a minute: make test-causes"]
async fn name_servers_logs_and_disks_come_first() {
    let mut bench = Bench::up(|_| {}).await;
    let host = antiphon_tests::SickHost::new(bench.fabric.folder());
    hosts::slow_name_server(&mut bench, &host).await;
    hosts::silent_name_servers(&mut bench, &host).await;
    hosts::stalled_log(&mut bench, &host).await;
    hosts::hung_disk(&mut bench, &host).await;
    bench.end();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a minute: make test-causes"]
async fn bad_renewals_and_an_empty_policy_come_first() {
    let mut bench = Bench::up(|_| {}).await;
    replaced::certificate_for_servers_only(&mut bench).await;
    replaced::empty_policy(&mut bench).await;
    replaced::certificate_expired_at_the_start(&mut bench).await;
    replaced::certificate_without_its_intermediate(&mut bench).await;
    bench.end();
}

/// Has its own fabric, because the alarm outlasts its cause by ten minutes.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes some seconds: make test-causes"]
async fn two_gateways_with_one_name_come_first() {
    let mut bench = Bench::up(|options| options.relayed = Relayed::Links).await;
    processes::one_name_twice(&mut bench).await;
    bench.end();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a minute: make test-causes"]
async fn slow_lines_and_an_expired_ca_are_not_blamed_on_gateways_or_brokers() {
    let mut bench = Bench::up(|options| options.relayed = Relayed::Links).await;
    processes::behind_a_slow_line(&mut bench).await;
    certificates::ca_expires(&mut bench).await;
    bench.end();
}
