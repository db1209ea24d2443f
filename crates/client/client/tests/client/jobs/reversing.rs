//! `--from-job` selects the nodes on which another job has succeeded.

use std::fs::{self, File};

use antiphon_client::config::Profile;
use serde_json::json;

use super::{Site, Us, assert_ends, assert_refused};
use crate::machines::{self, changes};
use crate::support::{Ended, config, run};

const NODES: [&str; 4] = ["a", "b", "c", "d.far.us"];
pub(super) const FREEZE: &str = "req puppet disable --job freeze";
pub(super) const THAW: &str = "req puppet enable --job thaw --from-job freeze";

impl Site {
    /// Runs a command. Also returns the nodes to which it has sent its action.
    async fn asking(&self, line: &str, except: &[&str]) -> (Ended, Vec<String>) {
        self.log.lock().unwrap().clear();
        (self.run(line, except).await, self.acted())
    }

    pub(super) fn path_of(&self, job: &str) -> String {
        format!("{}/.local/state/antiphon/jobs/{job}.job", self.home.path().display())
    }

    pub(super) fn edit(&self, job: &str, change: impl FnOnce(String) -> String) {
        let file = self.path_of(job);
        fs::write(&file, change(fs::read_to_string(&file).unwrap())).unwrap();
    }

    /// Lets the requests of a job expire, which a paused clock does not do.
    pub(super) fn outwait_requests_of(&self, job: &str) {
        self.edit(job, |text| text.replace("expire_ms\":1", "expire_ms\":"));
    }

    /// Runs the commands of `antiphon jobs dismiss` that a command has printed.
    async fn dismiss_as_advised(&self, ended: &Ended) {
        for line in ended.err.lines().filter_map(|line| line.split_once("antiphon jobs dismiss ")) {
            assert_eq!(self.jobs(&format!("dismiss {}", line.1)).await.code(), 0);
        }
    }
}

/// Returns a site whose freeze has failed on `b`, and has succeeded on the other nodes.
pub(super) async fn frozen() -> Site {
    let (site, _) = Site::of_machines(&NODES).await;
    machines::with("b", |machine| machine.is_broken = true);
    assert_eq!(site.run(FREEZE, &[]).await.code(), 2);
    machines::with("b", |machine| machine.is_broken = false);
    site
}

/// Returns a site whose node `b` has replied to the freeze's discovery, and to nothing since.
async fn frozen_without_reply_of_b() -> Site {
    let (site, _) = Site::of_machines(&["a", "b"]).await;
    machines::with("b", |machine| machine.answers_left = Some(1));
    assert_ends(&site.run(FREEZE, &[]).await, 2, "left: 1 silent");
    site
}

#[tokio::test(start_paused = true)]
async fn thaw_waits_for_exactly_the_frozen_nodes_even_without_the_freeze() {
    let site = frozen().await;
    site.connect(&["built-later"]).await;
    site.set_power("c", false);

    let (first, asked) = site.asking(THAW, &[]).await;
    assert_ends(&first, 1, "left: 1 missed\n");
    assert_eq!(asked, ["a", "d.far.us"]);

    site.jobs("forget freeze").await;
    assert_eq!(site.run(THAW, &[]).await.code(), 1);
    site.set_power("c", true);
    let (last, asked) = site.asking(THAW, &[]).await;
    assert_eq!((last.code(), asked), (0, vec!["c".to_owned()]));
}

#[tokio::test(start_paused = true)]
async fn task_runs_on_the_frozen_nodes() {
    let site = frozen().await;
    let line = format!("{} --job x --from-job freeze", site.task());
    site.set_power("c", false);
    assert_ends(&site.run(&line, &[]).await, 1, "left: 1 missed\n");

    site.set_power("c", true);

    assert_eq!((site.run(&line, &[]).await.code(), changes(NODES)), (0, [2, 1, 2, 2]));
}

