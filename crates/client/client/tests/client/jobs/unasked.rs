//! Known regions to which the gateways send no request.

use antiphon_wire::reach::Unasked;

use super::{JOB, Site, Us, assert_ends};
use crate::{grouping::run_in, support::config};

#[tokio::test(start_paused = true)]
async fn first_run_names_the_regions_that_it_does_not_ask() {
    for (reason, text) in [
        (Unasked::NotExported, "collective mcollective is not exported there"),
        (Unasked::NotExportedHere, "your region does not export collective mcollective"),
        (Unasked::ExportRule, "an export rule"),
        (Unasked::NotFederated, "not listed in --federations"),
    ] {
        let (site, us) = Site::listed(&["a"]).await;
        us.set(Us::Unasked(reason));
        site.lists.set(&["down"], antiphon_reach::Absence::Disconnected);
        let line = format!("{JOB} --job x");

        assert_ends(
            &site.run(&line, &[]).await,
            1,
            &format!("the job does not include us: {text}"),
        );

        site.connect(&["down"]).await;
        for later in [line.as_str(), JOB, "find --strict"] {
            let ended = site.run(later, &[]).await;
            assert!(ended.code() == 0 && !ended.err.contains("does not include"), "{ended:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn plain_request_notes_at_a_terminal_that_it_stays_local() {
    const NOTE: &str =
        "the request does not include us: your region does not export collective mcollective";
    let (site, us) = Site::listed(&["a"]).await;
    let at_terminal = async |line: &str| {
        let terminal = site.terminal();
        let mut client = site.client_with(config().into(), &terminal).await;
        run_in(&mut client, line, terminal).await
    };
    for line in ["find", "ping", JOB] {
        us.set(Us::Unasked(Unasked::NotExportedHere));
        assert_ends(&Box::pin(at_terminal(line)).await, 0, NOTE);
        let piped = site.run(line, &[]).await;
        us.set(Us::Unasked(Unasked::NotExported));
        let only_here = Box::pin(at_terminal(line)).await;
        for ended in [piped, only_here] {
            assert!(ended.code() == 0 && !ended.err.contains("does not include"), "{ended:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn stopped_region_keeps_a_job_open_and_fails_only_strict_commands() {
    const WARNING: &str = "region us was not reached: its gateways have stopped";
    let (site, us) = Site::listed(&["a"]).await;
    us.set(Us::Unasked(Unasked::Stopped));
    let line = format!("{JOB} --job x");

    let plain = site.run("find", &[]).await;
    assert_eq!((plain.code(), &*plain.err), (0, ""));
    for strict in ["find --strict", "find --strict -C web", "ping --strict", &line, &line] {
        assert_ends(&site.run(strict, &[]).await, 2, WARNING);
    }
    assert_ends(&site.run("find --strict --allow-missing-regions us", &[]).await, 1, WARNING);

    us.set(Us::Disconnected(0));
    site.connect(&["b.far.us"]).await;
    assert_ends(&site.run(&line, &[]).await, 0, "was finished");
    assert_eq!(site.acted(), ["a", "b.far.us"]);
}
