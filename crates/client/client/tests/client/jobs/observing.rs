//! Commands beside a gateway that only observes, and so reports only on its own region.

use antiphon_client::Environment;
use antiphon_reach::Absence::Disconnected;
use antiphon_wire::reach::{RegionReport, Unasked};

use super::{JOB, Site, assert_ends};
use crate::evidence::gateway_with_lists;
use crate::support::{good, run_in};

const MISSED: &str = "Missed in eu: db (not connected)";

async fn observing() -> Site {
    let site = Site::empty();
    gateway_with_lists(&site.broker, "eu-1", site.lists.clone(), |answer, _| {
        answer.region = Some("eu".to_owned());
        (answer.is_ready, answer.carried) = (false, 0);
        answer.regions.clear();
        let local = RegionReport { is_local: true, ..RegionReport::default() };
        answer.observed_regions.insert("eu".to_owned(), local);
        answer.other_regions = vec!["eu".to_owned(), "us".to_owned()];
        answer.unasked.insert("us".to_owned(), Unasked::ObservedHere);
    })
    .await;
    site
}

async fn without_db() -> Site {
    let site = observing().await;
    site.connect(&["web"]).await;
    site.lists.set(&["db"], Disconnected);
    site
}

#[tokio::test(start_paused = true)]
async fn job_waits_for_a_local_node_and_for_no_other_region() {
    let site = without_db().await;
    let line = format!("{JOB} --job x");
    assert_ends(&site.run(&line, &[]).await, 1, MISSED);
    assert_ends(&site.run("find --strict", &[]).await, 1, MISSED);

    site.connect(&["db"]).await;

    assert_ends(&site.run(&line, &[]).await, 0, "was finished");
    assert_eq!(site.acted(), ["db", "web"]);
    assert_eq!(site.run("find --strict", &[]).await.code(), 0);
}

#[tokio::test(start_paused = true)]
async fn other_commands_name_a_local_node_only_at_a_terminal() {
    let terminal = Environment::new([("TERM".to_owned(), "dumb".to_owned())], "/".into());
    let site = without_db().await;
    for line in ["find", "ping -j", "req puppet disable -j"] {
        let from_cron = site.run(line, &[]).await;
        assert_eq!((from_cron.code(), &*from_cron.err), (0, ""));
        assert!(!from_cron.out.contains("missed_nodes"), "{from_cron:?}");

        assert_ends(&run_in(&mut site.client(&[]).await, line, "", &terminal).await, 0, MISSED);
    }
}

#[tokio::test(start_paused = true)]
async fn table_of_groups_counts_a_local_node_even_in_a_pipe() {
    let ended = without_db().await.run_with_options("req puppet status --group").await;
    assert!(ended.code() == 0 && ended.out.contains("missed (offline)"), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn lack_of_a_list_matters_only_to_a_strict_command() {
    let site = observing().await;
    site.start(&[("web", good)]).await;

    let plain = site.run("ping -j", &[]).await;
    assert!(plain.code() == 0 && !plain.out.contains("unlisted_regions"), "{plain:?}");
    assert_ends(&site.run("find --strict", &[]).await, 1, "list of all nodes in eu");
}