#[tokio::test(start_paused = true)]
async fn filters_narrow_the_nodes() {
    for filter in ["-C old", "-I /^[abc]$/", "-I a -I b -I c"] {
        let site = frozen().await;
        machines::with("d.far.us", |machine| machine.is_changed = true);
        site.set_power("c", false);
        let line = format!("{THAW} {filter}");

        let (first, asked) = site.asking(&line, &[]).await;
        assert_eq!((first.code(), asked), (1, vec!["a".to_owned()]), "{filter}");

        site.jobs("forget freeze").await;
        site.set_power("c", true);
        let (last, asked) = site.asking(&line, &[]).await;
        assert_eq!((last.code(), asked), (0, vec!["c".to_owned()]), "{filter}");
    }
}

#[tokio::test(start_paused = true)]
async fn finished_thaw_adds_a_node_that_is_frozen_later() {
    let spared = |site: &Site| site.write("spared", "b\n");
    for (filter, is_spared, expected) in [
        ("", false, &["b"][..]),
        ("-C old", false, &["b"]),
        ("-I a -I c", false, &[]),
        ("", true, &[]),
    ] {
        let site = frozen().await;
        let line = format!("{THAW} {filter}");
        assert_eq!(site.run(&line, &[]).await.code(), 0);
        site.jobs("retry freeze").await;
        assert_refused(&site.run(&line, &[]).await, 2, "may still run its action");
        assert_eq!(site.run(FREEZE, &[]).await.code(), 0);

        let list = is_spared.then(|| spared(&site));
        let (ended, asked) = site.asking(&line, list.as_deref().as_slice()).await;

        assert_eq!(ended.code(), 0, "{filter}: {ended:#?}");
        assert_eq!(asked, expected, "{filter}");
        assert_ends(&site.run(&line, &[]).await, 0, "Nothing was sent");
    }
}

#[tokio::test(start_paused = true)]
async fn later_freeze_with_the_same_name_is_not_reversed() {
    let site = frozen().await;
    site.run(THAW, &[]).await;
    site.jobs("forget freeze").await;
    assert_eq!(site.run(FREEZE, &[]).await.code(), 0);
    site.edit("freeze", |text| text.replace("begun_ms\":1", "begun_ms\":2"));

    let (ended, asked) = site.asking(THAW, &[]).await;

    assert_ends(&ended, 0, "job freeze was forgotten and created again");
    assert!(asked.is_empty());
}

