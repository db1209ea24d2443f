//! Warnings and waits that would mislead the user. The clock of these tests is simulated.

use super::*;

fn lose(report: &mut RegionReport) {
    report.delivery = Some(Delivery::Pending);
    let cause = "silent".into();
    report.obstacle = Some(Obstacle { kind: ObstacleKind::Suspect, since: Some(1), cause });
}

#[tokio::test(start_paused = true)]
async fn quiet_site_is_away_unless_it_is_heard_or_its_node_is_named() {
    for (quiet_seconds, line, code, text) in [
        (60, "find -C web", 0, "1 site away: ap"),
        (4, "find -C web", 2, "region ap is in doubt"),
        (60, "ping -I n1 -I n3", 2, "n3 did not answer"),
        (60, "req rpcutil ping -I n3 --reply-to elsewhere", 2, "may still run"),
    ] {
        let (mut client, _) = beside(move |answer, asked| {
            region(answer, "ap").delivery = Some(Delivery::Pending);
            region(answer, "ap").is_quiet = asked.age.as_secs() < quiet_seconds;
        })
        .await;
        assert_ends(&run(&mut client, line).await, code, text);
    }
}

#[tokio::test(start_paused = true)]
async fn lost_region_that_may_be_missing_is_not_awaited() {
    let (_, broker) = beside(|answer, _| lose(region(answer, "ap"))).await;
    for (allowed, code, seconds) in [("a*", 0, 2), ("us", 2, 5)] {
        let mut profile = Profile::from(config());
        profile.allow_missing_regions = vec![allowed.to_owned()];
        let mut client = client(profile, broker.connect(allowed), &CancellationToken::new()).await;
        let began = Instant::now();
        assert_ends(&run(&mut client, "find").await, code, "region ap was not reached");
        assert_eq!(began.elapsed().as_secs(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_action_may_still_run() {
    for (line, may_run) in [("req rpcutil ping", false), ("req rpcutil ping -I n3", true)] {
        let delay = |report: &mut RegionReport| report.delivery = Some(Delivery::Pending);
        for fault in [lose, delay] {
            let (mut client, _) = beside(move |answer, _| fault(region(answer, "ap"))).await;
            let ended = run(&mut client, line).await;
            assert_ends(&ended, 2, "region ap");
            assert_eq!(ended.err.contains("may still run"), may_run, "{ended:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn forgotten_batches_put_no_region_in_doubt() {
    // The gateway remembers one of the two messages.
    for (batch, is_in_doubt) in [(1, false), (2, true)] {
        let (mut client, _) = beside(|_, _| {}).await;
        let line = format!("req rpcutil ping -I n2.far.us -I dead --batch {batch}");
        let ended = run(&mut client, &line).await;
        assert_eq!(ended.code(), 2);
        assert_eq!(ended.err.contains("no gateway has a record"), is_in_doubt, "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_by_policy_names_the_export_rule() {
    let (mut client, _) = beside(|answer, _| {
        region(answer, "ap").delivery = Some(Delivery::Dropped("policy-accept".into()));
    })
    .await;
    assert_ends(&run(&mut client, "find").await, 2, "[[export]] rule that has to = [\"ap\"]");
}
