//! A user who is not root follows the printed advice, and every node runs a job exactly once.

mod advice;
mod changing;
mod cron;
mod grouped;
mod missed;
mod named;
mod pipeline;
mod reboot;
mod signals;
mod thaw;
mod undo;

use std::{
    collections::BTreeMap, fs, os::unix::fs::PermissionsExt as _, path::Path, time::Duration,
};

use antiphon_lab::{Relayed, process::Process, relay::Relay, wait};
use antiphon_tests::{Fabric, program, run};
use futures_util::future::join_all;

use super::reach::user::{Ended, User};

const PATIENCE: Duration = Duration::from_secs(120);
const DOWN: [&str; 2] = ["n2.us.example.net", "n3.us.example.net"];
const NOT_CONNECTED: &str = "Missed in us: n2.us.example.net, n3.us.example.net (stopped)\n";
const INSTALL: &str = "{name: install, action: package.install, inputs: {package: nginx}}";

/// A fabric in which each node is a process with an audit log.
struct Fleet {
    nodes: BTreeMap<String, Process>,
    user: User,
    fabric: Fabric,
}

impl Fleet {
    /// Starts three nodes in each region, and waits until the gateways know them.
    async fn up(regions: usize) -> Self {
        Self::with_size(regions, 3).await
    }

    /// Starts such a fleet with another number of nodes in each region.
    async fn with_size(regions: usize, nodes_each: usize) -> Self {
        let mut fabric = Fabric::up(|options| {
            options.regions = regions;
            options.gateways = 1;
            options.nodes = nodes_each;
            options.relayed = Relayed::Links;
        })
        .await;
        let mut nodes = BTreeMap::new();
        for region in ["eu", "us", "ap", "sa"].into_iter().take(regions) {
            for shared in fabric.lab.region_mut(region).unwrap().nodes_mut() {
                shared.process_mut().kill();
            }
            for node in fabric.nodes_of(region) {
                nodes.insert(node.clone(), start_node(&fabric, region, &node));
            }
        }
        let fleet = Self { nodes, user: User::unprivileged(&fabric), fabric };
        fleet.until_found(nodes_each * regions, "").await;
        let lab = fleet.fabric.lab.dir().display().to_string();
        let are_known = async || {
            let listed = String::from_utf8(run(&["nodes", "--lab", &lab]).await.stdout).unwrap();
            fleet.nodes.keys().all(|node| listed.contains(node)).then_some(())
        };
        wait::until(PATIENCE, are_known).await.unwrap();
        fleet
    }

    /// Starts such a fleet, and stops the nodes in [`DOWN`].
    async fn with_two_down(regions: usize) -> Self {
        let mut fleet = Self::up(regions).await;
        for node in DOWN {
            fleet.stop(node).await;
        }
        fleet.until_found(3 * regions - 2, NOT_CONNECTED).await;
        fleet
    }

    /// Restarts a gateway with a changed configuration.
    async fn reconfigure(&mut self, gateway: &str, change: impl FnOnce(&mut toml::Table)) {
        let file = self.fabric.lab.gateway(gateway).unwrap().config().to_owned();
        let mut config: toml::Table = fs::read_to_string(&file).unwrap().parse().unwrap();
        change(&mut config);
        fs::write(file, config.to_string()).unwrap();
        self.fabric.restart(gateway).await;
    }

    async fn stop(&mut self, node: &str) {
        let process = self.nodes.get_mut(node).unwrap();
        process.terminate();
        process.end(PATIENCE).await.unwrap();
    }

    async fn start_the_two(&mut self) {
        for node in DOWN {
            self.nodes.get_mut(node).unwrap().start().unwrap();
        }
        self.until_found(self.nodes.len(), "").await;
    }

    /// Waits until a search finds so many nodes, with this message or, if that is empty, without any.
    async fn until_found(&self, count: usize, message: &str) {
        let is_so = async || {
            let Ended { out, err, .. } = self.user.run("find").await;
            let has_message = err.contains(message) && err.is_empty() == message.is_empty();
            (out.lines().count() == count && has_message).then_some(())
        };
        assert!(wait::until(PATIENCE, is_so).await.is_some(), "{:?}", self.user.run("find").await);
    }