#[tokio::test(start_paused = true)]
async fn thaw_stops_until_the_freeze_can_ask_no_further_node() {
    let (site, us) = Site::of_machines(&NODES).await;
    site.set_power("c", false);
    site.set_power("d.far.us", false);
    us.set(Us::Lost);
    site.run(FREEZE, &[]).await;
    site.set_power("c", true);
    site.set_power("d.far.us", true);
    us.set(Us::Disconnected(0));

    let (stopped, asked) = site.asking(THAW, &[]).await;
    assert_refused(&stopped, 2, "may still run its action on further nodes");
    assert!(asked.is_empty() && !stopped.err.contains("forget"), "{stopped:#?}");
    assert_refused(&site.jobs("show thaw").await, 64, "there is no job thaw");

    site.dismiss_as_advised(&stopped).await;
    let (ended, asked) = site.asking(THAW, &[]).await;
    assert_eq!((ended.code(), asked), (0, vec!["a".to_owned(), "b".to_owned()]));
    site.run(FREEZE, &[]).await;
    assert_eq!(changes(NODES), [1, 1, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn thaw_stops_while_the_freeze_runs_or_is_interrupted() {
    let site = frozen().await;
    let lock = File::open(site.path_of("freeze")).unwrap();
    lock.lock().unwrap();
    assert_refused(&site.run(THAW, &[]).await, 2, "that job is running");

    let end_of_run = async {
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        lock.unlock().unwrap();
    };
    assert_eq!(tokio::join!(site.run(THAW, &[]), end_of_run).0.code(), 0);

    let slow = "{name: off, on: fleet, action: puppet.disable}, {name: pause, wait: 1h}";
    let line = site.playbook("{}", slow) + " --job roll";
    let minute = std::time::Duration::from_secs(60);
    let killed = tokio::time::timeout(minute, site.run(&line, &[])).await;
    assert!(killed.is_err(), "{killed:#?}");
    let (stopped, asked) = site.asking("req puppet enable --from-job roll", &[]).await;
    assert_ends(&stopped, 2, "antiphon playbook resume roll-");
    assert!(asked.is_empty());
}

#[tokio::test(start_paused = true)]
async fn expired_freeze_stops_nothing_and_keeps_its_names() {
    for is_finished in [false, true] {
        let (site, _) = Site::of_machines(&["a", "c"]).await;
        site.set_power("c", is_finished);
        site.run(&format!("{FREEZE} --expires 0s"), &[]).await;
        assert_refused(&site.run(FREEZE, &[]).await, 64, "expired");

        let (ended, asked) = site.asking(THAW, &[]).await;

        assert_eq!((ended.code(), asked.len()), (0, 1 + usize::from(is_finished)));
    }
}

#[tokio::test(start_paused = true)]
async fn silent_node_is_named_until_the_user_includes_it() {
    let site = frozen_without_reply_of_b().await;
    site.jobs("dismiss freeze --silent").await;
    assert_refused(&site.run(THAW, &[]).await, 2, "may still arrive; try again in ");
    site.outwait_requests_of("freeze");

    let (ended, asked) = site.asking(THAW, &[]).await;
    let file = site.path_of("thaw");
    assert_ends(&ended, 0, "so they are not selected: b\n");
    assert_ends(&ended, 0, &format!("with: --nodes FILE --except {file}\n"));
    assert_eq!(asked, ["a"]);

    // The node is still offline, so the thaw has to wait for it from now on.
    let line = format!("req puppet enable --nodes {}", site.write("list", "b\n"));
    site.run(&line, &[&file]).await;
    assert_ends(&site.run(THAW, &[]).await, 1, "left: 1 missed\n");
    site.set_power("b", true);
    let (later, asked) = site.asking(THAW, &[]).await;
    assert!(!later.err.contains("not selected"), "{later:#?}");
    assert_eq!((later.code(), asked), (0, vec!["b".to_owned()]));
}

#[tokio::test(start_paused = true)]
async fn silent_node_is_still_named_after_its_retry_has_failed() {
    let site = frozen_without_reply_of_b().await;
    site.outwait_requests_of("freeze");
    assert_ends(&site.jobs("retry freeze --silent").await, 0, ": b\n");
    // Puppet reports that it is already disabled.
    machines::with("b", |machine| (machine.answers_left, machine.is_broken) = (None, true));
    site.run(FREEZE, &[]).await;
    assert_eq!(site.nodes_of("freeze").await["failed"], json!(["b"]));

    assert_ends(&site.run(THAW, &[]).await, 0, "so they are not selected: b\n");
}

#[tokio::test(start_paused = true)]
async fn wrong_first_job_or_second_source_asks_no_node() {
    let site = frozen().await;
    let list = site.write("list", "a\n");
    machines::with("b", |machine| machine.is_broken = true);
    site.run("req puppet disable -I b --job futile", &[]).await;
    for (line, code, text) in [
        (format!("{THAW} --nodes {list}"), 64, "cannot be combined with --nodes"),
        (format!("{THAW} --dm puppetdb"), 64, "cannot be combined with --dm"),
        (format!("{THAW} --query nodes{{}}"), 64, "cannot be combined with --query"),
        (format!("{FREEZE} --from-job freeze"), 64, "the second job needs its own"),
        (THAW.replace("freeze", "typo"), 64, "there is no job typo"),
        (THAW.replace("freeze", "../freeze"), 64, "is not a valid job name"),
        (THAW.replace("freeze", "futile"), 3, "has not succeeded on any node"),
        (format!("{THAW} -I b"), 3, "did not discover any nodes"),
    ] {
        let (ended, asked) = site.asking(&line, &[]).await;
        assert_refused(&ended, code, text);
        assert!(asked.is_empty(), "{line}");
    }
    assert_refused(&site.jobs("show thaw").await, 64, "there is no job thaw");

    site.run(THAW, &[]).await;
    let without = site.run("req puppet enable --job thaw", &[]).await;
    assert_refused(&without, 64, "it selects the nodes of job freeze in mcollective, not all");
}

#[tokio::test(start_paused = true)]
async fn job_of_another_fabric_is_refused() {
    let site = frozen().await;
    let mut profile = Profile::from(config());
    profile.config.brokers = vec!["nats://staging.example.net:4222".to_owned()];
    let mut client = site.client_with(profile, &site.environment_from_job("freeze")).await;
    assert_refused(
        &run(&mut client, "req puppet enable").await,
        64,
        "may belong to another fabric",
    );

    site.edit("freeze", |text| text.replace("\"ca ", "\"ca 0").replace("\"path ", "\"path 0"));
    assert_refused(&site.run(THAW, &[]).await, 64, "which has a different CA");
}

#[tokio::test(start_paused = true)]
async fn jobs_of_earlier_releases_give_their_nodes_or_say_that_they_have_none() {
    let site = frozen().await;
    let stored = fs::read_to_string(site.path_of("freeze")).unwrap();
    let header = stored.lines().next().unwrap();
    let records = r#"{"asked":["a","b","c"]} {"done":["a"]} {"failed":["b"]} {"regions":{}}"#;
    for (version, header) in [
        ("v1", r#"{"schema":"antiphon.job.v1","action":"req puppet disable"}"#.to_owned()),
        ("v2", header.replace("job.v3", "job.v2")),
        ("v3", header.to_owned()),
    ] {
        fs::write(site.path_of(version), format!("{header}\n{records}\n")).unwrap();
        let (ended, asked) =
            site.asking(&format!("req puppet enable --from-job {version}"), &[]).await;
        assert_ends(&ended, 0, "so they are not selected: c\n");
        assert_eq!(asked, ["a"]);
    }

    let counts = r#"{"done":3,"failed":0,"silent":0,"running":0,"missed":0,"left_out":0}"#;
    site.edit("freeze", |_| format!("{header}\n{{\"regions\":{{}}}}\n{{\"shrunk\":{counts}}}\n"));
    assert_refused(&site.run(THAW, &[]).await, 64, "an earlier release removed the names");
    assert_refused(&site.run(FREEZE, &[]).await, 64, "it is finished");
    assert_eq!(site.jobs("show freeze -j").await.json()["job"]["counts"]["done"], 3);
}

#[tokio::test(start_paused = true)]
async fn thaw_of_another_freeze_needs_a_new_name() {
    let site = frozen().await;
    site.run(THAW, &[]).await;
    site.run("req puppet disable --job second", &[]).await;
    let (line, file) = ("req puppet enable --from-job second", site.path_of("thaw"));

    let named = site.run(&format!("{line} --job thaw"), &[]).await;

    assert_refused(&named, 64, "use --job with a new name");
    assert!(!named.err.contains("--except"), "{named:#?}");
    assert_refused(&site.run(line, &[&file]).await, 64, "use --job with a new name");
    let (ended, asked) = site.asking(&format!("{line} --job new"), &[]).await;
    assert_eq!((ended.code(), asked.len()), (0, NODES.len()));
}

#[tokio::test(start_paused = true)]
async fn thaw_that_reaches_fewer_regions_than_the_freeze_is_refused() {
    let site = frozen().await;
    let mut profile = Profile::from(config());
    profile.config.federations = vec![antiphon_wire::Cluster::try_from("us").unwrap()];
    let mut client = site.client_with(profile, &site.environment_from_job("freeze")).await;

    let ended = run(&mut client, "req puppet enable").await;

    assert_refused(&ended, 64, "may have nodes outside --federations");
}

#[tokio::test(start_paused = true)]
async fn node_that_is_frozen_after_its_thaw_reopens_the_thaw() {
    let site = frozen_without_reply_of_b().await;
    site.outwait_requests_of("freeze");
    site.run(THAW, &[]).await;
    machines::with("b", |machine| machine.answers_left = None);
    let line = format!("req puppet enable --nodes {}", site.write("list", "b\n"));
    assert_eq!(site.run(&line, &[&site.path_of("thaw")]).await.code(), 0);
    assert_ends(&site.jobs("retry freeze --silent").await, 0, "rerun thaw afterwards");
    assert_eq!(site.run(FREEZE, &[]).await.code(), 0);

    for _ in 0..2 {
        let (ended, asked) = site.asking(THAW, &[]).await;
        assert_ends(&ended, 2, "so they count as failed: b\n");
        assert!(asked.is_empty());
    }

    assert_eq!(site.jobs("retry thaw b").await.code(), 0);
    let (ended, asked) = site.asking(THAW, &[]).await;
    assert_eq!((ended.code(), asked), (0, vec!["b".to_owned()]));
}
