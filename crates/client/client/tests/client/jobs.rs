//! A command reports what it has missed, and `--except` finishes the job.

mod absent;
mod advice;
mod amending;
mod brakes;
mod changes;
mod commands;
mod following;
mod grouped;
mod holds;
mod identity;
mod last_screen;
mod listed;
mod listing;
mod locks;
mod logs;
mod missed;
mod named;
mod notes;
mod observing;
mod offline;
mod order;
mod piped;
mod puppetdb;
mod rate_limits;
mod reasons;
mod regions;
mod returning;
mod reversing;
mod rules;
mod sealed;
mod slips;
mod slow;
mod spared;
mod step_defaults;
mod stopping;
mod task_states;
mod thawing;
mod unasked;
mod undone;
mod untidy;
mod verdicts;
mod waiting;
mod without_gateway;

use std::fs::{self, File};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use antiphon_broker::MemoryBroker;
use antiphon_client::config::Profile;
use antiphon_client::{Client, Environment, one_line};
use antiphon_reach::Absence;
use antiphon_wire::reach::{Delivery, Nodes, Obstacle, ObstacleKind, RegionReport, Unasked};
use regex::{Captures, Regex};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::evidence::{Lists, gateway, gateway_with_lists};
use crate::machines::{self, machine};
use crate::nodes::{failing, silent};
use crate::support::{
    Command, Ended, Log, Script, client, config, good, memory, node, run, run_in, run_with,
};

const JOB: &str = "req puppet disable message=hush";

/// A broker in `eu`, whose gateway reports that two nodes of `us` are not connected.
struct Site {
    broker: MemoryBroker,
    log: Log,
    home: TempDir,
    lists: Lists,
}

/// The state of `us`, as the gateway in `eu` reports it.
#[derive(Clone, Copy)]
enum Us {
    /// The region is reached, and so many of its nodes are not connected.
    Disconnected(u64),
    Lost,
    Away,
    /// The gateway no longer expects the region.
    Removed,
    /// The gateway sends no request there.
    Unasked(Unasked),
}

/// The test's control of that state.
struct Switch(Arc<Mutex<Us>>);

impl Switch {
    fn set(&self, state: Us) {
        *self.0.lock().unwrap() = state;
    }
}

impl Site {
    fn empty() -> Self {
        machines::reset();
        Self {
            broker: memory(),
            log: Log::default(),
            home: TempDir::new().unwrap(),
            lists: Lists::default(),
        }
    }

