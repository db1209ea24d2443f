//! Tests with real `nats-server`s, real mutual TLS and real processes. Each covers something that
//! the other tests cannot show.

#![allow(clippy::print_stdout, reason = "tests may print counts")]

mod audit;
mod buckets;
mod burst;
mod choria;
mod doctor;
mod events;
mod explained;
mod export;
mod federated;
mod finish;
mod guide;
mod hostile;
mod hub;
mod interest;
mod lab;
mod lasting_halts;
mod long;
mod losses;
mod lost_events;
mod metrics;
mod native;
mod nodes;
mod observe;
mod operator;
mod outage;
mod own_cas;
mod partial;
mod permissions;
mod playbooks;
mod policy;
mod protocol2;
mod reach;
mod recommended;
mod refused;
mod regions;
mod revocations;
mod rollouts;
mod services;
mod shown;
mod sick_hosts;
mod sites;
mod ssh;
mod strangers;
mod tasks;
mod teams;
mod upgrade;
mod verdicts;

use antiphon_tests::Fabric;

#[tokio::test(flavor = "multi_thread")]
async fn a_task_runs_in_every_region_as_its_page_says() {
    let fabric = Fabric::up(|_| {}).await;
    tasks::work(&fabric).await;
    fabric.conserved().await;
}

mod smoke {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_ping_from_any_region_is_answered_by_every_node_once() {
        let fabric = Fabric::up(|options| options.nodes = 3).await;
        for region in ["eu", "us", "ap"] {
            let answers = fabric.ping(region).await;
            assert_eq!(answers.keys().cloned().collect::<Vec<_>>(), fabric.identities());
            assert!(answers.values().all(|count| *count == 1), "{answers:?}");
        }
        metrics::exist(&fabric).await;
        guide::works(&fabric).await;
        fabric.conserved().await;
    }
}