    fn lines_to_ap(&self) -> impl Iterator<Item = &Relay> {
        ["eu", "us"].into_iter().flat_map(|other| self.fabric.lab.link_relays("ap", other))
    }

    /// Writes a playbook that changes one node after the other, and returns the command that runs it.
    fn playbook(&self, name: &str, set: &str, first_region: &str, steps: &str) -> String {
        let text = format!(
            "playbook: 1\nname: {name}\nnodes: {{fleet: {set}, other: {{}}}}\nsteps:\n\
             - {{name: all, on: fleet, rollout: {{regions: [{first_region}, rest], batch: 1}}, \
             steps: [{steps}]}}\n"
        );
        fs::write(self.user.home().join(format!("{name}.yaml")), text).unwrap();
        format!("playbook run {name}.yaml")
    }

    /// Writes a task for the client and for the nodes, and returns the command that runs it.
    fn task(&self) -> String {
        for folder in [self.user.home(), self.fabric.lab.dir()] {
            let tasks = folder.join("modules/shop/tasks");
            fs::create_dir_all(&tasks).unwrap();
            fs::write(tasks.join("deploy.sh"), "#!/bin/sh\necho done\n").unwrap();
        }
        "tasks run shop::deploy --modules modules".to_owned()
    }

    async fn expect(&self, line: &str, code: i32) -> Ended {
        let ended = self.user.run(line).await;
        assert_eq!(ended.code, Some(code), "{line}: {ended:#?}");
        ended
    }

    fn assert_each_ran_once(&self, action: &str) {
        for node in self.nodes.keys() {
            assert_eq!(times_run(self.fabric.folder(), node, action), 1, "{action} on {node}");
        }
    }
}

/// Returns how often the audit log of a node shows an action.
fn times_run(folder: &Path, node: &str, action: &str) -> usize {
    let log = fs::read_to_string(folder.join(format!("{node}.audit"))).unwrap_or_default();
    log.matches(&format!(r#""action":"{action}""#)).count()
}

pub(super) fn section<'a>(config: &'a mut toml::Table, name: &str) -> &'a mut toml::Table {
    config.get_mut(name).and_then(toml::Value::as_table_mut).unwrap()
}

fn start_node(fabric: &Fabric, region: &str, node: &str) -> Process {
    let file = |ending: &str| fabric.folder().join(format!("{node}.{ending}"));
    let config = fs::read_to_string(fabric.lab.dir().join(format!("{region}/nodes/{node}.toml")));
    let config = format!("audit_file = '{}'\n{}", file("audit").display(), config.unwrap());
    fs::write(file("toml"), config).unwrap();
    let arguments = vec!["node".into(), "run".into(), "--config".into(), file("toml").into()];
    // A test can put programs there that differ between nodes.
    let path = format!("{}:{}", file("bin").display(), std::env::var("PATH").unwrap());
    let mut process =
        Process::new(node, &program(), arguments, &file("log")).with_variable("PATH", path);
    process.start().unwrap();
    process
}

/// Returns the command line with the first option that a command has advised.
fn as_advised(line: &str, ended: &Ended) -> String {
    let is_advice =
        |line: &&str| line.starts_with("  --") || line.contains(" --allow-missing-regions ");
    let advice = ended.err.lines().find(is_advice).expect(&ended.err);
    let (_, option) = advice.rsplit_once(" --").unwrap();
    format!("{line} --{option}")
}

