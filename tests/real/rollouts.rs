//! Rollouts on real processes, in which nodes stop and reboot, and commands take minutes.

use std::{
    collections::BTreeMap, ffi::OsString, fs, os::unix::fs::PermissionsExt as _, path::PathBuf,
    process::Stdio, time::Duration,
};

use antiphon_lab::{process::Process, wait};
use antiphon_tests::{Fabric, program};
use tokio::time::{sleep, timeout};

use super::reach::user::{Ended, User};

/// The longest time that a command or a condition may take.
const PATIENCE: Duration = Duration::from_secs(900);

/// A fabric of two regions, whose nodes have a script as their `puppet`.
struct Fleet {
    /// The nodes that have a process of their own.
    single: BTreeMap<String, Process>,
    _others: Process,
    user: User,
    fabric: Fabric,
}

impl Fleet {
    async fn up(nodes_each: usize, single: &[&str]) -> Self {
        let mut fabric = Fabric::up(|options| {
            (options.regions, options.gateways, options.nodes) = (2, 1, nodes_each);
        })
        .await;
        let (mut processes, mut shared) = (BTreeMap::new(), Vec::new());
        for region in ["eu", "us"] {
            for process in fabric.lab.region_mut(region).unwrap().nodes_mut() {
                process.process_mut().kill();
            }
            for node in fabric.nodes_of(region) {
                let config = write_node(&fabric, region, &node);
                if single.contains(&node.as_str()) {
                    processes.insert(node.clone(), start_nodes(&fabric, &node, vec![config]));
                } else {
                    shared.push(config);
                }
            }
        }
        let others = start_nodes(&fabric, "others", shared);
        let fleet = Self { single: processes, _others: others, user: User::of(&fabric), fabric };
        fleet.until_found(2 * nodes_each).await;
        fleet
    }

    async fn until_found(&self, count: usize) {
        let is_so = async || {
            let found = self.user.run("find").await;
            (found.out.lines().count() == count && found.err.is_empty()).then_some(())
        };
        wait::until(PATIENCE, is_so).await.unwrap();
    }