    /// Returns a site whose regions have lists, and in which these nodes are connected.
    async fn listed(nodes: &[&'static str]) -> (Self, Switch) {
        let (site, us) = Self::with_us(Us::Disconnected(0), &[]).await;
        site.connect(nodes).await;
        (site, us)
    }

    /// Returns a site whose regions have lists, and whose nodes are [`machines`].
    async fn of_machines(nodes: &[&'static str]) -> (Self, Switch) {
        let (site, us) = Self::with_us(Us::Disconnected(0), &[]).await;
        for node in nodes {
            site.start(&[(node, machine)]).await;
        }
        site.lists.set(nodes, Absence::Silent);
        (site, us)
    }

    /// Switches a machine off or on, and lists it so.
    fn set_power(&self, node: &str, is_on: bool) {
        machines::with(node, |machine| machine.answers_left = (!is_on).then_some(0));
        self.lists.set(&[node], if is_on { Absence::Silent } else { Absence::Disconnected });
    }

    /// Returns the nodes of a job, as `jobs show` has them.
    async fn nodes_of(&self, job: &str) -> Value {
        self.jobs(&format!("show {job} -j")).await.json()["nodes"].clone()
    }

    async fn file_of(&self, job: &str) -> String {
        self.jobs(&format!("show {job} -j")).await.json()["job"]["file"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    /// Changes a time in the file of a job. It is on the wall clock, which virtual time does not advance.
    async fn set_stored_time(&self, job: &str, key: &str, change: impl Fn(u64) -> u64) {
        let file = self.file_of(job).await;
        let pattern = Regex::new(&format!(r#""{key}":(\d+)"#)).unwrap();
        let changed =
            |found: &Captures<'_>| format!(r#""{key}":{}"#, change(found[1].parse().unwrap()));
        let stored = fs::read_to_string(&file).unwrap();
        fs::write(file, &*pattern.replace_all(&stored, changed)).unwrap();
    }

    /// Starts nodes, and lists them as connected.
    async fn connect(&self, nodes: &[&'static str]) {
        for node in nodes {
            self.start(&[(node, good)]).await;
        }
        self.lists.set(nodes, Absence::Silent);
    }

    /// Returns a site with these nodes, whose gateway knows the regions `eu` and `us`.
    async fn with_us(state: Us, nodes: &[(&'static str, Script)]) -> (Self, Switch) {
        let site = Self::empty();
        let switch = site.start_gateway(state).await;
        site.start(nodes).await;
        (site, switch)
    }

    async fn start_gateway(&self, state: Us) -> Switch {
        let state = Arc::new(Mutex::new(state));
        let switch = Switch(state.clone());
        gateway_with_lists(&self.broker, "eu-1", self.lists.clone(), move |answer, _| {
            answer.region = Some("eu".to_owned());
            answer.carried = 10;
            answer.regions.remove("ap");
            let local = RegionReport { is_local: true, ..RegionReport::default() };
            answer.regions.insert("eu".to_owned(), local);
            answer.regions.values_mut().for_each(|report| report.nodes = Nodes::Unknown);
            let us = answer.regions.get_mut("us").unwrap();
            let kind = match *state.lock().unwrap() {
                Us::Disconnected(count) => return us.disconnected = count,
                Us::Removed => return drop(answer.regions.remove("us")),
                Us::Unasked(reason) => {
                    answer.regions.remove("us");
                    answer.other_regions.push("us".to_owned());
                    return answer.unasked.extend([("us".to_owned(), reason)]);
                }
                Us::Lost => ObstacleKind::Blocked,
                Us::Away => ObstacleKind::Away,
            };
            let cause = "there is no route to it".to_owned();
            us.obstacle = Some(Obstacle { kind, since: Some(0), cause });
            us.delivery = Some(Delivery::Dropped("no-route".to_owned()));
        })
        .await;
        switch
    }

    async fn with(nodes: &[(&'static str, Script)]) -> Self {
        let site = Self::empty();
        gateway(&site.broker, "eu-1", |answer, _| {
            answer.region = Some("eu".to_owned());
            answer.regions.remove("ap");
            // They return during the search, which is too late.
            if answer.sequence == 0 {
                answer.regions.get_mut("us").unwrap().disconnected = 2;
            }
        })
        .await;
        site.start(&[("a.far.us", good)]).await;
        site.start(nodes).await;
        site
    }

    /// Returns a site from which `ap` is lost, and whose requests have this outcome in `us`.
    async fn without_ap(delivery: Delivery) -> Self {
        let site = Self::empty();
        gateway(&site.broker, "eu-1", move |answer, _| {
            answer.carried = 2;
            answer.regions.get_mut("us").unwrap().delivery = Some(delivery.clone());
            let ap = answer.regions.get_mut("ap").unwrap();
            let cause = "there is no route to it".to_owned();
            ap.obstacle = Some(Obstacle { kind: ObstacleKind::Blocked, since: Some(0), cause });
            ap.delivery = Some(Delivery::Pending);
        })
        .await;
        site
    }

    async fn start(&self, nodes: &[(&'static str, Script)]) {
        for (name, script) in nodes {
            node(self.broker.connect(name), name, *script, &self.log).await;
        }
    }

    fn environment(&self, except: &[&str]) -> Environment {
        let home = self.home.path().to_str().unwrap();
        let variables = [("HOME", home), ("USER", "root"), ("SUDO_USER", "alice")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut environment = Environment::new(variables, self.home.path().to_owned());
        environment.options.except = except.iter().map(Into::into).collect();
        environment
    }

    fn environment_from_job(&self, name: &str) -> Environment {
        let mut environment = self.environment(&[]);
        environment.options.from_job = Some(name.to_owned());
        environment
    }

    async fn client(&self, except: &[&str]) -> Client {
        self.client_with(config().into(), &self.environment(except)).await
    }

    async fn client_with(&self, profile: Profile, environment: &Environment) -> Client {
        let mut client =
            client(profile, self.broker.connect("alice"), &CancellationToken::new()).await;
        client.config.origin = self.write("client.conf", "").into();
        client.use_options(environment);
        client.keep_jobs(environment);
        client
    }

    /// Runs a command line, with `--except` for each of these files.
    async fn run(&self, line: &str, except: &[&str]) -> Ended {
        // The command line refuses this value, with which a test need not wait for its job to expire.
        const AT_ONCE: &str = "--expires 0s";
        let expires = line.contains(AT_ONCE).then_some(Duration::ZERO);
        let line = &line.replace(AT_ONCE, "");
        let mut options = Command::of(line).options();
        options.expires = expires.or(options.expires);
        options.except.extend(except.iter().map(Into::into));
        let environment = self.environment(&[]).with_options(options);
        let mut client = self.client_with(config().into(), &environment).await;
        run_in(&mut client, line, "", &environment).await
    }

    async fn jobs(&self, arguments: &str) -> Ended {
        self.run(&format!("jobs {arguments}"), &[]).await
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path = self.home.path().join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// Writes a task, and returns the command that runs it.
    fn task(&self) -> String {
        fs::create_dir_all(self.home.path().join("shop/tasks")).unwrap();
        self.write("shop/tasks/deploy.sh", "#!/bin/sh\n");
        format!("tasks run shop::deploy --modules {}", self.home.path().display())
    }

    /// Writes a playbook with these steps for the set `fleet`, and returns the command that runs it.
    fn playbook(&self, set: &str, steps: &str) -> String {
        let text = format!("playbook: 1\nname: roll\nnodes: {{fleet: {set}}}\nsteps: [{steps}]\n");
        format!("playbook run {}", self.write("roll.yaml", &text))
    }

    /// Returns the nodes that got an action, once for each time.
    fn acted(&self) -> Vec<String> {
        let log = self.log.lock().unwrap();
        let actions = log.iter().filter(|(_, request)| request.head.agent.as_str() == "puppet");
        let nodes = actions.filter_map(|(subject, _)| subject.strip_prefix("mcollective.node."));
        let mut nodes: Vec<_> = nodes.map(str::to_owned).collect();
        nodes.sort();
        nodes
    }
}

fn offered(ended: &Ended) -> Option<String> {
    ended.err.lines().find_map(|line| line.strip_prefix("  --except ")).map(str::to_owned)
}

#[track_caller]
fn assert_ends(ended: &Ended, code: u8, text: &str) {
    assert!(ended.code() == code && ended.err.contains(text), "{code}, {text}: {ended:#?}");
}

#[track_caller]
fn assert_refused(ended: &Ended, code: u8, text: &str) {
    let message = one_line(ended.result.as_ref().unwrap_err());
    assert!(ended.code() == code && message.contains(text), "{message}");
}

#[tokio::test(start_paused = true)]
async fn disconnected_nodes_are_reported_only_if_all_nodes_were_meant() {
    let site = Site::with(&[]).await;
    for (line, is_reported, is_offered) in [
        (JOB, true, true),
        ("req puppet disable --limit 1", true, false),
        ("req puppet disable -C web", false, false),
        ("find -A puppet", true, false),
        ("ping", true, false),
        ("ping -F os=x", false, false),
    ] {
        let ended = site.run(line, &[]).await;
        assert_eq!(ended.code(), u8::from(line == JOB), "{ended:?}");
        assert_eq!(
            ended.err.contains("Missed in us: 2 nodes (not connected)"),
            is_reported,
            "{line}"
        );
        assert_eq!(offered(&ended).is_some(), is_offered, "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn stored_file_has_the_asked_nodes_and_those_of_the_users_list() {
    let site = Site::with(&[("b", failing), ("spared", good)]).await;
    let text = "\u{feff}name;rack\r\nspared;1\r\nlate;2\r\n";
    let list = site.write("list.csv", text);
    let file = offered(&site.run(JOB, &[&list]).await).unwrap();
    site.start(&[("c", good), ("late", good)]).await;

    let stored = fs::read_to_string(&file).unwrap();
    assert_eq!(site.run("find", &[&file]).await.out, "c\n");
    assert_eq!(fs::read_to_string(&file).unwrap(), stored);
    assert_eq!(site.run(JOB, &[&file]).await.code(), 1);
    let last = site.run(&format!("{JOB} -j"), &[&file, &list, &file]).await;

    assert_eq!((last.code(), last.json()["replies"].to_string()), (1, "[]".to_owned()));
    assert_eq!(site.acted(), ["a.far.us", "b", "c"]);
    assert_eq!(fs::read_to_string(&list).unwrap(), text);
    assert!(!stored.contains("hush") && stored.contains("no luck"), "{stored}");
}

#[tokio::test(start_paused = true)]
async fn silent_node_is_named_but_not_asked_again() {
    let site = Site::with(&[("b", failing), ("mute", silent)]).await;
    let first = site.run(&format!("{JOB} -j"), &[]).await;
    for file in [offered(&first).unwrap(), site.write("result.json", &first.out)] {
        let ended = site.run(JOB, &[&file]).await;
        assert!(ended.code() == 2 && ended.err.contains("may have run it: mute\n"), "{ended:?}");
    }
    let piped = run_with(&mut site.client(&["-"]).await, JOB, &first.out).await;
    assert!(piped.err.contains("may have run it: mute\n"), "{piped:?}");
    assert_eq!(site.acted(), ["a.far.us", "b", "mute"]);
}

#[tokio::test(start_paused = true)]
async fn listed_nodes_of_a_lost_region_are_asked_later() {
    let site = Site::without_ap(Delivery::Confirmed).await;
    site.start(&[("a", good)]).await;
    let line = format!("{JOB} -j --nodes {}", site.write("list", "a\nb.far.ap\n"));

    let first = site.run(&line, &[]).await;
    let file = offered(&first).unwrap();
    for ended in [first, site.run(&line, &[&file]).await] {
        assert_eq!(ended.code(), 2, "{ended:?}");
        assert_eq!(ended.json()["request_stats"]["no_responses"][0], "b.far.ap");
        assert_eq!(ended.json()["missing_regions"][0]["region"], "ap");
        assert!(!ended.err.contains("may still run"), "{ended:?}");
    }
    site.start(&[("b.far.ap", good)]).await;

    assert_eq!(site.run(&line, &[&file]).await.code(), 0);
    assert_eq!(site.acted(), ["a", "b.far.ap"]);
}

#[tokio::test(start_paused = true)]
async fn listed_nodes_are_asked_if_a_policy_drops_the_ping() {
    let site = Site::without_ap(Delivery::Dropped("policy-accept".to_owned())).await;
    site.start(&[("a.far.us", silent)]).await;
    site.run(&format!("{JOB} --nodes {}", site.write("list", "a.far.us\n")), &[]).await;
    assert_eq!(site.acted(), ["a.far.us"]);
}

#[tokio::test(start_paused = true)]
async fn killed_command_has_stored_exactly_the_batches_that_it_sent() {
    let site = Site::with(&[]).await;
    let file = offered(&site.run(JOB, &[]).await).unwrap();
    site.start(&[("b", good), ("c", good), ("d", good)]).await;

    let slow = format!("{JOB} --batch 1 --batch-sleep 60");
    assert!(timeout(Duration::from_secs(90), site.run(&slow, &[&file])).await.is_err());
    assert_eq!(site.acted().len(), 3);

    assert_eq!(site.run(JOB, &[&file]).await.code(), 1);
    assert_eq!(site.acted(), ["a.far.us", "b", "c", "d"]);
}

#[tokio::test(start_paused = true)]
async fn second_terminal_is_refused() {
    let site = Site::with(&[]).await;
    let file = offered(&site.run(JOB, &[]).await).unwrap();
    site.start(&[("b", good)]).await;
    let mut first = site.client(&[&file]).await;
    let mut second = site.client(&[&file]).await;

    let (first, second) = tokio::join!(run(&mut first, JOB), run(&mut second, JOB));

    assert_eq!(first.code(), 1);
    assert_refused(&second, 2, "another command is using it");
    assert_eq!(site.acted(), ["a.far.us", "b"]);
}

#[tokio::test(start_paused = true)]
async fn unusable_file_stops_the_command() {
    let site = Site::with(&[]).await;
    let file = offered(&site.run(JOB, &[]).await).unwrap();
    site.start(&[("b", good)]).await;
    let copy = site.write("copy", &fs::read_to_string(&file).unwrap());

    assert_refused(&site.run("req puppet enable", &[&copy]).await, 64, "req puppet disable");
    assert_refused(&site.run(JOB, &[&file, &copy]).await, 64, "name only one");
    assert_refused(&site.run(JOB, &["absent.txt"]).await, 64, "cannot read --except absent.txt");
    assert_refused(&site.run(JOB, &[&site.write("bad", "b\nweb[1-3]\n")]).await, 64, "line 2");
    assert_refused(&site.run(JOB, &["-"]).await, 64, "nothing was read");
    assert_refused(&site.run(JOB, &[&site.write("a.json", "")]).await, 64, "nothing was read");
    File::create(&file).unwrap();
    assert_refused(&site.run(JOB, &[&file]).await, 64, "damaged");
    assert_eq!(site.acted(), ["a.far.us"]);
}

#[tokio::test(start_paused = true)]
async fn unwritable_home_fails_no_first_run() {
    let site = Site::with(&[]).await;
    site.write(".local", "not a directory");
    let ended = site.run(JOB, &[]).await;
    assert_eq!((ended.code(), offered(&ended)), (1, None));
    assert!(ended.err.contains("cannot record which nodes got the request"), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn inventory_has_the_own_region_by_its_name_and_as_local() {
    let site = Site::with(&[("b", good)]).await;
    let groups = "groups:\n- name: eu\n  targets:\n  - b\n- name: local\n  targets:\n  - b\n";
    for line in ["find -o bolt", "find -o bolt -I b"] {
        let ended = site.run(line, &[]).await;
        assert!(ended.out.starts_with(groups), "{ended:?}");
    }
}
