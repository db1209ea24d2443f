//! Commands name the known nodes that they have missed, and `--strict` turns that into an exit code.

use antiphon_client::Environment;
use antiphon_client::config::Profile;
use antiphon_reach::Absence::{Disconnected, Silent, Stopped};
use serde_json::json;

use super::{JOB, Site, Us, assert_ends, offered};
use crate::nodes::among;
use crate::support::{Command, config, good, run, run_in, run_with};

const SEARCHES: [&str; 5] = ["ping", "find", "find -o bolt", "facts os", JOB];

#[tokio::test(start_paused = true)]
async fn line_has_some_names_and_the_document_has_all() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    let many: Vec<_> = (10..24).map(|number| format!("db{number}")).collect();
    site.lists.set(&many.iter().map(String::as_str).collect::<Vec<_>>(), Disconnected);
    site.lists.set(&["off.far.us"], Stopped);
    site.lists.set(&["web7"], Silent);

    for (line, code) in [("ping -j", 0), ("req puppet disable -j", 1)] {
        let ended = site.run(line, &[]).await;
        let first = many[..10].join(", ");
        let eu = format!("Missed in eu: {first} (not connected), web7 (silent), and 4 more");
        assert_ends(&ended, code, &format!("{eu}\nMissed in us: off.far.us (stopped)\n"));
        assert_eq!(ended.json()["missed_nodes"]["eu"]["disconnected"], json!(many));

        let piped = run_with(&mut site.client(&[]).await, "find --nodes -", &ended.out).await;
        assert_eq!(piped.out, "a\nb.far.us\n", "missed nodes are no part of a result");
    }
}

#[tokio::test(start_paused = true)]
async fn node_that_may_not_be_meant_is_named_only_at_a_terminal() {
    let terminal = Environment::new([("TERM".to_owned(), "dumb".to_owned())], "/".into());
    for (state, line) in [(Silent, "find"), (Disconnected, "find -C web")] {
        let (site, _) = Site::listed(&["a", "b.far.us"]).await;
        site.lists.set(&["down"], state);

        let from_cron = site.run(line, &[]).await;
        assert_eq!((from_cron.code(), &*from_cron.err), (0, ""));
        let watched = run_in(&mut site.client(&[]).await, line, "", &terminal).await;
        assert_ends(&watched, 0, "Missed in eu: down (");
    }
}

#[tokio::test(start_paused = true)]
async fn strict_tells_a_crashed_node_from_one_that_does_not_match() {
    for search in SEARCHES {
        let (site, _) = Site::listed(&["a", "plain", "plain.far.us"]).await;
        let line = format!("{search} -C web --strict");
        let calm = site.run(&line, &[]).await;
        assert!(calm.code() == 0 && !calm.out.contains("plain"), "{calm:?}");

        site.lists.set(&["crashed.far.us"], Silent);
        let ended = site.run(&line, &[]).await;
        assert_ends(&ended, 1, "Missed in us: crashed.far.us (silent)\n");
        assert_eq!(offered(&ended).is_some(), search == JOB);
    }
}

#[tokio::test(start_paused = true)]
async fn strict_needs_every_region_and_its_list() {
    let (site, us) = Site::listed(&["a"]).await;
    for (state, options, code, text) in [
        (Us::Disconnected(0), "", 1, "there is no list of all nodes in us"),
        (Us::Away, "", 1, "1 site away: us"),
        (Us::Lost, "--allow-missing-regions us", 1, "region us was not reached"),
        (Us::Lost, "", 2, "accept it with --allow-missing-regions us\n"),
    ] {
        us.set(state);
        assert_ends(&site.run(&format!("find --strict {options}"), &[]).await, code, text);
    }

    let (mut without_gateways, _) = among(&[("a", good)]).await;
    without_gateways
        .use_options(&Environment::default().with_options(Command::of("find --strict").options()));
    assert_ends(
        &run(&mut without_gateways, "find").await,
        1,
        "no gateway has provided a node list",
    );
}

#[tokio::test(start_paused = true)]
async fn strict_works_where_a_filter_is_required() {
    let (site, _) = Site::listed(&["a", "plain.far.us"]).await;
    let mut profile = Profile::from(config());
    profile.require_filter = true;
    let strict = site.environment(&[]).with_options(Command::of("find --strict").options());
    let mut client = site.client_with(profile, &strict).await;

    assert_ends(&run(&mut client, "req puppet disable -C web").await, 0, "");
    assert_eq!(run(&mut client, "req puppet disable").await.code(), 64);
    assert_eq!(site.acted(), ["a"]);
    assert!(site.log.lock().unwrap().iter().all(|(_, request)| request.filter.agent == ["puppet"]));
}

#[tokio::test(start_paused = true)]
async fn identities_lists_and_exceptions_narrow_the_missed_nodes() {
    let (site, _) = Site::listed(&["web1", "web3.far.us"]).await;
    site.lists.set(&["web2", "db"], Disconnected);
    let listed = format!("-C web --nodes {}", site.write("web", "web1\nweb2\n"));
    let db = site.write("db", "db\n");
    let both = site.write("both", "db\nweb2\n");
    for command in ["find", JOB] {
        for (options, except, code) in [
            ("-I /^web/", None, 1),
            ("-I /^web[13]/", None, 0),
            ("-I web1 -I web2 -C web", None, 1),
            (&listed, None, 1),
            ("", Some(db.as_str()), 1),
            ("", Some(both.as_str()), 0),
        ] {
            let ended = site.run(&format!("{command} --strict {options}"), except.as_slice()).await;
            let is_named = ended.err.contains("Missed in eu: web2 (not connected)\n");
            assert_eq!((ended.code(), is_named), (code, code == 1), "{options}: {ended:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_behind_an_export_rule_are_left_out() {
    for options in
        ["", "--strict", "--job x", "--nodes LIST", "--nodes LIST -C web", "--nodes LIST --job x"]
    {
        let (site, _) = Site::listed(&["a", "b.far.us"]).await;
        site.lists.exclude("us");
        let options = options.replace("LIST", &site.write("list", "a\nb.far.us\n"));

        let ended = site.run(&format!("{JOB} -j {options}"), &[]).await;

        assert_ends(&ended, 0, "left out 1 node of us, because your region's policy");
        assert_eq!(ended.json()["excluded_regions"], json!(["us"]));
        assert_eq!(ended.json()["job"]["finished"], true, "{options}");
        assert_eq!(site.acted(), ["a"]);
    }
}

#[tokio::test(start_paused = true)]
async fn export_rule_that_leaves_no_node_is_no_success() {
    let (site, _) = Site::listed(&["b.far.us"]).await;
    site.lists.exclude("us");
    let listed = format!("--nodes {}", site.write("list", "b.far.us\n"));
    for options in ["", &listed, "-I b.far.us --job x"] {
        assert_ends(&site.run(&format!("{JOB} {options}"), &[]).await, 3, "left out 1 node");
    }
}
