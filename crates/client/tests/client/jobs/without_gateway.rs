//! Jobs at a site that has only Choria's broker.

use super::reversing::{FREEZE, THAW};
use super::{Site, assert_ends};
use crate::machines::machine;
use crate::support::{config, run_in};

async fn plain_site() -> Site {
    let site = Site::empty();
    site.start(&[("a", machine)]).await;
    site
}

#[tokio::test(start_paused = true)]
async fn job_has_one_note_which_names_both_ways_to_include_offline_nodes() {
    let site = plain_site().await;
    for _ in 0..2 {
        let ended = site.run(FREEZE, &[]).await;

        assert_ends(&ended, 0, "use --nodes or --dm puppetdb\n");
        assert_eq!(ended.err.matches("note: ").count(), 1, "{ended:#?}");
        assert!(!ended.err.contains("region"), "{ended:#?}");
    }
    assert!(site.jobs("").await.out.ends_with("  nothing (offline nodes not tracked)\n"));
    assert!(!site.jobs("show freeze").await.out.contains("whole regions"));
}

#[tokio::test(start_paused = true)]
async fn job_with_a_list_has_no_note() {
    let site = plain_site().await;
    let list = site.write("list", "a\n");
    for line in [
        format!("{FREEZE} --nodes {list}"),
        format!("req puppet status --job filtered --nodes {list} -C web"),
        THAW.to_owned(),
    ] {
        let ended = site.run(&line, &[]).await;

        assert_ends(&ended, 0, "was finished");
        assert!(!ended.err.contains("note: "), "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn rerun_warns_if_gateways_are_expected_by_now() {
    let site = plain_site().await;
    site.run(FREEZE, &[]).await;
    let mut profile = antiphon_client::config::Profile::from(config());
    profile.ask_gateways = antiphon_client::config::AskGateways::Required;
    let mut environment = site.environment(&[]);
    environment.job = Some("freeze".to_owned());
    let mut client = site.client_with(profile, &environment).await;

    let ended = run_in(&mut client, "req puppet disable", "", &environment).await;

    assert_ends(&ended, 0, "warning: no gateway answers on the broker, although one is expected");
}