#[tokio::test(flavor = "multi_thread")]
async fn request_task_and_playbook_are_finished_after_an_outage() {
    let mut fleet = Fleet::with_two_down(3).await;
    fleet.lines_to_ap().for_each(Relay::cut);
    fleet.until_found(4, "region ap was not reached").await;
    let playbook = fleet.playbook("install", "{agents: [package], at_least: 4}", "eu", INSTALL);
    let playbook = as_advised(&playbook, &fleet.expect(&playbook, 2).await);
    let jobs = [("req puppet disable".to_owned(), 2), (fleet.task(), 2), (playbook, 1)];
    let begin = async |(line, code): &(String, i32)| {
        let ended = fleet.expect(line, *code).await;
        println!("{line}\n{}{}", ended.out, ended.err);
        assert!(ended.err.contains(NOT_CONNECTED), "{ended:#?}");
        as_advised(line, &ended)
    };
    let lines = join_all(jobs.iter().map(begin)).await;
    fleet.expect(&lines[0], 2).await;

    fleet.lines_to_ap().for_each(Relay::restore);
    fleet.fabric.whole().await;
    fleet.until_found(7, NOT_CONNECTED).await;
    for line in &lines {
        let ended = fleet.expect(line, 1).await;
        assert!(line.ends_with(&as_advised("", &ended)), "{ended:#?}");
    }

    fleet.start_the_two().await;
    let stored = lines[0].rsplit(' ').next().unwrap();
    fs::set_permissions(stored, fs::Permissions::from_mode(0o400)).unwrap();
    assert!(fleet.expect(&lines[0], 64).await.err.contains("cannot write"));
    fs::set_permissions(stored, fs::Permissions::from_mode(0o600)).unwrap();
    for line in &lines {
        // The same line in two terminals.
        tokio::join!(fleet.user.run(line), fleet.user.run(line));
        let last = fleet.expect(&format!("{line} -o json"), 0).await;
        assert!(last.err.contains("9 of 9 nodes; no node is left to ask\n"), "{last:#?}");
        assert!(last.out.starts_with('{'), "{last:#?}");
    }
    for action in ["disable", "run_no_wait", "install"] {
        fleet.assert_each_ran_once(action);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn playbook_is_finished_only_where_that_is_the_same_job() {
    let mut fleet = Fleet::with_two_down(2).await;
    let ping = "{name: ping, action: rpcutil.ping}";
    let with_other = format!("{ping}, {{name: drain, on: other, action: rpcutil.ping}}");
    let failing = format!("{ping}, {{name: fail, command: [/bin/sh, -c, exit 1]}}");
    for (line, code) in [
        (fleet.playbook("limited", "{limit: 2}", "local", ping), 0),
        (fleet.playbook("sets", "{}", "local", &with_other), 0),
        (fleet.playbook("failing", "{}", "eu", &failing), 2),
    ] {
        let Ended { err, .. } = fleet.expect(&line, code).await;
        assert!(err.contains(NOT_CONNECTED), "{line}: {err}");
        // The failed run has left a node midway, which only another run can finish.
        assert_eq!(err.contains("--except"), code == 2, "{line}: {err}");
    }

    // After each node, a script lets the run go on, fail or crash.
    let script = fleet.user.home().join("hook");
    let set_hook = |text: &str| fs::write(&script, text).unwrap();
    let steps = format!("{INSTALL}, {{name: hook, command: [/bin/sh, hook], after_crash: again}}");
    let line = fleet.playbook("install", "{}", "eu", &steps);
    set_hook("kill -9 $PPID");
    fleet.user.run_until_killed(&line).await;
    set_hook("");
    let line = as_advised(&line, &fleet.expect("playbook resume", 1).await);

    fleet.start_the_two().await;
    set_hook("kill -9 $PPID");
    fleet.user.run_until_killed(&line).await;
    let Ended { err, .. } = fleet.expect(&line, 2).await;
    assert!(err.contains("Nothing was sent") && err.contains("playbook resume"), "{err}");
    set_hook("exit 1");
    fleet.expect("playbook resume", 2).await;
    set_hook("");
    let Ended { err, .. } = fleet.expect(&line, 2).await;
    assert!(err.contains("skips 5 of 6 nodes") && err.contains(&format!("again: {}\n", DOWN[0])));
    fleet.assert_each_ran_once("install");
}