    /// Returns the lines that runs and commands have written: `start` or `end`, and perhaps a name.
    fn events(&self) -> Vec<String> {
        let text = fs::read_to_string(self.fabric.folder().join("events")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    async fn until_event(&self, wanted: &str) {
        let has_happened =
            async || self.events().iter().any(|it| it.starts_with(wanted)).then_some(());
        wait::until(PATIENCE, has_happened).await.expect(wanted);
    }

    fn most_at_work(&self) -> i32 {
        let changes =
            self.events().into_iter().map(|it| if it.starts_with("start") { 1 } else { -1 });
        let at_work = changes.scan(0, |sum, change| {
            *sum += change;
            Some(*sum)
        });
        at_work.max().unwrap_or(0)
    }

    /// Writes a script that notes its start and its end, and returns the command that rolls it out.
    fn command(&self, script: &str) -> String {
        let (file, events) =
            (self.fabric.folder().join("command"), self.fabric.folder().join("events"));
        let events = events.display();
        fs::write(
            &file,
            format!("#!/bin/sh\necho start >>{events}\n{script}\necho end >>{events}\n"),
        )
        .unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
        format!(
            "req shell start command={} --wait --batch 1 --stop-at 0 --job upgrade",
            file.display()
        )
    }

    /// Starts a command at once, and returns the future of its end.
    fn begin(&self, line: &str) -> impl Future<Output = Ended> + use<> {
        let mut command = self.user.command(&[], line);
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        async move {
            let output = timeout(PATIENCE, child.wait_with_output()).await.unwrap().unwrap();
            let text = |bytes| String::from_utf8(bytes).unwrap();
            Ended { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
        }
    }

    /// Rolls out a command of this length, and kills the first client while the first node is at work.
    async fn assert_command_survives_a_crash(&self, seconds: u32) {
        let line = self.command(&format!("sleep {seconds}; echo upgraded"));
        let mut client = self.user.command(&[], &line).spawn().unwrap();
        let is_stored = async || {
            self.user.run("jobs show upgrade").await.out.contains("1 running").then_some(())
        };
        wait::until(PATIENCE, is_stored).await.unwrap();
        client.kill().await.unwrap();

        let ended = self.begin(&line).await;

        assert!(ended.code == Some(0) && ended.out.contains("upgraded"), "{ended:#?}");
        assert_eq!(self.events(), ["start", "end", "start", "end"]);
    }
}

/// Writes the configuration of a node whose Puppet runs take three seconds, and returns its path.
fn write_node(fabric: &Fabric, region: &str, node: &str) -> PathBuf {
    let folder = fabric.folder().join(node);
    fs::create_dir(&folder).unwrap();
    let script = format!(
        r#"#!/bin/sh
[ "$1" = agent ] || exit 0
cd {}
echo start {node} >>../events
echo $$ >agent_catalog_run.lock
sleep 3
printf '%s\n' "application: {{run_mode: agent}}" "resources: {{changed: 1, failed: 0, total: 9}}" \
  "time: {{total: 3, catalog_application: 1, last_run: $(date +%s)}}" >last_run_summary.yaml
echo end {node} >>../events
rm agent_catalog_run.lock
"#,
        folder.display()
    );
    fs::write(folder.join("puppet"), script).unwrap();
    fs::set_permissions(folder.join("puppet"), fs::Permissions::from_mode(0o755)).unwrap();
    let text = fs::read_to_string(fabric.lab.dir().join(format!("{region}/nodes/{node}.toml")));
    let mut config: toml::Table = text.unwrap().parse().unwrap();
    let path = format!("{}:/usr/bin:/bin", folder.display());
    config.insert("backends".to_owned(), toml::toml! { path = path }.into());
    let agents = super::finish::section(&mut config, "agents");
    agents.insert("machine".to_owned(), vec!["puppet"].into());
    agents.insert("puppet_state".to_owned(), folder.to_str().unwrap().into());
    fs::write(folder.join("node.toml"), config.to_string()).unwrap();
    folder.join("node.toml")
}

fn start_nodes(fabric: &Fabric, name: &str, configs: Vec<PathBuf>) -> Process {
    let mut arguments: Vec<OsString> = vec!["node".into(), "run".into()];
    arguments.extend(configs.into_iter().flat_map(|config| ["--config".into(), config.into()]));
    let log = fabric.folder().join(format!("{name}.log"));
    let mut process = Process::new(name, &program(), arguments, &log);
    process.start().unwrap();
    process
}

#[tokio::test(flavor = "multi_thread")]
async fn command_is_followed_across_a_crash_of_the_client() {
    Fleet::up(1, &[]).await.assert_command_survives_a_crash(8).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn command_that_sigkill_ends_stops_the_rollout() {
    let fleet = Fleet::up(1, &[]).await;

    let ended = fleet.begin(&fleet.command("seq 400000; echo out of memory; kill -9 $$")).await;

    assert!(ended.code == Some(2) && ended.out.contains("exit code 137"), "{}", ended.err);
    assert!(ended.out.contains("out of memory"), "the end of the output is missing");
    assert_eq!(fleet.events(), ["start"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes eight minutes: make test-rollouts"]
async fn command_of_four_minutes_succeeds() {
    Fleet::up(1, &[]).await.assert_command_survives_a_crash(240).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes four minutes: make test-rollouts"]
async fn hundred_nodes_of_which_three_stop_and_one_reboots_each_run_once() {
    const REBOOTING: &str = "n1.eu.example.net";
    const STOPPING: [&str; 3] = ["n30.eu.example.net", "n31.us.example.net", "n9.us.example.net"];
    // The limit only sorts the nodes by name, so that those three are not among the first.
    const LINE: &str = "req puppet runonce --wait --batch 10 --stop-at 0 --job deploy --limit 100%";
    let mut fleet = Fleet::up(50, &[&STOPPING[..], &[REBOOTING]].concat()).await;

    let rollout = fleet.begin(LINE);
    fleet.until_event("start").await;
    STOPPING.iter().for_each(|node| fleet.single[*node].terminate());
    fleet.until_event(&format!("end {REBOOTING}")).await;
    fleet.single.get_mut(REBOOTING).unwrap().kill();
    sleep(Duration::from_secs(100)).await;
    fleet.single.get_mut(REBOOTING).unwrap().start().unwrap();
    let first = rollout.await;

    println!("{}{}", first.out, first.err);
    assert_eq!(first.code, Some(1), "{first:#?}");
    assert!(
        first.err.contains("97 done") && first.err.contains(&STOPPING.join(", ")),
        "{first:#?}"
    );
    for node in STOPPING {
        let process = fleet.single.get_mut(node).unwrap();
        process.end(PATIENCE).await.unwrap();
        process.start().unwrap();
    }
    fleet.until_found(100).await;
    let second = fleet.begin(LINE).await;
    // This Puppet writes no report, so its runs are unconfirmed.
    assert!(second.code == Some(1) && second.err.contains("was finished"), "{second:#?}");
    let mut starts: Vec<_> =
        fleet.events().into_iter().filter(|it| it.starts_with("start")).collect();
    assert_eq!(starts.len(), 100);
    starts.sort();
    starts.dedup();
    assert_eq!((starts.len(), fleet.most_at_work()), (100, 10));
}
